//! The types for openraft. Nothing outside `consensus` sees openraft.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use openraft::impls::leader_id_std;
use openraft::vote::RaftLeaderId;
use openraft::{EntryPayload, OptionalSend, RaftTypeConfig};
use quorate_limits::PartOutcome;
use quorate_node_platform::Platform;
use quorate_node_storage::Image;
use serde::{Deserialize, Serialize};

pub type LeaderId = leader_id_std::LeaderId<u64, u64>;
pub type CommittedLeaderId = <LeaderId as RaftLeaderId>::Committed;
pub type RaftLogId = openraft::LogId<CommittedLeaderId>;
pub type RaftVote = openraft::impls::Vote<LeaderId>;
pub type RaftMembership = openraft::Membership<u64, Member>;
pub type Payload = EntryPayload<Proposal, RaftMembership>;
pub type Entry = openraft::Entry<CommittedLeaderId, Payload>;
pub type StoredMembership = openraft::StoredMembership<CommittedLeaderId, RaftMembership>;
pub type SnapshotMeta = openraft::storage::SnapshotMeta<CommittedLeaderId, RaftMembership>;
pub type Snapshot = openraft::storage::Snapshot<CommittedLeaderId, RaftMembership, Arc<dyn Image>>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Types<P>(std::marker::PhantomData<P>);

/// The payload of a log entry: an encoded [`quorate_limits::Batch`], opaque to Raft.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal(pub Bytes);

impl Proposal {
    /// Stands for a proposal that is read from the log only when it is applied. No batch is empty.
    pub(super) const LEFT_IN_LOG: Self = Self(Bytes::new());
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({self})")
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The result of applying an entry: one outcome for each part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied(pub Vec<PartOutcome>);

impl fmt::Display for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} parts", self.0.len())
    }
}

/// What the membership stores about a node, in addition to its id.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Member {
    pub name: String,
    /// Where it listened when it joined, `host:port`. Gossip has the current address.
    pub address: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.address)
    }
}

impl<P: Platform> RaftTypeConfig for Types<P> {
    type D = Proposal;
    type R = Applied;
    type NodeId = u64;
    type Node = Member;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = RaftVote;
    type Membership = RaftMembership;
    type MembershipEdit = openraft::ChangeMembers<u64, Member>;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = P::Rt;
    type Responder<T>
        = openraft::impls::ProgressResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}
