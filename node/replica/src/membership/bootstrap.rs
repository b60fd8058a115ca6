//! Bootstraps a cluster, once, and lets an empty node join an existing one.
//!
//! When the expected number of empty nodes see each other, the one with the lowest name asks every other for a promise
//! to form exactly this cluster with exactly these members. A node stores its promise on disk before it gives it, and
//! refuses any other from then on. Only when all have promised does the node with the lowest name initialize consensus.
//! The leader invites nodes that come later.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_node_network::gossip::Peer;
use quorate_node_network::transport::Lane;
use quorate_node_platform::{ClusterId, Platform};
use quorate_node_storage::{Identity, IdentityStore, Promise};
use tracing::{info, warn};

use crate::consensus::Member;
use crate::peers::bootstrap::PromiseAnswer;
use crate::peers::{Kind, Link, decode, encode};

/// The maximum number of nodes that bootstrap a cluster.
pub const NODES_MAX: usize = quorate_api::http::INITIAL_MEMBERS_MAX;
const PROMISE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Owns a node's identity, and gets the node into a cluster.
pub struct Bootstrap<P: Platform> {
    identity: Mutex<Identity>,
    store: Arc<dyn IdentityStore>,
    link: Arc<Link<P>>,
    /// Why the node is not in a cluster yet, if it has tried to get into one.
    delay: Mutex<Option<JoinDelay>>,
    /// Whether a backup is being restored. The node enters no other cluster meanwhile.
    is_restoring: AtomicBool,
}

/// Why a node is not in a cluster yet, as a human-readable message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinDelay {
    /// It ends without any change to this node, for example when the other nodes have started.
    #[error("{0}")]
    Expected(String),
    /// A person has to correct something, for example the name that two nodes have.
    #[error("{0}")]
    Problem(String),
}

/// The members, by id and name, with which an empty node bootstraps a cluster now. `peers` are those that gossip
/// reports, which include the node itself.
///
/// # Errors
/// When the node has to wait.
pub fn initial_members(me: &Identity, peers: &[Peer], expect: usize) -> Result<BTreeMap<u64, String>, JoinDelay> {
    let wait = |reason: String| Err(JoinDelay::Expected(reason));
    if let Some(promise) = &me.promise {
        // Its own promise, from before a restart: it had begun the bootstrap and must finish it with the same members.
        return if lowest(&promise.members) == Some(me.node) {
            Ok(promise.members.clone())
        } else {
            wait("it has promised to bootstrap a cluster and waits for the first message from its leader".to_owned())
        };
    }
    if expect == 0 {
        return wait("it waits for POST /v1/cluster/bootstrap, because BOOTSTRAP_EXPECT is 0".to_owned());
    }
    if let Some(peer) = peers.iter().find(|peer| peer.cluster.is_some() && peer.name == me.name) {
        return Err(JoinDelay::Problem(format!(
            "{} in the cluster has the same NODE_ID {}. If that is this node before it lost its disk, wait until the \
             others notice that it is gone; otherwise give each node its own",
            peer.raft_address, peer.name
        )));
    }
    if let Some(peer) = peers.iter().find(|peer| peer.cluster.is_some()) {
        return wait(format!("{} is already in a cluster, which will invite this node", peer.name));
    }
    for (i, peer) in peers.iter().enumerate() {
        if let Some(other) = peers[..i].iter().find(|other| other.name == peer.name) {
            return Err(JoinDelay::Problem(format!(
                "two nodes have the same NODE_ID {}, at {} and {}; give each its own",
                peer.name, other.raft_address, peer.raft_address
            )));
        }
    }
    let members: BTreeMap<u64, String> = peers.iter().map(|peer| (peer.node, peer.name.clone())).collect();
    if members.len() != expect {
        return wait(format!("it sees {} of the {expect} nodes that bootstrap the cluster", members.len()));
    }
    if lowest(&members) == Some(me.node) {
        Ok(members)
    } else {
        wait("all nodes are found; the one with the lowest name bootstraps the cluster".to_owned())
    }
}

fn lowest(members: &BTreeMap<u64, String>) -> Option<u64> {
    members.iter().min_by_key(|(_, name)| name.as_str()).map(|(id, _)| *id)
}

impl<P: Platform> Bootstrap<P> {
    pub fn new(identity: Identity, store: Arc<dyn IdentityStore>, link: Arc<Link<P>>) -> Self {
        Self {
            identity: Mutex::new(identity),
            store,
            link,
            delay: Mutex::default(),
            is_restoring: AtomicBool::new(false),
        }
    }

    pub fn delay(&self) -> Option<JoinDelay> {
        self.delay.lock().clone()
    }

    /// Notes why this node is not in a cluster yet, and logs it once per change of the reason.
    fn note_delay(&self, delay: JoinDelay) {
        let mut noted = self.delay.lock();
        if noted.as_ref() != Some(&delay) {
            match &delay {
                JoinDelay::Expected(reason) => info!("not in a cluster yet: {reason}"),
                JoinDelay::Problem(reason) => warn!("not in a cluster yet: {reason}"),
            }
            *noted = Some(delay);
        }
    }

    pub fn identity(&self) -> Identity {
        self.identity.lock().clone()
    }

    fn change(&self, change: impl FnOnce(&mut Identity)) -> io::Result<()> {
        let mut identity = self.identity.lock();
        if self.is_restoring.load(Ordering::SeqCst) {
            return Err(io::Error::other("a backup is being restored on this node"));
        }
        let mut next = identity.clone();
        change(&mut next);
        self.store.save(&next)?;
        *identity = next;
        Ok(())
    }

    /// Keeps this node out of all clusters until [`end_restore`](Self::end_restore).
    ///
    /// # Errors
    /// Why no backup can be restored here, as a message.
    pub fn begin_restore(&self) -> Result<(), String> {
        let identity = self.identity.lock();
        identity.check_unused().map_err(|error| error.to_string())?;
        if self.is_restoring.swap(true, Ordering::SeqCst) {
            return Err("another backup is being restored on this node; wait until that has ended".to_owned());
        }
        Ok(())
    }

    pub fn cancel_restore(&self) {
        self.is_restoring.store(false, Ordering::SeqCst);
    }

    /// Gives the restored cluster its id. It is always a new one, so that nodes of the old cluster are refused.
    ///
    /// # Errors
    /// When the identity could not be saved.
    pub fn end_restore(&self) -> io::Result<ClusterId> {
        let cluster = ClusterId(P::random().max(1));
        let mut identity = self.identity.lock();
        let next = Identity { cluster: Some(cluster), ..identity.clone() };
        self.store.save(&next)?;
        *identity = next;
        self.is_restoring.store(false, Ordering::SeqCst);
        drop(identity);
        self.enter(cluster);
        Ok(cluster)
    }

    /// Records on disk why this data must no longer be used.
    pub fn refuse(&self, reason: &str) {
        if let Err(error) = self.change(|identity| identity.refused = Some(reason.to_owned())) {
            warn!("cannot record on this disk that its data must not be used: {error}");
        }
    }

    /// Records on disk that this node was removed from its cluster.
    ///
    /// # Errors
    /// When the identity could not be saved.
    pub fn note_removed(&self) -> io::Result<()> {
        self.change(|identity| identity.removed = true)
    }

    fn enter(&self, cluster: ClusterId) {
        self.link.join(cluster);
        if let Err(error) = self.link.gossip.update(|me| me.cluster = Some(cluster)) {
            warn!("gossip cannot announce this node's cluster: {error}");
        }
    }

    /// Answers a request for this node's promise.
    ///
    /// # Errors
    /// When it refuses, with the reason as a human-readable message.
    pub fn promise(&self, cluster: ClusterId, members: BTreeMap<u64, String>) -> PromiseAnswer {
        let asked = Promise { cluster, members };
        let mine = self.identity();
        if mine.promise.as_ref() == Some(&asked) {
            return Ok(());
        }
        if let Some(cluster) = mine.cluster {
            return Err(format!("{} belongs to cluster {cluster}", mine.name));
        }
        if let Some(promise) = mine.promise {
            return Err(format!("{} has promised to bootstrap cluster {}", mine.name, promise.cluster));
        }
        if !asked.members.contains_key(&mine.node) {
            return Err(format!("{} is not among the nodes that bootstrap the cluster", mine.name));
        }
        self.change(|identity| {
            identity.promise = Some(asked);
            identity.cluster = Some(cluster);
        })
        .map_err(|error| format!("{}: its promise could not be saved: {error}", mine.name))?;
        self.enter(cluster);
        Ok(())
    }

    /// Answers an invitation into an existing cluster.
    ///
    /// # Errors
    /// When it refuses, with the reason as a human-readable message.
    pub fn welcome(&self, cluster: ClusterId) -> PromiseAnswer {
        let mine = self.identity();
        if mine.cluster == Some(cluster) {
            return Ok(());
        }
        if let Some(other) = mine.cluster.or(mine.promise.map(|promise| promise.cluster)) {
            return Err(format!("{} belongs to cluster {other}", mine.name));
        }
        self.change(|identity| identity.cluster = Some(cluster))
            .map_err(|error| format!("{}: the invitation could not be saved: {error}", mine.name))?;
        self.enter(cluster);
        info!(%cluster, "joined a cluster by invitation");
        Ok(())
    }

    /// Runs until this node has a cluster. Returns the initial members if this node has to initialize consensus.
    pub async fn run(&self, expect: usize) -> Option<BTreeMap<u64, Member>> {
        loop {
            let me = self.identity();
            if let Some(cluster) = me.cluster {
                self.enter(cluster);
                // If this node stopped between promise and initialization, it continues here. Initializing again is
                // harmless.
                let members = me.promise.filter(|promise| lowest(&promise.members) == Some(me.node));
                return members.map(|promise| self.addressed(&promise.members));
            }
            let bootstrapped = match initial_members(&me, &self.link.gossip.peers(), expect) {
                Ok(members) => self.bootstrap(members).await,
                Err(delay) => Err(delay),
            };
            if let Err(delay) = bootstrapped {
                self.note_delay(delay);
                P::sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn addressed(&self, members: &BTreeMap<u64, String>) -> BTreeMap<u64, Member> {
        let address = |id: u64| self.link.address(id).unwrap_or_default();
        members.iter().map(|(id, name)| (*id, Member { name: name.clone(), address: address(*id) })).collect()
    }

    /// Saves this node's own promise and asks all other members for theirs.
    ///
    /// # Errors
    /// When not all have promised.
    pub async fn bootstrap(&self, members: BTreeMap<u64, String>) -> Result<(), JoinDelay> {
        let me = self.identity();
        if !members.contains_key(&me.node) {
            return Err(JoinDelay::Problem(format!("{} is not among the nodes that bootstrap the cluster", me.name)));
        }
        let promise = match me.promise {
            Some(promise) if promise.members == members => promise,
            Some(promise) => {
                return Err(JoinDelay::Problem(format!("it has promised to bootstrap cluster {}", promise.cluster)));
            }
            None if me.cluster.is_some() => {
                return Err(JoinDelay::Problem(format!("{} is already in a cluster", me.name)));
            }
            None => {
                let promise = Promise { cluster: ClusterId(P::random().max(1)), members };
                self.change(|identity| identity.promise = Some(promise.clone()))
                    .map_err(|error| JoinDelay::Problem(format!("its promise could not be saved: {error}")))?;
                promise
            }
        };
        let request = encode(&promise.members);
        for (id, name) in promise.members.iter().filter(|(id, _)| **id != me.node) {
            let call =
                self.link.call_as(promise.cluster, *id, Kind::Promise, Lane::Control, &request, PROMISE_TIMEOUT).await;
            let body = call.map_err(|error| JoinDelay::Expected(format!("{name} has not promised yet: {error}")))?;
            let answer: PromiseAnswer = decode(&body).map_err(|error| JoinDelay::Problem(error.to_string()))?;
            answer.map_err(|reason| JoinDelay::Problem(format!("{name} refuses to bootstrap a cluster: {reason}")))?;
        }
        let cluster = promise.cluster;
        self.change(|identity| identity.cluster = Some(cluster))
            .map_err(|error| JoinDelay::Problem(format!("its cluster could not be saved: {error}")))?;
        info!(%cluster, members = promise.members.len(), "bootstrapping the cluster");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(node: u64, name: &str) -> Peer {
        Peer {
            node,
            boot: 1,
            version: 0,
            name: name.to_owned(),
            cluster: None,
            gossip_address: ([10, 0, 0, 1], 50011).into(),
            raft_address: format!("10.0.0.{node}:50001"),
        }
    }

    fn empty(peer: &Peer) -> Identity {
        Identity {
            node: peer.node,
            name: peer.name.clone(),
            boot: 1,
            cluster: None,
            address: None,
            refused: None,
            promise: None,
            removed: false,
        }
    }

    #[test]
    fn node_that_sees_too_few_others_waits_and_says_how_many() {
        let peers = [peer(1, "a"), peer(2, "b")];
        let expected = "it sees 2 of the 3 nodes that bootstrap the cluster".to_owned();
        assert_eq!(initial_members(&empty(&peers[0]), &peers, 3), Err(JoinDelay::Expected(expected)));
    }

    #[test]
    fn all_nodes_found_the_one_with_the_lowest_name_bootstraps() {
        let peers = [peer(1, "b"), peer(2, "a")];
        let members = BTreeMap::from([(1, "b".to_owned()), (2, "a".to_owned())]);
        assert_eq!(initial_members(&empty(&peers[1]), &peers, 2), Ok(members));
        assert!(matches!(initial_members(&empty(&peers[0]), &peers, 2), Err(JoinDelay::Expected(_))));
    }

    #[test]
    fn name_that_two_nodes_have_is_a_problem_that_names_both() {
        let peers = [peer(1, "a"), peer(2, "b"), peer(3, "b")];
        let expected = "two nodes have the same NODE_ID b, at 10.0.0.2:50001 and 10.0.0.3:50001; give each its own";
        assert_eq!(initial_members(&empty(&peers[0]), &peers, 3), Err(JoinDelay::Problem(expected.to_owned())));
        let member = Peer { cluster: Some(ClusterId(7)), ..peer(4, "a") };
        let found = initial_members(&empty(&peers[0]), &[peer(1, "a"), member], 3);
        assert!(matches!(&found, Err(JoinDelay::Problem(reason)) if reason.contains("10.0.0.4:50001")), "{found:?}");
    }
}
