//! What a command adds when its arguments probably miss what was meant. A hint never makes a command fail: a token may
//! read accounts without the permission to read policies or the cluster's date.

use std::collections::BTreeSet;
use std::time::SystemTime;

use quorate_api::http::{ClusterAnswer, ErrorCode, PolicyList};
use quorate_limits::Date;
use serde::de::DeserializeOwned;

use crate::cli::admin_client::{Server, value};
use crate::cli::output::escaped;
use crate::cli::validate::warn;
use crate::cli::{Failure, LISTED_MAX, object_name};

async fn read<T: DeserializeOwned>(server: &Server, path: &str) -> Option<T> {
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
