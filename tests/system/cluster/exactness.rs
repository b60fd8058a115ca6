//! Exactly as many requests are admitted as the limit allows, whichever nodes receive them.

use std::time::Instant;

use quorate_harness::client::{Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, figure, is_nightly, runs};
use quorate_harness::load::Load;
use serde_json::{Value, json};

const LIMIT: u64 = 1000;

fn requests() -> u64 {
    if is_nightly() { 20_000 } else { 5000 }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_under_load_on_a_fixed_window_admit_exactly_the_limit() {
    assert_exact_policy("FixedWindow", &limit("FixedWindow", LIMIT, "24h")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_under_load_on_a_sliding_window_admit_exactly_the_limit() {
    assert_exact_policy("SlidingWindow", &limit("SlidingWindow", LIMIT, "24h")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_under_load_on_a_token_bucket_admit_exactly_its_burst() {
    // One token a day, so that none is added during the test.
    let bucket = json!({"name": "only", "algorithm": "TokenBucket", "limit": 1, "window": "24h", "burst": LIMIT});
    assert_exact_policy("TokenBucket", &bucket).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_policies_admit_exactly_the_smaller_limit_and_are_charged_equally() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let mut admin = cluster.node(1).admin_client();
    admin.put_policy(&policy("small", "run-", &json!([limit("FixedWindow", LIMIT, "24h")]))).await.unwrap();
    admin.put_policy(&policy("large", "run-", &json!([limit("SlidingWindow", LIMIT * 2, "24h")]))).await.unwrap();
    for run in 0..runs() {
        let client_id = format!("run-{run}");
        assert_exact(&cluster, &client_id).await;
        let after = cluster.node(0).client().v1_check(&[("client_id", &client_id)], 0).await.unwrap();
        assert_eq!(after.limit("default/small", "only").remaining, 0);
        assert_eq!(after.limit("default/large", "only").remaining, LIMIT, "a denied request must charge nothing");
    }
    figure(&format!(
        "two policies for one client: exactly {LIMIT} of {} admitted in {} of {1} runs",
        requests(),
        runs()
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_of_seven_hits_are_admitted_while_seven_are_left() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let bucket = policy("sevens", "seven", &json!([limit("FixedWindow", LIMIT, "24h")]));
    cluster.node(2).admin_client().put_policy(&bucket).await.unwrap();
    let load = Load {
        path: "/v1/check".to_owned(),
        body: json!({"descriptors": [[{"key": "client_id", "value": "seven"}]], "hits": 7}),
        requests: 2000,
        ..Load::increments(cluster.addresses(), "")
    };
    let history = load.run().await;
    assert_eq!(history.unknown(), 0, "{:?}", history.errors());
    assert_eq!(history.admitted(), LIMIT / 7);
    let left = cluster.node(1).client().check("seven").await.unwrap().remaining_quota;
    assert_eq!(left, Some(LIMIT % 7));
}

/// See decision 17.
#[tokio::test(flavor = "multi_thread")]
async fn denials_write_nothing_and_end_with_a_reset_at_any_node() {
    const QUOTA: u64 = 5;
    let cluster = ClusterBuilder::new(3).start().await;
    let few = policy("few", "greedy", &json!([limit("FixedWindow", QUOTA, "24h")]));
    cluster.node(0).admin_client().put_policy(&few).await.unwrap();
    let mut clients = [0, 1, 2].map(|node| cluster.node(node).client());
    for turn in 0..30 {
        for _ in 0..QUOTA {
            let outcome = clients[(turn + 1) % 3].increment("greedy").await;
            assert_eq!(outcome, Outcome::Admitted, "the quota was reset at another node before");
        }
        for client in &mut clients {
            assert_eq!(client.increment("greedy").await, Outcome::Denied);
        }
        let reset = clients[turn % 3].post("/rate/reset?client_id=greedy", &Value::Null).await.unwrap();
        assert_eq!(reset.status, 200);
    }
    for _ in 0..QUOTA {
        assert_eq!(clients[0].increment("greedy").await, Outcome::Admitted);
    }
    for client in &mut clients {
        assert_eq!(client.increment("greedy").await, Outcome::Denied);
    }
    let before = entries(&cluster).await;
    for _ in 0..100 {
        for client in &mut clients {
            assert_eq!(client.increment("greedy").await, Outcome::Denied);
        }
    }
    let written = entries(&cluster).await - before;
    // Cluster time advances without requests too.
    assert!(written < 30, "300 denials made {written} log entries");
}

/// The number of log entries that all nodes have proposed.
async fn entries(cluster: &Cluster) -> u64 {
    let mut entries = 0;
    for node in cluster.nodes() {
        entries += node.client().metric("quorate_admission_entries_total").await.unwrap();
    }
    entries
}

async fn assert_exact_policy(name: &str, limit: &Value) {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let policy = policy("exact", "run-", &json!([limit]));
    cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    let started = Instant::now();
    for run in 0..runs() {
        assert_exact(&cluster, &format!("run-{run}")).await;
    }
    let rate = u128::from(runs() * requests()) * 1000 / started.elapsed().as_millis();
    figure(&format!(
        "{name}: exactly {LIMIT} of {} admitted in {} of {1} runs, {rate} decisions/s",
        requests(),
        runs()
    ));
}

/// Sends requests for one client over 64 connections to all nodes. Each run needs a new client, whose counters are
/// unused.
async fn assert_exact(cluster: &Cluster, client_id: &str) {
    let load = Load { requests: requests(), ..Load::increments(cluster.addresses(), client_id) };
    let history = load.run().await;
    assert_eq!(history.unknown(), 0, "a healthy cluster decides every request: {:?}", history.errors());
    assert_eq!(history.admitted(), LIMIT);
    assert_eq!(history.count(Outcome::Denied), requests() - LIMIT);
    for node in cluster.nodes() {
        let check = node.client().check(client_id).await.unwrap();
        assert_eq!((check.remaining_quota, check.result), (Some(0), false), "on {}", node.name());
    }
}
