//! Existing objects with the names that a cluster needs, but that belong to others: they remain unchanged, and the
//! cluster's status reports them.

use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use quorate_harness::client::{Client, Outcome};
use quorate_harness::files::repository_text;
use quorate_kubernetes_tests::commands::run_shell;
use quorate_kubernetes_tests::lab::Lab;
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, policy};

const TIMEOUT: Duration = Duration::from_mins(2);

pub async fn existing_service_is_left_unchanged_and_the_cluster_waits(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("taken").await;
    namespace.kubectl("create service clusterip edge --tcp=80:8080");
    let before = service(&namespace).await;
    namespace.apply(&cluster("edge", 1)).await;
    wait_until_not_ours(&namespace, "Service taken/edge").await;
    assert_eq!(
        service(&namespace).await.metadata.resource_version,
        before.metadata.resource_version,
        "the Service was changed"
    );
    assert_eq!(namespace.pods("edge").await.len(), 0, "no pod is created");

    namespace.kubectl("delete service edge");
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    let owners = service(&namespace).await.metadata.owner_references.unwrap_or_default();
    assert_eq!(owners.iter().map(|owner| owner.kind.as_str()).collect::<Vec<_>>(), ["RateLimitCluster"]);
}

pub async fn orphaned_cluster_keeps_serving_and_is_adopted_as_documented(lab: &Lab) {
    let namespace = lab.create_cluster_from("orphan", &cluster("edge", 1), "counted", 2, TIMEOUT).await;
    let address = namespace.service("edge").await;
    assert_eq!(Client::new(address).increment("counted").await, Outcome::Admitted);
    let before = namespace.pod_uids("edge").await;

    namespace.kubectl("delete ratelimitcluster edge --cascade=orphan");
    namespace.apply(&cluster("edge", 1)).await;
    wait_until_not_ours(&namespace, "`kubectl quorate adopt edge`").await;
    assert!(namespace.status("edge").await["certificateExpiresAt"].is_string(), "nothing renews it meanwhile");
    assert_eq!(Client::new(address).increment("counted").await, Outcome::Admitted, "the limiter keeps serving");

    let command = adoption_command().replace("kubectl ", &format!("kubectl --namespace {} ", namespace.name()));
    run_shell(&command);
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    assert_eq!(namespace.pod_uids("edge").await, before, "no pod is restarted");
    assert_eq!(Client::new(address).increment("counted").await, Outcome::Denied, "the counter is kept");
    // The operator has lost its keys with the old resource, and can send policies only once the node trusts it again.
    namespace.apply(&policy("later", "edge", "later", 1, "24h")).await;
    namespace.wait_until_enforced(TIMEOUT, "later").await;
}

/// The command in docs/guides/kubernetes.md by which a new cluster adopts the orphaned objects.
fn adoption_command() -> String {
    let page = repository_text("docs/guides/kubernetes.md");
    let block = page.split("```\n").find(|block| block.starts_with("uid="));
    block.expect("the page has the command").to_owned()
}

async fn service(namespace: &TestNamespace<'_>) -> Service {
    namespace.api::<Service>().get("edge").await.unwrap_or_else(|error| panic!("{error}"))
}

async fn wait_until_not_ours(namespace: &TestNamespace<'_>, what: &str) {
    let edge = ("RateLimitCluster", "edge");
    let message = namespace.wait_for_reason(TIMEOUT, edge, "Degraded", ("True", "NotOurs")).await;
    assert!(message.contains(what), "{message}");
}
