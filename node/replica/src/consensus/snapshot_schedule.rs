//! Defers a snapshot that openraft wants because of the number of entries, while these are small next to the state.
//!
//! Otherwise a node with millions of counters would write them all again for every few megabytes of log.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate_node_storage::RECORD_BYTES;

/// A snapshot is due once the log since the last one has this fraction of its size.
const SNAPSHOT_PER_LOG: u64 = 4;
/// Each entry takes memory in the log's index, and time at a restart.
const DEFERRALS_MAX: u64 = 7;

#[derive(Default)]
pub(super) struct SnapshotSchedule {
    /// Both since the last snapshot.
    log_bytes: AtomicU64,
    deferrals: AtomicU64,
    is_demanded: AtomicBool,
}

impl SnapshotSchedule {
    pub fn note_entry(&self, payload_bytes: usize) {
        self.log_bytes.fetch_add(payload_bytes as u64 + RECORD_BYTES, Ordering::Relaxed);
    }

    /// The next snapshot is not deferred, because it must free disk space.
    pub fn demand(&self) {
        self.is_demanded.store(true, Ordering::Relaxed);
    }

    /// Whether to make the snapshot that openraft asks for. `stored_bytes` is the size of the last one.
    pub fn begins(&self, stored_bytes: u64) -> bool {
        let is_due = self.is_demanded.swap(false, Ordering::Relaxed)
            || self.log_bytes.load(Ordering::Relaxed) >= stored_bytes / SNAPSHOT_PER_LOG
            || self.deferrals.fetch_add(1, Ordering::Relaxed) >= DEFERRALS_MAX;
        if is_due {
            self.log_bytes.store(0, Ordering::Relaxed);
            self.deferrals.store(0, Ordering::Relaxed);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn larger_state_gets_fewer_snapshots_but_at_least_every_eighth() {
        for (stored_bytes, expected) in [(0, 1), (4000, 1), (12_000, 3), (u64::MAX, 8)] {
            let schedule = SnapshotSchedule::default();
            let begun = (1..=24).filter(|_| {
                schedule.note_entry(936);
                schedule.begins(stored_bytes)
            });
            assert!(begun.eq((expected..=24).step_by(expected)), "{stored_bytes} bytes");
        }
    }

    #[test]
    fn demanded_snapshot_is_not_deferred() {
        let schedule = SnapshotSchedule::default();
        schedule.demand();
        assert_eq!([(); 2].map(|()| schedule.begins(u64::MAX)), [true, false]);
    }
}
