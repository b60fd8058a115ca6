//! The metrics of Envoy's external processing service.

use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts};
use quorate_node_platform::{Instant, Platform as _, Tokio};

use super::uncounted::{LABELS, UNCOUNTED_LOG_INTERVAL};
use super::{Metrics, add};

/// What was charged for a response, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CostOutcome {
    Read,
    /// Nothing, for a 4xx or 5xx without a cost.
    Refunded,
    /// What was reserved, because the response has no readable cost.
    Unreadable,
    /// At least what was reserved, because this node did not see the end of the response.
    Interrupted,
    /// The reservation was not settled.
    Lost,
}

pub struct ExtProcMetrics {
    pub streams: IntGauge,
    /// By [`CostOutcome`].
    settlements: [IntCounter; 5],
    lost_logged: Mutex<Option<Instant<Tokio>>>,
}

impl ExtProcMetrics {
    /// # Errors
    /// They exist already.
    pub fn new(metrics: &Metrics) -> prometheus::Result<Self> {
        let help = "Open streams of Envoy's external processing, including those that are being settled.";
        let streams = add(&metrics.registry, IntGauge::new("quorate_ext_proc_streams", help)?)?;
        let help = "Responses with costs, by what was charged: the cost that was read, nothing (refunded), or what was \
                    reserved (unreadable, interrupted). Lost ones could not be settled.";
        let total = IntCounterVec::new(Opts::new("quorate_ext_proc_settlements_total", help), &["cost"])?;
        let total = add(&metrics.registry, total)?;
        let settlements =
            ["read", "refunded", "unreadable", "interrupted", "lost"].map(|cost| total.with_label_values(&[cost]));
        // An alert misses the first increase of a series that did not exist before.
        for (reason, door) in LABELS.into_iter().flat_map(|reason| [(reason, "ext_proc"), (reason, "authorize")]) {
            metrics.uncounted.with_label_values(&[reason, door]);
        }
        Ok(Self { streams, settlements, lost_logged: Mutex::default() })
    }

    /// `None` stands for a reservation without costs.
    pub fn count(&self, outcome: Option<CostOutcome>) {
        if let Some(outcome) = outcome {
            self.settlements[outcome as usize].inc();
        }
    }

    pub fn log_lost(&self, why: &str) {
        if Tokio::is_due(&mut self.lost_logged.lock(), UNCOUNTED_LOG_INTERVAL) {
            tracing::warn!("a response was not settled, so its policies' onExpiry decides what is charged: {why}");
        }
    }
}
