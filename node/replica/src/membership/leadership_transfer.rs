//! Leadership transfer: stop proposing, wait until a successor has the whole log, and let it lead.
//!
//! Until the successor is notified the transfer can be undone, and it is when no voter catches up in time. From then on
//! this leader can no longer propose (openraft follows section 3.10 of Raft's dissertation).
//! If the successor does not take over, openraft starts an election, which this node may win.

use std::sync::Arc;
use std::time::Duration;

use quorate_node_platform::Platform;
use tokio::sync::{Mutex, oneshot};
use tracing::info;

use crate::consensus::{Consensus, LeaderQueue, Leadership};

pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Why the leadership was not transferred.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    #[error("consensus has stopped")]
    Stopped,
    #[error("no voter took over in time; the transfer continues")]
    Continues,
    #[error("this node is not the leader, and knows no leader at the moment")]
    NoLeader,
    #[error("pending proposals did not finish in time; this node remains the leader")]
    PendingProposals,
    #[error("no other voter caught up in time; this node remains the leader")]
    NobodyCaughtUp,
    #[error("the successor did not take over in time; this node remains the leader")]
    ElectedAgain,
    #[error("this node is no longer the leader")]
    LeadershipLost,
    #[error("there is no other voter that can take over")]
    NoOtherVoter,
    #[error("this node is not the leader; send the request to {name} ({leader:016x})")]
    NotLeader { name: String, leader: u64 },
    #[error("{0}")]
    Consensus(String),
}

pub struct LeadershipTransfer<P: Platform> {
    consensus: Consensus<P>,
    queue: Arc<LeaderQueue<P>>,
    /// The longest election timeout. A notified successor may take twice as long to lead.
    election_max: Duration,
    /// Locked during a transfer, so that there is only one at a time.
    turn: Mutex<()>,
}

impl<P: Platform> LeadershipTransfer<P> {
    pub fn new(consensus: Consensus<P>, queue: Arc<LeaderQueue<P>>, election_max: Duration) -> Self {
        Self { consensus, queue, election_max, turn: Mutex::new(()) }
    }

    /// Transfers leadership to `target`, or to any voter that has caught up. Returns the new leader, which also gets
    /// the parts that wait in the queue.
    ///
    /// # Errors
    /// When leadership was not transferred, or when no other node leads yet. In the second case the transfer goes on.
    pub async fn transfer(self: &Arc<Self>, target: Option<u64>) -> Result<u64, TransferError> {
        if self.consensus.leadership().is_none() {
            return Err(self.not_leader());
        }
        let (done, end) = oneshot::channel();
        let this = Arc::clone(self);
        // Runs in its own task, so that it continues when the caller gives up: a notified successor cannot be stopped.
        P::spawn(async move {
            let _turn = this.turn.lock().await;
            let ended = this.carry_out(target).await;
            // The caller may have given up.
            let _ = done.send(ended);
        });
        match P::timeout(TRANSFER_TIMEOUT + 2 * self.election_max, end).await {
            Some(Ok(ended)) => ended,
            Some(Err(_)) => Err(TransferError::Stopped),
            None => Err(TransferError::Continues),
        }
    }

    /// Why this node cannot transfer the leadership, and which node can.
    fn not_leader(&self) -> TransferError {
        let me = self.consensus.link().me();
        match self.consensus.leader().filter(|leader| *leader != me) {
            Some(leader) => {
                let membership = self.consensus.view().membership;
                let name = membership.name_of(leader);
                TransferError::NotLeader { name: name.to_string(), leader }
            }
            None => TransferError::NoLeader,
        }
    }

    async fn carry_out(&self, target: Option<u64>) -> Result<u64, TransferError> {
        let me = self.consensus.link().me();
        let until = P::now() + TRANSFER_TIMEOUT;
        let _paused = self.queue.pause();
        if P::timeout(TRANSFER_TIMEOUT, self.queue.idle()).await.is_none() {
            return Err(TransferError::PendingProposals);
        }
        while let Some(leadership) = self.consensus.leadership().filter(|_| self.consensus.is_running()) {
            match self.successor(target)? {
                Some(successor) => return self.hand_over(leadership, successor).await,
                None if P::now() >= until => return Err(TransferError::NobodyCaughtUp),
                None => P::sleep(POLL_INTERVAL).await,
            }
        }
        let leader = self.consensus.leader().filter(|leader| *leader != me);
        leader.ok_or(TransferError::LeadershipLost)
    }

    /// Notifies the successor, and waits for the next leader.
    async fn hand_over(&self, leadership: Leadership, successor: u64) -> Result<u64, TransferError> {
        info!(to = format!("{successor:016x}"), "transferring leadership");
        self.consensus.transfer_leader(successor).await.map_err(TransferError::Consensus)?;
        let me = self.consensus.link().me();
        let until = P::now() + 2 * self.election_max;
        while self.consensus.is_running() {
            if let Some(Some(leader)) = P::timeout(POLL_INTERVAL, self.consensus.leader_other_than(Some(me))).await {
                return Ok(leader);
            }
            match self.consensus.leadership() {
                Some(current) if current != leadership => return Err(TransferError::ElectedAgain),
                None if P::now() >= until => return Err(TransferError::LeadershipLost),
                _ => {}
            }
        }
        Err(TransferError::Stopped)
    }

    /// The voter that can take over because it has the whole log; `None` while there is none.
    ///
    /// # Errors
    /// When there is no other voter, or `target` is not one.
    pub fn successor(&self, target: Option<u64>) -> Result<Option<u64>, TransferError> {
        let view = self.consensus.view();
        let leaving = self.consensus.state().read(|state| state.members().leaving().clone());
        let is_wanted = |id: &u64| target.map_or_else(|| !leaving.contains_key(id), |target| *id == target);
        // A member that a change in progress removes must not become the leader.
        let voters = view.membership.next_voters().into_iter().filter(|id| *id != view.me && is_wanted(id));
        let voters: Vec<u64> = voters.collect();
        if voters.is_empty() {
            return Err(TransferError::NoOtherVoter);
        }
        let has_all = |id: &u64| view.followers.get(id).and_then(|follower| follower.matched) >= view.last;
        let gossip = &self.consensus.link().gossip;
        Ok(voters.into_iter().find(|id| gossip.is_alive(*id) && has_all(id)))
    }
}
