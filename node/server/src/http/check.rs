//! `POST /v1/check`: accepts any domain, descriptors and hits, for one request or a batch of up to 1000.

use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{CheckAnswer, CheckBody, CheckRequest, ErrorBody, PlainChecks};
use quorate_limits::{OnUnavailable, Request, SentNonce};
use quorate_node_replica::admission::{Unavailable, UnavailableReason, Verdict};

use super::answer::{BoundedBody, HandlerResult, bad_request};
use super::batch_results::BatchResults;
use super::check_headers::{CheckHeaders, Timeout};
use super::check_json::{Granted, allowed, bounded, is_valid, respond, status_of, undecided, write_answer};
use super::error_codes::HasCode as _;
use super::guard::{Callers, refuse};
use super::idempotency_key::IdempotencyKey;
use super::{BODY_BYTES_MAX, CHECK_BODY_BYTES_MAX, HttpState, SharedHttpState, answer, combined, holds};
use crate::access::Sender;
use crate::half_close::{Connection, SharedStream};

pub(super) async fn check(
    State(http_state): SharedHttpState,
    sender: Sender,
    connection: Connection,
    headers: CheckHeaders,
    BoundedBody(body): BoundedBody<CHECK_BODY_BYTES_MAX>,
) -> Response<Body> {
    http_state.with_role(check_any(&http_state, &sender, connection.stream(), headers, &body).await)
}

/// `stream` is watched while a check waits. It is borrowed, so that other checks pay nothing for it.
pub(super) async fn check_any(
    http_state: &HttpState,
    sender: &Sender,
    stream: Option<&SharedStream>,
    headers: CheckHeaders,
    body: &[u8],
) -> HandlerResult {
    let CheckHeaders { key, nonce, timeout, is_probe } = headers;
    let timeout = timeout.ok_or_else(|| bad_request(CheckHeaders::INVALID_TIMEOUT))?;
    let deadline = timeout.deadline;
    if is_probe {
        return Ok(Box::pin(probe(http_state, deadline)).await);
    }
    // Refusals are left to the general way below.
    let is_valid = |request: &Request| is_valid(sender, request);
    match PlainChecks::read(body) {
        Some(PlainChecks::One(request)) if !key.is_present() && is_valid(&request) => {
            return Ok(decide_one(http_state, &request, deadline).await);
        }
        Some(PlainChecks::Batch(requests)) if requests.iter().all(is_valid) => {
            return Ok(decide_batch(http_state, &requests, deadline).await);
        }
        _ => {}
    }
    // Boxed, so that the future of a plain check stays small.
    let parsed = Box::pin(check_parsed(http_state, sender, Connection::of(stream), key, nonce.nonce()?, body, timeout));
    Ok(nonce.renew(http_state, parsed.await?))
}

/// Answers as if no policy matched, and counts no decision.
async fn probe(http_state: &HttpState, deadline: Duration) -> Response<Body> {
    match http_state.node.limiter().probe(deadline).await {
        Ok(()) => answer::json(
            StatusCode::OK,
            &CheckAnswer { unavailable: false, ..allowed(http_state.node.rules().revision()) },
        ),
        Err(reason) => answer::unavailable(reason),
    }
}

async fn check_parsed(
    http_state: &HttpState,
    sender: &Sender,
    connection: Connection,
    key: IdempotencyKey,
    nonce: Option<SentNonce>,
    body: &[u8],
    timeout: Timeout,
) -> HandlerResult {
    match CheckRequest::parse(body).map_err(bad_request)? {
        // A body takes the port's memory for as long as its request waits.
        CheckRequest::One(check) if check.wait.is_some() && body.len() > BODY_BYTES_MAX => {
            Ok(answer::too_long(BODY_BYTES_MAX))
        }
        CheckRequest::One(check) => check_one(http_state, sender, &connection, key.add_to(check), nonce, timeout).await,
        CheckRequest::Batch { checks } => check_batch(http_state, sender, checks, timeout.deadline).await,
        CheckRequest::Combined(_) if key.is_present() => {
            Err(bad_request("Idempotency-Key cannot name several checks; give each of `requests` its own id"))
        }
        CheckRequest::Combined(_) if nonce.is_some_and(|sent| sent.is_retry) => {
            Err(bad_request("Quorate-Nonce cannot have ;retry for several checks; send each retry by itself"))
        }
        CheckRequest::Combined(bodies) => {
            Ok(combined::check(http_state, sender, bodies, nonce.map(|sent| sent.nonce), timeout).await)
        }
    }
}

async fn check_one(
    http_state: &HttpState,
    sender: &Sender,
    connection: &Connection,
    check: CheckBody,
    nonce: Option<SentNonce>,
    timeout: Timeout,
) -> HandlerResult {
    if let Err(denied) = sender.check_domain(&check.domain) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    if check.partial || check.id.is_some() || check.wait.is_some_and(|wait| wait.as_nanos() > 0) {
        return holds::attempt(http_state, sender, connection, check, None, nonce, timeout).await;
    }
    Ok(decide_one(http_state, &bounded(check).map_err(bad_request)?, timeout.deadline).await)
}

async fn decide_one(http_state: &HttpState, request: &Request, deadline: Duration) -> Response<Body> {
    match http_state.callers.decide(request, deadline).await {
        Ok(verdict) => respond(status_of(&verdict), request, &verdict, &Granted::default()),
        Err(unavailable) => undecided(&unavailable, http_state.node.rules().revision()),
    }
}

async fn check_batch(
    http_state: &HttpState,
    sender: &Sender,
    checks: Vec<CheckBody>,
    deadline: Duration,
) -> HandlerResult {
    if let Err(denied) = checks.iter().try_for_each(|check| sender.check_domain(&check.domain)) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    // All are validated before any is charged, so a refused body has no effect.
    let mut requests = Vec::with_capacity(checks.len());
    for (i, check) in checks.into_iter().enumerate() {
        if check.wait.is_some() {
            return Err(bad_request(format!("checks[{i}].{}", CheckRequest::WAIT_NEEDS_SINGLE_CHECK)));
        }
        if check.partial || check.id.is_some() {
            return Err(bad_request(format!(
                "checks[{i}]: id and partial are only possible in a single check, or in `requests` in place of `checks`"
            )));
        }
        requests.push(bounded(check).map_err(|error| bad_request(format!("checks[{i}].{error}")))?);
    }
    Ok(decide_batch(http_state, &requests, deadline).await)
}

async fn decide_batch(http_state: &HttpState, requests: &[Request], deadline: Duration) -> Response<Body> {
    let mut results = BatchResults::with_capacity(requests.len());
    let mut too_large = vec![];
    let write = |at: usize, decision: &Result<Verdict, Unavailable>| {
        results.add(at, |json| match decision {
            Ok(verdict) => write_answer(json.0, &requests[at], verdict, &Granted::default()),
            Err(Unavailable { on_unavailable: OnUnavailable::Allow, .. }) => {
                json.value("", &allowed(http_state.node.rules().revision()));
            }
            Err(Unavailable { reason, .. }) => json.value("", &ErrorBody::new(reason.code(), reason.to_string())),
        });
        if let Err(Unavailable { reason: reason @ UnavailableReason::TooLarge(_), .. }) = decision {
            too_large.push(*reason);
        }
    };
    http_state.callers.decide_all(requests, deadline, write).await;
    match too_large.first() {
        // None of these was sent to the cluster.
        Some(reason) if too_large.len() == requests.len() => answer::unavailable(*reason),
        _ => answer::raw(StatusCode::OK, results.finish()),
    }
}
