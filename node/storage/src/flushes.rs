//! Records each flush of the log: in the mark, in a metric, and whether it ends a wait for disk space.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use prometheus::Histogram;
use quorate_node_platform::step_times::StepMetric;

use super::flushed_mark::FlushedMark;

pub const FLUSH_SECONDS: StepMetric =
    StepMetric { name: "quorate_storage_flush_seconds", help: "Time to flush the log to the disk (fsync)." };

pub(super) struct Flushes {
    pub times: Histogram,
    /// Whether the disk is full and writes wait.
    pub is_full: AtomicBool,
    mark: FlushedMark,
}

impl Flushes {
    pub fn new(mark: FlushedMark) -> Self {
        Self { times: FLUSH_SECONDS.histogram(), is_full: AtomicBool::new(false), mark }
    }

    /// The log is durable up to `end`. `took` is `None` if there was nothing to write.
    pub fn note(&self, end: u64, took: Option<Duration>) {
        if let Err(error) = self.mark.write(end) {
            tracing::debug!(%error, "cannot record how far the log is flushed");
        }
        if self.is_full.swap(false, Ordering::Relaxed) {
            tracing::info!("the disk has space again; the waiting writes are saved");
        }
        if let Some(took) = took {
            self.times.observe(took.as_secs_f64());
        }
    }
}
