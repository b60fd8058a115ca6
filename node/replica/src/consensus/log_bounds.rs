//! Limits the size of the log on disk, between snapshots and after one.
//!
//! openraft counts entries, which can have a few bytes or 4 MiB. So it is configured to keep all of them, and this
//! module purges those that a snapshot covers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use quorate_node_platform::Platform;
use quorate_node_storage::{LogStore, RECORD_BYTES};

use super::{RaftOf, State, Tuning, View};

/// The interval between two checks of how much was written and whether there is a new snapshot.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A follower that has been silent for this long is down, and no log is kept for it.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// A position in the log, and the bytes that this process had written by then.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Mark {
    index: u64,
    written: u64,
}

impl Tuning {
    /// Whether the log between two positions may stay. It is then no larger than it may be between two snapshots.
    fn has_room_for(&self, from: Mark, to: Mark) -> bool {
        let entries = to.index.saturating_sub(from.index);
        entries < self.keep_for_follower && to.written - from.written + entries * RECORD_BYTES < self.snapshot_bytes
    }

    /// Lowers the limits of the log for a small disk: an eighth of its size between snapshots, a sixteenth after one.
    /// `disk` is its size in bytes, if known.
    pub(super) fn for_disk(&self, disk: Option<u64>) -> Self {
        let disk = disk.unwrap_or(u64::MAX);
        Self {
            snapshot_bytes: self.snapshot_bytes.min(disk / 8),
            keep_bytes_behind_snapshot: self.keep_bytes_behind_snapshot.min(disk / 16),
            ..self.clone()
        }
    }
}

/// Requests a snapshot whenever enough was `written` since the last one, and purges what a new snapshot covers. Ends
/// with consensus.
pub async fn keep_bounds<P: Platform>(
    raft: RaftOf<P>,
    state: Arc<State>,
    log: Arc<dyn LogStore>,
    written: Arc<AtomicU64>,
    tuning: Tuning,
) {
    let mut newest = None::<Mark>;
    let mut purged_behind = None::<Mark>;
    let mut requested_at = 0;
    loop {
        P::next_round(POLL_INTERVAL).await;
        let view = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            if metrics.running_state.is_err() {
                return;
            }
            View::of::<P>(&metrics)
        };
        let written = written.load(Ordering::Relaxed);
        if view.snapshot.map(|id| id.index) > newest.map(|mark| mark.index) {
            newest = view.snapshot.map(|id| Mark { index: id.index, written });
        }
        let now = Mark { index: view.last.unwrap_or(0), written };
        let has_room = purged_behind.is_some_and(|mark| tuning.has_room_for(mark, now));
        if let Some(snapshot) = newest
            && purged_behind != newest
            && !(has_room && is_catching_up(&view, snapshot.index.saturating_sub(tuning.keep_behind_snapshot)))
        {
            match log.first_kept(snapshot.index, tuning.keep_behind_snapshot, tuning.keep_bytes_behind_snapshot) {
                // openraft purges it once it no longer sends any of it to a follower. Purging it twice changes nothing.
                Ok(first) if first > 0 => drop(raft.trigger().purge_log(first - 1).await),
                Ok(_) => {}
                Err(error) => tracing::warn!("cannot purge the log entries that the snapshot covers: {error}"),
            }
            purged_behind = newest;
        }
        if written - requested_at >= tuning.snapshot_bytes {
            requested_at = written;
            state.snapshot_schedule.demand();
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }
}

/// Whether a follower that answers lacks entries before `index`. It needs all entries since the snapshot that it is receiving.
/// Without them it would need the next snapshot, and so on for as long as the load lasts.
fn is_catching_up(view: &View, index: u64) -> bool {
    let answering = view.followers.values().filter(|it| it.acknowledged.is_some_and(|silence| silence < SILENCE_MAX));
    answering.map(|follower| follower.matched.unwrap_or(0)).any(|matched| matched < index)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn default_volume_has_space_for_log_snapshots_and_reserve() {
        let disk = 1024 * MIB;
        let bounds = Tuning::default().for_disk(Some(disk));
        assert_eq!((bounds.snapshot_bytes, bounds.keep_bytes_behind_snapshot), (128 * MIB, 64 * MIB));
        // A chunk is deleted once all of it is purged, and another one is being written. See `file_log` in storage.
        let chunks = 2 * disk / 32;
        let log = bounds.snapshot_bytes + bounds.keep_bytes_behind_snapshot + chunks;
        // A counter takes at most 80 bytes for each unit of `COUNTERS_MAX` that it counts as.
        let snapshot = quorate_limits::Settings::COUNTERS_MAX_DEFAULT * 80;
        // The current snapshot and the next one. A snapshot from the leader is refused until there is space.
        let all = log + 2 * snapshot + quorate_node_storage::DISK_RESERVE_DEFAULT;
        assert!(all < disk * 95 / 100, "{all} of {disk} bytes; the file system needs some too");
        assert_eq!(Tuning::default().for_disk(None).snapshot_bytes, 256 * MIB);
        assert_eq!(Tuning::default().for_disk(Some(100 << 30)).keep_bytes_behind_snapshot, 64 * MIB);
    }
}
