//! Whether a node is ready for requests, and why not.

use std::sync::atomic::Ordering;

use quorate_limits::StateMachine;
use quorate_node_platform::{ClusterId, Platform};
use quorate_node_storage::DataLoss;

use super::Node;
use crate::admission::UnavailableReason;
use crate::membership::bootstrap::JoinDelay;
use crate::membership::removal;

/// Why a node is not ready. The text is the body of its readiness probe.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    #[error("{0}")]
    Unavailable(UnavailableReason),
    #[error("{reason}: {0}", reason = UnavailableReason::NotJoined)]
    Joining(JoinDelay),
    #[error("this node has not caught up with its cluster yet")]
    CatchingUp,
    #[error("this node is draining")]
    Draining,
    #[error("this node is leaving its cluster")]
    Leaving,
    #[error("this node replaces a lost disk, and does not vote yet; see REPLACE_LOST_DISK_AFTER")]
    AwaitsVote,
    #[error(
        "the restored cluster waits for {0} voters; start the other nodes with an empty DATA_DIR and BOOTSTRAP_EXPECT=0"
    )]
    AwaitsVoters(u64),
    #[error(
        "this node's data belongs to cluster {0}, but the nodes at CLUSTERS belong to another: correct CLUSTERS, or \
         start this node with an empty DATA_DIR to join the other cluster"
    )]
    OtherCluster(ClusterId),
    #[error("{0}")]
    DataLost(DataLoss),
}

impl<P: Platform> Node<P> {
    /// Succeeds if this node has its data and [is a working member](Self::check_member), the policies of its files are in
    /// force, and neither it nor its cluster waits for a vote that others would count on.
    ///
    /// # Errors
    /// Why it is not ready.
    pub fn ready(&self) -> Result<(), NotReady> {
        if let Some(loss) = self.data_loss() {
            return Err(NotReady::DataLost(loss));
        }
        self.check_member()?;
        if let Some(voters) = self.consensus.state().read(StateMachine::awaited_voters) {
            return Err(NotReady::AwaitsVoters(voters));
        }
        if self.consensus.state().read(StateMachine::awaits_age) {
            return Err(NotReady::Unavailable(UnavailableReason::NoDate));
        }
        // A disruption budget counts ready pods, and would let a drain take another voter.
        if self.consensus.view().membership.awaits_vote_of_namesake(self.consensus.link().me()) {
            return Err(NotReady::AwaitsVote);
        }
        if self.limiter.awaits_policies() {
            Err(NotReady::Unavailable(UnavailableReason::AwaitsPolicies))
        } else {
            Ok(())
        }
    }

    /// Succeeds if this node has caught up since its start, and is neither draining nor leaving its cluster. Fails too
    /// if it is a cluster by itself, and the nodes with which it was started are another cluster: each of them would
    /// admit the whole limit.
    ///
    /// # Errors
    /// Why it is not ready.
    pub fn check_member(&self) -> Result<(), NotReady> {
        if self.consensus.link().was_removed() {
            Err(NotReady::Unavailable(UnavailableReason::Removed))
        } else if self.is_draining() {
            Err(NotReady::Draining)
        } else if removal::is_leaving(&self.consensus) {
            Err(NotReady::Leaving)
        } else if let Some(reason) = self.other_cluster() {
            Err(reason)
        } else if self.caught_up.load(Ordering::SeqCst) {
            Ok(())
        } else if self.consensus.link().cluster().is_some() {
            Err(NotReady::CatchingUp)
        } else {
            Err(self.bootstrap.delay().map_or(NotReady::Unavailable(UnavailableReason::NotJoined), NotReady::Joining))
        }
    }

    /// Whether this node has applied what was committed when it started.
    pub fn has_caught_up(&self) -> bool {
        self.caught_up.load(Ordering::SeqCst)
    }

    /// What is wrong if this node's data belongs to one cluster, and the nodes with which it was started to another.
    fn other_cluster(&self) -> Option<NotReady> {
        let cluster = self.consensus.link().cluster()?;
        let is_alone = || {
            if self.caught_up.load(Ordering::SeqCst) {
                // A cluster that was reduced to one member is valid.
                let was_larger = self.consensus.state().read(|state| state.members().removed().next().is_some());
                let expects_others = self.options.bootstrap_expect > 1 && !was_larger;
                expects_others && self.is_only_member()
            } else {
                self.consensus.link().gossip.peers().len() == 1
            }
        };
        (self.consensus.link().gossip.counts().foreign > 0 && is_alone()).then_some(NotReady::OtherCluster(cluster))
    }
}
