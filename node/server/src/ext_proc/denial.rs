//! Denials that the SDKs of language models and gRPC clients understand. They sleep for any `Retry-After`, and show only
//! `error.message` of a body.

use axum::body::Body;
use axum::http::{Response, StatusCode};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Collected};
use quorate_api::http::policy_ref;
use quorate_node_replica::admission::{LimitReport, Verdict};
use serde_json::{Map, Value, json};
use tonic::Code;

use super::replies;
use crate::headers::{DECISION, whole_seconds};
use crate::http::authorize::decided;

pub(super) const DENY_STATUS: StatusCode = StatusCode::TOO_MANY_REQUESTS;

/// Why a request is denied, for people.
#[derive(Clone)]
pub(super) struct Reason(pub String);

/// `reserved` says for each limit whether only open reservations exhaust it.
pub(super) fn denied(verdict: &Verdict, reserved: &[bool]) -> Response<Body> {
    let quotas = verdict.limits().enumerate().filter_map(|(at, limit)| Some((at, verdict.quota(at, limit)?)));
    let denying = quotas.filter(|(_, limit)| limit.exceeded && !limit.shadow);
    let mut response = decided(verdict, DENY_STATUS);
    if let Some((at, limit)) = denying.max_by_key(|(_, limit)| limit.wait()) {
        let seconds = limit.retry.map(|wait| whole_seconds(wait).max(1));
        response.extensions_mut().insert(Reason(reason(&limit, reserved.get(at) == Some(&true), seconds)));
    }
    response
}

fn reason(limit: &LimitReport<'_>, is_reserved: bool, seconds: Option<u64>) -> String {
    let LimitReport { name, remaining, limit: all, unit, .. } = limit;
    let (policy, unit) = (policy_ref(limit.policy), unit.map(|unit| format!(" {unit}")).unwrap_or_default());
    let cause = if is_reserved { ", because running requests have reserved a part" } else { "" };
    let remedy = seconds.map_or("waiting does not help".to_owned(), |seconds| format!("try again in {seconds} s"));
    if limit.blocked.is_some() {
        return format!("The client is blocked: it has exceeded the limit {name} of {policy}; {remedy}.");
    }
    format!("The quota is used up: the limit {name} of {policy} has {remaining} of {all}{unit} left{cause}; {remedy}.")
}

/// Has Envoy send this denial or refusal instead of forwarding the request.
pub(super) async fn reply(response: Response<Body>) -> Bytes {
    let (mut head, body) = response.into_parts();
    let body = body.collect().await.map(Collected::to_bytes).unwrap_or_default();
    let is_denied = head.status == DENY_STATUS;
    // Envoy's default for 429 is `UNAVAILABLE`, which fits only a request without a decision.
    let is_exhausted = is_denied && head.headers.get(DECISION).is_none_or(|decision| decision != "unavailable");
    let body = with_message(&body, head.extensions.remove()).unwrap_or(body);
    replies::immediate(&head, body, is_exhausted.then_some(Code::ResourceExhausted))
}

/// A body that has its `error` as text keeps it, unless there is a `reason`. The SDKs of AWS show `message`.
fn with_message(body: &[u8], reason: Option<Reason>) -> Option<Bytes> {
    let mut fields: Map<String, Value> = serde_json::from_slice(body).ok()?;
    let keeps_error = reason.is_none() && fields.contains_key("error");
    let own = || ["error", "detail", "title"].into_iter().find_map(|name| fields.get(name)).cloned();
    let message = reason.map(|Reason(text)| text.into()).or_else(own)?;
    if !keeps_error {
        fields.insert("error".to_owned(), json!({"type": "rate_limit_error", "message": message}));
    }
    fields.insert("message".to_owned(), message);
    serde_json::to_vec(&fields).ok().map(Bytes::from)
}
