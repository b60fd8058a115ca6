//! New clients ask for far more counters than fit into the pods' memory limit.

use std::net::SocketAddr;

use futures::future::join_all;
use quorate_harness::client::{Client, Outcome, check_body};
use quorate_harness::cluster::figure;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::memory::peak_mebibytes;
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster_for_clients, policy};
use quorate_kubernetes_tests::traffic::Traffic;
use serde_json::{Value, json};

use crate::replacements::create;

/// One policy gets only half of the counters.
const POLICIES: [&str; 3] = ["flood-a", "flood-b", "flood-c"];
/// Each client needs a counter for each limit, which makes the flood cheap.
const LIMITS: usize = 16;
const CLIENTS_PER_CHECK: usize = 16;
const CHECKS_PER_BATCH: usize = 10;
/// With these the flood asks for 2.3 million counters. Without a bound, about 1.7 million use up the memory.
const BATCHES: usize = 300;

pub async fn new_clients_get_503_and_no_pod_exceeds_its_memory_limit(lab: &Lab) {
    let mut edge = cluster_for_clients("edge", 3);
    edge["spec"]["resources"]["limits"] = json!({"memory": "128Mi"});
    let namespace = create(lab, "flood", &edge).await;
    let said =
        namespace.wait_for_reason(TIMEOUT, ("RateLimitCluster", "edge"), "Degraded", ("False", "AsWanted")).await;
    assert!(said.contains("128Mi allows 176000 counters"), "{said}");
    let traffic = Traffic::start(&namespace).await;
    let service = namespace.service("edge").await;
    for name in POLICIES {
        let limit = |at| json!({"name": format!("l{at}"), "limit": 100, "window": format!("{}h", 24 + at)});
        let mut flooded = policy(name, "edge", name, 1, "1h");
        flooded["spec"]["limits"] = (0..LIMITS).map(limit).collect();
        namespace.apply(&flooded).await;
        namespace.wait_until_enforced(TIMEOUT, name).await;
        assert_eq!(Client::new(service).increment(&format!("{name}-known")).await, Outcome::Admitted);
    }

    join_all(POLICIES.map(|name| flood(service, name))).await;
    let mut client = Client::new(service);
    for name in POLICIES {
        let late = json!({"descriptors": new_clients(&format!("{name}-late"))});
        client.post("/v1/check", &late).await.unwrap().expect_status(503);
        let known = check_body(&[("client_id", &format!("{name}-known"))], 1);
        client.post("/v1/check", &known).await.unwrap().expect_status(200);
    }
    let counters = client.metric("quorate_counters").await.unwrap();
    assert!((100_000..=176_000).contains(&counters), "{counters}");
    figure(&format!("flood at 128Mi: {counters} counters, peaks of {:?} MiB", peaks(&namespace).await));
    traffic.assert_exact("known client during the flood").await;

    // A start reads the whole state and the log.
    namespace.kubectl("delete pod edge-0");
    namespace.kubectl("wait --for=create pod/edge-0 --timeout=2m");
    namespace.kubectl("wait --for=condition=Ready pod/edge-0 --timeout=2m");
    figure(&format!("start after the flood: peak of {} MiB", peaks(&namespace).await[0]));
}

fn new_clients(prefix: &str) -> Value {
    (0..CLIENTS_PER_CHECK).map(|at| json!([{"key": "client_id", "value": format!("{prefix}-{at:0230}")}])).collect()
}

async fn flood(service: SocketAddr, policy: &str) {
    let mut client = Client::new(service).with_timeout(TIMEOUT);
    for batch in 0..BATCHES {
        let check = |at| json!({"descriptors": new_clients(&format!("{policy}-{batch}-{at}"))});
        let checks: Value = (0..CHECKS_PER_BATCH).map(check).collect();
        client.post("/v1/check", &json!({ "checks": checks })).await.unwrap().expect_status(200);
    }
}

/// Also asserts that no container was killed.
async fn peaks(namespace: &TestNamespace<'_>) -> Vec<u64> {
    let peak = |pod| {
        let pod = serde_json::to_value(pod).unwrap();
        let container = &pod["status"]["containerStatuses"][0];
        assert_eq!(container["restartCount"], 0, "{container}");
        peak_mebibytes(&pod)
    };
    namespace.pods("edge").await.into_iter().map(peak).collect()
}
