//! What consensus reports about itself, without openraft's types.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{RaftMetrics, ServerState};
use openraft_rt::Instant as _;
use quorate_node_platform::Platform;
use quorate_node_storage::LogId;
use serde::{Deserialize, Serialize};

use super::convert::Convert;
use super::types::{Member, StoredMembership, Types};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    Candidate,
    /// It receives the log, and does not vote.
    Learner,
}

/// Consensus as one node sees it.
#[derive(Clone, Debug)]
pub struct View {
    pub me: u64,
    pub role: Role,
    pub term: u64,
    /// The index of its last log entry.
    pub last: Option<u64>,
    /// The last entry that it knows to be committed.
    pub committed: Option<LogId>,
    /// The index of the last entry that it has applied.
    pub applied: Option<u64>,
    pub snapshot: Option<LogId>,
    /// The time since a majority last acknowledged this node as the leader.
    pub acknowledged: Option<Duration>,
    /// The members, as of the last membership in its log, committed or not.
    pub membership: Membership,
    /// The followers and learners. Empty unless this node leads.
    pub followers: BTreeMap<u64, Follower>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Follower {
    /// The last index up to which its log equals that of the leader.
    pub matched: Option<u64>,
    /// The time since it last acknowledged a message.
    pub acknowledged: Option<Duration>,
}

/// A membership in the log. Snapshots store it in this form.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Membership {
    pub at: Option<LogId>,
    /// One set of voters; two while the voters change.
    pub(super) configs: Vec<BTreeSet<u64>>,
    /// All members, by Raft id.
    pub members: BTreeMap<u64, Member>,
}

impl Membership {
    /// All voters; while they change, those before and after.
    pub fn voters(&self) -> BTreeSet<u64> {
        self.configs.iter().flatten().copied().collect()
    }

    /// The voters after the change in progress, if there is one.
    pub fn next_voters(&self) -> BTreeSet<u64> {
        self.configs.last().cloned().unwrap_or_default()
    }

    /// Whether these members are a majority of the voters; while they change, of those before and of those after.
    pub fn is_majority(&self, ids: &BTreeSet<u64>) -> bool {
        !self.configs.is_empty()
            && self.configs.iter().all(|voters| voters.intersection(ids).count() > voters.len() / 2)
    }

    pub fn is_joint(&self) -> bool {
        self.configs.len() > 1
    }

    /// Whether this member is a learner, and the one whose lost disk it replaces is still a voter.
    pub fn awaits_vote_of_namesake(&self, id: u64) -> bool {
        let voters = self.voters();
        !voters.contains(&id) && voters.iter().any(|voter| self.name_of(*voter) == self.name_of(id))
    }

    /// The name of a member; empty if there is none with this id.
    pub fn name_of(&self, id: u64) -> &str {
        self.members.get(&id).map_or("", |member| &member.name)
    }
}

impl From<&StoredMembership> for Membership {
    fn from(stored: &StoredMembership) -> Self {
        let membership = stored.membership();
        Self {
            at: stored.log_id().map(Convert::convert),
            configs: membership.get_joint_config().clone(),
            members: membership.nodes().map(|(id, member)| (*id, member.clone())).collect(),
        }
    }
}

impl View {
    pub(super) fn of<P: Platform>(metrics: &RaftMetrics<Types<P>>) -> Self {
        let mut followers: BTreeMap<u64, Follower> = BTreeMap::new();
        for (id, matched) in metrics.replication.iter().flatten() {
            followers.entry(*id).or_default().matched = matched.map(|id| id.index);
        }
        for (id, at) in metrics.heartbeat.iter().flatten() {
            followers.entry(*id).or_default().acknowledged = at.map(|at| at.elapsed());
        }
        Self {
            me: metrics.id,
            role: match metrics.state {
                ServerState::Leader => Role::Leader,
                ServerState::Candidate => Role::Candidate,
                ServerState::Learner => Role::Learner,
                ServerState::Follower | ServerState::Shutdown => Role::Follower,
            },
            term: metrics.current_term,
            last: metrics.last_log_index,
            committed: metrics.local_committed.map(Convert::convert),
            applied: metrics.last_applied.map(|id| id.index),
            snapshot: metrics.snapshot.map(Convert::convert),
            acknowledged: metrics.last_quorum_acked.map(|at| at.elapsed()),
            membership: Membership::from(&*metrics.membership_config),
            followers,
        }
    }
}
