//! Reservations of many clients: whatever dies in between, the ledger is exact.

use std::time::Duration;

use quorate_harness::client::{Client, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually, figure, pause};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::gateway_apis::cluster_without_quorum;

const STREAMS: u64 = 1000;
const RESERVED: u64 = 1000;
const BUDGET: u64 = 10_000_000;

fn request(more: &Value) -> Value {
    let mut body = json!({"descriptors": [[{"key": "client_id", "value": "llm"}]]});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}

/// Sends a request until it is answered. That is possible without counting anything twice.
async fn ask(client: &mut Client, path: &str, body: &Value) -> Value {
    loop {
        match client.post(path, body).await {
            Ok(answer) if answer.status == 200 => return answer.json(),
            Ok(answer) if answer.status != 503 => panic!("{}: {}", answer.status, answer.text()),
            _ => pause(Duration::from_millis(20)).await,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn request_with_an_id_but_without_a_quorum_follows_the_policies() {
    let cluster = cluster_without_quorum().await;
    let mut client = cluster.node(0).client();
    for (id, status) in [("open-a", 200), ("shut-a", 503)] {
        for more in [json!({"id": "x"}), json!({"partial": true})] {
            let mut body = json!({"descriptors": [[{"key": "client_id", "value": id}]]});
            body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            assert_eq!(client.post("/v1/check", &body).await.unwrap().status, status, "{body}");
        }
    }
}

/// Each stream reserves 1000 tokens and uses 50 to 3000. One in twenty dies before it settles, so its reservation counts
/// in full, also after it has ended. The short window ends while streams run.
#[tokio::test(flavor = "multi_thread")]
async fn token_streams_are_charged_exactly_while_leaders_are_killed() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let short = json!({"name": "short", "algorithm": "FixedWindow", "limit": 10 * BUDGET, "window": "1s"});
    let budget = policy("budget", "llm", &json!([limit("FixedWindow", BUDGET, "24h"), short]));
    cluster.node(0).admin_client().put_policy(&budget).await.unwrap();
    let mut streams = JoinSet::new();
    for number in 0..STREAMS {
        let mut client = Client::with_targets(cluster.addresses(), usize::try_from(number).unwrap());
        streams.spawn(async move {
            pause(Duration::from_millis(number * 5)).await;
            let dies = number % 20 == 7;
            let ttl = if dies { "5s" } else { "30s" };
            let reserve = request(&json!({"hits": RESERVED, "ttl": ttl, "id": format!("stream-{number}")}));
            let reserved = ask(&mut client, "/v1/holds", &reserve).await;
            if dies {
                return RESERVED;
            }
            pause(Duration::from_millis(number % 500)).await;
            let used = 50 + number * 2950 / STREAMS;
            assert_eq!(settle(&mut client, &reserved, used).await["charged"], used);
            used
        });
    }
    for _ in 0..2 {
        pause(Duration::from_millis(1500)).await;
        let leader = cluster.leader().await;
        cluster.node(leader).kill();
        pause(Duration::from_secs(1)).await;
        cluster.node(leader).start();
    }
    let used: u64 = streams.join_all().await.into_iter().sum();
    let mut client = cluster.node(1).client();
    eventually(TIMEOUT, "the reservations of dead streams have ended", async || {
        let holds = client.get("/v1/holds").await.map_err(|error| error.to_string())?.json::<Value>();
        if holds["holds"] == json!([]) { Ok(()) } else { Err(holds.to_string()) }
    })
    .await;
    let charged = BUDGET - remaining(&mut client).await;
    figure(&format!("{STREAMS} token streams, the leader killed twice: {used} tokens used, {charged} charged"));
    assert_eq!(charged, used);
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_that_outlast_their_window_give_nothing_to_the_next() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let budget = |window| policy("budget", "llm", &json!([limit("FixedWindow", BUDGET, window)]));
    cluster.node(0).admin_client().put_policy(&budget("3s")).await.unwrap();
    let mut client = Client::with_targets(cluster.addresses(), 1);
    let reserve = request(&json!({"hits": RESERVED, "ttl": "5m"}));
    let mut reserved = Vec::new();
    for _ in 0..20 {
        reserved.push(ask(&mut client, "/v1/holds", &reserve).await);
    }
    eventually(TIMEOUT, "the window ends", async || match remaining(&mut client).await {
        BUDGET => Ok(()),
        left => Err(format!("{left} are left")),
    })
    .await;
    // The next window begins, and lasts until the end of the test.
    ask(&mut client, "/v1/holds", &reserve).await;
    cluster.node(0).admin_client().put_policy(&budget("24h")).await.unwrap();
    let mut charged = RESERVED;
    for (reserved, used) in reserved.iter().zip((50..).step_by(150)) {
        assert_eq!(settle(&mut client, reserved, used).await["refunded"], 0);
        charged += used.saturating_sub(RESERVED);
    }
    assert_eq!(BUDGET - remaining(&mut client).await, charged);
}

async fn settle(client: &mut Client, reserved: &Value, used: u64) -> Value {
    let path = format!("/v1/holds/{}/settle", reserved["hold"]["id"].as_str().unwrap());
    ask(client, &path, &json!({"hits": used})).await
}

/// What is left of the first limit.
async fn remaining(client: &mut Client) -> u64 {
    ask(client, "/v1/check", &request(&json!({"hits": 0}))).await["limits"][0]["remaining"].as_u64().unwrap()
}
