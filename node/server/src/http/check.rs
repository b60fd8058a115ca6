//! `POST /v1/check`: accepts any domain, descriptors and hits, for one request or a batch of up to 1000.

use axum::extract::State;
use axum::http::StatusCode;
use quorate_api::http::{BatchAnswer, BatchResult, CheckBody, CheckRequest};
use quorate_limits::OnUnavailable;
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::{TimeSlice, Unavailable, UnavailableReason};

use super::answer::{BoundedBody, HandlerResult, bad_request};
use super::check_json::{allowed, bounded, to_answer};
use super::guard::{Callers, refuse};
use super::idempotency_key::IdempotencyKey;
use super::{CHECK_BODY_BYTES_MAX, DECISION_DEADLINE, Doors, SharedDoors, answer, holds};
use crate::access::Sender;
use crate::half_close::Connection;
use crate::headers;

pub(super) async fn check(
    State(doors): SharedDoors,
    sender: Sender,
    key: IdempotencyKey,
    BoundedBody(body): BoundedBody<CHECK_BODY_BYTES_MAX>,
) -> HandlerResult {
    let checks = CheckRequest::parse(&body).map_err(bad_request)?;
    if let Err(denied) = checks.domains().try_for_each(|domain| sender.check_domain(domain)) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    match checks {
        CheckRequest::One(check) => check_one(&doors, &sender, key.add_to(check)).await,
        CheckRequest::Batch { checks } => check_batch(&doors, checks).await,
    }
}

async fn check_one(doors: &Doors, sender: &Sender, check: CheckBody) -> HandlerResult {
    if check.partial || check.id.is_some() {
        return holds::attempt(doors, sender, &Connection::unwatched(), check, None).await;
    }
    let request = bounded(check).map_err(bad_request)?;
    Ok(match doors.callers.decide(&request, DECISION_DEADLINE).await {
        Ok(verdict) => {
            let status = if verdict.admitted { StatusCode::OK } else { StatusCode::TOO_MANY_REQUESTS };
            let mut response = answer::json(status, &to_answer(&request, &verdict));
            headers::add_verdict(response.headers_mut(), &verdict);
            response
        }
        Err(unavailable) => {
            answer::undecided(&unavailable, || answer::json(StatusCode::OK, &allowed(doors.node.rules().revision())))
        }
    })
}

async fn check_batch(doors: &Doors, checks: Vec<CheckBody>) -> HandlerResult {
    // All are validated before any is charged, so a refused body has no effect.
    let mut requests = Vec::with_capacity(checks.len());
    for (i, check) in checks.into_iter().enumerate() {
        if check.partial || check.id.is_some() {
            return Err(bad_request(format!("checks[{i}]: id and partial are only possible in a single check")));
        }
        requests.push(bounded(check).map_err(|error| bad_request(format!("checks[{i}].{error}")))?);
    }
    let decisions = doors.callers.decide_all(&requests, DECISION_DEADLINE).await;
    let too_large = |decision: &Result<_, Unavailable>| match decision {
        Err(Unavailable { reason: reason @ UnavailableReason::TooLarge(_), .. }) => Some(*reason),
        _ => None,
    };
    // None of these was sent to the cluster.
    if let Some([reason, ..]) = decisions.iter().map(too_large).collect::<Option<Vec<_>>>().as_deref() {
        return Ok(answer::unavailable(*reason));
    }
    let result = |request, decision| match decision {
        Ok(verdict) => BatchResult::Decided(to_answer(request, &verdict)),
        Err(Unavailable { on_unavailable: OnUnavailable::Allow, .. }) => {
            BatchResult::Decided(allowed(doors.node.rules().revision()))
        }
        Err(Unavailable { reason, .. }) => BatchResult::Failed(reason.to_string().into()),
    };
    let (mut results, mut slice) = (Vec::with_capacity(decisions.len()), TimeSlice::<Tokio>::begin());
    for (request, decision) in requests.iter().zip(decisions) {
        results.push(result(request, decision));
        slice.yield_if_over().await;
    }
    Ok(answer::json(StatusCode::OK, &BatchAnswer { results }))
}
