//! A limit with `blockFor` blocks its client on every route, through failures, until the block ends or is reset.

mod reset;

use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_harness::accounts::until_answered;
use quorate_harness::backups::Invocation;
use quorate_harness::client::{Outcome, check_body, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, figure, is_nightly, pause};
use quorate_harness::load::Load;
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

use crate::backup_clocks::restore;
use crate::backups::wipe;

const BLOCK_SECONDS: u64 = 7200;

/// For the clients whose ids begin with `bob`.
fn logins() -> Value {
    policy("logins", "bob", &json!([{"limit": 5, "window": "1h", "blockFor": "2h"}]))
}

fn hits(client: &str, hits: i64) -> Value {
    check_body(&[("client_id", client)], hits)
}

async fn check(node: &Node, body: &Value) -> Value {
    until_answered(&mut node.client(), "/v1/check", body).await.0.json()
}

/// Uses up a limit of 5 and exceeds it, in one log entry. Returns the denial.
async fn block(node: &Node, client: &str) -> Value {
    check(node, &json!({"checks": [hits(client, 5), hits(client, 1)]})).await["results"][1].take()
}

async fn blocked_seconds(node: &Node, client: &str) -> Option<u64> {
    check(node, &hits(client, 0)).await["limits"][0]["blockedSeconds"].as_u64()
}

#[tokio::test(flavor = "multi_thread")]
async fn parallel_guesses_get_five_tries_and_the_block_survives_failover_and_restart() {
    let brief = policy("brief", "eve", &json!([{"limit": 5, "window": "1s", "blockFor": "5s"}]));
    let cluster = dated_cluster(ClusterBuilder::new(3).under_load(), &[logins(), brief]).await;
    let leader = cluster.leader().await;
    let since = Instant::now();
    let guess = async |number: usize| cluster.node(number % 3).client().increment("bob").await;
    let mut guesses: FuturesUnordered<_> = (0..200).map(guess).collect();
    let mut outcomes = vec![guesses.next().await.unwrap()];
    cluster.node(leader).kill();
    outcomes.extend(guesses.collect::<Vec<_>>().await);
    let mut admitted = outcomes.iter().filter(|outcome| **outcome == Outcome::Admitted).count();
    // The guesses may have failed before they reached the limit.
    let survivor = cluster.node((leader + 1) % 3);
    for _ in 0..6 {
        admitted += usize::from(check(survivor, &hits("bob", 1)).await["admitted"] == true);
    }
    assert!(admitted <= 5, "{admitted} guesses were admitted");
    figure(&format!("200 parallel guesses against 5, with the leader killed: {admitted} admitted"));
    let before = blocked_seconds(survivor, "bob").await.unwrap();
    let brief_since = Instant::now();
    assert_eq!(block(survivor, "eve").await["limits"][0]["blockedSeconds"], 5);

    cluster.nodes().iter().filter(|node| node.is_running()).for_each(Node::kill);
    cluster.start_nodes(..).await;
    for node in cluster.nodes() {
        let left = blocked_seconds(node, "bob").await.unwrap();
        assert!((BLOCK_SECONDS - since.elapsed().as_secs() - 1..=before).contains(&left), "{left} s of {before}");
    }
    let terms = cluster.terms().await;
    let left_ms = check(survivor, &hits("eve", 0)).await["retryAfterMs"].as_u64().unwrap_or(0);
    assert!(left_ms <= 5000, "{left_ms} ms");
    pause(Duration::from_millis(left_ms)).await;
    let after = check(survivor, &hits("eve", 1)).await;
    // Cluster time stops during an election.
    assert!(after["admitted"] == true || cluster.terms().await != terms, "{after}");
    assert!(brief_since.elapsed() >= Duration::from_secs(5));
}

#[tokio::test(flavor = "multi_thread")]
async fn denials_of_a_blocked_client_write_no_log_entries() {
    let cluster = dated_cluster(ClusterBuilder::new(3).under_load(), &[logins()]).await;
    block(cluster.node(0), "bob").await;
    // A node learns from its first denial that it need not write the next.
    for node in cluster.nodes() {
        assert_eq!(check(node, &hits("bob", 1)).await["admitted"], false);
    }
    let leader = cluster.node(cluster.leader().await);
    let last_index = async || leader.client().metric("quorate_raft_last_log_index").await.unwrap();
    let requests = if is_nightly() { 100_000 } else { 900 };
    let since = Instant::now();
    let before = last_index().await;
    let history = Load { connections: 6, requests, ..Load::increments(cluster.addresses(), "bob") }.run().await;
    let entries = last_index().await - before;
    let elapsed = since.elapsed();
    assert_eq!(history.count(Outcome::Denied), requests, "{:?}", history.errors());
    figure(&format!("{requests} denials of a blocked client in {elapsed:.1?}: {entries} log entries"));
    // The leader also writes the time into the log.
    assert!(entries <= 2 * (elapsed.as_secs() + 2), "{entries} entries in {elapsed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn block_denies_on_every_route_also_after_a_refund_and_a_restore() {
    let cluster = dated_cluster(ClusterBuilder::new(1), &[logins()]).await;
    let node = cluster.node(0);
    let first = block(node, "bob").await;
    let limit = json!({"policy": "default/logins", "name": "default", "limit": 5, "remaining": 0, "resetSeconds": 7200, "blockedSeconds": 7200});
    assert_eq!((&first["limits"], &first["retryAfterMs"]), (&json!([limit]), &json!(7_200_000)));
    assert_eq!(check(node, &hits("bob", -5)).await["admitted"], true);

    let file = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    wipe(&cluster);
    restore("-", 1, node).input(&file).text().await;
    cluster.start_nodes(..).await;

    let mut client = node.client();
    let mut hold = hits("bob", 1);
    hold["ttl"] = json!("1m");
    for (path, body, status, limit) in [
        ("/v1/check", hits("bob", 0), 429, "/limits/0"),
        ("/v1/check", json!({"requests": [hits("bob", 1)]}), 200, "/responses/0/body/limits/0"),
        ("/v1/holds", hold, 429, "/limits/0"),
        ("/v1/report", hits("bob", 1), 200, "/limits/0"),
        ("/v1/explain", hits("bob", 1), 200, "/policies/0/limits/0"),
    ] {
        let answer: Value = until_answered(&mut client, path, &body).await.0.expect_status(status).json();
        let limit = answer.pointer(limit).unwrap();
        assert!(limit["remaining"] == 0 && limit["blockedSeconds"].as_u64() > Some(3600), "{path}: {answer}");
    }
    assert_eq!(client.check("bob").await.unwrap().remaining_quota, Some(0));
    assert_eq!(client.increment("bob").await, Outcome::Denied);
    assert_eq!(client.increment("bobby").await, Outcome::Admitted);
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_is_blocked_and_an_admin_frees_it_by_its_masked_id() {
    let mut buckets = logins();
    buckets["spec"] = json!({"domain": "bucket", "countBy": ["api_id"], "limits": buckets["spec"]["limits"]});
    let cluster = dated_cluster(ClusterBuilder::new(1), &[buckets]).await;
    let node = cluster.node(0);
    let bucket: Value = node.client().post("/bucket", &json!({"name": "a"})).await.unwrap().json();
    let id = bucket["id"].as_str().unwrap();
    let mut client = node.client().header("x-api-id", id.as_bytes());
    for _ in 0..5 {
        client.get("/example").await.unwrap().expect_status(200);
    }
    assert_eq!(client.get("/example").await.unwrap().expect_status(429).header("retry-after"), "7200");

    let explained: Value = client.get(&format!("/v1/explain?domain=bucket&api_id={id}")).await.unwrap().json();
    let entry = json!({"key": "api_id", "value": explained["policies"][0]["client"]["api_id"]});
    let body = json!({"domain": "bucket", "descriptors": [[entry]], "policy": "default/logins"});
    node.admin_client().post("/v1/reset", &body).await.unwrap().expect_status(200);
    client.get("/example").await.unwrap().expect_status(200);
    node.wait_for_log("reset of default/logins").await;
    assert!(!node.log().contains(id));
}
