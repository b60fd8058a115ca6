//! Checks and reservations with `wait`, over HTTP. The simulation tests their order and their rate.

use quorate_harness::client::{check_body, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, Signal, TIMEOUT, eventually};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::gateway_apis::wait_for_reservations;

/// One node with a policy that fails open.
async fn cluster_with(limit: Value) -> Cluster {
    let cluster = ClusterBuilder::new(1).start().await;
    wait_for_reservations(cluster.node(0)).await;
    let mut shared = policy("shared", "", &json!([limit]));
    shared["spec"]["onUnavailable"] = json!("Allow");
    cluster.node(0).admin_client().put_policy(&shared).await.unwrap();
    cluster
}

fn check(hits: i64) -> Value {
    check_body(&[("client_id", "workers")], hits)
}

fn hold(hits: i64) -> Value {
    let mut body = check(hits);
    body["ttl"] = json!("1h");
    body
}

/// Returns the status and the body of the response.
fn wait(node: &Node, path: &'static str, mut body: Value) -> JoinHandle<(u16, Value)> {
    body["wait"] = json!("1m");
    let mut client = node.client().with_timeout(TIMEOUT);
    tokio::spawn(async move {
        let response = client.post(path, &body).await.unwrap();
        (response.status, response.json())
    })
}

async fn until_waiting(node: &Node, count: u64) {
    eventually(TIMEOUT, "the requests wait", async || {
        let waiting = node.client().metric("quorate_hold_requests_waiting").await?;
        if waiting == count { Ok(()) } else { Err(format!("{waiting} wait")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_beyond_the_limit_wait_and_are_all_admitted() {
    let cluster = cluster_with(limit("SlidingWindow", 10, "1s")).await;
    for waiter in [(); 16].map(|()| wait(cluster.node(0), "/v1/check", check(1))) {
        let (status, body) = waiter.await.unwrap();
        assert_eq!((status, &body["limits"][0]["limit"]), (200, &json!(10)), "{body}");
    }
    assert_eq!(wait(cluster.node(0), "/v1/check", check(11)).await.unwrap().0, 429, "it never fits");
}

#[tokio::test(flavor = "multi_thread")]
async fn waiters_leave_when_they_disconnect_and_get_503_at_sigterm() {
    let cluster = cluster_with(limit("FixedWindow", 1, "1h")).await;
    let node = cluster.node(0);
    node.client().post("/v1/holds", &hold(1)).await.unwrap().expect_status(200);
    let gone = wait(node, "/v1/check", check(1));
    let waiters = [wait(node, "/v1/check", check(1)), wait(node, "/v1/holds", hold(1))];
    until_waiting(node, 3).await;
    gone.abort();
    until_waiting(node, 2).await;
    node.signal(Signal::TERM);
    for waiter in waiters {
        let (status, body) = waiter.await.unwrap();
        assert_eq!((status, &body["code"]), (503, &json!("not_ready")), "{body}");
    }
    assert!(node.wait_for_exit(TIMEOUT).await.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn budget_that_is_only_reserved_is_retried_in_seconds_or_awaited() {
    let mut tokens = limit("FixedWindow", 10_000, "720h");
    tokens["unit"] = json!("tokens");
    let cluster = cluster_with(tokens).await;
    let node = cluster.node(0);
    let mut client = node.client();
    let costing = |tokens: u64| {
        let mut body = hold(1);
        body["costs"] = json!({"tokens": tokens});
        body
    };
    let first: Value = client.post("/v1/holds", &costing(8000)).await.unwrap().json();
    let denied = client.post("/v1/holds", &costing(4000)).await.unwrap();
    assert_eq!((denied.header("retry-after"), &denied.json::<Value>()["retryAfterMs"]), ("5", &json!(5000)));

    let large = wait(node, "/v1/holds", costing(4000));
    until_waiting(node, 1).await;
    assert_eq!(wait(node, "/v1/holds", costing(500)).await.unwrap().0, 200);
    let settle = format!("/v1/holds/{}/settle", first["hold"]["id"].as_str().unwrap());
    client.post(&settle, &json!({"costs": {"tokens": 3000}})).await.unwrap().expect_status(200);
    assert_eq!(large.await.unwrap().1["limits"][0]["remaining"], 2500);

    let used_up = client.post("/v1/holds", &costing(7001)).await.unwrap();
    assert!(used_up.header("retry-after").parse::<u64>().unwrap() > 29 * 86_400);
}
