//! Counts refused connections, and logs each kind at most once a minute.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus::IntCounterVec;
use quorate_node_platform::{Instant, Platform as _, Tokio};

const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// Why a connection of another node was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Plain,
    Certificate,
    /// It was closed, or not opened in time.
    Incomplete,
    /// It does not speak this version of the nodes' protocol.
    Protocol,
    /// Too many are open or being opened.
    TooMany,
}

const LABELS: [&str; 5] = ["plain", "certificate", "incomplete", "protocol", "too_many"];

#[derive(Clone)]
pub(super) struct Refusals {
    total: IntCounterVec,
    logged: Arc<Mutex<[Option<Instant<Tokio>>; LABELS.len()]>>,
}

impl Refusals {
    /// `total` has one label, the reason.
    pub fn new(total: IntCounterVec) -> Self {
        for label in LABELS {
            total.with_label_values(&[label]);
        }
        Self { total, logged: Arc::default() }
    }

    pub fn count(&self, reason: Reason, from: SocketAddr, why: &str) {
        self.total.with_label_values(&[LABELS[reason as usize]]).inc();
        // A connection that is closed early is often a probe.
        if reason == Reason::Incomplete {
            tracing::debug!(%from, "a connection was not opened: {why}");
        } else if Tokio::is_due(&mut self.logged.lock()[reason as usize], LOG_INTERVAL) {
            tracing::warn!(%from, "refused a connection to the port for other nodes: {why}");
        }
    }
}
