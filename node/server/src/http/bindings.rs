//! `/v1/bindings`: reads and changes the `QuotaBinding`s. Their route for gateways is in `authorize`.

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Response, StatusCode};
use quorate_api::bindings::{BindingList, BindingView};
use quorate_api::files::binding_write_warnings;
use quorate_api::http::{ErrorCode, Warning, Written, policy_ref};
use quorate_api::spec::BindingDocument;
use quorate_api::{ParsedBinding, SET_BYTES_MAX, parse_binding};
use quorate_limits::binding::{Binding, BindingChange, BindingOutcome, BindingRefusal, StoredBinding};
use quorate_limits::{Owner, Policy, PolicyName, Rules};
use quorate_node_platform::long_work;
use quorate_node_replica::admission::UnavailableReason;

use super::admin_requests::{check_same_name, in_turn, is_yaml, unknown};
use super::answer::{BoundedBody, HandlerResult, PathParts, bad_body};
use super::error_codes::HasCode as _;
use super::{CHANGE_DEADLINE, HttpState, SharedHttpState, answer};

/// `GET /v1/bindings`, ordered by name.
pub(super) async fn list(State(http_state): SharedHttpState) -> Response<Body> {
    http_state.binding_list.respond(&http_state, "bindings", render).await
}

fn render(rules: &Rules) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&BindingList {
        revision: rules.revision(),
        bindings: rules.bindings().iter().map(view).collect(),
    })
}

/// `GET /v1/bindings/{ns}/{name}`
pub(super) async fn get(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
) -> Response<Body> {
    let name = PolicyName { namespace, name };
    if let Some(stored) = http_state.node.rules().bindings().find(&name) {
        return answer::json(StatusCode::OK, &view(stored));
    }
    let text = format!("there is no binding {}; GET /v1/bindings lists all", policy_ref(&name));
    answer::error(StatusCode::NOT_FOUND, ErrorCode::UnknownBinding, text)
}

fn view(stored: &StoredBinding) -> BindingView {
    BindingView { document: BindingDocument::from(&*stored.binding), revision: stored.revision, owner: stored.owner }
}

/// `PUT /v1/bindings/{ns}/{name}`: creates or replaces one binding of owner `api`.
pub(super) async fn put(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
    headers: HeaderMap,
    BoundedBody(body): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let Some(parsed) = in_turn(&http_state, || parse_binding(&body, is_yaml(&headers))).await else {
        return Ok(unknown(UnavailableReason::Overloaded));
    };
    let ParsedBinding { binding, rounded_weight } = parsed.map_err(bad_body)?;
    check_same_name(&binding.name, &PolicyName { namespace, name })?;
    let rounded_weight = rounded_weight.map(|mistake| Warning::new(&binding.name, mistake));
    let put = vec![binding];
    let mut warnings = warnings(&http_state, Owner::Api, (&[], &put), |_| false, false);
    warnings.extend(rounded_weight);
    Ok(change(&http_state, BindingChange { owner: Owner::Api, put, delete: Vec::new() }, warnings).await)
}

/// `DELETE /v1/bindings/{ns}/{name}`: succeeds too if the binding does not exist.
pub(super) async fn delete(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
) -> Response<Body> {
    let delete = vec![PolicyName { namespace, name }];
    change(&http_state, BindingChange { owner: Owner::Api, put: Vec::new(), delete }, Vec::new()).await
}

async fn change(http_state: &HttpState, change: BindingChange, warnings: Vec<Warning>) -> Response<Body> {
    match http_state.node.limiter().change_bindings(change, CHANGE_DEADLINE).await {
        Ok(BindingOutcome::Applied { revision }) => answer::json(StatusCode::OK, &Written { revision, warnings }),
        Ok(BindingOutcome::Refused(refusal)) => refuse(&refusal),
        Err(unavailable) => unknown(unavailable.reason),
    }
}

/// The likely mistakes in bindings after a write, which also deletes those policies of its owner for which `deletes` holds. The
/// operator reports its own in conditions.
pub(super) fn warnings(
    http_state: &HttpState,
    owner: Owner,
    written: (&[Policy], &[Binding]),
    deletes: impl Fn(&PolicyName) -> bool,
    prunes_bindings: bool,
) -> Vec<Warning> {
    let rules = http_state.node.rules();
    if owner == Owner::Operator || (written.1.is_empty() && rules.bindings().is_empty()) {
        return Vec::new();
    }
    long_work(|| {
        binding_write_warnings(
            written,
            |of, name| of == owner && deletes(name),
            |of| of == owner && prunes_bindings,
            &rules,
        )
    })
}

pub(super) fn refuse(refusal: &BindingRefusal) -> Response<Body> {
    let status =
        if *refusal == BindingRefusal::NotYet { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::CONFLICT };
    answer::error(status, refusal.code(), format!("{refusal}; nothing was changed"))
}
