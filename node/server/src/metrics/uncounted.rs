//! Requests of gateways that reach no policy. A gateway shows nobody why, so each reason has a metric and a log line.

use std::time::Duration;

use parking_lot::Mutex;
use prometheus::IntCounterVec;
use quorate_node_platform::{Instant, Platform as _, Tokio};

/// Minimum interval between two log lines with the same reason.
pub(super) const UNCOUNTED_LOG_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncounted {
    UnknownBinding,
    /// The only one with which a request passes.
    DeletedBinding,
    /// Its keys cannot be read, or it is too large.
    Invalid,
    /// The gateway is unknown, or lacks a role or the domain.
    Forbidden,
    Overloaded,
}

pub(super) const LABELS: [&str; 5] = ["unknown_binding", "deleted_binding", "invalid", "forbidden", "overloaded"];

/// The uncounted requests of one API.
pub struct UncountedRequests {
    total: IntCounterVec,
    door: &'static str,
    /// By [`Uncounted`].
    logged: Mutex<[Option<Instant<Tokio>>; 5]>,
}

impl UncountedRequests {
    pub(super) fn new(total: &IntCounterVec, door: &'static str) -> Self {
        Self { total: total.clone(), door, logged: Mutex::default() }
    }

    pub fn note(&self, reason: Uncounted, why: &str) {
        let label = LABELS[reason as usize];
        let door = self.door;
        self.total.with_label_values(&[label, door]).inc();
        if Tokio::is_due(&mut self.logged.lock()[reason as usize], UNCOUNTED_LOG_INTERVAL) {
            let what = if reason == Uncounted::DeletedBinding { "passed uncounted" } else { "was refused" };
            tracing::warn!(door, reason = label, "a request {what}: {why}");
        }
    }
}
