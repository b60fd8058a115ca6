//! Manages the membership on the leader: observes the members, lets the pure planner choose a change, and applies it.
//!
//! After the bootstrap only autopilot writes the membership. It makes one change at a time, and plans each from the
//! membership in the log. So a new leader needs no memory of what the old one had begun. Only the time for which a
//! member has been silent is measured anew.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft_rt::Instant as _;
use parking_lot::Mutex;
use quorate_limits::feature_level::EVERYDAY;
use quorate_membership::{
    Candidate, Change, Member as ObservedMember, Observation, ReplacementRules, WaitReason, plan,
};
use quorate_node_network::gossip::Peer;
use quorate_node_network::transport::Lane;
use quorate_node_platform::{Instant, Platform};
use tracing::{info, warn};

use super::leadership_transfer::LeadershipTransfer;
use crate::consensus::{Consensus, Member, Membership, MembershipChange, View};
use crate::peers::bootstrap::PromiseAnswer;
use crate::peers::status::AutopilotReport;
use crate::peers::{Kind, decode};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const WELCOME_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a member may take to say whether it has streams. One that does not answer could not settle them either.
const STREAMS_TIMEOUT: Duration = Duration::from_secs(3);
/// How many log entries a learner may lag behind the leader to become a voter.
const CAUGHT_UP_LAG_MAX: u64 = 100;
/// How long each future voter may take to respond, right before the voters change.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(300);
/// A member that has acknowledged nothing for this long, a dozen heartbeats, does not count toward a quorum.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_millis(1200);

pub struct Autopilot<P: Platform> {
    consensus: Consensus<P>,
    transfer: Arc<LeadershipTransfer<P>>,
    replacing: ReplacementRules,
    drain: Duration,
    report: Mutex<Option<AutopilotReport>>,
}

impl<P: Platform> Autopilot<P> {
    pub fn new(
        consensus: Consensus<P>,
        transfer: Arc<LeadershipTransfer<P>>,
        replacing: ReplacementRules,
        drain: Duration,
    ) -> Self {
        Self { consensus, transfer, replacing, drain, report: Mutex::default() }
    }

    /// What autopilot is doing and waiting for; `None` while this node does not lead.
    pub fn report(&self) -> Option<AutopilotReport> {
        self.report.lock().clone()
    }

    /// Manages the membership while this node leads. Runs for the lifetime of the node.
    pub async fn run(self: Arc<Self>) {
        let mut logged = Vec::new();
        let mut heard = BTreeMap::new();
        loop {
            P::next_round(POLL_INTERVAL).await;
            if self.consensus.leadership().is_none() {
                heard.clear();
                *self.report.lock() = None;
                logged.clear();
                continue;
            }
            self.invite().await;
            let view = self.consensus.view();
            let mut plan = plan(&self.observe(&view, &mut heard));
            if let Some(Change::SetVoters { drop, .. }) = &plan.change
                && let Some(wait) = self.close_streams(drop, &view.membership).await
            {
                plan.change = None;
                plan.waits.push(wait);
            }
            log_waits(&mut logged, &plan.waits);
            let waits = plan.waits.iter().map(|wait| (wait.reason().to_owned(), wait.to_string())).collect();
            let operation = plan.change.as_ref().map(|change| describe(change, &view.membership));
            *self.report.lock() = Some(AutopilotReport { operation: operation.clone(), waits });
            let (Some(change), Some(operation)) = (plan.change, operation) else { continue };
            // A new leader may have a removal in its log before it has applied the request to keep two voters.
            if view.applied < view.membership.at.map(|id| id.index) {
                continue;
            }
            info!("changing the membership: {operation}");
            if let Err(reason) = self.carry_out(change, &view).await {
                warn!("the membership was not changed and will be tried again: {reason}");
            }
        }
    }

    /// Invites the empty nodes that gossip reports, except those with the name of a live member.
    ///
    /// A leader without a quorum invites nobody. It could not add the node, which would still belong to this cluster for
    /// good, and refuse a restore.
    async fn invite(&self) {
        let link = self.consensus.link();
        if self.consensus.leader() != Some(link.me()) {
            return;
        }
        let membership = self.consensus.view().membership;
        let is_guest =
            |peer: &Peer| peer.cluster.is_none() && peer.node != link.me() && !self.is_taken(&membership, &peer.name);
        join_all(link.gossip.peers().into_iter().filter(is_guest).map(|peer| self.invite_one(peer))).await;
    }

    async fn invite_one(&self, peer: Peer) {
        let link = self.consensus.link();
        let call = link.call(peer.node, Kind::Welcome, Lane::Control, &[], WELCOME_TIMEOUT).await;
        match call.map(|body| decode::<PromiseAnswer>(&body)) {
            Ok(Ok(Ok(()))) => info!(node = peer.name, "invited into the cluster"),
            Ok(Ok(Err(reason))) => warn!(node = peer.name, "declined the invitation: {reason}"),
            Ok(Err(error)) => warn!(node = peer.name, "invalid response to the invitation: {error}"),
            Err(error) => warn!(node = peer.name, "cannot send an invitation: {error}"),
        }
    }

    /// Whether a live member has this name.
    fn is_taken(&self, membership: &Membership, name: &str) -> bool {
        let gossip = &self.consensus.link().gossip;
        membership.members.iter().any(|(id, member)| member.name == name && gossip.is_alive(*id))
    }

    /// `heard` is when each member was last reachable, since this node became the leader.
    fn observe(&self, view: &View, heard: &mut BTreeMap<u64, Instant<P>>) -> Observation {
        let peers = self.consensus.link().gossip.peers();
        let stored = self.consensus.state().read(|state| state.members().clone());
        let time = self.consensus.clock().now();
        let voters = view.membership.voters();
        let next_voters = view.membership.next_voters();
        heard.retain(|id, _| view.membership.members.contains_key(id));
        let members = view.membership.members.iter().map(|(id, member)| {
            let is_leader = *id == view.me;
            let follower = view.followers.get(id).copied().unwrap_or_default();
            let acknowledged = is_leader || follower.acknowledged.is_some_and(|ago| ago <= ACKNOWLEDGED_WITHIN);
            let reachable = acknowledged || peers.iter().any(|peer| peer.node == *id);
            let now = P::now();
            let last_heard = heard.entry(*id).or_insert(now);
            if reachable {
                *last_heard = now;
            }
            let lag = follower.matched.map(|index| view.last.unwrap_or(0).saturating_sub(index));
            ObservedMember {
                id: *id,
                name: member.name.clone(),
                voter: voters.contains(id),
                leaving: stored.leaving().get(id).map(|since| time.since(*since)),
                caught_up: is_leader || acknowledged && lag.is_some_and(|lag| lag <= CAUGHT_UP_LAG_MAX),
                silent: (!reachable).then(|| now.saturating_duration_since(*last_heard)),
            }
        });
        let members = members.collect();
        let cluster = self.consensus.link().cluster();
        // The planner also sees nodes that are not invited because of their name, so that it can report them.
        let is_new = |peer: &Peer| {
            let waits =
                peer.cluster == cluster || peer.cluster.is_none() && self.is_taken(&view.membership, &peer.name);
            waits && !view.membership.members.contains_key(&peer.node)
        };
        let candidates = peers.iter().filter(|peer| is_new(peer));
        Observation {
            leader: view.me,
            members,
            // A change is finished once it is committed, not once it is written.
            joint: view.membership.is_joint(),
            outgoing: voters.difference(&next_voters).copied().collect(),
            candidates: candidates.map(|peer| Candidate { name: peer.name.clone(), id: peer.node }).collect(),
            removed: stored.removed().collect(),
            keeps_two_voters: stored.replaced().is_some(),
            since_replacement: stored.last_replacement().map(|at| time.since(at)),
            replacing: self.replacing,
            drain: self.drain,
        }
    }

    /// Makes the live members among `removed` refuse new streams. Returns a reason to wait while one has open streams.
    async fn close_streams(&self, removed: &BTreeSet<u64>, membership: &Membership) -> Option<WaitReason> {
        if !self.consensus.state().has_reached(EVERYDAY) {
            return None;
        }
        let link = self.consensus.link();
        for id in removed {
            if link.gossip.is_alive(*id) && link.close_streams_of(*id, STREAMS_TIMEOUT).await.unwrap_or(0) > 0 {
                return Some(WaitReason::OpenStreams { name: membership.name_of(*id).to_string() });
            }
        }
        None
    }

    /// Asks all future voters to respond. A voter that failed a moment ago still counts in the observation, and without
    /// it the change itself could cost the quorum.
    ///
    /// # Errors
    /// When no majority of them responds and has caught up.
    async fn confirm(&self, voters: &BTreeSet<u64>, view: &View) -> Result<(), String> {
        let enough = view.last.unwrap_or(0).saturating_sub(CAUGHT_UP_LAG_MAX);
        let asked = voters.iter().map(|id| async {
            *id == view.me
                || self.consensus.link().status_of(*id, CONFIRM_TIMEOUT).await.is_some_and(|it| it.last >= enough)
        });
        let ready = join_all(asked).await.into_iter().filter(|ready| *ready).count();
        if ready > voters.len() / 2 {
            return Ok(());
        }
        Err(format!("only {ready} of the {} future voters respond and have caught up", voters.len()))
    }

    async fn carry_out(&self, change: Change, view: &View) -> Result<(), String> {
        let change = match change {
            Change::TransferLeadership { to } => {
                return self.transfer.transfer(Some(to)).await.map(drop).map_err(|error| error.to_string());
            }
            Change::FinishJoint { retain } => MembershipChange::Finish { retain },
            Change::AddLearner { id, name } => {
                let address = self.consensus.link().gossip.address_of(id);
                let address = address.ok_or_else(|| format!("no address is known for {name}"))?;
                MembershipChange::AddLearner { id, member: Member { name, address } }
            }
            Change::SetVoters { voters, drop } => {
                self.confirm(&voters, view).await?;
                MembershipChange::SetVoters { voters, remove: drop }
            }
        };
        self.consensus.change_membership(&view.membership, change).await
    }
}

/// Logs what autopilot waits for, once per reason. A change of the remaining time is not logged.
fn log_waits(logged: &mut Vec<WaitReason>, waits: &[WaitReason]) {
    let same = |a: &WaitReason, b: &WaitReason| match (a, b) {
        (WaitReason::Silence { id, .. }, WaitReason::Silence { id: other, .. }) => id == other,
        (WaitReason::Interval { name, .. }, WaitReason::Interval { name: other, .. })
        | (WaitReason::Draining { name, .. }, WaitReason::Draining { name: other, .. }) => name == other,
        _ => a == b,
    };
    for wait in waits.iter().filter(|wait| !logged.iter().any(|before| same(before, wait))) {
        match wait {
            WaitReason::Quorum { .. } | WaitReason::NameTwice { .. } | WaitReason::NobodyLeft { .. } => {
                warn!("autopilot waits: {wait}");
            }
            // These end by themselves.
            WaitReason::Silence { .. }
            | WaitReason::Interval { .. }
            | WaitReason::Draining { .. }
            | WaitReason::SecondVoter { .. }
            | WaitReason::OpenStreams { .. }
            | WaitReason::CatchingUp { .. } => info!("autopilot waits: {wait}"),
        }
    }
    *logged = waits.to_vec();
}

fn describe(change: &Change, membership: &Membership) -> String {
    let names = |ids: &BTreeSet<u64>| {
        ids.iter().map(|id| format!("{} ({id:016x})", membership.name_of(*id))).collect::<Vec<_>>().join(", ")
    };
    match change {
        Change::FinishJoint { .. } => "finishing an earlier change of voters".to_owned(),
        Change::AddLearner { id, name } => format!("adding {name} ({id:016x}) as a learner"),
        Change::SetVoters { voters, drop } if drop.is_empty() => format!("changing the voters to {}", names(voters)),
        Change::SetVoters { voters, drop } => format!("removing {}; the voters will be {}", names(drop), names(voters)),
        Change::TransferLeadership { to } => {
            format!("transferring leadership to {}, because this node is leaving", names(&BTreeSet::from([*to])))
        }
    }
}
