//! Raises the capacity of a cluster while clients send requests.

use std::net::SocketAddr;
use std::time::Instant;

use k8s_openapi::api::core::v1::Service;
use quorate_harness::client::Client;
use quorate_harness::cluster::figure;
use quorate_kubernetes_tests::commands::{kubectl, run_tool, try_kubectl};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, NODES, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{HTTP_PORT, cluster};
use quorate_kubernetes_tests::service_clients::ServiceClients;
use serde_json::json;

const EDGE: (&str, &str) = ("RateLimitCluster", "edge");
const HEADLESS: &str = "edge-ready--peers";
/// Far more than the clients use.
const QUOTA: u64 = 1_000_000;
/// The size of a new volume of the class `expandable`.
const FIRST_BYTES: f64 = 256.0 * 1024.0 * 1024.0;

/// The cluster also has the optional fields for its pods and Services, so that Kubernetes and the nodes must accept them.
pub async fn volumes_and_counters_max_grow_under_load_no_request_fails(lab: &Lab) {
    allow_expansion(false);
    for node in [NODES[0], NODES[1], NODES[2], NODES[0]] {
        run_tool(&format!("volume add-expandable {node}"));
    }
    let mut edge = cluster("edge", 3);
    let fields = json!({
        "storage": {"size": "256Mi", "storageClassName": "expandable", "retention": {"onDelete": "Delete"}},
        "countersMax": 1000, "connectionsMax": 500, "diskReserve": "16Mi", "rateReset": true,
        "log": {"filter": "info,openraft=warn", "format": "text"},
        "authorize": {"descriptors": [{"key": "client_id", "header": "X-User"}, {"key": "path", "uri": true}]},
        "recovery": {"replaceLostDiskInterval": "10m"},
        "env": [{"name": "OTEL_SERVICE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "resources": {"requests": {"cpu": 0.01, "memory": "32Mi"}},
        "service": {"type": "NodePort", "trafficDistribution": "PreferClose", "headless": true},
        "podTemplate": {"serviceAccountName": "default"},
        "placement": {"topologySpreadConstraints": [
            {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway"},
        ]},
    });
    edge["spec"].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let namespace = lab.create_cluster_from("capacity", &edge, "load", QUOTA, TIMEOUT).await;
    wait_for_metric(&namespace, "quorate_counters_max", |bound| bound < 1001.0).await;
    wait_for_metric(&namespace, "quorate_storage_free_bytes", |free| free <= FIRST_BYTES).await;
    wait_for_headless_service(&namespace, 3).await;
    let before = containers(&namespace).await;
    let service = namespace.service("edge").await;
    let clients = ServiceClients::increments(service, "load").start();

    let started = Instant::now();
    namespace.patch_spec("edge", &json!({"countersMax": 5_000_000})).await;
    println!("{}", namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "VolumeTooSmall")).await);
    wait_for_metric(&namespace, "quorate_counters_max", |bound| bound >= 5_000_000.0).await;
    let raised = started.elapsed();

    namespace.patch_spec("edge", &json!({"storage": {"size": "1Gi"}})).await;
    println!("{}", namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "VolumeNotExpandable")).await);
    allow_expansion(true);
    expand(&namespace).await;
    // Its claim is created from the template, which still has the first size.
    namespace.patch_spec("edge", &json!({"replicas": 4})).await;
    expand(&namespace).await;
    wait_for_headless_service(&namespace, 4).await;

    let totals = clients.stop().await;
    figure(&format!("countersMax raised in {:.1} s, and volumes from 256Mi to 1Gi: {totals}", raised.as_secs_f64()));
    let remaining = Client::new(service).check("load").await.unwrap().remaining_quota;
    totals.assert_all_admitted(QUOTA, remaining.expect("the policy applies"));
    assert_eq!(containers(&namespace).await[..3], before, "no pod restarts");
    let capacity = &namespace.status("edge").await["capacity"];
    assert_eq!((&capacity["countersMax"], &capacity["storage"]), (&json!(5_000_000), &json!("1Gi")));

    namespace.patch_spec("edge", &json!({"service": null})).await;
    eventually(TIMEOUT, "the headless Service is deleted", async || {
        let found = namespace.api::<Service>().get_opt(HEADLESS).await.map_err(|error| error.to_string())?;
        if found.is_none() { Ok(()) } else { Err("it exists".to_owned()) }
    })
    .await;
}

fn allow_expansion(is_allowed: bool) {
    kubectl(&format!("patch storageclass expandable --patch {}", json!({"allowVolumeExpansion": is_allowed})));
}

/// Waits until the operator has patched all claims, acts as the storage driver, and waits until the nodes have the space.
async fn expand(namespace: &TestNamespace<'_>) {
    namespace.wait_for_reason(TIMEOUT, EDGE, "Progressing", ("True", "ExpandingVolumes")).await;
    run_tool("volume expand");
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    wait_for_metric(namespace, "quorate_storage_free_bytes", |free| free > 3.0 * FIRST_BYTES).await;
}

async fn wait_for_metric(namespace: &TestNamespace<'_>, metric: &str, is_expected: fn(f64) -> bool) {
    for pod in namespace.pods("edge").await {
        let address = pod.status.and_then(|status| status.pod_ip).expect("the pod runs");
        let mut client = Client::new(SocketAddr::new(address.parse().unwrap(), HTTP_PORT));
        eventually(TIMEOUT, &format!("{metric} of {address} has the expected value"), async || {
            let text = client.get("/metrics").await.map_err(|error| error.to_string())?.text();
            let value = text.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' ')?.parse().ok());
            if value.is_some_and(is_expected) { Ok(()) } else { Err(format!("{value:?}")) }
        })
        .await;
    }
}

async fn wait_for_headless_service(namespace: &TestNamespace<'_>, pods: usize) {
    let addresses = "jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].addresses[0]}";
    let list = format!("get endpointslices --selector kubernetes.io/service-name={HEADLESS} --output {addresses}");
    eventually(TIMEOUT, "the headless Service contains all pods", async || {
        // It fails while the list of endpoints is still empty.
        let ready = try_kubectl(&format!("--namespace {} {list}", namespace.name()), "")?;
        if ready.split_whitespace().count() == pods { Ok(()) } else { Err(ready) }
    })
    .await;
}

/// The id of each pod's container, which changes with every restart.
async fn containers(namespace: &TestNamespace<'_>) -> Vec<String> {
    let statuses = namespace.pods("edge").await.into_iter().filter_map(|pod| pod.status?.container_statuses);
    statuses.flatten().map(|status| status.container_id.expect("it runs")).collect()
}
