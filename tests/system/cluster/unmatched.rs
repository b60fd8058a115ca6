//! Requests that match no policy are listed and logged, within bounds and without their values.

use std::{env, fs};

use quorate_harness::certificates::{new_token, ratelimiter};
use quorate_harness::client::{Client, check_body};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually, figure};
use serde_json::{Value, json};

use super::gateway_apis::{hourly_policy, put_policies};

const LOG_LINE: &str = "matched no policy, so nothing limits it; `ratelimiter explain`";

fn check(domain: &str, keys: &[&str]) -> Value {
    let entries: Vec<_> = keys.iter().map(|key| (*key, "s3cret")).collect();
    let mut check = check_body(&entries, 2);
    check["domain"] = json!(domain);
    check
}

async fn send(client: &mut Client, body: &Value) {
    client.post("/v1/check", body).await.unwrap().expect_status(200);
}

async fn usage(client: &mut Client) -> Value {
    client.get("/v1/usage").await.unwrap().expect_status(200).json()
}

#[tokio::test(flavor = "multi_thread")]
async fn unmatched_requests_and_decision_times_of_all_members_are_added() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "10/1m").start().await;
    let mut exempting = hourly_policy("free", "free", 1);
    exempting["spec"]["overrides"] = json!([{"match": [{"key": "client_id", "exact": "free"}], "exempt": true}]);
    put_policies(&cluster, &[exempting]).await;
    let mut exempt = check_body(&[("client_id", "free")], 1);
    exempt["id"] = json!("repeated");
    for node in cluster.nodes() {
        let mut client = node.client();
        send(&mut client, &check("shop", &["usr", "path"])).await;
        send(&mut client, &json!({"checks": [check("shop", &["path", "usr"]), check("mail", &["to"])]})).await;
        send(&mut client, &check("default", &["client_id"])).await;
        send(&mut client, &exempt).await;
        client.post("/v1/explain", &check("asked", &["usr"])).await.unwrap().expect_status(200);
    }
    let expected = json!([
        {"domain": "shop", "keys": ["path", "usr"], "requests": 6},
        {"domain": "mail", "keys": ["to"], "requests": 3},
    ]);
    let answer = eventually(TIMEOUT, "all members report", async || match usage(&mut cluster.node(1).client()).await {
        answer if answer["unmatched"] == expected => Ok(answer),
        answer => Err(answer.to_string()),
    });
    let latency = answer.await["latency"].take();
    assert_eq!(latency[0]["microseconds"], 500);
    assert_eq!(latency[12], json!({"microseconds": null, "decisions": 15}));
}

#[tokio::test(flavor = "multi_thread")]
async fn token_with_domains_cannot_read_unmatched_requests_of_others() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let (sender, sender_line) = new_token("sender", "decide,read");
    let (reader, reader_line) = new_token("reader", "read");
    fs::write(cluster.dir().join("tokens"), format!("{sender_line}{} shop\n", reader_line.trim())).unwrap();
    let node = cluster.node(0);
    node.start();
    node.wait_until_ready().await;
    let with = |token: &str| node.client().header("authorization", format!("Bearer {token}").as_bytes());
    send(&mut with(&sender), &check("bank", &["usr"])).await;
    let answer = usage(&mut with(&sender)).await;
    assert_eq!(answer["unmatched"], json!([{"domain": "bank", "keys": ["usr"], "requests": 1}]));
    with(&reader).get("/v1/usage").await.unwrap().expect_status(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn flood_of_distinct_names_is_bounded_in_memory_and_log_and_stays_text() {
    let thousands = if env::var("NIGHTLY").is_ok_and(|value| value == "1") { 1000 } else { 10 };
    let cluster = ClusterBuilder::new(1).under_load().start().await;
    let node = cluster.node(0);
    let mut client = node.client();
    let odd = "<b>\u{1b}[2J\u{9b}\u{202e}\nforged";
    let started = std::time::Instant::now();
    send(&mut client, &json!({"checks": vec![check(odd, &[odd]); 1000]})).await;
    let before = node.resident_bytes();
    for thousand in 0..thousands {
        let distinct = |number| {
            let name = format!("{odd}{thousand}-{number:-<30}");
            if thousand % 2 == 0 { check(&name, &["key"]) } else { check("flood", &[&name]) }
        };
        send(&mut client, &json!({"checks": (0..1000).map(distinct).collect::<Vec<_>>()})).await;
    }
    let grown = node.resident_bytes().saturating_sub(before) >> 20;
    figure(&format!("{thousands},000 distinct unmatched names: memory grew by {grown} MiB"));
    assert!(grown <= 48, "{grown} MiB");

    let answer = usage(&mut client).await;
    assert_eq!(answer["unmatched"].as_array().unwrap().len(), 32);
    assert_eq!(answer["unmatched"][0], json!({"domain": odd, "keys": [odd], "requests": 1000}));
    let log = eventually(TIMEOUT, "the first request is logged", async || match node.log() {
        log if log.contains(LOG_LINE) && log.contains("forged") => Ok(log),
        log => Err(log),
    })
    .await;
    assert!(log.matches(LOG_LINE).count() as u64 <= 1 + started.elapsed().as_secs() / 60, "{log}");
    for text in [log, ratelimiter(&["top", "--once", "--server", &node.data().to_string()])] {
        assert!(text.contains("<b>"), "{text:?}");
        for raw in ["s3cret", "\u{1b}[2J", "\u{9b}", "\u{202e}", "\nforged"] {
            assert!(!text.contains(raw), "{raw:?} in {text:?}");
        }
    }
}
