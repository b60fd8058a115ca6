//! The real Envoy Gateway, with its own rate limit service and Envoy, counts in a cluster of Quorate instead of Redis.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_harness::client::Client;
use quorate_harness::cluster::figure;
use quorate_kubernetes_tests::commands::{apply, run_shell, run_tool};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::Lab;
use quorate_kubernetes_tests::network_policy::enforce;
use quorate_kubernetes_tests::redis;

use super::installation::{self, LogsOnFailure, NAMESPACE, TIMEOUT};

const SAMPLES: &str = "manifests/samples/envoy-gateway";
const GATEWAY: &str = include_str!("without_redis.yaml");
/// The limit in [`GATEWAY`].
const LIMIT: usize = 20;

pub async fn global_limit_is_enforced_without_redis_across_a_crash(lab: &Lab) {
    lab.install_operator().await;
    // This scenario needs other values than the others.
    installation::uninstall();
    let namespace = lab.create_namespace(NAMESPACE).await;
    run_shell(&format!("kubectl apply --filename {SAMPLES}/cluster.yaml"));
    namespace.wait_until_reconciled(TIMEOUT, "counters").await;
    let counters = namespace.service("counters").await.ip();

    let _logs = LogsOnFailure;
    installation::install(&format!("--values {SAMPLES}/values.yaml"));
    apply(GATEWAY);
    namespace.kubectl("wait gateway/shop --for condition=Programmed --timeout 5m");
    let gateway = namespace.service("shop").await;
    // The route, its limit and the rate limit service get their configuration independently.
    wait_until_limited(gateway, "before").await;

    assert_eq!(statuses(gateway, "alice", LIMIT + 5).await, [vec![200; LIMIT], vec![429; 5]].concat());
    assert_eq!(statuses(gateway, "bob", LIMIT / 2).await, [200; LIMIT / 2]);
    assert_eq!(redis::call(counters, "DBSIZE").await, ":3", "one key for each user");

    // The rate limit service must connect again, which the sample's NetworkPolicy has to allow.
    lab.operator_pod().await;
    let _enforced = enforce(&namespace, "counters").await;
    for ordinal in 0..3 {
        run_tool(&format!("kill-pod {NAMESPACE} counters-{ordinal}"));
    }
    namespace.kubectl(
        "wait pods counters-0 counters-1 counters-2 --timeout 5m \
         --for jsonpath={.status.containerStatuses[0].restartCount}=1",
    );
    namespace.kubectl("wait pods counters-0 counters-1 counters-2 --timeout 5m --for condition=Ready");
    wait_until_limited(gateway, "after").await;

    // Each broken connection in the service's pool can still fail one request, which Envoy then refuses.
    let (alice, bob) = (statuses(gateway, "alice", LIMIT).await, statuses(gateway, "bob", 2 * LIMIT).await);
    let count = |statuses: &[u16], status| statuses.iter().filter(|it| **it == status).count();
    assert!(count(&alice, 200) == 0 && alice.ends_with(&[429]), "{alice:?}");
    let (admitted, failed) = (count(&bob, 200), count(&bob, 500));
    assert!(admitted <= LIMIT / 2 && admitted + failed >= LIMIT / 2 && bob.ends_with(&[429]), "{bob:?}");
    figure(&format!(
        "Envoy Gateway, limit {LIMIT}: {} requests admitted before all nodes were killed, {admitted} after it, \
         {failed} failed",
        LIMIT / 2
    ));
    installation::uninstall();
}

/// The status of each of these requests of a user.
async fn statuses(gateway: SocketAddr, user: &str, requests: usize) -> Vec<u16> {
    let mut client = Client::new(gateway).header("x-user", user.as_bytes()).with_timeout(Duration::from_secs(15));
    let mut statuses = Vec::new();
    for _ in 0..requests {
        statuses.push(client.get("/metrics").await.unwrap_or_else(|error| panic!("{error}")).status);
    }
    statuses
}

/// Sends requests of a new user until one is denied, which needs every component between Envoy and Quorate.
async fn wait_until_limited(gateway: SocketAddr, user: &str) {
    eventually(TIMEOUT, "the gateway denies a request", async || {
        let response = Client::new(gateway).header("x-user", user.as_bytes()).get("/metrics").await;
        match response.map_err(|error| error.to_string())?.status {
            429 => Ok(()),
            other => Err(format!("status {other}")),
        }
    })
    .await;
}
