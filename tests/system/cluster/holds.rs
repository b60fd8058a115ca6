//! Reservations of many clients: whatever dies in between, the ledger is exact.

use std::time::Duration;

use quorate_harness::client::{Client, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually, figure, pause, poll_every};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::gateway_apis::cluster_without_quorum;

const STREAMS: u64 = 1000;
const RESERVED: u64 = 1000;
const BUDGET: u64 = 10_000_000;
const WAITING: &str = "quorate_hold_requests_waiting";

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

#[tokio::test(flavor = "multi_thread")]
async fn repeated_request_gets_its_first_answer_whatever_becomes_of_the_policy() {
    let cluster = ClusterBuilder::new(1).set("DEFAULT_LIMIT", "none").start().await;
    let (mut client, mut admin) = (cluster.node(0).client(), cluster.node(0).admin_client());
    let budget = |hits| policy("budget", "llm", &json!([limit("FixedWindow", hits, "24h")]));
    let [early, late] = ["early", "late"].map(|id| request(&json!({"hits": 50, "partial": true, "id": id})));
    let unlimited = ask(&mut client, "/v1/check", &early).await;
    admin.put_policy(&budget(10)).await.unwrap();
    let limited = ask(&mut client, "/v1/check", &late).await;
    assert_eq!((&unlimited["granted"], &limited["granted"]), (&json!(50), &json!(10)));
    assert_eq!((&unlimited["limits"], &limited["limits"][0]["limit"]), (&json!([]), &json!(10)));
    let mut disabled = budget(10);
    disabled["spec"]["enforcement"] = json!("Disabled");
    for changed in [budget(10), disabled, budget(1000)] {
        admin.put_policy(&changed).await.unwrap();
        assert_eq!(ask(&mut client, "/v1/check", &early).await, unlimited, "{changed}");
        assert_eq!(ask(&mut client, "/v1/check", &late).await, limited, "{changed}");
    }
    assert_eq!(remaining(&mut client).await, 990);
}

#[tokio::test(flavor = "multi_thread")]
async fn shadow_limit_on_slots_refuses_nothing_and_counts_what_it_would_enforce() {
    let cluster = ClusterBuilder::new(1).start().await;
    let slots = json!([{"name": "slots", "algorithm": "Concurrency", "limit": 1, "holdTimeout": "1h"}]);
    let (mut client, mut shadow) = (cluster.node(0).client(), policy("slots", "llm", &slots));
    shadow["spec"]["enforcement"] = json!("Shadow");
    eventually(TIMEOUT, "the policy is accepted", async || cluster.node(0).admin_client().put_policy(&shadow).await)
        .await;
    let first = ask(&mut client, "/v1/holds", &request(&json!({}))).await;
    assert_eq!(ask(&mut client, "/v1/holds", &request(&json!({}))).await["admitted"], true);
    cluster.node(0).admin_client().put_policy(&policy("slots", "llm", &slots)).await.unwrap();
    assert_eq!(remaining(&mut client).await, 0);
    settle(&mut client, &first, 0).await;
    assert_eq!(remaining(&mut client).await, 1);
}

/// The 20th request waits for 5 hits and the others for one each, while hits come back one at a time.
#[tokio::test(flavor = "multi_thread")]
async fn requests_that_wait_for_a_rate_limit_are_served_in_their_order_at_a_constant_cost() {
    const WAITERS: u64 = 100;
    let cluster = ClusterBuilder::new(1).start().await;
    let (node, mut client) = (cluster.node(0), cluster.node(0).client());
    let bucket = |rate: u64| {
        let limits = json!([{"name": "only", "algorithm": "TokenBucket", "limit": rate, "window": "10s", "burst": 5}]);
        policy("bucket", "llm", &limits)
    };
    node.admin_client().put_policy(&bucket(1)).await.unwrap();
    ask(&mut client, "/v1/holds", &request(&json!({"hits": 5, "ttl": "1h"}))).await;
    let mut waiters = JoinSet::new();
    for number in 0..WAITERS {
        let body = request(&json!({"hits": if number == 20 { 5 } else { 1 }, "ttl": "1h", "wait": "1m"}));
        let mut client = node.client().with_timeout(Duration::from_secs(70));
        waiters.spawn(async move { (number, ask(&mut client, "/v1/holds", &body).await["admitted"] == true) });
        poll_every(Duration::ZERO, TIMEOUT, "the request waits", async || {
            let waiting = node.client().metric(WAITING).await?;
            if waiting == number + 1 { Ok(()) } else { Err(format!("{waiting} wait")) }
        })
        .await;
    }
    let log_bytes = || node.last_log_file().1.len() as u64;
    let before = log_bytes();
    node.admin_client().put_policy(&bucket(200)).await.unwrap();
    let served = waiters.join_all().await;
    assert!(served.iter().all(|(_, is_admitted)| *is_admitted), "{served:?}");
    let each = (log_bytes() - before) / WAITERS;
    figure(&format!("{WAITERS} requests that wait for a rate limit: {each} bytes of log for each"));
    let place = served.iter().position(|(number, _)| *number == 20).unwrap();
    // Answers on different connections can pass each other.
    assert!((10..30).contains(&place), "the request for 5 hits was served after {place} others");
    assert!((100..1000).contains(&each), "{each} bytes of log for each");
}

#[tokio::test(flavor = "multi_thread")]
async fn first_waiter_is_not_passed_at_the_end_of_a_later_wait_and_gets_hits_that_are_given_back() {
    let cluster = ClusterBuilder::new(1).start().await;
    let (node, mut client) = (cluster.node(0), cluster.node(0).client());
    node.admin_client().put_policy(&policy("budget", "llm", &json!([limit("FixedWindow", 5, "59s")]))).await.unwrap();
    let reserved = ask(&mut client, "/v1/holds", &request(&json!({"hits": 4, "ttl": "1h"}))).await;
    let mut first = node.client().with_timeout(Duration::from_secs(70));
    let waits = request(&json!({"hits": 5, "ttl": "1h", "wait": "1m"}));
    let first = tokio::spawn(async move { ask(&mut first, "/v1/holds", &waits).await });
    let later = request(&json!({"hits": 1, "ttl": "1h", "wait": "200ms"}));
    let denied = eventually(TIMEOUT, "the first request has its place", async || {
        let answer = client.post("/v1/holds", &later).await.unwrap();
        if answer.status == 429 {
            return Ok(answer);
        }
        Err(settle(&mut client, &answer.json(), 0).await.to_string())
    })
    .await;
    assert_eq!((denied.header("retry-after"), &denied.json::<Value>()["limits"][0]["remaining"]), ("1", &json!(1)));
    pause(Duration::from_secs(1)).await;
    settle(&mut client, &reserved, 0).await;
    let limit = &first.await.unwrap()["limits"][0];
    assert!(limit["resetSeconds"].as_u64().unwrap() < 59 && limit["remaining"] == 0, "in the same window: {limit}");
}

async fn settle(client: &mut Client, reserved: &Value, used: u64) -> Value {
    let path = format!("/v1/holds/{}/settle", reserved["hold"]["id"].as_str().unwrap());
    ask(client, &path, &json!({"hits": used})).await
}

/// What is left of the first limit.
async fn remaining(client: &mut Client) -> u64 {
    ask(client, "/v1/check", &request(&json!({"hits": 0}))).await["limits"][0]["remaining"].as_u64().unwrap()
}
