//! What of the log is durable. `raft-log`'s own thread records it after each fsync. That thread must never wait for the
//! log itself, because the log may be waiting for it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;
use std::time::Instant;

use parking_lot::Mutex;
use prometheus::Histogram;
use quorate_node_platform::step_times::StepMetric;

use super::Change;
use super::chunk_deletion::ChunkDeletion;
use super::flush_groups::FlushGroups;
use super::flushed_mark::FlushedMark;

pub const FLUSH_SECONDS: StepMetric =
    StepMetric { name: "quorate_storage_flush_seconds", help: "Time to flush the log to the disk (fsync)." };

pub(super) struct Flushes {
    pub groups: FlushGroups,
    pub durable: Mutex<Durable>,
    pub deletion: Mutex<ChunkDeletion>,
    pub times: Histogram,
    /// Set when a flush has failed, so that `raft-log`'s thread is about to stop.
    pub has_failed: AtomicBool,
    /// Whether the disk is full and writes wait.
    pub is_full: AtomicBool,
    mark: FlushedMark,
}

#[derive(Clone, Default)]
pub(super) struct Durable {
    /// The log is durable up to this offset, in bytes.
    pub end: u64,
    /// The changes after that, in order.
    pub unflushed: Vec<Change>,
    /// The number of changes before these.
    changes: usize,
}

/// One write with its fsync, and what it covers.
pub(super) struct Flush {
    flushes: Arc<Flushes>,
    end: u64,
    changes: usize,
    requested: usize,
    began: Instant,
    result: Option<SyncSender<io::Result<()>>>,
}

impl Flushes {
    pub fn new(mark: FlushedMark, end: u64) -> Self {
        let durable = Mutex::new(Durable { end, ..Durable::default() });
        Self {
            groups: FlushGroups::default(),
            durable,
            deletion: Mutex::default(),
            times: FLUSH_SECONDS.histogram(),
            has_failed: AtomicBool::new(false),
            is_full: AtomicBool::new(false),
            mark,
        }
    }

    /// A flush of everything so far. The log ends at `end`, and must not change until it has got this flush.
    pub fn up_to(self: &Arc<Self>, end: u64, began: Instant, result: Option<SyncSender<io::Result<()>>>) -> Flush {
        let requested = self.groups.requested();
        let durable = self.durable.lock();
        let changes = durable.changes + durable.unflushed.len();
        Flush { flushes: Arc::clone(self), end, changes, requested, began, result }
    }
}

impl Durable {
    fn advance(&mut self, end: u64, changes: usize) {
        self.unflushed.drain(..changes - self.changes);
        (self.end, self.changes) = (end, changes);
    }
}

impl raft_log::Callback for Flush {
    fn send(mut self, result: io::Result<()>) {
        let flushes = &self.flushes;
        if result.is_ok() {
            flushes.durable.lock().advance(self.end, self.changes);
            flushes.deletion.lock().close_deleted();
            if let Err(error) = flushes.mark.write(self.end) {
                tracing::debug!(%error, "cannot record how far the log is flushed");
            }
            if flushes.is_full.swap(false, Ordering::Relaxed) {
                tracing::info!("the disk has space again; the waiting writes are saved");
            }
            flushes.times.observe(self.began.elapsed().as_secs_f64());
            flushes.groups.answer(self.requested, &result);
        } else {
            flushes.has_failed.store(true, Ordering::SeqCst);
        }
        if let Some(sender) = self.result.take() {
            sender.send(result);
        }
    }
}

impl Drop for Flush {
    /// It may have failed, or `raft-log` may have stopped before it.
    fn drop(&mut self) {
        self.flushes.groups.hand_over(self.requested);
    }
}
