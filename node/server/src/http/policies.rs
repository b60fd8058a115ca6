//! `GET /v1/policies`: the policies that this node has applied.

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::PolicyDocument;
use quorate_api::http::{ErrorCode, PolicyList, PolicyView, policy_ref};
use quorate_limits::{Owner, Policy, PolicyName, Rules};

use super::answer::PathParts;
use super::{SharedHttpState, answer};

/// `GET /v1/policies`, ordered by name.
pub(super) async fn list(State(http_state): SharedHttpState) -> Response<Body> {
    http_state.policy_list.respond(&http_state, "policies", render).await
}

fn render(rules: &Rules) -> serde_json::Result<Vec<u8>> {
    let mut policies: Vec<_> = rules.policies().collect();
    policies.sort_by(|(_, _, _, a), (_, _, _, b)| a.name.cmp(&b.name));
    let policies = policies.into_iter().map(|(_, owner, revision, policy)| view(owner, revision, policy)).collect();
    serde_json::to_vec(&PolicyList { revision: rules.revision(), policies })
}

pub(super) async fn get(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
) -> Response<Body> {
    let name = PolicyName { namespace, name };
    if let Some((_, owner, revision, policy)) = http_state.node.rules().find(&name) {
        return answer::json(StatusCode::OK, &view(owner, revision, policy));
    }
    unknown(&name)
}

/// The response when there is no such policy.
pub(super) fn unknown(name: &PolicyName) -> Response<Body> {
    let text = format!("there is no policy {}; GET /v1/policies lists all", policy_ref(name));
    answer::error(StatusCode::NOT_FOUND, ErrorCode::UnknownPolicy, text)
}

fn view(owner: Owner, revision: u64, policy: &Policy) -> PolicyView {
    PolicyView { policy: PolicyDocument::from(policy), revision, owner }
}
