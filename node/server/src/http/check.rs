//! `POST /v1/check`: accepts any domain, descriptors and hits, for one request or a batch of up to 1000.

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{BatchAnswer, BatchResult, CheckBody, CheckRequest};
use quorate_limits::OnUnavailable;
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::{TimeSlice, Unavailable, UnavailableReason};

use super::answer::{BoundedBody, HandlerResult, bad_request};
use super::check_json::{allowed, bounded, to_answer};
use super::guard::{Callers, refuse};
use super::idempotency_key::IdempotencyKey;
use super::{CHECK_BODY_BYTES_MAX, DECISION_DEADLINE, Doors, SharedDoors, answer, combined, holds};
use crate::access::Sender;
use crate::half_close::Connection;
use crate::headers;

pub(super) async fn check(
    State(doors): SharedDoors,
    sender: Sender,
    key: IdempotencyKey,
    BoundedBody(body): BoundedBody<CHECK_BODY_BYTES_MAX>,
) -> Response<Body> {
    doors.with_role(check_any(&doors, &sender, key, &body).await)
}

async fn check_any(doors: &Doors, sender: &Sender, key: IdempotencyKey, body: &[u8]) -> HandlerResult {
    match CheckRequest::parse(body).map_err(bad_request)? {
        CheckRequest::One(check) => check_one(doors, sender, key.add_to(check)).await,
        CheckRequest::Batch { checks } => check_batch(doors, sender, checks).await,
        CheckRequest::Combined(_) if key.is_present() => {
            Err(bad_request("Idempotency-Key cannot name several checks; give each of `requests` its own id"))
        }
        // Boxed, so that the future of a single check stays small.
        CheckRequest::Combined(bodies) => Ok(Box::pin(combined::check(doors, sender, bodies)).await),
    }
}

async fn check_one(doors: &Doors, sender: &Sender, check: CheckBody) -> HandlerResult {
    if let Err(denied) = sender.check_domain(&check.domain) {
        return Ok(refuse(&denied, Callers::Clients));
    }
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

async fn check_batch(doors: &Doors, sender: &Sender, checks: Vec<CheckBody>) -> HandlerResult {
    if let Err(denied) = checks.iter().try_for_each(|check| sender.check_domain(&check.domain)) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    // All are validated before any is charged, so a refused body has no effect.
    let mut requests = Vec::with_capacity(checks.len());
    for (i, check) in checks.into_iter().enumerate() {
        if check.partial || check.id.is_some() {
            return Err(bad_request(format!(
                "checks[{i}]: id and partial are only possible in a single check, or in `requests` in place of `checks`"
            )));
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
