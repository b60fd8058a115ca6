//! Slow links that lose few packets, and batches that take longer to transmit than an election.

use std::time::Duration;

use quorate_harness::client::{Client, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually, figure, pause};
use quorate_harness::netns::TestNetwork;
use serde_json::{Value, json};

/// The speed of a slow link: 610 KiB/s.
const KILOBITS: u32 = 5000;
/// A check with this number of descriptors, each charged to so many policies and limits, results in an entry of about 230 KiB,
/// which takes 0.4 s on such a link. A batch would be sent in smaller entries.
const DESCRIPTORS: usize = 16;
const POLICIES: usize = 55;
const LIMITS: usize = 16;
const INTERVAL: Duration = Duration::from_secs(4);
const INTERVALS: usize = 5;

fn body(turn: usize) -> Value {
    let descriptor = |number: usize| json!([{"key": "client_id", "value": format!("slow-{turn}-{number}")}]);
    json!({ "descriptors": (0..DESCRIPTORS).map(descriptor).collect::<Vec<_>>() })
}

/// In shadow mode a policy is charged, but responses do not list its limits. Otherwise a response would be six times as
/// long as the entry, and this would be a test of clients that use up the link.
fn many_limits(number: usize) -> Value {
    let limits = (0..LIMITS).map(|number| {
        let mut limit = limit("FixedWindow", 100_000_000, "24h");
        limit["name"] = json!(format!("limit-{number}"));
        limit
    });
    let mut policy = policy(&format!("slow-{number}"), "slow-", &limits.collect());
    policy["spec"]["enforcement"] = json!("Shadow");
    policy
}

/// Sends a body and waits for its response.
async fn count_decided(client: &mut Client, turn: usize) -> usize {
    let Ok(response) = client.post("/v1/check", &body(turn)).await else { return 0 };
    let response: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    response["admitted"].is_boolean().into()
}

async fn applied_index(cluster: &Cluster, node: usize) -> u64 {
    cluster.node(node).client().stats().await.unwrap()["applied_index"].parse().unwrap()
}

/// Sends one body every `pause_time` to the leader, while the links in `slow` are slow.
async fn send_batches_over_slow_links(slow: fn(usize) -> Vec<usize>, pause_time: Duration, what: &str) {
    let net = TestNetwork::of(3);
    let cluster = ClusterBuilder::new(3).at_locations(net.locations()).under_load().start().await;
    for number in 0..POLICIES {
        cluster.node(0).admin_client().put_policy(&many_limits(number)).await.unwrap();
    }
    let leader = cluster.leader().await;
    for host in slow(leader) {
        net.limit_bandwidth(host, KILOBITS);
    }
    let terms = cluster.terms().await;
    let mut decided_by_interval = Vec::new();
    let mut turn = 0;
    for interval in 0..INTERVALS {
        let before =
            [applied_index(&cluster, 0).await, applied_index(&cluster, 1).await, applied_index(&cluster, 2).await];
        let mut decided = 0;
        let end = tokio::time::Instant::now() + INTERVAL;
        while tokio::time::Instant::now() < end {
            let mut client = cluster.node(leader).client();
            let (count_decided, ()) = tokio::join!(count_decided(&mut client, turn), pause(pause_time));
            decided += count_decided;
            turn += 1;
        }
        assert!(decided > 0, "nothing was decided in interval {interval}");
        for (node, before) in before.into_iter().enumerate() {
            assert!(applied_index(&cluster, node).await > before, "node {node} applied nothing in interval {interval}");
        }
        decided_by_interval.push(decided);
    }
    assert_eq!(cluster.terms().await, terms, "there was an election");
    let last = applied_index(&cluster, leader).await;
    for node in 0..3 {
        eventually(TIMEOUT, "all nodes have applied the leader's entries", async || {
            let index = applied_index(&cluster, node).await;
            if index >= last { Ok(()) } else { Err(format!("node {node}: {index} of {last}")) }
        })
        .await;
    }
    figure(&format!(
        "{what} at {KILOBITS} kbit/s: checks decided in each {INTERVAL:?}: {decided_by_interval:?} of {turn} bodies"
    ));
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_link_of_a_follower_under_batches_causes_no_election() {
    send_batches_over_slow_links(|leader| vec![(leader + 1) % 3], Duration::from_millis(500), "the link of a follower")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_links_of_all_nodes_under_batches_cause_no_election() {
    send_batches_over_slow_links(|_| vec![0, 1, 2], Duration::from_millis(1500), "all links").await;
}
