//! The callers of an API. All APIs get their decisions here, and all decisions are counted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_api::http::{ENTRIES_MAX, UnrecordedReason, policy_ref};
use quorate_limits::binding::{BindingLookup, BindingRef};
use quorate_limits::{Algorithm, AppliedOverride, Level, Limit, Request};
use quorate_node_platform::{Platform as _, Tokio};
use quorate_node_replica::admission::{Unavailable, Verdict};
use quorate_node_replica::node::Node;
use quorate_node_replica::span::{Span, in_span};

use crate::address_list::{LOG_INTERVAL, ListWarning, is_list};
use crate::metrics::{ApiMetrics, Metrics, MissingKeys, Uncounted};

pub(super) struct Caller {
    node: Arc<Node<Tokio>>,
    metrics: ApiMetrics,
    pub list_warning: ListWarning,
    pub missing_keys: Arc<MissingKeys>,
    unused_costs_logged: Mutex<Option<quorate_node_platform::Instant<Tokio>>>,
    unrecorded_logged: Mutex<Option<quorate_node_platform::Instant<Tokio>>>,
}

impl Caller {
    /// The callers of the API that metrics name `api`.
    pub fn of(api: &'static str, node: &Arc<Node<Tokio>>, metrics: &Metrics) -> Self {
        Self {
            node: Arc::clone(node),
            metrics: metrics.door(api),
            list_warning: ListWarning::default(),
            missing_keys: Arc::clone(&metrics.missing_keys),
            unused_costs_logged: Mutex::default(),
            unrecorded_logged: Mutex::default(),
        }
    }

    pub fn feature_level(&self) -> Level {
        self.node.feature_level()
    }

    /// Finds a binding. If there is none, the request gets no decision, and is counted and logged here.
    pub async fn binding(&self, wanted: &BindingRef, deadline: Duration) -> Result<BindingLookup, Unavailable> {
        let since = Instant::now();
        let lookup = self.node.limiter().binding(wanted, deadline).await;
        match &lookup {
            Ok(BindingLookup::Found(_)) => {}
            Ok(BindingLookup::Unknown) => self.note_uncounted(Uncounted::UnknownBinding, &unknown_binding(wanted)),
            Ok(BindingLookup::Deleted) => self.note_uncounted(Uncounted::DeletedBinding, &deleted_binding(wanted)),
            Err(unavailable) => self.count(since, &Err(unavailable.clone())),
        }
        lookup
    }

    /// Counts a request for a binding that reaches no policy, and now and then logs why.
    pub fn note_uncounted(&self, reason: Uncounted, why: &str) {
        self.metrics.uncounted.note(reason, why);
    }

    pub async fn decide(&self, request: &Request, deadline: Duration) -> Result<Verdict, Unavailable> {
        self.decide_since(Instant::now(), request, deadline).await
    }

    /// Decides a request that arrived at `since`, from which `deadline` counts.
    pub async fn decide_since(
        &self,
        since: Instant,
        request: &Request,
        deadline: Duration,
    ) -> Result<Verdict, Unavailable> {
        let limiter = self.node.limiter();
        let decision =
            in_span(Span::step("admission"), limiter.decide(request, deadline.saturating_sub(since.elapsed()))).await;
        self.note(since, request, &decision);
        decision
    }

    /// The same for a gateway. If it gets a denial for lack of a decision, accounts are refunded.
    pub async fn decide_for_gateway(
        &self,
        since: Instant,
        request: &Request,
        deadline: Duration,
    ) -> Result<Verdict, Unavailable> {
        let limiter = self.node.limiter();
        let left = deadline.saturating_sub(since.elapsed());
        let decision = in_span(Span::step("admission"), limiter.decide_for_gateway(request, left)).await;
        self.note(since, request, &decision);
        decision
    }

    fn note(&self, since: Instant, request: &Request, decision: &Result<Verdict, Unavailable>) {
        self.count(since, decision);
        if let Ok(verdict) = decision {
            self.check_request(request, verdict);
        }
    }

    /// Decides requests in order. Calls `done` once for each, with its position, but not always in order.
    pub async fn decide_all(
        &self,
        requests: &[Request],
        deadline: Duration,
        mut done: impl FnMut(usize, &Result<Verdict, Unavailable>) + Send,
    ) {
        let since = Instant::now();
        let mut counts = self.metrics.batch();
        let decided = |at: usize, decision: &Result<Verdict, Unavailable>| {
            counts.count(decision);
            if let Ok(verdict) = decision {
                self.check_request(&requests[at], verdict);
            }
            done(at, decision);
        };
        in_span(Span::step("admission"), self.node.limiter().decide_all(requests, deadline, decided)).await;
        counts.finish(since.elapsed());
    }

    /// Counts the decision for a request that arrived at `since`.
    pub fn count(&self, since: Instant, decision: &Result<Verdict, Unavailable>) {
        self.metrics.count(decision, since.elapsed());
    }

    /// Reports costs that no limit takes. The log names their unit, because a gateway shows no answer.
    pub fn note_unused_costs(&self, units: &[impl AsRef<str>]) {
        let Some(unit) = units.first().map(AsRef::as_ref) else { return };
        self.metrics.unused_costs.inc();
        if Tokio::is_due(&mut self.unused_costs_logged.lock(), LOG_INTERVAL) {
            tracing::warn!(
                ?unit,
                "a cost was charged to nothing, because no matching limit has its unit; check its spelling"
            );
        }
    }

    /// Reports unused costs, and values that should be addresses and are not. A limit may then have no effect, and nothing else
    /// would show it.
    pub fn check_request(&self, request: &Request, verdict: &Verdict) {
        self.note_unused_costs(&verdict.unused_costs(request));
        let invalid = verdict.invalid_addresses(request);
        if invalid.is_empty() {
            return;
        }
        self.metrics.invalid_addresses.inc();
        if let Some((key, _)) = invalid.into_iter().find(|(_, value)| is_list(value)) {
            self.list_warning.log(&request.domain, key);
        }
    }

    /// Counts a report that no limit has taken, and returns why. The log names its domain, because a gateway shows no answer.
    pub fn check_report(&self, request: &Request, verdict: &Verdict) -> Option<UnrecordedReason> {
        let reason = unrecorded(request, verdict);
        let missing = missing_keys(request, verdict);
        if !missing.is_empty() {
            // Even if another policy has taken it.
            self.metrics.count_unrecorded(UnrecordedReason::ExemptWithoutKeys);
            if Tokio::is_due(&mut self.unrecorded_logged.lock(), LOG_INTERVAL) {
                tracing::warn!(
                    domain = ?request.domain,
                    ?missing,
                    "a report was exempt from accounts, but lacks keys that could select another override; send these keys"
                );
            }
            return reason.map(|_| UnrecordedReason::ExemptWithoutKeys);
        }
        let reason = reason?;
        self.metrics.count_unrecorded(reason);
        if reason != UnrecordedReason::Exempt && Tokio::is_due(&mut self.unrecorded_logged.lock(), LOG_INTERVAL) {
            tracing::warn!(
                domain = ?request.domain,
                "a report was not recorded, because no matching limit takes it; check its domain, keys and units"
            );
        }
        Some(reason)
    }

    pub fn count_forgotten_plan(&self) {
        self.metrics.forgotten_plans.inc();
    }
}

/// The keys that a report lacks, and that overrides test in the policies with accounts that exempt it. An account supplies
/// such keys only to a report that is not exempt, so the exemption may not be meant for this client.
pub(super) fn missing_keys<'a>(request: &Request, verdict: &'a Verdict) -> Vec<&'a str> {
    let mut missing = BTreeSet::new();
    for (policy, descriptor, overridden) in verdict.policies() {
        if policy.options.accounts.is_some()
            && overridden.as_ref().is_some_and(AppliedOverride::is_exempt)
            && let Some(descriptor) = request.descriptors.get(descriptor)
        {
            let tested = verdict.rules().override_keys(policy);
            missing.extend(tested.into_iter().filter(|key| descriptor.value(key).is_none()));
        }
    }
    missing.into_iter().take(ENTRIES_MAX).collect()
}

/// Why no limit has taken a report. `None` also for one whose amounts are all 0. One without any hits or costs is a
/// mistake: a check has one hit by default, but a report has none.
fn unrecorded(request: &Request, verdict: &Verdict) -> Option<UnrecordedReason> {
    let mut is_matched = false;
    let mut is_excused = false;
    for (policy, descriptor, overridden) in verdict.policies() {
        is_matched = true;
        let descriptor = request.descriptors.get(descriptor)?;
        let takes = |limit: &Limit| match &limit.unit {
            Some(unit) => descriptor.costs.get(unit).is_some_and(|cost| cost > 0),
            None => descriptor.hits.unwrap_or(request.hits) > 0 && limit.algorithm != Algorithm::Concurrency,
        };
        if policy.limits.iter().any(takes) {
            if !overridden.as_ref().is_some_and(AppliedOverride::is_exempt) {
                return None;
            }
            is_excused = true;
        }
    }
    if !is_matched {
        return Some(UnrecordedReason::NoPolicy);
    }
    if is_excused || verdict.limit_count() == 0 {
        return Some(UnrecordedReason::Exempt);
    }
    let mut descriptors = request.descriptors.iter();
    let has_spent =
        descriptors.any(|it| it.hits.unwrap_or(request.hits) > 0 || it.costs.iter().any(|(_, cost)| cost > 0));
    let is_empty = request.descriptors.iter().all(|it| it.hits.is_none() && it.costs.is_empty());
    (has_spent || is_empty).then_some(UnrecordedReason::NoLimit)
}

pub(super) fn unknown_binding(wanted: &BindingRef) -> String {
    match wanted {
        BindingRef::Name(name) => {
            format!("there is no binding {:?}; create it, or correct its name in the gateway", policy_ref(name))
        }
        BindingRef::Route(route) => {
            format!("the route {:?} has no binding; add it to the targetRefs of a QuotaBinding", policy_ref(route))
        }
    }
}

fn deleted_binding(wanted: &BindingRef) -> String {
    let what = match wanted {
        BindingRef::Name(name) => format!("the binding {:?} was deleted", policy_ref(name)),
        BindingRef::Route(route) => format!("the route {:?} no longer has a binding", policy_ref(route)),
    };
    format!("{what}; remove it from the gateway, because such requests are refused after a day")
}
