//! Records each flush of the log: in a metric, and whether it ends a wait for disk space.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use prometheus::Histogram;
use quorate_node_platform::step_times::StepMetric;

pub const FLUSH_SECONDS: StepMetric =
    StepMetric { name: "quorate_storage_flush_seconds", help: "Time to flush the log to the disk (fsync)." };

pub(super) struct Flushes {
    pub times: Histogram,
    /// Whether the disk is full and writes wait.
    pub is_full: AtomicBool,
}

impl Flushes {
    pub fn new() -> Self {
        Self { times: FLUSH_SECONDS.histogram(), is_full: AtomicBool::new(false) }
    }

    /// `took` is `None` if there was nothing to write.
    pub fn note(&self, took: Option<Duration>) {
        if self.is_full.swap(false, Ordering::Relaxed) {
            tracing::info!("the disk has space again; the waiting writes are saved");
        }
        if let Some(took) = took {
            self.times.observe(took.as_secs_f64());
        }
    }
}
