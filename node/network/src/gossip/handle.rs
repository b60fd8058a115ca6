//! The interface of gossip for the rest of the node.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::marker::PhantomData;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_node_platform::Platform;
use tokio::sync::{Notify, watch};

use super::agent::Agent;
use super::codec::{Id, check};
use super::sealed::SealedDatagrams;
use super::shared::{AgentPhase, Counts, GossipState, PeerView};
use super::{Contacts, Datagrams, Peer};
use crate::security::{GossipKeys, Seal};

/// The membership agent of this node.
///
/// It runs as a task until [`leave`](Self::leave), [`stop`](Self::stop), or until the last handle is dropped.
pub struct Gossip<P: Platform> {
    shared: Arc<GossipState>,
    platform: PhantomData<P>,
}

impl<P: Platform> Gossip<P> {
    /// Starts to search for other nodes. `contacts` may include this node. With `keys`, packets are sealed.
    ///
    /// # Errors
    /// When the record `me` is not valid, for example because its name is longer than 63 bytes.
    pub fn start(
        me: Peer,
        mut datagrams: Arc<dyn Datagrams>,
        contacts: Arc<dyn Contacts>,
        keys: Option<watch::Receiver<Arc<GossipKeys>>>,
    ) -> io::Result<Arc<Self>> {
        check(&me).map_err(|why| unusable(&me, why))?;
        let id = Id(Arc::new(me.clone()));
        let seal = Mutex::new(Seal::new(me.node, me.boot));
        let view = PeerView { me, others: BTreeMap::new(), generation: 0, phase: AgentPhase::Running };
        let shared = Arc::new(GossipState {
            view: Mutex::new(view),
            counts: Mutex::default(),
            wake: Notify::new(),
            changes: Notify::new(),
        });
        if let Some(keys) = keys {
            datagrams = Arc::new(SealedDatagrams {
                inner: datagrams,
                keys,
                seal,
                shared: Arc::clone(&shared),
                warned: Mutex::default(),
            });
        }
        let agent = Agent::<P>::new(id, Arc::clone(&shared), datagrams, contacts);
        P::spawn(agent.run());
        Ok(Arc::new(Self { shared, platform: PhantomData }))
    }

    /// This node first, then every other live node, by node id. Peers of other clusters are not included.
    pub fn peers(&self) -> Vec<Peer> {
        let view = self.shared.view.lock();
        let others = view.others.values().filter(|known| known.alive).map(|known| Peer::clone(&known.peer));
        std::iter::once(view.me.clone()).chain(others).collect()
    }

    /// Changes this node's record and announces it. `node`, `boot` and `version` stay as they are.
    ///
    /// # Errors
    /// When the new record would not be valid. The old one remains then.
    pub fn update(&self, change: impl FnOnce(&mut Peer)) -> io::Result<()> {
        let mut view = self.shared.view.lock();
        let mut changed = view.me.clone();
        change(&mut changed);
        let Peer { node, boot, version, .. } = view.me;
        let changed = Peer { node, boot, version, ..changed };
        check(&changed).map_err(|why| unusable(&changed, why))?;
        if changed != view.me {
            view.me = changed;
            view.generation += 1;
            self.shared.changes.notify_waiters();
            self.shared.wake.notify_one();
        }
        Ok(())
    }

    /// The address where consensus of `node` listens. For a peer that went down within the last hour, the last known
    /// one.
    pub fn address_of(&self, node: u64) -> Option<String> {
        let view = self.shared.view.lock();
        if node == view.me.node {
            return Some(view.me.raft_address.clone());
        }
        view.others.get(&node).map(|known| known.peer.raft_address.clone())
    }

    /// Whether a node that gossip remembers has this IP address.
    pub fn knows(&self, address: IpAddr) -> bool {
        self.shared.view.lock().others.values().any(|known| known.peer.gossip_address.ip() == address)
    }

    /// Whether `node` is considered alive. A suspected node still is, and this node always is.
    pub fn is_alive(&self, node: u64) -> bool {
        let view = self.shared.view.lock();
        node == view.me.node || view.others.get(&node).is_some_and(|known| known.alive)
    }

    /// Increases with every change to what is known of this node and the others.
    pub fn generation(&self) -> u64 {
        self.shared.view.lock().generation
    }

    /// Waits until the [generation](Self::generation) differs from `seen`, and returns it.
    pub async fn changed(&self, seen: u64) -> u64 {
        self.shared.wait_for(|view| (view.generation != seen).then_some(view.generation)).await
    }

    pub fn counts(&self) -> Counts {
        *self.shared.counts.lock()
    }

    /// Notifies a few other nodes that this one leaves, and ends. It cannot be started again.
    pub async fn leave(&self) {
        self.shared.end(AgentPhase::Leaving);
        self.shared.wait_for(|view| (view.phase == AgentPhase::Ended).then_some(())).await;
    }

    /// Ends without notifying other nodes, as a crash would. It cannot be started again.
    pub fn stop(&self) {
        self.shared.end(AgentPhase::Stopping);
    }
}

impl<P: Platform> Drop for Gossip<P> {
    fn drop(&mut self) {
        self.stop();
    }
}

impl<P: Platform> fmt::Debug for Gossip<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gossip").field("peers", &self.peers()).finish()
    }
}

fn unusable(peer: &Peer, why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("gossip cannot announce node {:?}: {why}", peer.name))
}
