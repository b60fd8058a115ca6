//! `DELETE /v1/accounts/{namespace}/{policy}`: forgets a client. Nothing else would show what it had, so the log gets that.

use std::collections::BTreeSet;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use quorate_api::accounts::{DeletedAnswer, PeriodAnswer};
use quorate_api::http::policy_ref;
use quorate_limits::{
    AccountOutcome, AccountPage, AccountPeriod, AccountPosition, Date, PeriodSpan, Policy, PolicyName,
};
use quorate_node_platform::long_work;
use quorate_node_replica::admission::UnavailableReason;

use super::{Refusal, audited, check_keys, current, parameters, query, visible};
use crate::access::Sender;
use crate::http::answer::{self, PathParts};
use crate::http::masked_ids::mask;
use crate::http::{CHANGE_DEADLINE, HttpState, SharedHttpState};

pub(super) async fn delete(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, Refusal> {
    let policy = PolicyName { namespace, name };
    let client = query::client(query.as_deref())?;
    let page = current(&http_state, &sender, &policy, &client).await?;
    check_keys(&page, &client)?;
    // Every account has all of no keys.
    let has_retired = !client.is_empty()
        && http_state.node.feature_level().has_statements()
        && page.has_retired_with(&client)
        && !page.is_whole(&client);
    let is_named = page.identifies(&client);
    if !is_named && !has_retired {
        return Err(format!("name one client, with {}", parameters(&page.policy().count_by)).into());
    }
    let deletion = async {
        // The lookup ignores a key that only retired accounts have, but such a query does not mean the present client.
        let has_other_client = has_retired && all_periods(&page).any(|(_, period)| period.client.len() < client.len());
        let deleted = is_named && !has_other_client && forget_client(&http_state, &page, &client).await?;
        let retired = if has_retired { forget_retired(&http_state, &sender, &policy, &client).await? } else { 0 };
        let answer = DeletedAnswer { deleted: deleted || retired > 0, retired: (retired > 0).then_some(retired) };
        Ok(answer::json(StatusCode::OK, &answer))
    };
    Ok(audited(deletion.await, query.unwrap_or_default()))
}

/// Returns whether the client of this page had an account.
async fn forget_client(
    http_state: &HttpState,
    page: &AccountPage,
    client: &[(String, String)],
) -> Result<bool, Refusal> {
    let policy = page.policy();
    let outcome = http_state.node.limiter().forget_account(policy.name.clone(), client.to_vec(), CHANGE_DEADLINE).await;
    conclude(outcome, policy, all_periods(page).map(|(_, period)| period))
}

/// Forgets the retired accounts that have these keys among others, a page at a time. Returns their number.
async fn forget_retired(
    http_state: &HttpState,
    sender: &Sender,
    policy: &PolicyName,
    client: &[(String, String)],
) -> Result<u64, Refusal> {
    let limiter = http_state.node.limiter();
    let mut next = Some(AccountPosition::default());
    let mut count = 0;
    while let Some(from) = next {
        let turn = http_state.scanning.lock().await;
        let page = visible(limiter.accounts(policy, from).await?, policy, sender)?;
        let is_selected =
            |period: &AccountPeriod| period.is_retired && client.iter().all(|entry| period.client.contains(entry));
        let rows: Vec<_> = long_work(|| all_periods(&page).filter(|(_, period)| is_selected(period)).collect());
        tokio::task::yield_now().await;
        drop(turn);
        next = page.next;
        let accounts: BTreeSet<_> = rows.iter().map(|(at, _)| at.account).collect();
        if accounts.is_empty() {
            continue;
        }
        let found = accounts.len() as u64;
        let outcome = limiter.forget_retired(policy.clone(), accounts.into_iter().collect(), CHANGE_DEADLINE).await;
        if conclude(outcome, page.policy(), rows.into_iter().map(|(_, period)| period))? {
            count += found;
        }
    }
    Ok(count)
}

fn all_periods(page: &AccountPage) -> impl Iterator<Item = (AccountPosition, AccountPeriod)> {
    page.periods(PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }).chain(page.periods(PeriodSpan::Open))
}

/// Returns whether anything was deleted. Logs the `periods` if they may be gone, because a repetition no longer finds them.
fn conclude(
    outcome: Result<AccountOutcome, UnavailableReason>,
    policy: &Policy,
    periods: impl Iterator<Item = AccountPeriod>,
) -> Result<bool, Refusal> {
    let what = match outcome {
        Ok(AccountOutcome::Forgotten(true)) => Some("was deleted"),
        Err(reason) if reason.may_have_taken_effect() => Some("may have been deleted"),
        _ => None,
    };
    if let Some(what) = what {
        for period in periods {
            let shown = serde_json::to_string(&PeriodAnswer::from(&mask(&policy.domain, period))).unwrap_or_default();
            // With escapes, so that no character looks like a part of the line.
            tracing::info!(target: "audit", policy = policy_ref(&policy.name), period = ?shown, "a period {what}");
        }
    }
    match outcome? {
        AccountOutcome::Forgotten(deleted) => Ok(deleted),
        AccountOutcome::NoAccounts => Err(Refusal::AccountsGone(policy.name.clone())),
        AccountOutcome::NotYet => Err(UnavailableReason::OlderMembers.into()),
        _ => Err(UnavailableReason::Internal.into()),
    }
}
