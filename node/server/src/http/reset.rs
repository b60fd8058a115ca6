//! `POST /v1/reset`: deletes a client's hits and blocks in one policy.

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use quorate_api::http::{CheckBody, ErrorCode, LimitRef, ResetAnswer, ResetBody, parse_body, policy_ref};
use quorate_limits::{PolicyName, Request};
use quorate_node_replica::admission::{LimitName, PolicySelector, ResetLimits, ResetRefusal};
use quorate_node_replica::built_in_policies::shown_value;

use super::answer::{BadRequest, BoundedBody, HandlerResult, bad_request};
use super::audit::Audited;
use super::check_json::bounded;
use super::guard::{Callers, refuse};
use super::masked_ids::unmask;
use super::{BODY_BYTES_MAX, DECISION_DEADLINE, HttpState, SharedHttpState, admin_requests, answer};
use crate::access::Sender;

/// Thousands of policies may match one request.
const LISTED_POLICIES_MAX: usize = 20;
/// A namespace, a slash and a name.
const POLICY_BYTES_MAX: usize = 2 * 253 + 1;

/// On the data port. It is not audited, because applications call it after every login.
pub(super) async fn for_client(
    State(http_state): SharedHttpState,
    sender: Sender,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let reset = Reset::parse(&body)?;
    // Before the policies are matched, because a refusal names them.
    if let Err(denied) = sender.check_domain(&reset.request.domain) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    Ok(reset.apply(&http_state, !http_state.settings.rate_reset).await)
}

/// On the admin port. No token with the role `policy` has domains.
pub(super) async fn for_admin(
    State(http_state): SharedHttpState,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let mut reset = Reset::parse(&body)?;
    let entries = reset.request.descriptors.iter_mut().flat_map(|descriptor| &mut descriptor.entries);
    unmask(&http_state, &reset.request.domain, entries).map_err(bad_request)?;
    let mut response = reset.apply(&http_state, false).await;
    response.extensions_mut().insert(reset.audited());
    Ok(response)
}

struct Reset {
    request: Request,
    /// As the caller wrote it; empty if it is missing.
    policy: String,
}

impl Reset {
    fn parse(body: &[u8]) -> Result<Self, BadRequest> {
        let ResetBody { domain, descriptors, policy } = parse_body(body).map_err(bad_request)?;
        let policy = policy.unwrap_or_default();
        if policy.len() > POLICY_BYTES_MAX {
            return Err(bad_request(format!("policy: has {} bytes; give at most {POLICY_BYTES_MAX}", policy.len())));
        }
        Ok(Self { request: bounded(CheckBody::new(domain, descriptors)).map_err(bad_request)?, policy })
    }

    async fn apply(&self, http_state: &HttpState, needs_lockout: bool) -> Response<Body> {
        let parts = self.policy.split_once('/');
        let name = parts.map(|(namespace, name)| PolicyName { namespace: namespace.to_owned(), name: name.to_owned() });
        let selector = PolicySelector { name: name.as_ref(), needs_lockout };
        match http_state.node.limiter().reset_policy(&self.request, selector, DECISION_DEADLINE).await {
            Ok(Ok(ResetLimits { reset, skipped })) => {
                answer::json(StatusCode::OK, &ResetAnswer { reset: limit_refs(reset), skipped: limit_refs(skipped) })
            }
            Ok(Err(ResetRefusal::NotMatched { matching })) => bad_request(self.not_matched(&matching)).into_response(),
            Ok(Err(ResetRefusal::NoLockout)) => {
                let text = format!(
                    "policy {} has no blockFor, so the data port resets it only with RATE_RESET=true (spec.rateReset on \
                     Kubernetes); set that, or use the admin port, as `ratelimiter reset` does",
                    self.policy
                );
                answer::error(StatusCode::NOT_FOUND, ErrorCode::UnknownRoute, text)
            }
            Err(unavailable) => admin_requests::unknown(unavailable.reason),
        }
    }

    fn not_matched(&self, matching: &[PolicyName]) -> String {
        let problem = match self.policy.as_str() {
            "" => "policy is missing".to_owned(),
            text if text.contains('/') => format!("policy: {text:?} does not match this request"),
            text => format!("policy: {text:?} is not NAMESPACE/NAME"),
        };
        if matching.is_empty() {
            let domain = &self.request.domain;
            return format!("{problem}, and no policy of the domain {domain:?} matches; check the domain and the keys");
        }
        let mut names: Vec<_> = matching.iter().take(LISTED_POLICIES_MAX).map(policy_ref).collect();
        if matching.len() > names.len() {
            names.push(format!("… ({} more)", matching.len() - names.len()));
        }
        format!("{problem}; give one of the policies that match: {}", names.join(", "))
    }

    fn audited(&self) -> Audited {
        let Request { domain, descriptors, .. } = &self.request;
        let entries = descriptors.iter().flat_map(|descriptor| &descriptor.entries);
        let client: Vec<_> = entries.map(|(key, value)| format!("{key}={}", shown_value(domain, key, value))).collect();
        Audited(format!("reset of {} for {}", self.policy, client.join(", ")))
    }
}

pub(super) fn limit_refs(limits: Vec<LimitName>) -> Vec<LimitRef> {
    limits.into_iter().map(|LimitName { policy, name }| LimitRef { policy: policy_ref(&policy), name }).collect()
}
