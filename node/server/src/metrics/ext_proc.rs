//! The metrics of Envoy's external processing service.

use std::collections::HashMap;

use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, IntGauge};
use quorate_api::http::policy_ref;
use quorate_limits::PolicyName;
use quorate_node_platform::{Instant, Platform as _, Tokio};

use super::by_policy::OTHER;
use super::uncounted::{LABELS, UNCOUNTED_LOG_INTERVAL};
use super::{Metrics, add, described};

/// So many bindings get their own series of calls in the life of a node.
const LABELLED_BINDINGS_MAX: usize = 1024;

/// What was charged for a response, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CostOutcome {
    Read,
    /// Nothing, for an error or another empty response without a cost.
    Refunded,
    /// What was reserved, because the response has no readable cost.
    Unreadable,
    /// An estimate, because a model's stream has ended without its final usage.
    Estimated,
    /// At least what was reserved, or an estimate, because this node did not see the end of the response.
    Interrupted,
    /// The reservation was not settled.
    Lost,
}

/// Why the costs of a response are what they are.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcomes {
    /// Among all its costs. `None` if the response reports none of them.
    pub worst: Option<CostOutcome>,
    /// Of those from `ModelUsage`.
    pub of_call: Option<CostOutcome>,
}

/// A setting of Envoy's filter with which a binding cannot work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FilterMistake {
    ObservabilityMode,
    DuplexBody,
    BodyWithoutWaiting,
}

/// A stream that lacks a part. A client that leaves causes that too, so it is only logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    NoRequest,
    NoResponse,
    NoBody,
}

impl FilterMistake {
    const LABELS: [&str; 3] = ["observability_mode", "body_mode", "send_body_without_waiting_for_header_response"];

    pub fn text(self) -> &'static str {
        match self {
            Self::ObservabilityMode => {
                "Envoy's filter has observability_mode, so it ignores denials and no cost is read; remove that setting, and use \
                 a Shadow policy for a dry run"
            }
            Self::DuplexBody => {
                "Envoy's filter sends bodies in the mode FULL_DUPLEX_STREAMED or GRPC, which would cut them off; remove \
                 request_body_mode and response_body_mode"
            }
            Self::BodyWithoutWaiting => {
                "Envoy's filter has send_body_without_waiting_for_header_response, so it does not send the bodies that have the \
                 costs and free the slots; remove that setting"
            }
        }
    }
}

impl Hint {
    fn text(self) -> &'static str {
        match self {
            Self::NoRequest => {
                "a successful response came without its request, so it was not counted; unless an earlier filter has answered it, \
                 set request_header_mode: SEND in Envoy's filter"
            }
            Self::NoResponse => {
                "a request ended before its response began, so its cost is unknown; unless its client has left, use Envoy 1.37 or \
                 newer, which also shows its own 503 and 504, and set response_header_mode: SEND in its filter"
            }
            Self::NoBody => {
                "a response ended before its body began, so its cost is unknown; unless its client has left or its backend has \
                 failed, set allow_mode_override: true in Envoy's filter, and remove allowed_override_modes"
            }
        }
    }
}

type Logged = Mutex<Option<Instant<Tokio>>>;

pub struct ExtProcMetrics {
    pub streams: IntGauge,
    /// By [`CostOutcome`].
    settlements: [IntCounter; 6],
    calls: IntCounterVec,
    /// Those with reported usage, and the estimated ones.
    calls_by_binding: Mutex<HashMap<PolicyName, [IntCounter; 2]>>,
    /// By [`FilterMistake`].
    mistakes: [(IntCounter, Logged); 3],
    /// By [`Hint`].
    hints_logged: [Logged; 3],
    unreadable_logged: Logged,
    estimated_logged: Logged,
    lost_logged: Logged,
}

fn is_due(logged: &Logged) -> bool {
    Tokio::is_due(&mut logged.lock(), UNCOUNTED_LOG_INTERVAL)
}

impl ExtProcMetrics {
    /// # Errors
    /// They exist already.
    pub fn new(metrics: &Metrics) -> prometheus::Result<Self> {
        let streams = add(&metrics.registry, IntGauge::with_opts(described::EXT_PROC_STREAMS.opts())?)?;
        let total = add(&metrics.registry, described::EXT_PROC_SETTLEMENTS_TOTAL.counters()?)?;
        let settlements = ["read", "refunded", "unreadable", "estimated", "interrupted", "lost"]
            .map(|cost| total.with_label_values(&[cost]));
        let mistakes = add(&metrics.registry, described::EXT_PROC_MISCONFIGURED_TOTAL.counters()?)?;
        // An alert misses the first increase of a series that did not exist before.
        for (reason, door) in LABELS.into_iter().flat_map(|reason| [(reason, "ext_proc"), (reason, "authorize")]) {
            metrics.uncounted.with_label_values(&[reason, door]);
        }
        Ok(Self {
            streams,
            settlements,
            calls: add(&metrics.registry, described::MODEL_CALLS_TOTAL.counters()?)?,
            calls_by_binding: Mutex::default(),
            mistakes: FilterMistake::LABELS.map(|setting| (mistakes.with_label_values(&[setting]), Mutex::default())),
            hints_logged: Default::default(),
            estimated_logged: Mutex::default(),
            unreadable_logged: Mutex::default(),
            lost_logged: Mutex::default(),
        })
    }

    pub fn count(&self, binding: &PolicyName, Outcomes { worst, of_call }: Outcomes) {
        let Some(worst) = worst else { return };
        self.settlements[worst as usize].inc();
        if worst == CostOutcome::Unreadable && is_due(&self.unreadable_logged) {
            tracing::warn!(
                binding = policy_ref(binding),
                "a response has no readable cost, so its reserve was charged; compare the binding's costs with the response"
            );
        }
        let is_estimated = match of_call {
            Some(CostOutcome::Read) => false,
            Some(CostOutcome::Estimated | CostOutcome::Interrupted) => true,
            _ => return,
        };
        self.calls_of(binding)[usize::from(is_estimated)].inc();
        if is_estimated && is_due(&self.estimated_logged) {
            tracing::warn!(
                binding = policy_ref(binding),
                has_ended = of_call == Some(CostOutcome::Estimated),
                "a call to a model has no final usage, so an estimate was charged; its client has left, or its backend has \
                 failed or reports no usage; set LOG_CALLS=true to see the reason of each call"
            );
        }
    }

    /// Creates the series of a binding before its first call ends, so that an alert sees that one too.
    pub fn expect_calls(&self, binding: &PolicyName) {
        self.calls_of(binding);
    }

    fn calls_of(&self, binding: &PolicyName) -> [IntCounter; 2] {
        let series = |label: &str| ["reported", "estimated"].map(|usage| self.calls.with_label_values(&[label, usage]));
        let mut known = self.calls_by_binding.lock();
        match known.get(binding) {
            Some(counters) => counters.clone(),
            None if known.len() >= LABELLED_BINDINGS_MAX => series(OTHER),
            None => known.entry(binding.clone()).or_insert(series(&policy_ref(binding))).clone(),
        }
    }

    pub fn count_mistake(&self, mistake: FilterMistake) {
        let (counter, logged) = &self.mistakes[mistake as usize];
        counter.inc();
        if is_due(logged) {
            tracing::warn!("{}", mistake.text());
        }
    }

    pub fn log_hint(&self, hint: Hint) {
        if is_due(&self.hints_logged[hint as usize]) {
            tracing::warn!("{}", hint.text());
        }
    }

    pub fn count_lost(&self, binding: &PolicyName, why: &str) {
        self.settlements[CostOutcome::Lost as usize].inc();
        if is_due(&self.lost_logged) {
            tracing::warn!(
                binding = policy_ref(binding),
                "a response was not settled, so its client may not be charged its true cost: {why}"
            );
        }
    }
}
