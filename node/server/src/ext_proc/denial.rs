//! Denials that the SDKs of language models and gRPC clients understand. They sleep for any `Retry-After`, and show only
//! `error.message` of a body.

use axum::body::Body;
use axum::http::{Response, StatusCode};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Collected};
use quorate_api::http::policy_ref;
use quorate_limits::Descriptor;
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
pub(super) fn denied(verdict: &Verdict, reserved: &[bool], descriptors: &[Descriptor]) -> Response<Body> {
    let limits = verdict.limits().enumerate();
    let quotas = limits.filter_map(|(at, limit)| Some((at, limit.clone(), verdict.quota(at, limit)?)));
    let denying = quotas.filter(|(.., quota)| quota.exceeded && !quota.shadow);
    let mut response = decided(verdict, DENY_STATUS);
    if let Some((at, limit, quota)) = denying.max_by_key(|(.., quota)| quota.wait()) {
        let shortage = Shortage {
            credit: quota.remaining.saturating_sub(limit.remaining),
            needed: limit.unit.and_then(|unit| descriptors.get(limit.descriptor)?.costs.get(unit)).unwrap_or(0),
            is_reserved: reserved.get(at) == Some(&true),
            limit,
        };
        response.extensions_mut().insert(Reason(shortage.sentence()));
    }
    response
}

/// What a request lacks of one limit.
struct Shortage<'a> {
    limit: LimitReport<'a>,
    /// What is left of the balance to which it overflows.
    credit: u64,
    /// 0 if the request only needs anything to be left.
    needed: u64,
    is_reserved: bool,
}

impl Shortage<'_> {
    fn sentence(&self) -> String {
        let LimitReport { name, remaining, limit, unit, overflow_to, .. } = self.limit;
        let policy = policy_ref(self.limit.policy);
        let remedy = match self.limit.retry {
            Some(wait) => format!("try again in {} s", whole_seconds(wait).max(1)),
            None if overflow_to.is_some() || self.limit.is_balance() => {
                "waiting does not help, so add credit".to_owned()
            }
            None => "waiting does not help".to_owned(),
        };
        if self.limit.blocked.is_some() {
            return format!("The client is blocked: it has exceeded the limit {name} of {policy}; {remedy}.");
        }
        let unit = unit.map_or_default(|unit| format!(" {unit}"));
        let left = match overflow_to {
            // A prepaid plan has no allowance to speak of.
            Some(balance) if limit == 0 && remaining == 0 => {
                format!("the credit {balance} of {policy} has {}{unit} left", self.credit)
            }
            Some(balance) => format!(
                "the limit {name} of {policy} has {remaining} of {limit}{unit} left, and its credit {balance} has {}",
                self.credit
            ),
            None => format!("the limit {name} of {policy} has {remaining} of {limit}{unit} left"),
        };
        let cause = if self.is_reserved { ", because running requests have reserved a part" } else { "" };
        let needed = if self.needed > 0 { format!("; the request needs {}", self.needed) } else { String::new() };
        format!("The quota is used up: {left}{cause}{needed}; {remedy}.")
    }
}

/// Has Envoy send this denial or refusal instead of forwarding the request.
pub(super) async fn reply(response: Response<Body>) -> Bytes {
    let (mut head, body) = response.into_parts();
    let body = body.collect().await.map_or_default(Collected::to_bytes);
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
