//! `POST /v1/accounts/{namespace}/{policy}:adjust` and `DELETE /v1/accounts/{namespace}/{policy}`.

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use quorate_api::accounts::{AdjustAnswer, AdjustBody, DeletedAnswer};
use quorate_api::http::{ENTRIES_MAX, ErrorCode, parse_body, policy_ref};
use quorate_limits::long_value::COUNTED_BYTES_MAX;
use quorate_limits::{AccountChange, AccountOutcome, Limit, Policy, PolicyName, TOTAL_MAX};
use quorate_node_replica::admission::{AdjustRequest, UnavailableReason};

use super::{Refusal, check_keys, current, parameters, query};
use crate::access::Sender;
use crate::http::answer::{self, BoundedBody, PathParts};
use crate::http::audit::Audited;
use crate::http::locks::{ID_BYTES_MAX, text};
use crate::http::{BODY_BYTES_MAX, CHANGE_DEADLINE, SharedDoors};

pub(super) async fn adjust(
    State(doors): SharedDoors,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> Result<Response<Body>, Refusal> {
    let Some(name) = name.strip_suffix(":adjust") else {
        return Ok(answer::error(
            StatusCode::NOT_FOUND,
            ErrorCode::UnknownRoute,
            "accounts take no POST; add :adjust to the path",
        ));
    };
    let policy = PolicyName { namespace, name: name.to_owned() };
    let body: AdjustBody = parse_body(&body).map_err(|error| error.to_string())?;
    let audited = Audited(serde_json::to_string(&body).unwrap_or_default());
    let request = request(policy, body, &sender)?;
    check_fit(current(&doors, &sender, &request.policy, &[]).await?.policy(), &request)?;
    let outcome = doors.node.limiter().adjust(&request, CHANGE_DEADLINE).await;
    Ok(respond(outcome, &request.policy, audited))
}

pub(super) async fn delete(
    State(doors): SharedDoors,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, Refusal> {
    let (policy, client) = (PolicyName { namespace, name }, query::client(query.as_deref())?);
    let page = current(&doors, &sender, &policy, &[]).await?;
    check_keys(&page, &client)?;
    if !page.identifies(&client) {
        return Err(format!("name one client, with {}", parameters(&page.policy().count_by)).into());
    }
    let outcome = doors.node.limiter().forget_account(policy.clone(), client, CHANGE_DEADLINE).await;
    Ok(respond(outcome, &policy, Audited(query.unwrap_or_default())))
}

/// The adjustment within its bounds.
fn request(policy: PolicyName, body: AdjustBody, sender: &Sender) -> Result<AdjustRequest, String> {
    let AdjustBody { id, client, name, grant, used } = body;
    text("id", &id, ID_BYTES_MAX)?;
    text("name", &name, COUNTED_BYTES_MAX)?;
    if client.len() > ENTRIES_MAX || client.iter().any(|(key, value)| key.len().max(value.len()) > COUNTED_BYTES_MAX) {
        return Err(format!(
            "client: is too large; give at most {ENTRIES_MAX} keys, and values of at most {COUNTED_BYTES_MAX} bytes"
        ));
    }
    let max = Limit::LIMIT_MAX;
    let change = match (grant, used) {
        (Some(grant), None) if grant.unsigned_abs() <= max => AccountChange::Grant(grant),
        (None, Some(used)) if used <= TOTAL_MAX => AccountChange::Used(used),
        (Some(grant), None) => return Err(format!("grant: {grant} is out of bounds; give -{max} to {max}")),
        (None, Some(used)) => return Err(format!("used: {used} is out of bounds; give 0 to {TOTAL_MAX}")),
        _ => return Err("give either grant, which adds to the limit, or used, which sets what is used".to_owned()),
    };
    Ok(AdjustRequest {
        policy,
        client: client.into_iter().collect(),
        limit: name,
        change,
        id,
        by: sender.name().to_owned(),
    })
}

fn check_fit(policy: &Policy, request: &AdjustRequest) -> Result<(), String> {
    if let Some(key) = policy.count_by.iter().find(|key| request.client.iter().all(|(given, _)| given != *key)) {
        return Err(format!("client: lacks the key {key:?}, by which the policy counts; add it"));
    }
    let names: Vec<_> =
        policy.limits.iter().filter(|limit| limit.has_periods()).map(|limit| limit.name.as_str()).collect();
    if !names.is_empty() && !names.contains(&request.limit.as_str()) {
        let (name, names) = (&request.limit, names.join(" or "));
        return Err(format!("name: the policy has no CalendarWindow or Balance {name:?}; give {names}"));
    }
    Ok(())
}

fn respond(
    outcome: Result<AccountOutcome, UnavailableReason>,
    policy: &PolicyName,
    audited: Audited,
) -> Response<Body> {
    let policy = policy_ref(policy);
    let mut response = match outcome {
        Ok(AccountOutcome::Adjusted { period, is_repeated }) => answer::json(
            StatusCode::OK,
            &AdjustAnswer { period: period.as_deref().map(Into::into), repeated: is_repeated },
        ),
        Ok(AccountOutcome::Forgotten(deleted)) => answer::json(StatusCode::OK, &DeletedAnswer { deleted }),
        Ok(AccountOutcome::OtherRequest) => answer::error(
            StatusCode::CONFLICT,
            ErrorCode::IdReused,
            "this id was used for another adjustment; nothing was changed",
        ),
        Ok(AccountOutcome::Full) => {
            let text = format!(
                "{policy} has used up its share of counters; nothing was changed. Raise countersMax; an adjustment takes its room for 35 days"
            );
            answer::error(StatusCode::INSUFFICIENT_STORAGE, ErrorCode::CountersFull, text)
        }
        Ok(AccountOutcome::NoAccounts) => {
            let text = format!(
                "{policy} was deleted, or no longer has the field accounts; nothing was changed. Apply it again first"
            );
            answer::error(StatusCode::NOT_FOUND, ErrorCode::NoAccounts, text)
        }
        Ok(AccountOutcome::NotYet) => answer::unavailable(UnavailableReason::OlderMembers),
        Ok(AccountOutcome::Advanced) => answer::unavailable(UnavailableReason::Internal),
        Err(reason) => answer::unavailable(reason),
    };
    response.extensions_mut().insert(audited);
    response
}
