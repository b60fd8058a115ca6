//! The simple API: `/rate/increment`, `/rate/check` and `/rate/reset`, for one client per call.

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode, Uri};
use quorate_api::http::{ErrorCode, RateError, RateReset};
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_limits::{OnUnavailable, Policy, Request, Rules};
use quorate_node_replica::admission::{Consistency, ResetLimits, Unavailable, Verdict};

use super::answer;
use super::error_codes::HasCode as _;
use super::guard::{Callers, refuse};
use super::query::{BadEncoding, parameter};
use super::reset::limit_refs;
use super::{DECISION_DEADLINE, HttpState, SharedHttpState};
use crate::access::Sender;
use crate::headers;
use crate::request_bounds::check_domain;

const CLIENT_ID_BYTES_MAX: usize = 256;
const TRUE: &str = r#"{"result":true}"#;
const FALSE: &str = r#"{"result":false}"#;

/// `POST /rate/increment?client_id=`, with `deny_status` for gateways that decide by the status.
pub(super) async fn increment(State(http_state): SharedHttpState, sender: Sender, uri: Uri) -> Response<Body> {
    decide(&http_state, sender, &uri).await
}

pub(super) async fn decide(http_state: &HttpState, sender: Sender, uri: &Uri) -> Response<Body> {
    let (request, deny_status) = match (request(http_state, &sender, uri), deny_status(uri)) {
        (Ok(request), Ok(status)) => (request, status),
        (Err(refusal), _) => return *refusal,
        (_, Err(error)) => return refused(&error),
    };
    match http_state.callers.decide(&request, DECISION_DEADLINE).await {
        Ok(verdict) => wrong_domain(verdict.rules(), &request).unwrap_or_else(|| decided(&verdict, deny_status)),
        Err(unavailable) => undecided(&unavailable, TRUE),
    }
}

/// `GET /rate/check?client_id=`. `consistency=local` reads only the state of this node.
pub(super) async fn check(State(http_state): SharedHttpState, sender: Sender, uri: Uri) -> Response<Body> {
    let (mut request, consistency) = match (request(&http_state, &sender, &uri), consistency(&uri)) {
        (Ok(request), Ok(consistency)) => (request, consistency),
        (Err(refusal), _) => return *refusal,
        (_, Err(error)) => return refused(&error),
    };
    request.hits = 0;
    match http_state.node.limiter().check(&request, consistency, DECISION_DEADLINE).await {
        Ok(verdict) => wrong_domain(verdict.rules(), &request).unwrap_or_else(|| checked(&verdict)),
        Err(unavailable) => undecided(&unavailable, r#"{"remaining_quota":null,"result":true}"#),
    }
}

pub(super) async fn reset(State(http_state): SharedHttpState, sender: Sender, uri: Uri) -> Response<Body> {
    let request = match request(&http_state, &sender, &uri) {
        Ok(request) => request,
        Err(refusal) => return *refusal,
    };
    match http_state.node.limiter().reset(&request, DECISION_DEADLINE).await {
        Ok(limits) => wrong_domain(&http_state.node.rules(), &request).unwrap_or_else(|| was_reset(limits)),
        // Policies do not apply here: no `onUnavailable` can say whether the reset happened.
        Err(unavailable) => unavailable_answer(&unavailable),
    }
}

/// A request for the client and the domain in the query, if the sender may use that domain.
fn request(http_state: &HttpState, sender: &Sender, uri: &Uri) -> Result<Request, Box<Response<Body>>> {
    let named = domain(uri).transpose().filter(|_| http_state.node.feature_level().rate_api_has_domains());
    let named = named.transpose().map_err(|error| refused(&error))?;
    sender.check_domain(named.as_deref().unwrap_or(DEFAULT_DOMAIN)).map_err(|it| refuse(&it, Callers::Clients))?;
    let mut request = client(uri).map_err(|error| refused(&error))?;
    if let Some(domain) = named {
        request.domain = domain.into();
    }
    Ok(request)
}

fn domain(uri: &Uri) -> Result<Option<String>, String> {
    let domain = parameter(uri.query(), "domain").map_err(|BadEncoding| "domain is not percent-encoded UTF-8.")?;
    domain.map(|domain| check_domain(&domain).map(|()| domain.into_owned())).transpose()
}

/// The refusal of a domain in which this API can limit nobody. A misspelt one must not look like an admission or a reset.
fn wrong_domain(rules: &Rules, request: &Request) -> Option<Response<Body>> {
    let domain = &request.domain;
    let is_useful = domain == DEFAULT_DOMAIN
        || !rules.match_request(request).charges.is_empty()
        || rules.unmatched(request).any(is_for_client_ids);
    (!is_useful).then(|| {
        refused(&format!(
            "No policy of the domain {domain:?} counts by client_id alone; check its spelling, or use /v1/check."
        ))
    })
}

fn is_for_client_ids(policy: &Policy) -> bool {
    if policy.count_by.is_empty() {
        return policy.matches.iter().all(|condition| condition.key == "client_id");
    }
    policy.count_by.iter().all(|key| key == "client_id")
}

/// A request for the client in the query, in the default domain.
fn client(uri: &Uri) -> Result<Request, String> {
    match parameter(uri.query(), "client_id") {
        Ok(Some(id)) if id.len() > CLIENT_ID_BYTES_MAX => {
            Err(format!("client_id has {} bytes; give at most {CLIENT_ID_BYTES_MAX}.", id.len()))
        }
        Ok(Some(id)) if !id.is_empty() => Ok(Request::of_client(&id)),
        Ok(_) => Err("Missing client_id.".to_owned()),
        Err(BadEncoding) => Err("client_id is not percent-encoded UTF-8.".to_owned()),
    }
}

fn deny_status(uri: &Uri) -> Result<StatusCode, String> {
    match parameter(uri.query(), "deny_status").as_ref().map(Option::as_deref) {
        Ok(None | Some("200")) => Ok(StatusCode::OK),
        Ok(Some("403")) => Ok(StatusCode::FORBIDDEN),
        Ok(Some("429")) => Ok(StatusCode::TOO_MANY_REQUESTS),
        Ok(Some(_)) | Err(BadEncoding) => Err("deny_status is none of 200, 403 and 429.".to_owned()),
    }
}

fn consistency(uri: &Uri) -> Result<Consistency, String> {
    match parameter(uri.query(), "consistency").as_ref().map(Option::as_deref) {
        Ok(None | Some("linearizable")) => Ok(Consistency::Linearizable),
        Ok(Some("local")) => Ok(Consistency::Local),
        Ok(Some(_)) | Err(BadEncoding) => Err("consistency is neither linearizable nor local.".to_owned()),
    }
}

/// Parses a query with all parsers of this API, for the fuzzer.
#[cfg(feature = "testing")]
pub fn parse_query(query: &str) {
    if let Ok(uri) = Uri::try_from(format!("/rate/check?{query}")) {
        let _ = (client(&uri), domain(&uri), deny_status(&uri), consistency(&uri));
    }
}

fn refused(error: &str) -> Response<Body> {
    answer::json(StatusCode::BAD_REQUEST, &RateError::new(ErrorCode::Invalid, error))
}

fn decided(verdict: &Verdict, deny_status: StatusCode) -> Response<Body> {
    let mut response =
        if verdict.admitted { answer::raw(StatusCode::OK, TRUE) } else { answer::raw(deny_status, FALSE) };
    headers::add_verdict(response.headers_mut(), verdict);
    response
}

fn was_reset(limits: ResetLimits) -> Response<Body> {
    answer::json(StatusCode::OK, &RateReset { result: true, skipped: limit_refs(limits.skipped) })
}

fn checked(verdict: &Verdict) -> Response<Body> {
    // An increment has no costs, so a limit with a unit concerns it only when nothing is left.
    let limits = verdict.quotas().filter(|limit| limit.is_enforced() && (limit.unit.is_none() || limit.remaining == 0));
    let remaining = limits.map(|limit| limit.remaining).min();
    let body = match remaining {
        None => r#"{"remaining_quota":null,"result":true}"#.to_owned(),
        Some(remaining) => format!(r#"{{"remaining_quota":{remaining},"result":{}}}"#, remaining > 0),
    };
    answer::raw(StatusCode::OK, body)
}

/// The response without a decision. `admitted` is its body if the policies admit the request.
fn undecided(unavailable: &Unavailable, admitted: &'static str) -> Response<Body> {
    let mut response = match unavailable.on_unavailable {
        OnUnavailable::Allow => answer::raw(StatusCode::OK, admitted),
        OnUnavailable::Deny => unavailable_answer(unavailable),
    };
    headers::mark(response.headers_mut(), headers::without_verdict(unavailable));
    response
}

fn unavailable_answer(unavailable: &Unavailable) -> Response<Body> {
    let body = RateError::new(unavailable.reason.code(), unavailable.reason.to_string());
    answer::json(answer::status_without_decision(unavailable.reason), &body)
}

#[cfg(test)]
mod tests;
