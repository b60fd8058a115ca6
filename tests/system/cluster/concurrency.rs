//! A limit on what runs at the same time, for clients that vanish and leaders that fail.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use hyper::Method;
use quorate_harness::client::{Client, policy};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually, figure, pause};
use serde_json::json;
use tokio::task::JoinSet;

const SLOTS: u64 = 20;
const CLIENTS: u64 = 500;
const HOLD_TIMEOUT: Duration = Duration::from_secs(3);

/// The clients that work now, and the most that ever did.
static WORKING: AtomicU64 = AtomicU64::new(0);
static MOST: AtomicU64 = AtomicU64::new(0);

/// One client: waits for a slot, works for a while, and releases the slot or vanishes. Returns how long it waited,
/// or `None` if the time of its slot was over before it could work.
async fn work(mut client: Client, number: u64) -> Option<Duration> {
    let body = json!({
        "descriptors": [[{"key": "client_id", "value": "jobs"}]], "wait": "10s", "id": format!("job-{number}"),
    });
    let began = Instant::now();
    let hold = loop {
        let sent = Instant::now();
        match client.post("/v1/holds", &body).await {
            Ok(answer) if answer.status == 200 => {
                let hold = answer.json::<serde_json::Value>()["hold"].clone();
                // The answer to a repeated request can come late.
                if sent.elapsed() < Duration::from_secs_f64(hold["expiresInSeconds"].as_f64().unwrap()) {
                    break hold;
                }
                return None;
            }
            Ok(answer) if answer.status == 429 => {}
            Ok(answer) if answer.status != 503 => panic!("{}: {}", answer.status, answer.text()),
            _ => pause(Duration::from_millis(20)).await,
        }
    };
    let waited = began.elapsed();
    MOST.fetch_max(WORKING.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
    pause(Duration::from_millis(number * 37 % 100)).await;
    WORKING.fetch_sub(1, Ordering::SeqCst);
    let path = format!("/v1/holds/{}", hold["id"].as_str().unwrap());
    let vanishes = number % 10 == 7;
    while !vanishes && client.send(Method::DELETE, &path, "".into()).await.map_or(0, |answer| answer.status) != 200 {
        pause(Duration::from_millis(20)).await;
    }
    Some(waited)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_more_clients_than_slots_work_although_some_vanish_and_the_leader_is_killed() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let limits = json!([{"name": "running", "algorithm": "Concurrency", "limit": SLOTS, "holdTimeout": "3s"}]);
    cluster.node(0).admin_client().put_policy(&policy("jobs", "jobs", &limits)).await.unwrap();
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        let client = Client::with_targets(cluster.addresses(), usize::try_from(number).unwrap());
        clients.spawn(work(client.with_timeout(Duration::from_secs(20)), number));
    }
    pause(Duration::from_secs(2)).await;
    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    pause(Duration::from_secs(1)).await;
    cluster.node(leader).start();
    let waits: Vec<_> = clients.join_all().await.into_iter().flatten().collect();
    let (worked, longest) = (waits.len() as u64, waits.iter().max().unwrap());
    // Only those can be late who had their turn when the leader was killed.
    assert!(worked >= CLIENTS - 2 * SLOTS, "only {worked} clients worked");
    let most = MOST.load(Ordering::SeqCst);
    assert!((SLOTS / 2..=SLOTS).contains(&most), "{most} clients worked at the same time");
    // Those who vanished have their slots until their time is over.
    pause(HOLD_TIMEOUT * 33 / 32).await;
    let mut client = cluster.node((leader + 1) % 3).client();
    let all = json!({"descriptors": [[{"key": "client_id", "value": "jobs"}]], "slots": SLOTS});
    let answer = client.post("/v1/holds", &all).await.unwrap();
    assert_eq!(answer.status, 200, "all slots are free again: {}", answer.text());
    eventually(TIMEOUT, "the metric has all slots", async || {
        let in_use = client.metric(r#"quorate_slots_in_use{limit="running",policy="default/jobs"}"#).await?;
        if in_use == SLOTS { Ok(()) } else { Err(format!("{in_use} slots")) }
    })
    .await;
    figure(&format!(
        "{worked} of {CLIENTS} clients worked, at most {most} of {SLOTS} at a time; longest wait {longest:?}"
    ));
}
