//! What a command adds when its arguments probably miss what was meant. A hint never makes a command fail: a token may
//! read accounts without the permission to read policies or the cluster's date.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use quorate_api::accounts::{FiguresAnswer, PeriodAnswer, PeriodList};
use quorate_api::http::{ClusterAnswer, Entry, ErrorCode, PolicyList};
use quorate_api::usage::AppliedPolicy;
use quorate_limits::{Date, PolicyName};
use serde::de::DeserializeOwned;

use super::request::{self, ApiPath};
use crate::cli::admin_client::{Server, value};
use crate::cli::output::escaped;
use crate::cli::validate::warn;
use crate::cli::{Failure, LISTED_MAX, client_name, object_name};

pub(super) async fn read<T: DeserializeOwned>(server: &Server, path: &str) -> Option<T> {
    let (status, body) = server.get(path).await.ok()?;
    value(server, status, &body).ok()
}

/// As `namespace/name`.
async fn policies_with_accounts(server: &Server) -> Option<Vec<String>> {
    let PolicyList { policies, .. } = read(server, "/v1/policies").await?;
    let with_accounts = policies.iter().filter(|view| view.policy.spec.accounts.is_some());
    Some(with_accounts.map(|view| object_name(&view.policy.metadata)).collect())
}

/// A sentence with at most `LISTED_MAX` names.
fn those_with_accounts(kind: &str, names: &[String]) -> String {
    let listed = names[..names.len().min(LISTED_MAX)].join(", ");
    match names.len().saturating_sub(LISTED_MAX) {
        _ if names.is_empty() => "No policy has accounts".to_owned(),
        0 => format!("{kind} with accounts: {listed}"),
        more => format!("{kind} with accounts: {listed} and {more} more"),
    }
}

/// Adds the policies that have accounts to the refusal of one that has none.
pub(super) async fn naming_policies<T>(server: &Server, result: Result<T, Failure>) -> Result<T, Failure> {
    match result {
        Err(Failure::Refused(why, Some(ErrorCode::NoAccounts))) => {
            Err(Failure::Failed(match policies_with_accounts(server).await {
                Some(names) => format!("{why}. {}", escaped(&those_with_accounts("Policies", &names))),
                None => why,
            }))
        }
        other => other,
    }
}

pub(super) async fn warn_of_namespace_without_accounts(server: &Server, namespace: &str) {
    let Some(policies) = policies_with_accounts(server).await else { return };
    let namespaces: BTreeSet<_> = policies.iter().filter_map(|name| Some(name.split_once('/')?.0.to_owned())).collect();
    if !namespaces.contains(namespace) {
        let others = those_with_accounts("Namespaces", &Vec::from_iter(namespaces));
        warn(&[format!("no policy in the namespace {namespace} has accounts, so it gets no events. {others}")]);
    }
}

/// Call it before the list is read: the date may pass `ended_by` meanwhile.
pub(super) async fn warn_of_future_end(server: &Server, ended_by: Date) {
    let of_cluster = read::<ClusterAnswer>(server, "/v1/cluster").await.and_then(|cluster| Date::parse(&cluster.date?));
    let of_host = || Some(Date::from_seconds(SystemTime::UNIX_EPOCH.elapsed().ok()?.as_secs()));
    if let Some(now) = of_cluster.or_else(of_host).filter(|now| *now < ended_by) {
        warn(&[format!(
            "--ended-by is in the future (it is {now}), so periods that are still open are left out; \
             repeat this after {ended_by}"
        )]);
    }
}

/// Warns of what suggests a misspelt name or key in an adjustment of the client `given`.
pub(super) async fn warn_of_typing_errors(
    server: &Server,
    policy: &PolicyName,
    given: &[Entry],
    period: &PeriodAnswer,
    before: Option<&FiguresAnswer>,
) {
    let was_unused = before.is_some_and(|it| (it.used, it.drawn.unwrap_or(0), it.reserved, it.granted) == (0, 0, 0, 0));
    if was_unused && !(period.end.is_none() && has_used_allowance(server, policy, &period.client).await) {
        let client = client_name(&period.client);
        warn(&[format!("{client} had no use and no grant in this period, so the account may be new; check the name")]);
    }
    let Some(remembered) = &period.keys else { return };
    for Entry { key, .. } in given {
        if !period.client.contains_key(key) && !remembered.contains_key(key) {
            warn(&[format!("no override of the policy tests the key {key}, so it has no effect; check its spelling")]);
        }
    }
}

/// Whether a client has used a limit that overflows. Its balance is unused until its first purchase, however long it is a customer.
async fn has_used_allowance(server: &Server, policy: &PolicyName, client: &BTreeMap<String, String>) -> bool {
    let list: Option<PeriodList> = read(server, path_of(policy, client).as_str()).await;
    list.is_some_and(|list| list.periods.iter().any(|it| it.drawn.is_some() && it.used + it.reserved > 0))
}

fn path_of(policy: &PolicyName, client: &BTreeMap<String, String>) -> ApiPath {
    client.iter().fold(ApiPath::of_accounts(policy, ""), |path, (key, value)| path.with(&format!("key.{key}"), value))
}

/// A warning for `explain` if the request `given` lacks keys that select the plan of the client's account.
pub(in crate::cli) async fn remembered_keys(
    server: &Server,
    applied: &AppliedPolicy,
    given: &[Entry],
) -> Option<String> {
    let is_missing = |key: &String| given.iter().all(|entry| entry.key != *key);
    if !applied.override_keys.iter().any(is_missing) || applied.limits.iter().all(|limit| limit.used.is_none()) {
        return None;
    }
    let path = path_of(&request::policy(&applied.policy).ok()?, &applied.client);
    let PeriodList { periods, .. } = read(server, path.as_str()).await?;
    let keys = periods.into_iter().filter(|period| !period.retired).find_map(|period| period.keys)?;
    let missing: BTreeMap<_, _> = keys.into_iter().filter(|(key, _)| is_missing(key)).collect();
    let client = client_name(&applied.client);
    let keys = client_name(&missing);
    (!missing.is_empty()).then(|| format!("{client} last sent {keys}; add that to see how its requests are decided"))
}
