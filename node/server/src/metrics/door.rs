//! Counts the decisions of one API.

use std::sync::Arc;
use std::time::Duration;

use prometheus::{Histogram, IntCounter};
use quorate_api::http::UnrecordedReason;
use quorate_limits::{OnUnavailable, PolicyName, Rules};
use quorate_node_replica::admission::{LimitReport, Unavailable, Verdict};

use super::by_policy::{LimitCounters, PolicyCounters};
use super::uncounted::UncountedRequests;
use super::{Metrics, NONE};

/// A batch adds up the counts of this many limits. Further ones are counted one by one, so that none takes long to find.
const SUMMED_LIMITS_MAX: usize = 8;

pub struct ApiMetrics {
    seconds: Histogram,
    denied: IntCounter,
    unmatched: IntCounter,
    unavailable: IntCounter,
    unavailable_allowed: IntCounter,
    unavailable_denied: IntCounter,
    pub invalid_addresses: IntCounter,
    pub unused_costs: IntCounter,
    pub uncounted: UncountedRequests,
    /// By [`UnrecordedReason`].
    unrecorded_reports: [IntCounter; 4],
    pub forgotten_plans: IntCounter,
    by_policy: Arc<PolicyCounters>,
    door: &'static str,
}

impl Metrics {
    /// The metrics of one API. Each API has its own name.
    pub fn door(&self, door: &'static str) -> ApiMetrics {
        let unavailable = |answer| self.unavailable.with_label_values(&[answer, door]);
        ApiMetrics {
            seconds: self.seconds.with_label_values(&[door]),
            denied: self.denied_requests.with_label_values(&[door]),
            unmatched: self.by_policy.decisions.with_label_values(&[NONE, NONE, "admitted", door]),
            unavailable: self.by_policy.decisions.with_label_values(&[NONE, NONE, "unavailable", door]),
            unavailable_allowed: unavailable("allowed"),
            unavailable_denied: unavailable("denied"),
            invalid_addresses: self.invalid_addresses.with_label_values(&[door]),
            unused_costs: self.unused_costs.with_label_values(&[door]),
            uncounted: UncountedRequests::new(&self.uncounted, door),
            unrecorded_reports: ["no_policy", "exempt", "no_limit", "exempt_without_keys"]
                .map(|reason| self.unrecorded_reports.with_label_values(&[door, reason])),
            forgotten_plans: self.unrecorded_reports.with_label_values(&[door, "plan_forgotten"]),
            by_policy: Arc::clone(&self.by_policy),
            door,
        }
    }
}

impl ApiMetrics {
    /// Counts a decision that took this long.
    pub fn count(&self, decision: &Result<Verdict, Unavailable>, elapsed: Duration) {
        self.seconds.observe(elapsed.as_secs_f64());
        self.count_with(decision, |rules, policy, limit, counts| self.add(rules, policy, limit, counts));
    }

    pub fn count_unrecorded(&self, reason: UnrecordedReason) {
        let [no_policy, exempt, no_limit, exempt_without_keys] = &self.unrecorded_reports;
        match reason {
            UnrecordedReason::NoPolicy => no_policy.inc(),
            UnrecordedReason::Exempt => exempt.inc(),
            UnrecordedReason::NoLimit => no_limit.inc(),
            UnrecordedReason::ExemptWithoutKeys => exempt_without_keys.inc(),
        }
    }

    /// Begins to count the decisions of a batch.
    pub fn batch(&self) -> BatchCounts<'_> {
        BatchCounts { metrics: self, decisions: 0, limits: Vec::new() }
    }

    /// Leaves the counts of each limit to `add`.
    fn count_with(
        &self,
        decision: &Result<Verdict, Unavailable>,
        mut add: impl FnMut(&Arc<Rules>, &PolicyName, &str, LimitCounts),
    ) {
        let verdict = match decision {
            Ok(verdict) => verdict,
            Err(unavailable) => return self.count_undecided(unavailable),
        };
        if !verdict.admitted {
            self.denied.inc();
        }
        let mut has_limits = false;
        verdict.visit_limits(|| {
            for limit in verdict.limits() {
                has_limits = true;
                add(verdict.rules(), limit.policy, limit.name, LimitCounts::of(&limit, verdict.admitted));
            }
        });
        if has_limits {
            return;
        }
        match verdict.policies().next() {
            // The request is exempt from it.
            Some((policy, ..)) => {
                self.add(verdict.rules(), &policy.name, NONE, LimitCounts { admitted: 1, ..LimitCounts::default() });
            }
            None => self.unmatched.inc(),
        }
    }

    fn add(&self, rules: &Rules, policy: &PolicyName, limit: &str, counts: LimitCounts) {
        self.by_policy.count(rules, self.door, policy, limit, |counters| counts.add_to(counters));
    }

    fn count_undecided(&self, unavailable: &Unavailable) {
        self.unavailable.inc();
        match unavailable.on_unavailable {
            OnUnavailable::Allow => self.unavailable_allowed.inc(),
            OnUnavailable::Deny => self.unavailable_denied.inc(),
        }
    }
}

/// What decisions add to the [`LimitCounters`] of one limit.
#[derive(Clone, Copy, Default)]
struct LimitCounts {
    admitted: u64,
    denied: u64,
    shadow_denied: u64,
    near_limit: u64,
}

impl LimitCounts {
    fn of(limit: &LimitReport<'_>, is_admitted: bool) -> Self {
        // A denied request is charged to no limit.
        let is_charged = is_admitted && !limit.exceeded;
        Self {
            admitted: is_charged.into(),
            denied: (limit.exceeded && !limit.shadow).into(),
            shadow_denied: (limit.exceeded && limit.shadow).into(),
            near_limit: (is_charged && limit.is_nearly_used()).into(),
        }
    }

    fn add(&mut self, other: Self) {
        self.admitted += other.admitted;
        self.denied += other.denied;
        self.shadow_denied += other.shadow_denied;
        self.near_limit += other.near_limit;
    }

    fn add_to(self, counters: &LimitCounters) {
        for (count, counter) in [
            (self.admitted, &counters.admitted),
            (self.denied, &counters.denied),
            (self.shadow_denied, &counters.shadow_denied),
            (self.near_limit, &counters.near_limit),
        ] {
            if count > 0 {
                counter.inc_by(count);
            }
        }
    }
}

/// The decisions of a batch. The counts of its limits reach the metrics when this is dropped, also if the client has left.
pub struct BatchCounts<'a> {
    metrics: &'a ApiMetrics,
    decisions: usize,
    limits: Vec<SummedLimit>,
}

struct SummedLimit {
    rules: Arc<Rules>,
    policy: PolicyName,
    name: String,
    counts: LimitCounts,
}

impl BatchCounts<'_> {
    pub fn count(&mut self, decision: &Result<Verdict, Unavailable>) {
        let Self { metrics, decisions, limits } = self;
        *decisions += 1;
        metrics.count_with(decision, |rules, policy, limit, counts| {
            if let Some(known) = limits.iter_mut().find(|it| it.name == limit && it.policy == *policy) {
                known.counts.add(counts);
            } else if limits.len() < SUMMED_LIMITS_MAX {
                let rules = Arc::clone(rules);
                let policy = policy.clone();
                let name = limit.to_owned();
                limits.push(SummedLimit { rules, policy, name, counts });
            } else {
                metrics.add(rules, policy, limit, counts);
            }
        });
    }

    /// Records that each decision took this long.
    pub fn finish(self, elapsed: Duration) {
        let local = self.metrics.seconds.local();
        let seconds = elapsed.as_secs_f64();
        (0..self.decisions).for_each(|_| local.observe(seconds));
        local.flush();
    }
}

impl Drop for BatchCounts<'_> {
    fn drop(&mut self) {
        for SummedLimit { rules, policy, name, counts } in &self.limits {
            self.metrics.add(rules, policy, name, *counts);
        }
    }
}
