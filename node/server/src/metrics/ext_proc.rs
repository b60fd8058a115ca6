//! The metrics of Envoy's external processing service.

use std::collections::HashSet;

use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};
use quorate_api::http::policy_ref;
use quorate_limits::PolicyName;
use quorate_node_platform::{Instant, Platform as _, Tokio};

use super::uncounted::{LABELS, UNCOUNTED_LOG_INTERVAL};
use super::{Metrics, add, described};

/// So many missing claims are logged in the life of a node. Each is remembered with less than 1 KiB.
const MISSING_CLAIMS_MAX: usize = 4096;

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
    missing_claims: Mutex<HashSet<(PolicyName, String)>>,
    unreadable_logged: Mutex<Option<Instant<Tokio>>>,
    lost_logged: Mutex<Option<Instant<Tokio>>>,
}

impl ExtProcMetrics {
    /// # Errors
    /// They exist already.
    pub fn new(metrics: &Metrics) -> prometheus::Result<Self> {
        let streams = add(&metrics.registry, IntGauge::with_opts(described::EXT_PROC_STREAMS.opts())?)?;
        let total = add(&metrics.registry, described::EXT_PROC_SETTLEMENTS_TOTAL.counters()?)?;
        let settlements =
            ["read", "refunded", "unreadable", "interrupted", "lost"].map(|cost| total.with_label_values(&[cost]));
        // An alert misses the first increase of a series that did not exist before.
        for (reason, door) in LABELS.into_iter().flat_map(|reason| [(reason, "ext_proc"), (reason, "authorize")]) {
            metrics.uncounted.with_label_values(&[reason, door]);
        }
        Ok(Self {
            streams,
            settlements,
            missing_claims: Mutex::default(),
            unreadable_logged: Mutex::default(),
            lost_logged: Mutex::default(),
        })
    }

    /// `None` stands for a reservation without costs.
    pub fn count(&self, binding: &PolicyName, outcome: Option<CostOutcome>) {
        let Some(outcome) = outcome else { return };
        self.settlements[outcome as usize].inc();
        if outcome == CostOutcome::Unreadable
            && Tokio::is_due(&mut self.unreadable_logged.lock(), UNCOUNTED_LOG_INTERVAL)
        {
            tracing::warn!(
                binding = policy_ref(binding),
                "a response has no readable cost, so its reserve was charged; compare the binding's costs with the response"
            );
        }
    }

    /// Logs only the first request, because a claim may be optional.
    pub fn log_missing_claim(&self, binding: &PolicyName, claim: &str) {
        let mut known = self.missing_claims.lock();
        if known.len() < MISSING_CLAIMS_MAX && known.insert((binding.clone(), claim.to_owned())) {
            tracing::warn!(
                binding = policy_ref(binding),
                claim,
                "a request has no verified claim of this name, so its key is empty; if all requests should have it, check \
                 the name, and that the gateway verifies a token"
            );
        }
    }

    pub fn count_lost(&self, binding: &PolicyName, why: &str) {
        self.settlements[CostOutcome::Lost as usize].inc();
        if Tokio::is_due(&mut self.lost_logged.lock(), UNCOUNTED_LOG_INTERVAL) {
            tracing::warn!(
                binding = policy_ref(binding),
                "a response was not settled, so its policies' onExpiry decides what is charged: {why}"
            );
        }
    }
}
