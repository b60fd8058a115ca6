//! Scales and upgrades a cluster while clients send requests.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::figure;
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::Lab;
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{
    HTTP_PORT, VERSION, cluster, cluster_for_clients, has_condition, healthy_voters, next_version,
};
use quorate_kubernetes_tests::service_clients::ServiceClients;
use quorate_kubernetes_tests::traffic::Traffic;
use quorate_kubernetes_tests::watcher::Watcher;
use serde_json::{Value, json};

/// Two pods start and catch up, and are removed one after the other, each after a drain of ten seconds.
const TIMEOUT: Duration = Duration::from_mins(4);
/// Far more than the clients use, because only admitted requests go through the log.
const QUOTA: u64 = 1_000_000;

/// Changes these fields of the cluster's spec, and waits until the cluster is reconciled. Returns how long that took.
async fn update(namespace: &TestNamespace<'_>, fields: &Value) -> Duration {
    let started = Instant::now();
    namespace.patch_spec("edge", fields).await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    started.elapsed()
}

async fn create_for_clients<'a>(lab: &'a Lab, namespace: &str) -> TestNamespace<'a> {
    lab.create_cluster_from(namespace, &cluster_for_clients("edge", 3), "load", QUOTA, TIMEOUT).await
}

pub async fn cluster_scaled_to_five_and_back_under_load_no_request_fails(lab: &Lab) {
    let namespace = create_for_clients(lab, "scale").await;
    let watcher = Watcher::start(&namespace, "edge").await;
    let clients = ServiceClients::increments(namespace.service("edge").await, "load").start();

    let up = update(&namespace, &json!({"replicas": 5})).await;
    assert_eq!(voters(&namespace).await, healthy_voters(5));

    let down = update(&namespace, &json!({"replicas": 3})).await;
    assert_eq!(voters(&namespace).await, healthy_voters(3));

    let (totals, observed) = (clients.stop().await, watcher.stop().await);
    figure(&format!(
        "3 to 5 pods in {:.0} s, back to 3 in {:.0} s: {totals}; at least {:?} voters in {} polls",
        up.as_secs_f64(),
        down.as_secs_f64(),
        observed.voters_min,
        observed.polls
    ));
    totals.assert_all_admitted(QUOTA, remaining(&namespace).await);
    assert!(observed.voters_min >= Some(3), "{observed:?}");
    let operations: Vec<_> = observed.operations.iter().map(|(operation, _)| operation.as_str()).collect();
    assert!(operations.starts_with(&["ScaleUp", "ScaleDown edge-4"]), "{operations:?}");
    // By default, the claims of removed members are deleted.
    eventually(TIMEOUT, "the claims of the removed members are deleted", async || {
        match namespace.claims("edge").await.len() {
            3 => Ok(()),
            claims => Err(format!("{claims} claims")),
        }
    })
    .await;
}

pub async fn cluster_scaled_to_one_and_back_under_load_no_request_fails(lab: &Lab) {
    let namespace = create_for_clients(lab, "single").await;
    let clients = ServiceClients::increments(namespace.service("edge").await, "load").start();
    let budgets = namespace.api::<PodDisruptionBudget>();

    let down = update(&namespace, &json!({"replicas": 1})).await;
    assert_eq!(voters(&namespace).await, healthy_voters(1));
    assert!(budgets.get_opt("edge").await.unwrap().is_none(), "the budget of a single pod would block a drain");

    let up = update(&namespace, &json!({"replicas": 3})).await;
    assert_eq!(voters(&namespace).await, healthy_voters(3));
    assert!(budgets.get_opt("edge").await.unwrap().is_some());

    let totals = clients.stop().await;
    figure(&format!("3 pods to 1 in {:.0} s, back to 3 in {:.0} s: {totals}", down.as_secs_f64(), up.as_secs_f64()));
    totals.assert_all_admitted(QUOTA, remaining(&namespace).await);
}

pub async fn version_without_an_image_stops_at_one_pod_and_can_be_reverted(lab: &Lab) {
    const NO_IMAGE: &str = "0.404.0";
    let namespace = create_for_clients(lab, "no-image").await;
    let before = namespace.pod_uids("edge").await;
    let clients = ServiceClients::increments(namespace.service("edge").await, "load").start();

    let started = Instant::now();
    namespace.patch_spec("edge", &json!({"version": NO_IMAGE, "rollout": {"progressDeadline": "30s"}})).await;
    let edge = ("RateLimitCluster", "edge");
    let message = namespace.wait_for_reason(TIMEOUT, edge, "Degraded", ("True", "RolloutStalled")).await;
    let reported = started.elapsed();
    let pods = namespace.pods("edge").await;
    let without_image = pods.iter().filter(|pod| image(pod).ends_with(NO_IMAGE)).count();
    assert_eq!(without_image, 1, "the rollout stops at its first pod");
    has_condition(&namespace.get("RateLimitCluster", "edge").await.unwrap(), "QuorumHealthy", "True").unwrap();

    let reverted = update(&namespace, &json!({"version": VERSION})).await;
    assert!(namespace.pods("edge").await.iter().all(|pod| image(pod).ends_with(VERSION)));
    let after = namespace.pod_uids("edge").await;
    let unchanged = before.iter().zip(&after).filter(|(before, after)| before == after).count();
    assert_eq!(unchanged, 2, "only the pod that did not start was replaced");

    let totals = clients.stop().await;
    figure(&format!(
        "a version without an image: reported after {:.0} s ({message}), reverted in {:.0} s: {totals}",
        reported.as_secs_f64(),
        reverted.as_secs_f64()
    ));
    totals.assert_all_admitted(QUOTA, remaining(&namespace).await);
}

pub async fn upgrade_under_load_fails_no_request_and_replaces_the_leader_last(lab: &Lab) {
    let namespace = create_for_clients(lab, "rollout").await;
    let watcher = Watcher::start(&namespace, "edge").await;
    let clients = ServiceClients::increments(namespace.service("edge").await, "load").start();

    let took = update(&namespace, &json!({"version": next_version()})).await;
    for pod in namespace.pods("edge").await {
        assert!(image(&pod).ends_with(&format!(":{}", next_version())), "{}", image(&pod));
    }

    let (totals, observed) = (clients.stop().await, watcher.stop().await);
    figure(&format!(
        "three pods upgraded to a new image in {:.0} s: {totals}; at least {:?} voters in {} polls; order {:?}, \
         leaders by term {:?}",
        took.as_secs_f64(),
        observed.voters_min,
        observed.polls,
        observed.operations,
        observed.leaders
    ));
    totals.assert_all_admitted(QUOTA, remaining(&namespace).await);
    assert!(observed.voters_min >= Some(3), "{observed:?}");
    let replaced: Vec<_> = observed.operations.iter().filter(|(what, _)| what.starts_with("ReplacePod")).collect();
    assert_eq!(replaced.len(), 3, "{observed:?}");
    for (at, (what, leader)) in replaced.iter().enumerate() {
        let replaces_leader = *what == format!("ReplacePod {leader}");
        assert_eq!(replaces_leader, at == 2, "the leader is replaced last: {observed:?}");
    }
    assert_eq!(observed.leaders.len(), 2, "the leader changes once: {observed:?}");
}

pub async fn pod_template_generation_can_be_pinned_and_moves_pod_by_pod(lab: &Lab) {
    let namespace = lab.create_cluster("template", "load", QUOTA, TIMEOUT).await;
    let probed_ports = async || {
        let pods = namespace.pods("edge").await;
        let port = |pod: &Pod| {
            let probe = pod.spec.as_ref().unwrap().containers[0].readiness_probe.clone();
            serde_json::to_value(probe).unwrap()["httpGet"]["port"].as_str().unwrap().to_owned()
        };
        pods.iter().map(port).collect::<Vec<_>>()
    };
    assert_eq!(probed_ports().await, ["health"; 3]);
    update(&namespace, &json!({"podTemplate": {"generation": 1}})).await;
    assert_eq!(probed_ports().await, ["http"; 3]);
    // A new version with the old generation of the template. The operator must read the data port of such pods.
    update(&namespace, &json!({"version": next_version()})).await;
    assert_eq!(probed_ports().await, ["http"; 3]);
    // Without an explicit generation, pods keep theirs until the next version.
    update(&namespace, &json!({"podTemplate": {"generation": null}})).await;
    assert_eq!(probed_ports().await, ["http"; 3]);
    update(&namespace, &json!({"podTemplate": {"generation": 2}})).await;
    assert_eq!(probed_ports().await, ["health"; 3]);
}

pub async fn even_number_of_pods_has_an_odd_number_of_voters(lab: &Lab) {
    let namespace = lab.create_cluster("even", "load", QUOTA, TIMEOUT).await;
    for (replicas, expected) in [(4, 3), (5, 5), (4, 3), (2, 1), (3, 3)] {
        update(&namespace, &json!({ "replicas": replicas })).await;
        eventually(TIMEOUT, "the voters are as expected", async || match voters(&namespace).await {
            voters if voters == healthy_voters(expected) => Ok(()),
            voters => Err(format!("{replicas} pods: {voters}")),
        })
        .await;
    }
}

pub async fn manually_scaled_statefulset_is_restored(lab: &Lab) {
    let namespace = lab.create_cluster("by-hand", "load", QUOTA, TIMEOUT).await;
    let before = namespace.pod_uids("edge").await;
    let sets = namespace.api::<StatefulSet>();
    namespace.kubectl("scale statefulset edge --replicas 2");
    let replicas = async || sets.get("edge").await.unwrap().spec.replicas;
    eventually(TIMEOUT, "the StatefulSet is scaled to three again", async || match replicas().await {
        Some(3) => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    assert_eq!(voters(&namespace).await["current"], 3);
    assert_eq!(namespace.pod_uids("edge").await[..2], before[..2], "the other pods were not replaced");
    namespace.kubectl("scale statefulset edge --replicas 4");
    eventually(TIMEOUT, "the fourth pod is removed", async || {
        let (pods, replicas) = (namespace.pods("edge").await.len(), replicas().await);
        if pods == 3 && replicas == Some(3) { Ok(()) } else { Err(format!("{pods} pods, replicas {replicas:?}")) }
    })
    .await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    assert_eq!(voters(&namespace).await["current"], 3);
}

pub async fn reverted_scale_up_and_named_class_change_no_pod_or_volume(lab: &Lab) {
    let mut edge = cluster("edge", 3);
    edge["spec"]["placement"] = json!({"spread": "Required"});
    let namespace = lab.create_cluster_from("reverted", &edge, "load", QUOTA, TIMEOUT).await;
    let pods = namespace.pod_uids("edge").await;
    let claims = namespace.claim_uids("edge").await;
    // No node is left for a fourth pod, so its claim never gets a volume.
    namespace.patch_spec("edge", &json!({"replicas": 4})).await;
    namespace.kubectl("wait --for=create pod/edge-3 --timeout=2m");
    for fields in [json!({"replicas": 3}), json!({"storage": {"storageClassName": "local"}})] {
        update(&namespace, &fields).await;
        assert_eq!(namespace.pod_uids("edge").await, pods, "{fields}");
        assert_eq!(namespace.claim_uids("edge").await, claims, "{fields}");
    }
}

pub async fn rollout_restart_replaces_each_pod_once_no_request_fails(lab: &Lab) {
    let namespace = create_for_clients(lab, "restart").await;
    let before = namespace.pod_uids("edge").await;
    let watcher = Watcher::start(&namespace, "edge").await;
    let traffic = Traffic::start(&namespace).await;
    namespace.kubectl("rollout restart statefulset edge");
    namespace.wait_for_condition(TIMEOUT, ("RateLimitCluster", "edge"), "Progressing", "True").await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    traffic.assert_exact("kubectl rollout restart").await;
    assert!(namespace.pod_uids("edge").await.iter().all(|uid| !before.contains(uid)), "all pods are new");
    let observed = watcher.stop().await;
    assert_eq!(observed.operations.len(), 3, "{observed:?}");
}

pub async fn deleted_pod_serves_for_a_drain_delay_beyond_the_default_grace_period(lab: &Lab) {
    const DELAY: Duration = Duration::from_secs(35);
    let mut edge = cluster("edge", 1);
    edge["spec"]["drainDelay"] = format!("{}s", DELAY.as_secs()).into();
    let namespace = lab.create_cluster_from("drain-delay", &edge, "load", QUOTA, TIMEOUT).await;
    let address = namespace.pods("edge").await.remove(0).status.and_then(|status| status.pod_ip).unwrap();
    let address = SocketAddr::new(address.parse().unwrap(), HTTP_PORT);
    let deleted = Instant::now();
    namespace.delete("RateLimitCluster", "edge").await;
    eventually(TIMEOUT, "the limiter stops", async || match Client::new(address).increment("load").await {
        Outcome::Failed => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    assert!(deleted.elapsed() >= DELAY, "it served for only {:?}", deleted.elapsed());
}

async fn remaining(namespace: &TestNamespace<'_>) -> u64 {
    let check = Client::new(namespace.service("edge").await).check("load").await;
    check.unwrap_or_else(|error| panic!("{error}")).remaining_quota.expect("a policy applies")
}

async fn voters(namespace: &TestNamespace<'_>) -> Value {
    namespace.status("edge").await["voters"].take()
}

fn image(pod: &Pod) -> String {
    pod.spec.as_ref().unwrap().containers[0].image.clone().unwrap_or_default()
}
