//! Monitors the disk space. When it is low, the node stops all non-essential writes.
//!
//! A leader transfers the leadership to a voter with enough space, or refuses proposals if there is none. Every node
//! takes a snapshot, so that it can delete the log before it. Writes that cannot be avoided, such as the entries that a
//! follower receives, use up the reserve. Once the disk is full they wait (see `storage`), and continue by themselves
//! when there is space again.
//!
//! Each round also checks that the data directory still exists (see `data_loss`).

use std::sync::Arc;
use std::time::Duration;

use quorate_node_platform::Platform;
use tracing::{info, warn};

use super::Node;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between two snapshots to free space.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(10);
/// How long releasing the leadership may take, and the interval at which to check.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(2);
const STEP_DOWN_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a voter may take to report whether it has enough space.
const ASK_TIMEOUT: Duration = Duration::from_millis(300);

impl<P: Platform> Node<P> {
    /// Runs as long as the node.
    pub(super) async fn watch_disk_space(self: Arc<Self>) {
        let mut freed_at = None;
        loop {
            self.consensus.drop_interrupted_snapshot();
            let was_low = self.disk_space.is_low();
            self.disk_space.note(self.disk.volume.free(), self.disk.log.waits_for_space());
            let is_low = self.disk_space.is_low();
            if is_low != was_low {
                self.log_disk_space();
            }
            let is_lost = self.check_data();
            let must_not_lead = (is_low || is_lost) && self.consensus.leadership().is_some();
            let remains_leader = must_not_lead && !self.transfer_to_voter_with_space().await;
            // Without its data it also refuses if it is elected before the next round.
            self.queue.refuse(remains_leader || is_lost);
            if is_low && !is_lost && P::is_due(&mut freed_at, SNAPSHOT_INTERVAL) {
                self.consensus.free_disk_space().await;
            }
            P::next_round(POLL_INTERVAL).await;
        }
    }

    fn log_disk_space(&self) {
        let free = self.disk_space.free().unwrap_or(0);
        let reserve = self.disk_space.reserve();
        if self.disk_space.is_low() {
            warn!(
                free,
                reserve,
                "low disk space: this node does not lead if another voter has more, and the cluster makes no decisions \
                 if none has. Free disk space, or enlarge the disk"
            );
        } else {
            info!(free, reserve, "the disk has enough free space again");
        }
    }

    /// Transfers the leadership to a voter with enough disk space, if there is one.
    async fn transfer_to_voter_with_space(&self) -> bool {
        let view = self.consensus.view();
        for voter in view.membership.voters().into_iter().filter(|id| *id != view.me) {
            let status = self.consensus.link().status_of(voter, ASK_TIMEOUT).await;
            if status.is_some_and(|status| !status.low_disk_space) {
                let transferred = if self.disk.log.waits_for_space() {
                    self.step_down(voter).await
                } else {
                    self.transfer_leader(Some(voter)).await.map_err(|error| error.to_string())
                };
                match transferred {
                    Ok(_) => return true,
                    Err(reason) => warn!(
                        to = format!("{voter:016x}"),
                        "a voter with enough disk space did not take over the leadership: {reason}"
                    ),
                }
            }
        }
        false
    }

    /// Like [`transfer_leader`](Node::transfer_leader), but for a leader whose writes already wait for space. Its
    /// pending entries are never flushed here, so it does not wait for them. The new leader has them, or they were
    /// never acknowledged.
    async fn step_down(&self, voter: u64) -> Result<u64, String> {
        let _paused = self.queue.pause();
        let step_down = async {
            while self.transfer.successor(Some(voter)).map_err(|error| error.to_string())?.is_none() {
                P::sleep(STEP_DOWN_POLL_INTERVAL).await;
            }
            self.consensus.transfer_leader(voter).await?;
            self.consensus.leader_other_than(Some(self.consensus.link().me())).await;
            Ok(voter)
        };
        let stepped_down = P::timeout(STEP_DOWN_TIMEOUT, step_down).await;
        // This node's consensus may also be waiting for space, to write the term of the next leader.
        stepped_down.unwrap_or_else(|| Err("it has not responded yet".to_owned()))
    }
}
