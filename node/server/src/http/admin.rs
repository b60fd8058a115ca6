//! The admin port: changes of policies and members.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, Response, StatusCode};
use quorate_api::account_warnings::write_edit_warnings;
use quorate_api::http::{
    BootstrapAnswer, BootstrapBody, DecommissionAnswer, DecommissionState, ErrorCode, HexId, TransferAnswer,
    TransferBody, Warning, Written, parse_body, policy_ref,
};
use quorate_api::{ParsedSet, SET_BYTES_MAX, SetError, parse_policy, parse_policy_set};
use quorate_limits::binding::BindingChange;
use quorate_limits::{
    DecommissionOutcome, OverrideChange, Owner, Policy, PolicyChange, PolicyConflict, PolicyName, PolicyOutcome,
};
use quorate_node_platform::long_work;
use quorate_node_replica::admission::{SetRefusal, UnavailableReason};
use quorate_node_replica::membership::bootstrap::NODES_MAX;

use super::admin_requests::{check_same_name, flag, in_turn, is_yaml, other_cluster, unknown, warnings};
use super::answer::{BoundedBody, HandlerResult, PathParts, bad_body, bad_request};
use super::error_codes::HasCode as _;
use super::older_members::NewFields;
use super::overrides::changes::{apply_set, plan_set, refuse_set};
use super::{CHANGE_DEADLINE, HttpState, SharedHttpState, answer, bindings};

/// `PUT /v1/policies/{ns}/{name}`: creates or replaces one policy of owner `api`.
pub(super) async fn put_policy(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
    headers: HeaderMap,
    BoundedBody(body): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let Some(parsed) = in_turn(&http_state, || parse_policy(&body, is_yaml(&headers))).await else {
        return Ok(unknown(UnavailableReason::Overloaded));
    };
    let policy = parsed.map_err(bad_body)?;
    check_same_name(&policy.name, &PolicyName { namespace, name })?;
    let policies = vec![policy];
    let mut warnings = warnings(&http_state, Owner::Api, (&policies, &[]), |_| false);
    warnings.extend(edit_warnings(&http_state, Owner::Api, &policies, |_| false));
    warnings.extend(bindings::warnings(&http_state, Owner::Api, (&policies, &[]), |_| false, false));
    let new_fields = NewFields::of(&policies);
    Ok(change(&http_state, PolicyChange::Put(Owner::Api, policies), &new_fields, warnings).await)
}

/// `DELETE /v1/policies/{ns}/{name}`: succeeds too if the policy does not exist.
pub(super) async fn delete_policy(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
) -> Response<Body> {
    let name = PolicyName { namespace, name };
    let mut warnings = edit_warnings(&http_state, Owner::Api, &[], |other| *other == name);
    warnings.extend(bindings::warnings(&http_state, Owner::Api, (&[], &[]), |other| *other == name, false));
    change(&http_state, PolicyChange::Delete(Owner::Api, vec![name]), &NewFields::of(&[]), warnings).await
}

/// `POST /v1/policies:apply`: replaces all policies of an owner, or adds to them, in one revision. It does the same
/// with the owner's overrides and bindings, if the set has any: together with the policies. If a member is older, overrides
/// follow the policies, and bindings are refused.
pub(super) async fn apply_policies(
    State(http_state): SharedHttpState,
    BoundedBody(body): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let Some(parsed) = in_turn(&http_state, || parse_policy_set(&body)).await else {
        return Ok(unknown(UnavailableReason::Overloaded));
    };
    let ParsedSet { owner, cluster_id, policies, overrides, bindings, prune, has_only_overrides, rounded_weights } =
        match parsed {
            Ok(set) => set,
            Err(SetError::Invalid(errors)) => return Err(bad_body(errors)),
            Err(SetError::TooLarge(size)) => return Ok(unknown(UnavailableReason::TooLarge(size))),
            Err(SetError::TooMany) => {
                return Ok(to_response(
                    &PolicyOutcome::Conflict(PolicyConflict::TooMany { max: Policy::COUNT_MAX }),
                    Vec::new(),
                ));
            }
        };
    if let Some(conflict) = other_cluster(&http_state, "set", cluster_id.as_deref()) {
        return Ok(conflict);
    }
    let mut warnings = warnings(&http_state, owner, (&policies, overrides.as_deref().unwrap_or_default()), |_| prune);
    warnings.extend(edit_warnings(&http_state, owner, &policies, |_| prune && !has_only_overrides));
    warnings.extend(rounded_weights);
    let written = (&policies[..], bindings.as_deref().unwrap_or_default());
    warnings.extend(bindings::warnings(
        &http_state,
        owner,
        written,
        |_| prune && !has_only_overrides,
        prune && bindings.is_some(),
    ));
    let limiter = http_state.node.limiter();
    let bindings = match bindings {
        Some(wanted) => limiter.plan_bindings(owner, wanted, prune, CHANGE_DEADLINE).await,
        None => Ok(BindingChange::none(owner)),
    };
    let bindings = match bindings {
        Ok(change) => change,
        Err(unavailable) => return Ok(unknown(unavailable.reason)),
    };
    let overrides = match plan_set(&http_state, owner, overrides, prune).await {
        Ok(change) => change,
        Err(refusal) => return Ok(*refusal),
    };
    let new_fields = NewFields::of(&policies);
    let prune = prune && !has_only_overrides;
    if !bindings.is_empty() || (overrides.is_some() && limiter.commits_sets_whole()) {
        let overrides = overrides.unwrap_or(OverrideChange { owner, put: Vec::new(), delete: Vec::new() });
        return Ok(match limiter.change_set(policies, prune, overrides, bindings, CHANGE_DEADLINE).await {
            Ok(Ok(outcome)) => to_response(&outcome, warnings),
            Ok(Err(SetRefusal::Overrides(refusal))) => refuse_set(&refusal),
            Ok(Err(SetRefusal::Bindings(refusal))) => bindings::refuse(&refusal),
            Err(unavailable) => new_fields.failure(unavailable.reason),
        });
    }
    let wanted = if prune { PolicyChange::ReplaceAll } else { PolicyChange::Put };
    Ok(match (limiter.change_policies(wanted(owner, policies), CHANGE_DEADLINE).await, overrides) {
        (Ok(PolicyOutcome::Applied { revision }), Some(overrides)) => {
            apply_set(&http_state, overrides, Written { revision, warnings }).await
        }
        (Ok(outcome), _) => to_response(&outcome, warnings),
        (Err(unavailable), _) => new_fields.failure(unavailable.reason),
    })
}

/// `PUT /v1/cluster/members/{id}/decommission`: records that the member is leaving; autopilot removes it. Idempotent.
pub(super) async fn decommission(
    State(http_state): SharedHttpState,
    PathParts(id): PathParts<String>,
    RawQuery(query): RawQuery,
) -> HandlerResult {
    let id: HexId = id.parse().map_err(bad_request)?;
    let answered = |status, state| answer::json(status, &DecommissionAnswer { member: id, state });
    let outcome = if flag(query.as_deref(), "replace")? {
        http_state.node.limiter().replace_member(id.0, CHANGE_DEADLINE).await
    } else {
        http_state.node.limiter().decommission(id.0, CHANGE_DEADLINE).await
    };
    Ok(match outcome {
        Ok(DecommissionOutcome::Intended) => answered(StatusCode::ACCEPTED, DecommissionState::Leaving),
        Ok(DecommissionOutcome::Left) => answered(StatusCode::OK, DecommissionState::Left),
        Ok(DecommissionOutcome::Unknown) => answer::error(
            StatusCode::NOT_FOUND,
            ErrorCode::UnknownMember,
            format!("there is no member {id}; GET /v1/cluster lists all"),
        ),
        Ok(DecommissionOutcome::Last) => {
            let text = format!("{id} is the last member that is not leaving; add another first, nothing was changed");
            answer::error(StatusCode::CONFLICT, ErrorCode::LastMember, text)
        }
        Err(unavailable) => unknown(unavailable.reason),
    })
}

/// `POST /v1/cluster/transfer-leader`, with `{"to":ID}` or without a body. Only the leader can do this.
pub(super) async fn transfer_leader(
    State(http_state): SharedHttpState,
    BoundedBody(body): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let body = if body.is_empty() { b"{}" } else { &body[..] };
    let TransferBody { to } = parse_body(body).map_err(bad_request)?;
    Ok(match http_state.node.transfer_leader(to.map(|id| id.0)).await {
        Ok(leader) => answer::json(StatusCode::OK, &TransferAnswer { leader: HexId(leader) }),
        Err(reason) => answer::error(StatusCode::CONFLICT, reason.code(), reason.to_string()),
    })
}

/// `POST /v1/cluster/bootstrap`: bootstraps the cluster with exactly these members. Idempotent for the same members.
pub(super) async fn bootstrap(
    State(http_state): SharedHttpState,
    BoundedBody(body): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let BootstrapBody { members } = parse_body(&body).map_err(bad_request)?;
    if !(1..=NODES_MAX).contains(&members.len()) {
        return Err(bad_request(format!("members: has {} entries; give 1 to {NODES_MAX}", members.len())));
    }
    let members: BTreeMap<_, _> = members.into_iter().map(|member| (member.id.0, member.name)).collect();
    let me = http_state.node.identity();
    if !members.contains_key(&me.node) {
        let me = HexId(me.node);
        let text = format!("members: this node, {me}, is not one of them; send the request to a node that is");
        return Err(bad_request(text));
    }
    if let Some(cluster) = me.cluster.filter(|_| me.promise.is_none_or(|promise| promise.members != members)) {
        return Ok(answer::error(
            StatusCode::CONFLICT,
            ErrorCode::AlreadyInCluster,
            format!("this node already belongs to cluster {cluster}"),
        ));
    }
    Ok(match http_state.node.bootstrap(members).await {
        Ok(()) => answer::json(StatusCode::OK, &BootstrapAnswer { cluster_id: http_state.cluster_id() }),
        Err(reason) => answer::error(StatusCode::CONFLICT, ErrorCode::BootstrapFailed, reason.to_string()),
    })
}

/// What a write does to existing accounts. It also deletes those policies of its owner for which `deletes` holds. The operator
/// reports its own edits in conditions and Events.
fn edit_warnings(
    http_state: &HttpState,
    owner: Owner,
    written: &[Policy],
    deletes: impl Fn(&PolicyName) -> bool,
) -> Vec<Warning> {
    if owner == Owner::Operator {
        return Vec::new();
    }
    long_work(|| write_edit_warnings(written, |of, name| of == owner && deletes(name), &http_state.node.rules()))
}

async fn change(
    http_state: &HttpState,
    change: PolicyChange,
    new_fields: &NewFields,
    warnings: Vec<Warning>,
) -> Response<Body> {
    match http_state.node.limiter().change_policies(change, CHANGE_DEADLINE).await {
        Ok(outcome) => to_response(&outcome, warnings),
        Err(unavailable) => new_fields.failure(unavailable.reason),
    }
}

fn to_response(outcome: &PolicyOutcome, warnings: Vec<Warning>) -> Response<Body> {
    match outcome {
        PolicyOutcome::Applied { revision } => answer::json(StatusCode::OK, &Written { revision: *revision, warnings }),
        PolicyOutcome::Conflict(conflict) => {
            let is_large = matches!(conflict, PolicyConflict::TooLarge { .. });
            let status = if is_large { StatusCode::PAYLOAD_TOO_LARGE } else { StatusCode::CONFLICT };
            answer::error(status, conflict.code(), conflict_text(conflict))
        }
    }
}

/// Why a whole change was refused, and what to do.
pub fn conflict_text(conflict: &PolicyConflict) -> String {
    match conflict {
        PolicyConflict::OwnedBy(name, owner) => {
            let owner = match owner {
                Owner::Builtin => "the limiter itself",
                Owner::Files => "the nodes' policy files",
                Owner::Api | Owner::Direct => "the admin API",
                Owner::Operator => "the operator",
            };
            format!("policy {} belongs to {owner}; change it there, nothing was changed here", policy_ref(name))
        }
        PolicyConflict::TooMany { max } => {
            format!("there would be more than {max} policies; remove some first, nothing was changed")
        }
        PolicyConflict::TooLarge { bytes, max } => {
            format!(
                "all policies together would take {bytes} bytes, but at most {max} fit; remove some first, nothing was \
                 changed"
            )
        }
        PolicyConflict::Incomplete => {
            "parts of the policy set were missing; nothing was changed, send it again".to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_returns_its_revision_or_the_conflict() {
        assert_eq!(to_response(&PolicyOutcome::Applied { revision: 7 }, Vec::new()).status(), StatusCode::OK);
        let name = PolicyName { namespace: "shop".to_owned(), name: "search".to_owned() };
        let conflict = PolicyConflict::OwnedBy(name, Owner::Operator);
        assert_eq!(
            conflict_text(&conflict),
            "policy shop/search belongs to the operator; change it there, nothing was changed here"
        );
        assert_eq!(to_response(&PolicyOutcome::Conflict(conflict), Vec::new()).status(), StatusCode::CONFLICT);
        assert_eq!(
            conflict_text(&PolicyConflict::TooMany { max: 5 }),
            "there would be more than 5 policies; remove some first, nothing was changed"
        );
    }
}
