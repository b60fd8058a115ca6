//! Checks and their verdicts as JSON, for single checks, batches and reservations.

use quorate_api::http::{CheckAnswer, CheckBody, LimitAnswer, LimitRef, policy_ref};
use quorate_limits::{Limit, Request};
use quorate_node_replica::admission::{LimitReport, Verdict};

use crate::check_bounds;
use crate::headers::whole_seconds;

/// The request of a check.
///
/// # Errors
/// When it is out of bounds; the error names the field.
pub(super) fn bounded(check: CheckBody) -> Result<Request, String> {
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

/// A verdict as JSON. It leaves out policies in shadow mode.
pub(super) fn to_answer(request: &Request, verdict: &Verdict) -> CheckAnswer {
    let limits = verdict.limits().filter(|limit| !limit.shadow).map(|limit| LimitAnswer {
        policy: policy_ref(limit.policy),
        name: limit.name.to_owned(),
        limit: limit.limit,
        remaining: limit.remaining,
        used: limit.total.used(),
        unit: limit.unit.map(ToOwned::to_owned),
        soft: limit.soft,
        skipped: limit.is_skipped(),
        reset_seconds: whole_seconds(limit.reset),
        reset_at: limit.reset_at.map(|date| date.to_string()),
    });
    CheckAnswer {
        admitted: verdict.admitted,
        granted: None,
        hold: None,
        limits: limits.collect(),
        denied_by: denied_by(verdict)
            .map(|limit| LimitRef { policy: policy_ref(limit.policy), name: limit.name.to_owned() }),
        unused_costs: verdict.unused_costs(request).into_iter().map(ToOwned::to_owned).collect(),
        revision: verdict.revision,
        unavailable: false,
    }
}

/// Of the limits that deny a request, the one with the longest wait.
pub(super) fn denied_by(verdict: &Verdict) -> Option<LimitReport<'_>> {
    let against = verdict.limits().filter(|limit| limit.exceeded && !limit.shadow && !verdict.admitted);
    against.max_by_key(LimitReport::wait)
}

/// The result of a request that is admitted without a decision, as the policies say.
pub(super) fn allowed(revision: u64) -> CheckAnswer {
    let (granted, hold, denied_by) = (None, None, None);
    CheckAnswer {
        admitted: true,
        granted,
        hold,
        limits: Vec::new(),
        denied_by,
        unused_costs: Vec::new(),
        revision,
        unavailable: true,
    }
}

#[cfg(test)]
mod tests;
