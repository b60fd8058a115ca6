//! Says why a list of ended periods is not complete: in sentences for people, and in headers for scripts that read CSV.

use axum::body::Body;
use axum::http::{HeaderValue, Response};
use quorate_api::accounts::{COMPLETE_HEADER, LOST_HEADER, PENDING_HEADER};
use quorate_limits::{Cause, Completeness, Lost, Pending};

/// Programs rely on the names of reasons.
fn pending_name(reason: Pending) -> &'static str {
    match reason {
        Pending::NotEnded => "not_ended",
        Pending::NotFinal => "not_final",
    }
}

fn lost_name(reason: Lost) -> &'static str {
    match reason {
        Lost::Dropped => "dropped",
        Lost::Deleted => "deleted",
        Lost::Restored => "restored",
        Lost::DateSetBack => "date_set_back",
        Lost::Unnamed => "unnamed",
        Lost::PlanForgotten => "plan_forgotten",
        Lost::KeysUnknown => "keys_unknown",
    }
}

fn why_pending(reason: Pending, verdict: &Completeness) -> String {
    if reason == Pending::NotEnded {
        return "the span ends after the cluster's date, so more periods can follow; ask again after endedBy"
            .to_owned();
    }
    let causes = verdict.causes.iter().filter_map(|cause| match cause {
        Cause::Grace { until: Some(until) } => Some(format!("the grace for late usage ends at {until}")),
        Cause::Grace { until: None } => Some("the grace for late usage is not over".to_owned()),
        Cause::Reservation => Some("a period in the span has a reservation that can still be settled".to_owned()),
        Cause::Upgrade => Some("the cluster is still checking its accounts after an upgrade".to_owned()),
        Cause::PlanChange => Some("the cluster is still updating its accounts after a change of plans".to_owned()),
        Cause::Loss { .. } => None,
    });
    let causes: Vec<_> = causes.collect();
    let has_date = verdict.causes.iter().any(|cause| matches!(cause, Cause::Grace { until: Some(_) }));
    format!("{}; ask again {}", causes.join(", and "), if has_date { "then" } else { "later" })
}

fn why_lost(reason: Lost, verdict: &Completeness) -> String {
    let limits = verdict.causes.iter().filter_map(|cause| match cause {
        Cause::Loss { reason: own, limit } if *own == reason => Some(&**limit),
        _ => None,
    });
    let of_limits = match limits.collect::<Vec<_>>().as_slice() {
        [] => String::new(),
        [limit] => format!(" of the limit {limit}"),
        limits => format!(" of the limits {}", limits.join(", ")),
    };
    match reason {
        Lost::Dropped => format!(
            "periods{of_limits} that ended in the span are no longer kept; export earlier, or raise keepPeriods for the future"
        ),
        Lost::Deleted => format!(
            "a client with a period{of_limits} in the span was deleted; the log of the node that deleted it has its figures"
        ),
        Lost::Restored => {
            "the cluster was restored, and lacks what was used after the backup; compare with your own records"
                .to_owned()
        }
        Lost::DateSetBack => "the cluster's date went back by more than a day, so periods in the span may have moved; \
                              compare with earlier exports"
            .to_owned(),
        Lost::Unnamed => format!(
            "some use{of_limits} was counted while the policy had no accounts, and has no row; compare with your own records"
        ),
        Lost::PlanForgotten => {
            "the cluster forgot which plans applied at the end of a period in the span, before it had \
             updated all accounts; compare planLimit and soft with your own records"
                .to_owned()
        }
        Lost::KeysUnknown => "an account did not know the keys that select its plan, so its period may have the wrong \
                              plan; check planLimit and overage for each client whose own statement has this reason, \
                              first in the rows that lack keys"
            .to_owned(),
    }
}

pub(super) fn pending_sentences(verdict: &Completeness) -> Vec<String> {
    let sentence = |reason| format!("{}: {}", pending_name(reason), why_pending(reason, verdict));
    verdict.pending.iter().copied().map(sentence).collect()
}

pub(super) fn lost_sentences(verdict: &Completeness) -> Vec<String> {
    let sentence = |reason| format!("{}: {}", lost_name(reason), why_lost(reason, verdict));
    verdict.lost.iter().copied().map(sentence).collect()
}

/// Adds the reasons of a later page of the same list.
pub(super) fn add(verdict: &mut Completeness, later: Completeness) {
    verdict.pending.extend(later.pending);
    verdict.pending.sort_unstable();
    verdict.pending.dedup();
    verdict.lost.extend(later.lost);
    verdict.lost.sort_unstable();
    verdict.lost.dedup();
    verdict.causes.extend(later.causes);
}

pub(super) fn with_headers(mut response: Response<Body>, verdict: Option<&Completeness>) -> Response<Body> {
    let Some(verdict) = verdict else { return response };
    let pending: Vec<_> = verdict.pending.iter().copied().map(pending_name).collect();
    let lost: Vec<_> = verdict.lost.iter().copied().map(lost_name).collect();
    let complete = verdict.is_complete().to_string();
    for (name, value) in
        [(COMPLETE_HEADER, complete), (PENDING_HEADER, pending.join(",")), (LOST_HEADER, lost.join(","))]
    {
        if let Some(value) = HeaderValue::try_from(value).ok().filter(|value| !value.is_empty()) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}
