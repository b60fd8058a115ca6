//! `POST /v1/report`: charges what was spent already, so no limit denies it.

use std::time::Instant;

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{CheckBody, ErrorCode, ReportBody, UnrecordedReason, parse_body, parse_time};
use quorate_limits::{Request, RequestKey, ReservationOutcome, SpentAt};
use quorate_node_replica::admission::{ReportVerdict, Unavailable, UnavailableReason};

use super::answer::{BoundedBody, HandlerResult, bad_request};
use super::check_json::{ANSWER_BYTES_USUAL, Granted, bounded, write_answer};
use super::guard::{Callers, refuse};
use super::idempotency_key::IdempotencyKey;
use super::json_writer::JsonWriter;
use super::locks::{ID_BYTES_MAX, text};
use super::nonce::NonceHeader;
use super::{BODY_BYTES_MAX, DECISION_DEADLINE, HttpState, SharedHttpState, answer, holds};
use crate::access::Sender;
use crate::caller::missing_keys;
use crate::headers;

pub(super) async fn report(
    State(http_state): SharedHttpState,
    sender: Sender,
    key: IdempotencyKey,
    nonce: NonceHeader,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> Response<Body> {
    nonce.renew(&http_state, http_state.with_role(charge(&http_state, &sender, key, nonce, &body).await))
}

async fn charge(
    http_state: &HttpState,
    sender: &Sender,
    key: IdempotencyKey,
    nonce: NonceHeader,
    body: &[u8],
) -> HandlerResult {
    let since = Instant::now();
    let nonce = nonce.nonce()?.map(|sent| sent.nonce);
    let body = parse_body::<ReportBody>(body).map_err(bad_request)?;
    let time = body.time.as_deref().map(parse_time).transpose().map_err(bad_request)?;
    let check = key.add_to(CheckBody::from(body));
    if let Err(denied) = sender.check_domain(&check.domain) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    if check.hits < 0 {
        return Err(bad_request(format!("hits: {} cannot be reported; give 0 or more", check.hits)));
    }
    let id = check.id.as_ref().map(|id| text("id", id, ID_BYTES_MAX)).transpose().map_err(bad_request)?;
    let keys = id.map_or_default(|id| request_keys(http_state, sender, &id, &check, time));
    let mut request = bounded(check).map_err(bad_request)?;
    request.descriptors.iter_mut().for_each(|descriptor| (descriptor.is_report, descriptor.time) = (true, time));
    let mut reported =
        http_state.node.limiter().report(&request, keys.first().copied(), nonce, DECISION_DEADLINE).await;
    if let (Ok(Err(ReservationOutcome::OtherRequest)), Some(other)) = (&reported, keys.get(1)) {
        reported = http_state.node.limiter().report(&request, Some(*other), nonce, DECISION_DEADLINE).await;
    }
    Ok(match reported {
        Ok(Ok(report)) => {
            http_state.callers.check_request(&request, &report.verdict);
            let reason = if report.is_repeated {
                http_state.metrics.repeated_reports.inc();
                None
            } else {
                http_state.callers.check_report(&request, &report.verdict)
            };
            let response = respond(&request, &report, reason);
            http_state.callers.count(since, &Ok(report.verdict));
            response
        }
        Ok(Err(ReservationOutcome::Full { .. })) if time.is_some() => {
            let text = "there is no room for this report's id; nothing was charged. If its time is in the future, correct \
                        the sender's clock, or send it again at that time";
            answer::error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::MemoryFull, text)
        }
        Ok(Err(outcome)) => holds::respond(&outcome),
        Err(Unavailable { reason: reason @ UnavailableReason::PlanForgotten(_), .. }) => {
            http_state.callers.count_forgotten_plan();
            answer::unavailable(reason)
        }
        Err(unavailable) => {
            let response = answer::unavailable(unavailable.reason);
            http_state.callers.count(since, &Err(unavailable));
            response
        }
    })
}

/// The idempotency key of a report, to which the order of its entries and descriptors does not matter: a program may take them
/// from a map. Then the key that a node of 0.4 gives it, if that differs.
///
/// The feature level must not choose between them. Nodes learn of a raise at different times, and after 60 s another key is
/// billed again.
fn request_keys(
    http_state: &HttpState,
    sender: &Sender,
    id: &str,
    report: &CheckBody,
    time: Option<SpentAt>,
) -> Vec<RequestKey> {
    // Reports have ids of their own, so that one can have the id of the check before it. No token has this name.
    let sender = format!("{}\0report", sender.name());
    let rules = http_state.node.rules();
    let key = |body: &CheckBody| {
        let mut content = serde_json::to_vec(body).unwrap_or_default();
        content.extend(time.iter().flat_map(|time| time.seconds().to_le_bytes()));
        rules.request_key(&sender, &report.domain, id, &content)
    };
    if report.descriptors.is_sorted() && report.descriptors.iter().all(|it| it.is_sorted_by_key(|entry| &entry.key)) {
        return vec![key(report)];
    }
    let mut sorted = report.clone();
    for entries in &mut sorted.descriptors {
        // A stable sort, because the first entry of a key counts.
        entries.sort_by(|one, other| one.key.cmp(&other.key));
    }
    sorted.descriptors.sort();
    vec![key(&sorted), key(report)]
}

/// Writes a [`ReportAnswer`](quorate_api::http::ReportAnswer).
fn respond(request: &Request, report: &ReportVerdict, reason: Option<UnrecordedReason>) -> Response<Body> {
    let ReportVerdict { verdict, is_repeated } = report;
    verdict.visit_limits(|| {
        let mut body = Vec::with_capacity(ANSWER_BYTES_USUAL * (verdict.limit_count() + 1));
        write_answer(&mut body, request, verdict, &Granted::default());
        // Reopens the object.
        body.pop();
        let mut json = JsonWriter(&mut body);
        json.value(r#","recorded":"#, &reason.is_none());
        json.value(r#","repeated":"#, is_repeated);
        let is_late = !is_repeated && verdict.limits().any(|limit| limit.is_late);
        json.optional(r#","late":"#, is_late.then_some(&true));
        json.optional(r#","reason":"#, reason.as_ref());
        let missing = missing_keys(request, verdict);
        json.optional(r#","missingKeys":"#, Some(&missing).filter(|missing| !missing.is_empty()));
        json.raw("}");
        let mut response = answer::raw(StatusCode::OK, body);
        headers::add_verdict(response.headers_mut(), verdict);
        response
    })
}
