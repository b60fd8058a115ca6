//! Checks and their verdicts as JSON, for single checks, batches and reservations.

use std::time::Duration;

use axum::body::Body;
use axum::http::{Response, StatusCode};
use quorate_api::http::{CheckAnswer, CheckBody, HoldAnswer};
use quorate_limits::{Limit, Request};
use quorate_node_replica::admission::{LimitReport, Unavailable, Verdict};

use super::answer;
use super::json_writer::JsonWriter;
use crate::access::Sender;
use crate::check_bounds;
use crate::headers::{self, whole_seconds};

/// The answer with one limit.
pub(super) const ANSWER_BYTES_USUAL: usize = 160;

/// The request of a check.
///
/// # Errors
/// When it is out of bounds; the error names the field.
pub fn bounded(check: CheckBody) -> Result<Request, String> {
    if let Some(limit) = check.limit.as_ref().filter(|limit| limit.hits > Limit::LIMIT_MAX) {
        return Err(format!("limit.hits: {} is out of bounds; give 0 to {}", limit.hits, Limit::LIMIT_MAX));
    }
    if !check.costs.is_empty() && (check.partial || check.hits < 0) {
        let field = if check.partial { "partial" } else { "negative hits" };
        return Err(format!(
            "costs: cannot be combined with {field}; reserve the costs at /v1/holds, and settle what was used"
        ));
    }
    let request = Request::from(check);
    check_bounds(&request).map(|()| request)
}

/// Whether a [plain check](quorate_api::http::PlainChecks) of this sender is decided, and not refused.
pub(super) fn is_valid(sender: &Sender, request: &Request) -> bool {
    sender.check_domain(&request.domain).is_ok() && check_bounds(request).is_ok()
}

/// What the answer to an attempt has in addition.
#[derive(Default)]
pub(super) struct Granted {
    /// The hits of a partial request.
    pub hits: Option<i64>,
    pub hold: Option<HoldAnswer>,
}

/// The response with a verdict, and its headers.
pub(super) fn respond(status: StatusCode, request: &Request, verdict: &Verdict, granted: &Granted) -> Response<Body> {
    verdict.visit_limits(|| {
        let mut json = Vec::with_capacity(ANSWER_BYTES_USUAL * verdict.limit_count().max(1));
        write_answer(&mut json, request, verdict, granted);
        let mut response = answer::raw(status, json);
        headers::add_verdict(response.headers_mut(), verdict);
        response
    })
}

/// The response to a check without a decision, at this revision of the policies.
pub(super) fn undecided(unavailable: &Unavailable, revision: u64) -> Response<Body> {
    answer::undecided(unavailable, || answer::json(StatusCode::OK, &allowed(revision)))
}

/// The status of the response to a check.
pub(super) fn status_of(verdict: &Verdict) -> StatusCode {
    if verdict.admitted { StatusCode::OK } else { StatusCode::TOO_MANY_REQUESTS }
}

/// Appends a verdict as the JSON of a [`CheckAnswer`], without policies in shadow mode. Building that type would allocate for every
/// name.
pub(super) fn write_answer(json: &mut Vec<u8>, request: &Request, verdict: &Verdict, granted: &Granted) {
    let mut json = JsonWriter(json);
    json.raw(if verdict.admitted { r#"{"admitted":true"# } else { r#"{"admitted":false"# });
    json.optional(r#","granted":"#, granted.hits.as_ref());
    json.optional(r#","hold":"#, granted.hold.as_ref());
    json.raw(r#","limits":["#);
    for limit in verdict.limits().filter(|limit| !limit.shadow) {
        write_name(&mut json, &limit);
        json.number(r#","limit":"#, limit.limit);
        json.number(r#","remaining":"#, limit.remaining);
        json.optional(r#","used":"#, limit.total.used().as_ref());
        json.optional(r#","unit":"#, limit.unit);
        json.optional(r#","soft":"#, limit.soft.then_some(&true));
        json.optional(r#","skipped":"#, limit.is_skipped().then_some(&true));
        json.optional(r#","overflowTo":"#, limit.overflow_to);
        json.number(r#","resetSeconds":"#, whole_seconds(limit.reset));
        json.optional(r#","resetAt":"#, limit.reset_at.map(|date| date.to_string()).as_ref());
        json.optional(r#","blockedSeconds":"#, limit.blocked.map(whole_seconds).as_ref());
        json.raw("},");
    }
    json.close("]");
    if let Some(limit) = denied_by(verdict) {
        json.raw(r#","deniedBy":"#);
        write_name(&mut json, &limit);
        json.raw("}");
        json.optional(r#","retryAfterMs":"#, headers::retry_after(verdict).map(whole_milliseconds).as_ref());
    }
    if verdict.is_unmatched() {
        json.raw(r#","unmatched":true"#);
    }
    json.optional(r#","unusedCosts":"#, Some(&verdict.unused_costs(request)).filter(|units| !units.is_empty()));
    json.number(r#","revision":"#, verdict.revision);
    json.raw("}");
}

/// Rounds up, like `Retry-After`.
fn whole_milliseconds(span: Duration) -> u64 {
    span.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
}

/// Begins an object with the fields `policy` and `name`.
fn write_name(json: &mut JsonWriter<'_>, limit: &LimitReport<'_>) {
    json.text(r#"{"policy":""#, &limit.policy.namespace);
    json.text("/", &limit.policy.name);
    json.text(r#"","name":""#, limit.name);
    json.raw("\"");
}

/// Of the limits that deny a request, the one with the longest wait.
pub fn denied_by(verdict: &Verdict) -> Option<LimitReport<'_>> {
    if verdict.admitted {
        return None;
    }
    verdict.quotas().filter(|limit| limit.exceeded && !limit.shadow).max_by_key(LimitReport::wait)
}

/// The result of a request that is admitted without a decision, as the policies say.
pub(super) fn allowed(revision: u64) -> CheckAnswer {
    let granted = None;
    let hold = None;
    let denied_by = None;
    CheckAnswer {
        admitted: true,
        granted,
        hold,
        limits: Vec::new(),
        denied_by,
        retry_after_ms: None,
        unmatched: false,
        unused_costs: Vec::new(),
        revision,
        unavailable: true,
    }
}

#[cfg(test)]
mod tests;
