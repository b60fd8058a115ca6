//! `POST /v1/check` with `requests`: the checks of unrelated callers, which a client has combined.
//!
//! Each response is made by the code for a single check and then embedded, so that the two cannot differ.

use std::time::Instant;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use http_body_util::BodyExt as _;
use quorate_api::http::{CheckRequest, PlainChecks};
use quorate_limits::{Nonce, Rules};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::{CombinedCheck, TimeSlice};
use quorate_node_replica::span::{Span, in_span};

use super::HttpState;
use super::answer::{self, bad_request};
use super::check_headers::Timeout;
use super::check_json::{ANSWER_BYTES_USUAL, bounded, is_valid};
use super::guard::{Callers, refuse};
use super::holds::{Asked, request_key, respond_to_attempt};
use super::json_writer::JsonWriter;
use crate::access::Sender;

/// A check with one entry.
const CHECK_BYTES_USUAL: usize = 80;
/// The response to a check with one limit.
const RESPONSE_BYTES_USUAL: usize = 384;

pub(super) async fn check(
    http_state: &HttpState,
    sender: &Sender,
    bodies: Vec<Box<str>>,
    nonce: Option<Nonce>,
    timeout: Timeout,
) -> Response<Body> {
    let since = Instant::now();
    let rules = http_state.node.rules();
    let mut slice = TimeSlice::<Tokio>::begin();
    let mut checks = Vec::with_capacity(bodies.len());
    let mut refusals = Vec::with_capacity(bodies.len());
    for body in bodies {
        refusals.push(parse(&rules, sender, &body, nonce, timeout).map(|check| checks.push(check)).err());
        if slice.is_due_after(body.len() / CHECK_BYTES_USUAL) {
            slice.yield_if_over().await;
        }
    }
    let results = http_state.node.limiter().decide_combined(&checks, timeout.deadline);
    let mut results = checks.iter().zip(in_span(Span::step("admission"), results).await);
    let mut body = Vec::with_capacity(refusals.len() * RESPONSE_BYTES_USUAL);
    let mut json = JsonWriter(&mut body);
    json.raw(r#"{"responses":["#);
    for refusal in refusals {
        let response = refusal.map(|refusal| *refusal).or_else(|| {
            let (CombinedCheck { request, is_partial, .. }, result) = results.next()?;
            let asked = Asked { request, is_partial: *is_partial, is_reservation: false, since };
            Some(respond_to_attempt(http_state, &asked, result?))
        });
        let written = json.0.len();
        match response {
            Some(response) => embed(&mut json, response).await,
            None => json.raw(r#"{"resend":true}"#),
        }
        json.raw(",");
        if slice.is_due_after((json.0.len() - written) / ANSWER_BYTES_USUAL) {
            slice.yield_if_over().await;
        }
    }
    json.close("]}");
    answer::raw(StatusCode::OK, body)
}

/// Parses one of the bodies. The error is the response that refuses it.
fn parse(
    rules: &Rules,
    sender: &Sender,
    body: &str,
    nonce: Option<Nonce>,
    timeout: Timeout,
) -> Result<CombinedCheck, Box<Response<Body>>> {
    if let Some(PlainChecks::One(request)) = PlainChecks::read(body.as_bytes())
        && is_valid(sender, &request)
    {
        return Ok(CombinedCheck::plain(request));
    }
    let invalid = |error: String| Box::new(bad_request(error).into_response());
    let CheckRequest::One(check) = CheckRequest::parse(body.as_bytes()).map_err(|error| invalid(error.to_string()))?
    else {
        return Err(invalid("each of `requests` must be a single check, with `descriptors`".to_owned()));
    };
    sender.check_domain(&check.domain).map_err(|denied| refuse(&denied, Callers::Clients))?;
    if check.wait.is_some() {
        return Err(invalid(CheckRequest::WAIT_NEEDS_SINGLE_CHECK.to_owned()));
    }
    let key = request_key(rules, sender, &check, None).map_err(invalid)?;
    let is_partial = check.partial;
    let is_patient = timeout.is_patient(&check);
    Ok(CombinedCheck { request: bounded(check).map_err(invalid)?, is_partial, key, nonce, is_patient })
}

/// Appends `{"status":…,"headers":{…},"body":…}`.
async fn embed(json: &mut JsonWriter<'_>, response: Response<Body>) {
    let (head, mut body) = response.into_parts();
    json.number(r#"{"status":"#, head.status.as_u16().into());
    json.raw(r#","headers":{"#);
    for (name, value) in head.headers.iter().filter(|(name, _)| *name != CONTENT_TYPE) {
        json.text("\"", name.as_str());
        json.value("\":", value.to_str().unwrap_or_default());
        json.raw(",");
    }
    json.close(r#"},"body":"#);
    while let Some(Ok(frame)) = body.frame().await {
        json.0.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
    }
    json.raw("}");
}

#[cfg(test)]
mod tests;
