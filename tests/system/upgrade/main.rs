//! Replaces nodes of the previous release one after the other while clients send requests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

use std::path::PathBuf;
use std::time::Duration;

use hyper::Method;
use quorate_harness::client::{Client, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, figure, pause};
use quorate_harness::load::Load;
use serde_json::{Value, json};

const LIMIT: u64 = 10_000_000;
const ALGORITHMS: [&str; 3] = ["FixedWindow", "SlidingWindow", "TokenBucket"];

/// The number of hits that a client has used.
async fn used(client: &mut Client, id: &str) -> u64 {
    LIMIT - client.check(id).await.unwrap().remaining_quota.expect("a limit")
}

/// Requests whose commands the previous release cannot read.
fn new_requests() -> [(&'static str, Value); 3] {
    let descriptors = json!([[{"key": "client_id", "value": "new"}]]);
    [
        ("/v1/locks/l", json!({"owner": "a", "ttl": "1m"})),
        ("/v1/holds", json!({"descriptors": descriptors, "ttl": "1m"})),
        ("/v1/check", json!({"descriptors": descriptors, "id": "once"})),
    ]
}

/// Makes a node write a snapshot, as it does when it is low on disk space. Its next start reads it.
async fn write_snapshot(node: &Node) {
    node.stop().await;
    node.set("DISK_RESERVE", "1000000GiB");
    node.start();
    eventually(TIMEOUT, "the node has a snapshot", async || match node.client().stats().await? {
        stats if stats["last_snapshot_index"] != "0" => Ok(()),
        stats => Err(format!("{stats:?}")),
    })
    .await;
    node.unset("DISK_RESERVE");
}

/// Applies a policy set that only members of this release accept: its log entry is larger than the previous release
/// could send.
async fn apply_large_policy_set(cluster: &Cluster) {
    let overrides: Vec<_> = (0..256)
        .map(|index| {
            let client = json!([{"key": "client_id", "exact": format!("{index}")}]);
            json!({"match": client, "limits": [{"name": "only", "limit": 7}]})
        })
        .collect();
    let large = |at: usize| {
        let mut large = policy(&format!("large-{at}"), &format!("{at}-"), &json!([limit("FixedWindow", 10, "24h")]));
        large["spec"]["overrides"] = json!(overrides);
        large
    };
    let set = json!({"owner": "files", "policies": (0..100).map(large).collect::<Vec<_>>()}).to_string();
    let mut admin = cluster.node(0).admin_client().with_timeout(TIMEOUT);
    eventually(TIMEOUT, "the large set is applied", async || {
        let response = admin.send(Method::POST, "/v1/policies:apply", set.clone().into()).await;
        match response.map_err(|error| error.to_string())? {
            response if response.status == 200 => Ok(()),
            response => Err(response.text()),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_upgraded_one_by_one_under_load_count_every_hit_once() {
    let previous_release =
        PathBuf::from(std::env::var_os("RELEASE_BEFORE").expect("run this test with `make test-upgrade`"));
    let cluster = ClusterBuilder::new(3).exclusive().program(&previous_release).start().await;
    let mut admin = cluster.node(0).admin_client();
    for algorithm in ALGORITHMS {
        let limits = json!([limit(algorithm, LIMIT, "24h")]);
        admin.put_policy(&policy(&algorithm.to_lowercase(), algorithm, &limits)).await.unwrap();
    }
    let start = |algorithm| {
        let load = Load::increments(cluster.addresses(), algorithm);
        (algorithm, Load { connections: 8, ..load }.start())
    };
    let loads = ALGORITHMS.map(start);
    let mut leased = policy("leased", "leased", &json!([limit("FixedWindow", LIMIT, "24h")]));
    leased["spec"]["consistency"] = json!("Leased");
    for node in cluster.nodes() {
        pause(Duration::from_secs(1)).await;
        if let Some(upgraded) = cluster.nodes().iter().find(|other| other.name() < node.name()) {
            let refused = upgraded.admin_client().put_policy(&leased).await.unwrap_err();
            assert!(refused.contains("older release"), "{refused}");
            for (path, body) in new_requests() {
                let refused = upgraded.client().post(path, &body).await.unwrap().expect_status(503).text();
                assert!(refused.contains("not all members"), "{path}: {refused}");
            }
        } else {
            write_snapshot(node).await;
        }
        node.stop().await;
        node.set_program(None);
        node.start();
        node.wait_until_ready().await;
    }
    apply_large_policy_set(&cluster).await;
    for (path, body) in new_requests() {
        cluster.node(0).client().post(path, &body).await.unwrap().expect_status(200);
    }
    admin.put_policy(&leased).await.unwrap();
    let requests = Load { requests: 10_000, ..Load::increments(cluster.addresses(), "leased") };
    assert_eq!(requests.run().await.admitted(), 10_000);
    assert!(cluster.node(0).client().metric("quorate_leases_requests_total").await.unwrap() > 0);
    pause(Duration::from_secs(1)).await;
    for (algorithm, load) in loads {
        let history = load.stop().await;
        let (admitted, unknown) = (history.admitted(), history.unknown());
        figure(&format!("upgraded under load, {algorithm}: {admitted} admitted, {unknown} unknown"));
        assert_eq!(history.count(quorate_harness::client::Outcome::Denied), 0);
        for node in cluster.nodes() {
            let used = used(&mut node.client(), algorithm).await;
            // A token bucket refills during the test.
            let used_min = if algorithm == "TokenBucket" { 0 } else { admitted };
            let errors = history.errors();
            assert!((used_min..=admitted + unknown).contains(&used), "{algorithm}: {used} used; {errors:?}");
        }
    }
}
