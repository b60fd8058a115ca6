//! A flood of unknown clients: memory remains bounded, and existing clients still get exact decisions.

use quorate_harness::client::{Client, HttpResponse, Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, figure, is_nightly};
use rand::Rng as _;
use serde_json::{Value, json};

const MILLION: usize = 1_000_000;
const BATCH: usize = 1000;
/// The limit of each client that exists before and after the flood.
const LIMIT: u64 = 10;
const EXISTING: usize = 3;
/// A counter takes at most 100 bytes. Tables are twice as large as necessary right after they grew, and the log's cache
/// contains each record of the flood once.
const COUNTER_BYTES_MAX: u64 = 200;
/// Buffers, the log's cache, and memory that the allocator keeps.
const REST_BYTES_MAX: u64 = 384 << 20;

async fn start(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.exclusive().start().await;
    for name in ["flood", "calm"] {
        let policy = policy(name, &format!("{name}-"), &json!([limit("FixedWindow", LIMIT, "24h")]));
        cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    }
    cluster
}

async fn increment(client: &mut Client, client_id: &str) -> HttpResponse {
    client.post(&format!("/rate/increment?client_id={client_id}"), &Value::Null).await.unwrap()
}

/// Uses half of each existing client's limit. With `uses_rest`, asserts that this was the second half.
async fn use_existing_clients(cluster: &Cluster, uses_rest: bool) {
    let mut client = cluster.node(1).client();
    for existing in 0..EXISTING {
        let client_id = format!("flood-existing-{existing}");
        for _ in 0..LIMIT / 2 {
            assert_eq!(client.increment(&client_id).await, Outcome::Admitted);
        }
        if uses_rest {
            assert_eq!(client.increment(&client_id).await, Outcome::Denied);
        }
    }
}

/// Sends requests for `count` random clients to all nodes. Returns how many were admitted; there was no decision on
/// the others.
async fn flood(cluster: &Cluster, count: usize) -> usize {
    let mut clients: Vec<Client> = cluster.nodes().iter().map(quorate_harness::cluster::Node::client).collect();
    let batches_each = count / BATCH / clients.len();
    let rest = count / BATCH % clients.len();
    let tasks = clients.drain(..).enumerate().map(|(index, mut client)| {
        let batches = batches_each + usize::from(index < rest);
        tokio::spawn(async move {
            let mut admitted = 0;
            for _ in 0..batches {
                admitted += batch(&mut client).await;
            }
            admitted
        })
    });
    futures::future::join_all(tasks).await.into_iter().map(Result::unwrap).sum()
}

async fn batch(client: &mut Client) -> usize {
    let check = |_| {
        let id = format!("flood-{:016x}", rand::rng().next_u64());
        json!({"descriptors": [[{"key": "client_id", "value": id}]]})
    };
    let checks: Vec<Value> = (0..BATCH).map(check).collect();
    let response = client.post("/v1/check", &json!({"checks": checks})).await.unwrap().expect_status(200);
    let results = response.json::<Value>()["results"].as_array().unwrap().clone();
    assert_eq!(results.len(), BATCH);
    let is_admitted = |result: &&Value| {
        let is_refused = result["error"].as_str().is_some_and(|error| error.contains("share of counters"));
        assert!(is_refused || result["admitted"] == true, "{result}");
        !is_refused
    };
    results.iter().filter(is_admitted).count()
}

/// Runs the flood. Asserts that it gets only the policy's share of the counters, and that other clients are unaffected.
async fn assert_flood_is_bounded(cluster: &Cluster, count: usize, share: usize) {
    use_existing_clients(cluster, false).await;
    let before: Vec<u64> = cluster.nodes().iter().map(quorate_harness::cluster::Node::resident_bytes).collect();
    let started = std::time::Instant::now();
    let admitted = flood(cluster, count).await;
    let duration = started.elapsed();
    assert_eq!(admitted, (share - EXISTING).min(count), "a policy can have {share} counters");
    let after: Vec<u64> = cluster.nodes().iter().map(quorate_harness::cluster::Node::resident_bytes).collect();

    let mut client = cluster.node(2).client();
    let metrics = client.get("/metrics").await.unwrap().text();
    assert!(metrics.lines().count() < 500 && !metrics.contains("flood-"), "metrics do not grow with clients");
    let refused = increment(&mut client, "flood-one-more").await.expect_status(503);
    assert!(refused.text().contains("has used up its share of counters"), "{}", refused.text());
    use_existing_clients(cluster, true).await;
    for calm in 0..share.min(100) {
        assert_eq!(
            client.increment(&format!("calm-{calm}")).await,
            Outcome::Admitted,
            "other policies have their own share"
        );
    }
    let growth: Vec<u64> = before.iter().zip(&after).map(|(before, after)| after.saturating_sub(*before)).collect();
    let megabytes = |bytes: &[u64]| bytes.iter().map(|bytes| (bytes >> 20).to_string()).collect::<Vec<_>>().join(", ");
    figure(&format!(
        "{count} random clients, a share of {share} counters: {admitted} admitted in {duration:.1?}, memory of the \
         nodes from {} MiB to {} MiB",
        megabytes(&before),
        megabytes(&after)
    ));
    let bound = admitted as u64 * COUNTER_BYTES_MAX + REST_BYTES_MAX;
    assert!(growth.iter().all(|growth| *growth < bound), "memory grew by {} MiB", megabytes(&growth));
}

#[tokio::test(flavor = "multi_thread")]
async fn new_clients_exceed_the_counters_existing_clients_stay_exact() {
    let cluster = start(ClusterBuilder::new(3).set("COUNTERS_MAX", "4000")).await;
    assert_flood_is_bounded(&cluster, if is_nightly() { MILLION } else { 50_000 }, 2000).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; `.ci/run largest` runs it"]
async fn nightly_million_clients_get_counters_memory_stays_bounded() {
    let cluster = start(ClusterBuilder::new(3).set("COUNTERS_MAX", "2000000")).await;
    assert_flood_is_bounded(&cluster, MILLION, MILLION).await;
}
