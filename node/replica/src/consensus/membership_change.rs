//! Changes of the membership, one at a time.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;
use openraft::raft::Precondition;
use quorate_node_platform::Platform;

use super::convert::Convert;
use super::types::Member;
use super::{Consensus, Membership};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Completes a change of voters that an earlier leader began. With `retain`, the former voters become learners;
    /// otherwise they are removed.
    Finish {
        retain: bool,
    },
    AddLearner {
        id: u64,
        member: Member,
    },
    /// Changes the voters, and removes the members in `remove`. If there are none, the former voters become learners.
    SetVoters {
        voters: BTreeSet<u64>,
        remove: BTreeSet<u64>,
    },
}

impl<P: Platform> Consensus<P> {
    /// Changes the membership, if it is still the one that was `seen`, and waits until that is committed.
    ///
    /// # Errors
    /// Why it was not changed, as a human-readable message.
    pub async fn change_membership(&self, seen: &Membership, change: MembershipChange) -> Result<(), String> {
        let (change, retain) = match change {
            // Proposing the same voters again makes openraft write the uniform configuration that ends the joint one.
            MembershipChange::Finish { retain } => (ChangeMembers::ReplaceAllVoters(seen.next_voters()), retain),
            MembershipChange::AddLearner { id, member } => {
                (ChangeMembers::AddNodes(BTreeMap::from([(id, member)])), false)
            }
            MembershipChange::SetVoters { voters, remove } => {
                // Without `retain`, openraft removes the former voters at the end of the joint configuration.
                let retain = remove.is_empty();
                let before = seen.voters();
                let is_learner = |id: &u64| seen.members.contains_key(id) && !before.contains(id);
                let learners = remove.into_iter().filter(is_learner).collect();
                let change = vec![ChangeMembers::ReplaceAllVoters(voters), ChangeMembers::RemoveNodes(learners)];
                (ChangeMembers::Batch(change), retain)
            }
        };
        // A change that was planned for one membership must not be applied to another.
        let last_membership_log_id = seen.at.map(Convert::convert);
        let seen = Precondition::LastMembershipLogId { last_membership_log_id };
        let changed = self.raft.change_membership_if(change, retain, [seen]).await;
        changed.map(|_| ()).map_err(|error| error.to_string())
    }
}
