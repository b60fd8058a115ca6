//! Deleted objects disappear soon and completely, whether or not the operator is running.

use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Api;
use kube::api::{DeleteParams, ListParams};
use quorate_harness::cluster::documented_duration;
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, policy};
use serde_json::json;

const DELETION_MAX: Duration = Duration::from_mins(1);
const POLICIES: usize = 20;

pub async fn deleted_cluster_removes_its_objects_but_not_retained_claims(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("delete-cluster").await;
    let mut retained = cluster("kept", 1);
    retained["spec"]["storage"]["retention"] = json!({"onDelete": "Retain"});
    namespace.apply(&retained).await;
    namespace.apply(&cluster("gone", 3)).await;
    for name in ["kept", "gone"] {
        namespace.wait_until_reconciled(TIMEOUT, name).await;
    }

    let started = Instant::now();
    for name in ["kept", "gone"] {
        namespace.delete("RateLimitCluster", name).await;
    }
    eventually(TIMEOUT, "both clusters and all their objects are deleted", async || {
        let remaining = remaining_objects(&namespace).await;
        if remaining.is_empty() { Ok(()) } else { Err(remaining.join(", ")) }
    })
    .await;
    documented_duration("deletion of two clusters", started.elapsed(), DELETION_MAX);
    eventually(TIMEOUT, "the claims of one cluster are deleted", async || match namespace.claims("gone").await.len() {
        0 => Ok(()),
        remaining => Err(format!("{remaining} remain")),
    })
    .await;
    let kept = namespace.claims("kept").await;
    assert_eq!(kept.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none()).count(), 1, "onDelete: Retain");
}

pub async fn namespace_with_a_cluster_is_deleted_within_a_minute(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("delete-namespace").await;
    create_policies(&namespace).await;
    let took = delete_and_wait(&namespace).await;
    documented_duration(&format!("deletion of a namespace with a cluster and {POLICIES} policies"), took, DELETION_MAX);
}

pub async fn namespace_is_deleted_within_a_minute_without_the_operator(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("delete-alone").await;
    create_policies(&namespace).await;
    lab.run_revoking_permissions("helm uninstall quorate --namespace quorate-system --wait").await;
    let took = delete_and_wait(&namespace).await;
    documented_duration("deletion of a namespace without an operator", took, DELETION_MAX);
    lab.install_operator().await;
}

/// Creates a cluster of three, and policies that are enforced on it.
async fn create_policies(namespace: &TestNamespace<'_>) {
    namespace.apply(&cluster("edge", 3)).await;
    for number in 0..POLICIES {
        namespace.apply(&policy(&format!("p{number}"), "edge", &format!("c{number}-"), 10, "1h")).await;
    }
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    for number in 0..POLICIES {
        namespace.wait_until_enforced(TIMEOUT, &format!("p{number}")).await;
    }
}

async fn delete_and_wait(namespace: &TestNamespace<'_>) -> Duration {
    let namespaces = Api::<Namespace>::all(namespace.client.clone());
    let started = Instant::now();
    namespaces.delete(namespace.name(), &DeleteParams::default()).await.unwrap();
    eventually(TIMEOUT, "the namespace is deleted", async || match namespaces.get_opt(namespace.name()).await {
        Ok(None) => Ok(()),
        Ok(Some(remaining)) => Err(serde_json::to_string(&remaining.status).unwrap()),
        Err(error) => Err(error.to_string()),
    })
    .await;
    started.elapsed()
}

/// All objects that belong to clusters, except claims.
async fn remaining_objects(namespace: &TestNamespace<'_>) -> Vec<String> {
    let mut remaining = vec![];
    let all = ListParams::default().labels("app.kubernetes.io/name=quorate");
    macro_rules! collect {
        ($($kind:ty),*) => {$(
            for object in namespace.api::<$kind>().list(&all).await.unwrap() {
                remaining.push(format!("{} {}", stringify!($kind), object.metadata.name.unwrap_or_default()));
            }
        )*};
    }
    collect!(StatefulSet, Service, NetworkPolicy, PodDisruptionBudget, ConfigMap, k8s_openapi::api::core::v1::Pod);
    remaining
}
