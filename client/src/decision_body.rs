//! Reads a decision from the answer of a node.

use std::time::{Duration, SystemTime};

use chrono::{DateTime, Utc};
use http::HeaderMap;
use http::header::RETRY_AFTER;
use serde::Deserialize;

use crate::answer::Answer;
use crate::decision::QUOTA_HEADERS;
use crate::throttle::Throttle;
use crate::{Check, CodedError, Decision, LimitState, mistakes};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DecisionBody {
    admitted: bool,
    granted: Option<u64>,
    limits: Vec<LimitBody>,
    denied_by: Option<LimitName>,
    retry_after_ms: Option<u64>,
    #[serde(default)]
    unmatched: bool,
    #[serde(default)]
    unavailable: bool,
    #[serde(default)]
    unused_costs: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LimitBody {
    policy: String,
    name: String,
    limit: u64,
    remaining: u64,
    reset_seconds: u64,
    reset_at: Option<DateTime<Utc>>,
    used: Option<u64>,
    unit: Option<String>,
    #[serde(default)]
    soft: bool,
    #[serde(default)]
    skipped: bool,
    overflow_to: Option<String>,
    blocked_seconds: Option<u64>,
}

/// What the answer to a report has in addition. Nodes before 0.5 send none of it.
#[derive(Deserialize)]
struct ReportBody {
    recorded: Option<bool>,
    reason: Option<String>,
    #[serde(default)]
    repeated: bool,
    #[serde(default)]
    late: bool,
}

#[derive(Deserialize)]
pub(crate) struct LimitName {
    policy: String,
    name: String,
}

impl LimitName {
    pub fn full(&self) -> String {
        format!("{}/{}", self.policy, self.name)
    }
}

/// Those of `all` that are [`QUOTA_HEADERS`].
fn quota_headers(mut all: HeaderMap) -> HeaderMap {
    // The answer to a combined check has no others, and needs no second map.
    if all.keys().all(|name| QUOTA_HEADERS.contains(name)) {
        return all;
    }
    QUOTA_HEADERS.into_iter().filter_map(|name| all.remove(&name).map(|value| (name, value))).collect()
}

/// Reads the answer to a check, and takes its headers.
pub(crate) fn read_decision(answer: &mut Answer, check: &Check, throttle: &Throttle) -> Result<Decision, CodedError> {
    if !answer.has_decision() {
        return Err(answer.refused());
    }
    let body: DecisionBody = answer.parse()?;
    let requested = if body.admitted { check.requested_hits().max(0).unsigned_abs() } else { 0 };
    let headers = quota_headers(std::mem::take(&mut answer.headers));
    let seconds = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    let limits = body.limits.into_iter().map(|limit| LimitState {
        policy: limit.policy,
        name: limit.name,
        limit: limit.limit,
        remaining: limit.remaining,
        reset: Duration::from_secs(limit.reset_seconds),
        reset_at: limit.reset_at.map(SystemTime::from),
        used: limit.used,
        unit: limit.unit,
        is_soft: limit.soft,
        is_skipped: limit.skipped,
        overflow_to: limit.overflow_to,
        blocked_for: limit.blocked_seconds.map(Duration::from_secs),
    });
    let decision = Decision {
        admitted: body.admitted,
        granted: body.granted.unwrap_or(requested),
        limits: limits.collect(),
        denied_by: body.denied_by.as_ref().map(LimitName::full),
        retry_after: seconds.map(Duration::from_secs),
        retry_after_ms: body.retry_after_ms.or(seconds.map(|seconds: u64| seconds.saturating_mul(1000))),
        is_unmatched: body.unmatched,
        is_unavailable: body.unavailable,
        headers,
        unused_costs: body.unused_costs,
        is_recorded: false,
        reason: None,
        is_repeated: false,
        is_late: false,
    };
    mistakes::warn_of_unused_costs(throttle, &decision.unused_costs);
    // One hit is the default, and stands for the request itself.
    if check.requested_hits() > 1 {
        mistakes::warn_of_unused_hits(throttle, &decision);
    }
    Ok(decision)
}

/// Reads the answer to a report. No node denies one, so a 429 is from a proxy.
pub(crate) fn read_report(answer: &mut Answer, report: &Check, throttle: &Throttle) -> Result<Decision, CodedError> {
    let ReportBody { recorded, reason, repeated: is_repeated, late: is_late } = answer.parse_ok()?;
    let is_recorded = recorded.unwrap_or(true);
    let decision = Decision { is_recorded, reason, is_repeated, is_late, ..read_decision(answer, report, throttle)? };
    mistakes::warn_of_unrecorded_report(throttle, &decision);
    Ok(decision)
}
