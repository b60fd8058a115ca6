//! Namespaces that an operator managed before and no longer does. Running pods continue, but nobody would update the
//! conditions there, so they are set to `NotManaged`.
//!
//! The holder of the lease records its namespaces in the annotation of the lease, where the next holder finds them,
//! which may have other settings. A missing lease, or that of an older operator, has no such annotation; then
//! `FORMER_NAMESPACES` names the namespaces.

use std::collections::BTreeSet;

use futures::stream::{self, StreamExt as _};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::Resource as _;
use kube::api::ListParams;
use quorate_crds::cluster_status::RateLimitClusterStatus;
use quorate_crds::conditions::{Finding, set_condition, set_kstatus};
use quorate_crds::{
    ConditionStatus, ConditionType, FromApiServer, QuotaBinding, QuotaOverride, QuotaOverrideStatus, QuotaPolicy,
    QuotaPolicyStatus, RateLimitCluster, Reason,
};
use serde_json::{Value, json};

use crate::context::Context;
use crate::error::Error;
use crate::names::{CLUSTER_FIELD_MANAGER, POLICY_FIELD_MANAGER};
use crate::write_status::{Namespaced, write_status};

/// Stands for all namespaces in the lease's annotation, and for all others in `FORMER_NAMESPACES`.
const ALL: &str = "*";
const WRITES_MAX: usize = 8;
/// A policy may have 1.5 MiB.
const PAGE: u32 = 20;

/// Reports `NotManaged` on all objects in namespaces that are in the annotation `before` or in `former` and are no
/// longer managed. Returns the new value of the annotation, which also contains namespaces where the API server failed.
/// A namespace without permissions is not recorded, because it may have been deleted together with them; `former` can
/// name it again.
pub async fn report(context: &Context, before: &str, former: &[String]) -> String {
    let now = &context.namespaces;
    // An operator that manages all namespaces has no former ones.
    if now.is_empty() {
        return ALL.to_owned();
    }
    let mut remembered = now.join(",");
    let known: BTreeSet<&str> = before.split(',').chain(former.iter().map(String::as_str)).collect();
    for namespace in known.into_iter().filter(|name| !name.is_empty() && !now.iter().any(|now| now == name)) {
        let what = if namespace == ALL { "other namespaces" } else { namespace };
        let clusters = set_unmanaged(context, namespace, CLUSTER_FIELD_MANAGER, unmanaged_cluster);
        let policies = set_unmanaged(context, namespace, POLICY_FIELD_MANAGER, unmanaged_policy);
        let overrides = optional(set_unmanaged(context, namespace, POLICY_FIELD_MANAGER, unmanaged_override));
        let bindings = optional(set_unmanaged(context, namespace, POLICY_FIELD_MANAGER, unmanaged_binding));
        match tokio::try_join!(clusters, policies, overrides, bindings) {
            Ok((clusters, policies, overrides, bindings)) => {
                tracing::info!(
                    clusters,
                    policies,
                    overrides,
                    bindings,
                    "{what}: no longer managed; the conditions there now report NotManaged"
                );
            }
            Err(error) if error.is_forbidden() => tracing::warn!(
                "{what}: no longer managed, but the conditions there cannot be updated: {error}. If the namespace was \
                 deleted, ignore this; otherwise add it to the chart's formerNamespaces for one upgrade"
            ),
            Err(error) => {
                tracing::warn!(
                    "{what}: no longer managed; updating the conditions there failed and is retried at the next \
                     start: {error}"
                );
                remembered = format!("{remembered},{namespace}");
            }
        }
    }
    remembered
}

/// For a kind whose definition and permissions may be missing.
async fn optional(updated: impl Future<Output = Result<usize, Error>>) -> Result<usize, Error> {
    match updated.await {
        Err(error) if error.is_not_found() || error.is_forbidden() => Ok(0),
        result => result,
    }
}

/// Updates all objects of a kind in the namespace and returns their number. `status_of` returns the new status, or
/// `None` if it is already correct. The status is applied by its usual `manager`, so fields that are missing in it are
/// removed.
async fn set_unmanaged<K: Namespaced>(
    context: &Context,
    namespace: &str,
    manager: &str,
    status_of: fn(&K) -> Option<Value>,
) -> Result<usize, Error>
where
    FromApiServer<K>: Namespaced,
{
    let api = context.api::<FromApiServer<K>>(Some(namespace).filter(|namespace| *namespace != ALL));
    let mut params = ListParams::default().limit(PAGE);
    let mut count = 0;
    loop {
        let page = api.list(&params).await.map_err(Error::api(format!("listing {}", K::plural(&()))))?;
        let objects = page.items.into_iter().filter(|object| {
            let namespace = object.meta().namespace.as_deref().unwrap_or_default();
            !context.namespaces.iter().any(|now| now == namespace)
        });
        let statuses = objects.filter_map(|object| Some((status_of(&object)?, object)));
        let mut writes = stream::iter(statuses)
            .map(|(status, object)| async move {
                write_status::<FromApiServer<K>>(&context.client, manager, object.meta(), &status).await
            })
            .buffer_unordered(WRITES_MAX);
        while let Some(written) = writes.next().await {
            match written {
                Ok(_) => count += 1,
                // The object was deleted, or replaced by a new one of the same name without a status.
                Err(error) if error.is_gone_or_replaced() => {}
                Err(error) => return Err(error),
            }
        }
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params.continue_token = Some(token),
            None => return Ok(count),
        }
    }
}

/// Removes the value of the column READY, which is no longer updated.
fn unmanaged_cluster(cluster: &RateLimitCluster) -> Option<Value> {
    // Another field manager owns the policies.
    let before = RateLimitClusterStatus { policies: None, ..cluster.status.clone()? };
    let conditions = unmanaged_conditions(before.conditions.clone(), cluster.metadata.generation);
    let next = RateLimitClusterStatus { ready: None, conditions, ..before.clone() };
    (next != before).then(|| json!(next))
}

/// Removes the value of the column ENFORCED.
fn unmanaged_policy(policy: &QuotaPolicy) -> Option<Value> {
    let before = policy.status.clone()?;
    let conditions = unmanaged_conditions(before.conditions.clone(), policy.metadata.generation);
    let next = QuotaPolicyStatus { enforced_on: None, conditions, warnings: Vec::new(), ..before.clone() };
    (next != before).then(|| json!(next))
}

fn unmanaged_override(resource: &QuotaOverride) -> Option<Value> {
    let before = resource.status.clone()?;
    let conditions = unmanaged_conditions(before.conditions.clone(), resource.metadata.generation);
    let next = QuotaOverrideStatus { conditions, warnings: Vec::new(), ..before.clone() };
    (next != before).then(|| json!(next))
}

fn unmanaged_binding(binding: &QuotaBinding) -> Option<Value> {
    let before = binding.status.as_ref()?;
    let generation = binding.metadata.generation;
    let mut next = before.clone();
    next.conditions = unmanaged_conditions(next.conditions, generation);
    next.warnings.clear();
    for ancestor in &mut next.ancestors {
        ancestor.conditions = unmanaged_conditions(std::mem::take(&mut ancestor.conditions), generation);
        // Only the whole object has the conditions of kstatus.
        ancestor.conditions.retain(|condition| condition.status != "True");
    }
    (next != *before).then(|| json!(next))
}

/// The same conditions with the status `Unknown`.
fn unmanaged_conditions(mut conditions: Vec<Condition>, generation: Option<i64>) -> Vec<Condition> {
    let now = Time(Timestamp::now());
    for &condition in ConditionType::ALL {
        if conditions.iter().any(|existing| existing.type_ == condition.as_str()) {
            let status = ConditionStatus::Unknown;
            let reason = Reason::NotManaged;
            let message = format!("{} {}", reason.meaning(), reason.remedy());
            set_condition(&mut conditions, &Finding { condition, status, reason, message }, generation, &now);
        }
    }
    set_kstatus(&mut conditions, &now);
    conditions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeKubernetes, failure};

    const CLUSTER: &str = "/apis/quorate.dev/v1alpha1/namespaces/old/ratelimitclusters/edge";
    const POLICIES: &str = "/apis/quorate.dev/v1alpha1/namespaces/old/quotapolicies";
    const OVERRIDE: &str = "/apis/quorate.dev/v1alpha1/namespaces/old/quotaoverrides/acme";

    async fn scene() -> (FakeKubernetes, Context) {
        let kubernetes = FakeKubernetes::default();
        let condition = |kind: &str| {
            let time = "2026-01-01T00:00:00Z";
            json!({"type": kind, "status": "True", "reason": "Any", "message": "", "lastTransitionTime": time})
        };
        let metadata = |name: &str| json!({"name": name, "namespace": "old", "uid": name, "generation": 3});
        kubernetes.put(
            CLUSTER,
            json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster", "metadata": metadata("edge"),
                "spec": {"version": "0.2.0"}, "status": {"clusterId": "c", "ready": "3/3", "conditions": [condition("Ready")]},
            }),
        );
        kubernetes.put(
            &format!("{POLICIES}/free"),
            json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": metadata("free"),
                "spec": {"limits": [{"name": "a", "limit": 1, "window": "1m", "algorithm": "FixedWindow"}]},
                "status": {
                    "limits": "1/1m", "enforcedOn": "3/3", "conditions": [condition("Accepted"), condition("Enforced")],
                },
            }),
        );
        kubernetes.put(
            OVERRIDE,
            json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaOverride", "metadata": metadata("acme"),
                "spec": {"policyRef": {"name": "free"}, "match": [{"key": "k", "exact": "v"}], "exempt": true},
                "status": {"conditions": [condition("Enforced")]},
            }),
        );
        let context = Context { namespaces: vec!["shop".to_owned()], ..kubernetes.context().await };
        (kubernetes, context)
    }

    fn conditions(object: &Value) -> Vec<String> {
        let conditions = object["status"]["conditions"].as_array().unwrap();
        conditions
            .iter()
            .map(|it| format!("{}={} {}", it["type"], it["status"], it["reason"]).replace('"', ""))
            .collect()
    }

    #[tokio::test]
    async fn former_namespace_has_its_conditions_set_to_not_managed() {
        let (kubernetes, context) = scene().await;
        assert_eq!(report(&context, "old,shop", &[]).await, "shop");
        let cluster = kubernetes.get(CLUSTER).unwrap();
        let policy = kubernetes.get(&format!("{POLICIES}/free")).unwrap();
        assert_eq!(conditions(&cluster), ["Ready=Unknown NotManaged"]);
        assert_eq!(conditions(&policy)[..2], ["Accepted=Unknown NotManaged", "Enforced=Unknown NotManaged"]);
        assert_eq!((&cluster["status"]["ready"], &cluster["status"]["clusterId"]), (&Value::Null, &json!("c")));
        assert_eq!((&policy["status"]["enforcedOn"], &policy["status"]["limits"]), (&Value::Null, &json!("1/1m")));
        assert_eq!(conditions(&kubernetes.get(OVERRIDE).unwrap()), ["Enforced=Unknown NotManaged"]);
        kubernetes.writes();
        assert_eq!(report(&context, "shop", &["old".to_owned()]).await, "shop");
        assert_eq!(kubernetes.writes(), Vec::<String>::new(), "it is reported once");
    }

    #[tokio::test]
    async fn former_namespace_of_the_settings_is_reported() {
        let (kubernetes, context) = scene().await;
        assert_eq!(report(&context, "", &["old".to_owned()]).await, "shop");
        assert_eq!(conditions(&kubernetes.get(CLUSTER).unwrap()), ["Ready=Unknown NotManaged"]);
    }

    #[tokio::test]
    async fn forbidden_namespace_is_forgotten_and_a_failed_one_is_retried() {
        let (kubernetes, context) = scene().await;
        for (status, remembered) in [(403, "shop"), (500, "shop,old")] {
            kubernetes.respond_once(&format!("GET {POLICIES}"), status, failure(status, "No"));
            assert_eq!(report(&context, "old,shop", &[]).await, remembered, "{status}");
        }
        assert_eq!(report(&context, "shop,old", &[]).await, "shop");
        assert_eq!(conditions(&kubernetes.get(CLUSTER).unwrap()), ["Ready=Unknown NotManaged"]);
    }

    #[tokio::test]
    async fn operator_of_all_namespaces_has_no_former_ones() {
        let (kubernetes, mut context) = scene().await;
        context.namespaces.clear();
        assert_eq!(report(&context, "old,shop", &["old".to_owned()]).await, ALL);
        assert_eq!(kubernetes.writes(), Vec::<String>::new());
    }
}
