//! The `/bucket` API: `POST /bucket` registers a client's name and returns its id, and `GET /example` takes one request
//! from the quota of the client in `X-Api-Id`. Paths and messages are those of an older program, so that its clients
//! work unchanged.
//!
//! The admin port lists and deletes the names.

use std::time::Instant;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode};
use quorate_api::http::{Bucket, BucketList, ErrorCode, NewBucket};
use quorate_limits::{CLIENT_NAME_BYTES_MAX, CLIENT_NAMES_MAX, ClientNameId, ClientNameOutcome, Descriptor, Request};
use quorate_node_replica::admission::{Unavailable, Verdict};
use quorate_node_replica::built_in_policies::{BUCKET_DOMAIN, BUCKET_KEY};

use super::answer::{BoundedBody, HandlerResult, PathParts, bad_request};
use super::error_codes::HasCode as _;
use super::{BODY_BYTES_MAX, CHANGE_DEADLINE, DECISION_DEADLINE, SharedHttpState, admin_requests, answer};
use crate::headers;

/// As in that program's API description, from which clients were written. Its code returns `Hello, World!`.
const HELLO: &str = r#"{"message":"Hello World"}"#;
const API_ID: &str = "x-api-id";
/// The maximum length of an invalid id that is repeated in the response, in characters.
const SHOWN_CHARACTERS_MAX: usize = 256;

/// The name in the body of `POST /bucket`. Unknown fields are ignored, as in the older program.
///
/// # Errors
/// What is wrong with the body.
pub fn parse_body(body: &[u8]) -> Result<String, String> {
    let invalid = || "Invalid request payload".to_owned();
    let text = quorate_api::text::decode(body).map_err(|_| invalid())?;
    // A struct could also be parsed from a list.
    let object = Some(&text).filter(|text| text.trim_start().starts_with('{')).ok_or_else(invalid)?;
    match serde_json::from_str::<NewBucket>(object).map_err(|_| invalid())?.name {
        Some(name) if name.len() > CLIENT_NAME_BYTES_MAX => {
            Err(format!("Bucket name has {} bytes; give at most {CLIENT_NAME_BYTES_MAX}", name.len()))
        }
        Some(name) if !name.is_empty() => Ok(name),
        _ => Err("Bucket name is required".to_owned()),
    }
}

pub(super) async fn create(
    State(http_state): SharedHttpState,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let name = parse_body(&body).map_err(bad_request)?;
    Ok(match http_state.node.limiter().create_bucket(&name, DECISION_DEADLINE).await {
        Ok(outcome) => created(&name, &outcome),
        Err(Unavailable { reason, .. }) if reason.may_have_taken_effect() => {
            let hint = "the bucket may have been created: GET /v1/buckets on the admin port lists all";
            answer::error(StatusCode::SERVICE_UNAVAILABLE, reason.code(), format!("{reason}; {hint}"))
        }
        Err(unavailable) => answer::unavailable(unavailable.reason),
    })
}

fn created(name: &str, outcome: &ClientNameOutcome) -> Response<Body> {
    match outcome {
        ClientNameOutcome::Created(id) => answer::json(StatusCode::CREATED, &Bucket { name, id: id.to_string() }),
        ClientNameOutcome::Full => {
            let text = format!(
                "there are {CLIENT_NAMES_MAX} buckets already; delete one with DELETE /v1/buckets/{{name}} on the \
                 admin port"
            );
            answer::error(StatusCode::INSUFFICIENT_STORAGE, ErrorCode::TooMany, text)
        }
        // `NameTaken`: the command has no other outcome.
        _ => answer::error(StatusCode::BAD_REQUEST, ErrorCode::NameTaken, format!("bucket already exists: {name}")),
    }
}

pub(super) async fn example(State(http_state): SharedHttpState, headers: HeaderMap) -> Response<Body> {
    let since = Instant::now();
    let text = headers.get(API_ID).map_or_default(HeaderValue::as_bytes);
    if text.is_empty() {
        return answer::error(StatusCode::UNAUTHORIZED, ErrorCode::Unauthenticated, "Api ID is required");
    }
    let text = String::from_utf8_lossy(text);
    // An invalid id cannot be registered, so the cluster need not be asked.
    let Ok(id) = text.parse::<ClientNameId>() else { return not_found(&text) };
    let name = match http_state.node.limiter().find_bucket(id, DECISION_DEADLINE).await {
        Ok(Some(name)) => name,
        Ok(None) => return not_found(&text),
        Err(unavailable) => {
            let answer = answer::undecided(&unavailable, hello);
            http_state.bucket_callers.count(since, &Err(unavailable));
            return answer;
        }
    };
    http_state.metrics.by_client.count(&name);
    match http_state.bucket_callers.decide_since(since, &request(id), DECISION_DEADLINE).await {
        Ok(verdict) => decided(&verdict),
        Err(unavailable) => answer::undecided(&unavailable, hello),
    }
}

fn request(id: ClientNameId) -> Request {
    let descriptor = Descriptor::of([(BUCKET_KEY, id.to_string().as_str())]);
    Request::of(BUCKET_DOMAIN, descriptor)
}

fn not_found(id: &str) -> Response<Body> {
    let (id, rest) = id.split_at(id.char_indices().nth(SHOWN_CHARACTERS_MAX).map_or(id.len(), |(end, _)| end));
    let more = if rest.is_empty() { "" } else { "…" };
    answer::error(
        StatusCode::NOT_FOUND,
        ErrorCode::UnknownBucket,
        format!("bucket not found: bucket not found for=[bucket_{id}{more}]"),
    )
}

fn decided(verdict: &Verdict) -> Response<Body> {
    let mut response = if verdict.admitted {
        hello()
    } else {
        answer::error(StatusCode::TOO_MANY_REQUESTS, ErrorCode::RateLimited, "Rate limit exceeded")
    };
    headers::add_verdict(response.headers_mut(), verdict);
    response
}

fn hello() -> Response<Body> {
    answer::raw(StatusCode::OK, HELLO)
}

/// `GET /v1/buckets` of the admin port: all names that this node has applied, in their order.
pub(super) async fn list(State(http_state): SharedHttpState) -> Response<Body> {
    let buckets = http_state.node.limiter().buckets();
    let buckets: Vec<_> = buckets.iter().map(|(name, id)| Bucket { name, id: id.to_string() }).collect();
    answer::json(StatusCode::OK, &BucketList { buckets })
}

/// `DELETE /v1/buckets/{name}` of the admin port: succeeds too if the name does not exist.
pub(super) async fn delete(State(http_state): SharedHttpState, PathParts(name): PathParts<String>) -> Response<Body> {
    match http_state.node.limiter().delete_bucket(name.clone(), CHANGE_DEADLINE).await {
        Ok(()) => answer::json(StatusCode::OK, &NewBucket { name: Some(name) }),
        Err(unavailable) => admin_requests::unknown(unavailable.reason),
    }
}

#[cfg(test)]
mod tests;
