//! Warnings about amounts that were not charged as the caller meant.

use crate::Decision;
use crate::throttle::{Throttle, Warning};

pub(crate) fn warn_of_unused_costs(throttle: &Throttle, units: &[String]) {
    if !units.is_empty() && throttle.is_due(Warning::UnusedCosts) {
        tracing::warn!(?units, "costs were not charged, because no matching limit has their unit; check the spelling");
    }
}

pub(crate) fn warn_of_unused_hits(throttle: &Throttle, decision: &Decision) {
    let are_unused = !decision.limits.is_empty() && decision.limits.iter().all(|limit| limit.unit.is_some());
    if are_unused && throttle.is_due(Warning::UnusedHits) {
        tracing::warn!("hits were not charged, because every matching limit has a unit; give costs in their units");
    }
}

pub(crate) fn warn_of_unrecorded_report(throttle: &Throttle, decision: &Decision) {
    let reason = decision.reason.as_deref();
    // An exemption is meant to record nothing.
    if !decision.is_recorded && reason != Some("exempt") && throttle.is_due(Warning::UnrecordedReport) {
        tracing::warn!(reason, "a report was not recorded, so it is not billed; check its domain, keys and units");
    }
}

pub(crate) fn warn_of_uncounted_units(throttle: &Throttle, units: &[&str]) {
    if !units.is_empty() && throttle.is_due(Warning::UncountedUnits) {
        tracing::warn!(
            ?units,
            "reserved costs were not counted, so they stay charged; count each unit, even if it is 0"
        );
    }
}

pub(crate) fn warn_of_unmatched_domain(throttle: &Throttle, domain: &str) {
    if throttle.is_due_for_unmatched(domain) {
        // `Debug` escapes it, whatever the subscriber does.
        tracing::warn!(
            ?domain,
            "no policy matches a request, so nothing limits it; check its domain and keys with `ratelimiter explain`"
        );
    }
}

/// For a reservation that was used like a check. One that only takes slots has nothing to count.
pub(crate) fn warn_of_refunded_turn(throttle: &Throttle, decision: &Decision) {
    let policies = decision.headers.get("ratelimit-policy").and_then(|value| value.to_str().ok());
    let limits_on_slots = policies.unwrap_or_default().matches(r#"qu="concurrent-requests""#).count();
    let limits_hits = decision.limits.iter().filter(|limit| limit.unit.is_none()).count() > limits_on_slots;
    if limits_hits && throttle.is_first(Warning::RefundedTurn) {
        tracing::warn!(
            "a reservation counted nothing, so its hits were refunded and limit no rate; to wait for a turn, use \
             `check` with `Check::wait`, or else call `add`, even with 0"
        );
    }
}
