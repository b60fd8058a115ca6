//! The admin port: changes of `QuotaOverride`s.

use std::collections::BTreeSet;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Response, StatusCode};
use quorate_api::http::{ErrorBody, ErrorCode, Fault, Warning, Written};
use quorate_api::{ParsedBatch, SET_BYTES_MAX, parse_override, parse_override_batch};
use quorate_limits::{OverrideChange, OverrideOutcome, OverrideRefusal, Owner, PolicyName, QuotaOverride};
use quorate_node_replica::admission::{Unavailable, UnavailableReason};

use crate::http::admin_requests::{check_same_name, in_turn, is_yaml, other_cluster, unknown, unknown_text, warnings};
use crate::http::answer::{self, BoundedBody, HandlerResult, PathParts, bad_body};
use crate::http::error_codes::HasCode as _;
use crate::http::{CHANGE_DEADLINE, HttpState, SharedHttpState};

/// `PUT /v1/overrides/{ns}/{name}`: creates or replaces one override of owner `direct`.
pub(in crate::http) async fn put(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
    headers: HeaderMap,
    BoundedBody(body): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let Some(parsed) = in_turn(&http_state, || parse_override(&body, is_yaml(&headers))).await else {
        return Ok(unknown(UnavailableReason::Overloaded));
    };
    let definition = parsed.map_err(bad_body)?;
    check_same_name(&definition.name, &PolicyName { namespace, name })?;
    let change = OverrideChange { owner: Owner::Direct, put: vec![definition], delete: Vec::new() };
    let warnings = warnings(&http_state, change.owner, (&[], &change.put), |_| false);
    Ok(respond(send(&http_state, change).await, warnings, |_| None))
}

/// `DELETE /v1/overrides/{ns}/{name}`: succeeds too if the override does not exist.
pub(in crate::http) async fn delete(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
) -> Response<Body> {
    let change = OverrideChange { owner: Owner::Direct, put: Vec::new(), delete: vec![PolicyName { namespace, name }] };
    respond(send(&http_state, change).await, Vec::new(), |_| None)
}

/// `POST /v1/overrides:batch`: writes and deletes many overrides of one owner.
pub(in crate::http) async fn batch(
    State(http_state): SharedHttpState,
    BoundedBody(body): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let Some(parsed) = in_turn(&http_state, || parse_override_batch(&body)).await else {
        return Ok(unknown(UnavailableReason::Overloaded));
    };
    let ParsedBatch { cluster_id, change } = parsed.map_err(bad_body)?;
    if let Some(conflict) = other_cluster(&http_state, "batch", cluster_id.as_deref()) {
        return Ok(conflict);
    }
    let put: Vec<_> = change.put.iter().map(|definition| definition.name.clone()).collect();
    let lists = [("put", put), ("delete", change.delete.clone())];
    let path_of = |culprit: &PolicyName| {
        lists.iter().find_map(|(list, names)| Some(format!("{list}[{}]", names.iter().position(|it| it == culprit)?)))
    };
    let deleted: BTreeSet<_> = change.delete.iter().collect();
    let warnings = warnings(&http_state, change.owner, (&[], &change.put), |name| deleted.contains(name));
    Ok(respond(send(&http_state, change).await, warnings, path_of))
}

/// What `POST /v1/policies:apply` must change of the owner's overrides. The error is the response if that would be refused, so
/// that the set's policies are not written either.
pub(in crate::http) async fn plan_set(
    http_state: &HttpState,
    owner: Owner,
    overrides: Option<Vec<QuotaOverride>>,
    prune: bool,
) -> Result<Option<OverrideChange>, Box<Response<Body>>> {
    let Some(overrides) = overrides else { return Ok(None) };
    let is_empty = overrides.is_empty();
    match http_state.node.limiter().plan_overrides(owner, overrides, prune, CHANGE_DEADLINE).await {
        Ok(Ok(change)) => Ok(Some(change).filter(|change| !change.is_empty())),
        Ok(Err(refusal)) => {
            Err(answer::error(status_of(&refusal), refusal.code(), format!("{refusal}; nothing was changed")).into())
        }
        // Such a cluster has no overrides to delete.
        Err(Unavailable { reason: UnavailableReason::OlderMembers, .. }) if is_empty => Ok(None),
        Err(unavailable) => Err(unknown(unavailable.reason).into()),
    }
}

/// The response to a set whose overrides were refused although their plan was not: another write came in between.
pub(in crate::http) fn refuse_set(refusal: &OverrideRefusal) -> Response<Body> {
    answer::error(status_of(refusal), refusal.code(), refusal.to_string())
}

/// The second half of `POST /v1/policies:apply`, whose policies are `written`.
pub(in crate::http) async fn apply_set(
    http_state: &HttpState,
    change: OverrideChange,
    written: Written,
) -> Response<Body> {
    let (status, why) = match send(http_state, change).await {
        Ok(OverrideOutcome::Applied { .. }) => return answer::json(StatusCode::OK, &written),
        Ok(OverrideOutcome::Refused(refusal)) => (status_of(&refusal), refusal.to_string()),
        Err(Unavailable { reason, .. }) => (answer::status_without_decision(reason), unknown_text(reason)),
    };
    let first_half = format!("the policies of the set are in force at revision {}", written.revision);
    answer::error(status, ErrorCode::PartlyApplied, format!("{first_half}, but not all of its overrides: {why}"))
}

async fn send(http_state: &HttpState, change: OverrideChange) -> Result<OverrideOutcome, Unavailable> {
    http_state.node.limiter().change_overrides(change, CHANGE_DEADLINE).await
}

/// `path_of` finds an override in the body of the request.
fn respond(
    outcome: Result<OverrideOutcome, Unavailable>,
    warnings: Vec<Warning>,
    path_of: impl FnOnce(&PolicyName) -> Option<String>,
) -> Response<Body> {
    match outcome {
        Ok(OverrideOutcome::Applied { revision }) => answer::json(StatusCode::OK, &Written { revision, warnings }),
        Ok(OverrideOutcome::Refused(refusal)) => {
            let error = refusal.to_string();
            let fault = refusal.culprit().and_then(path_of).map(|path| Fault { path, message: error.clone() });
            answer::json(
                status_of(&refusal),
                &ErrorBody { faults: fault.into_iter().collect(), ..ErrorBody::new(refusal.code(), error) },
            )
        }
        Err(unavailable) => unknown(unavailable.reason),
    }
}

fn status_of(refusal: &OverrideRefusal) -> StatusCode {
    if matches!(refusal, OverrideRefusal::NotYet) { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::CONFLICT }
}
