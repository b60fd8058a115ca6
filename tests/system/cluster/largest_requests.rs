//! The largest valid requests and policy sets, and larger ones. All nodes keep running and deciding, and what can never
//! fit is refused with its size and the maximum.

use std::cell::Cell;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use hyper::Method;
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder, checks_durations, eventually, figure, runs};
use quorate_harness::grpc::{self, RateLimitRequest};
use serde_json::{Value, json};

/// The number of concurrent clients.
const CONCURRENT: usize = 40;
const TIMEOUT: Duration = Duration::from_mins(1);

/// A policy for any value of `key`, with this number of limits and names of this length.
fn policy(name: &str, key: &str, limits: usize, characters: usize) -> Value {
    let limits: Vec<_> = (0..limits)
        .map(|index| {
            let name = format!("{index:0characters$}");
            json!({"name": name, "algorithm": "FixedWindow", "limit": 1_000_000, "window": "24h"})
        })
        .collect();
    json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaPolicy",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"match": [{"key": key, "any": true}], "countBy": [key], "limits": limits},
    })
}

/// A policy that is large because each of its overrides repeats all limits.
fn large_policy(name: &str, overrides: usize) -> Value {
    let mut policy = policy(name, name, 16, 58);
    let overrides: Vec<_> = (0..overrides)
        .map(|index| {
            let client = json!([{"key": name, "exact": format!("{index}")}]);
            json!({"match": client, "limits": [{"name": format!("{:058}", 0), "limit": 7}]})
        })
        .collect();
    policy["spec"]["overrides"] = json!(overrides);
    policy
}

fn set(policies: &[Value]) -> Bytes {
    json!({"owner": "api", "policies": policies}).to_string().into()
}

/// A batch of `checks`, each with `descriptors` that have one key.
fn batch(checks: usize, descriptors: usize, hits: i64) -> Bytes {
    let check = |index: usize| {
        let descriptors: Vec<_> =
            (0..descriptors).map(|key| json!([{"key": format!("k{key}"), "value": format!("{index}")}])).collect();
        json!({"descriptors": descriptors, "hits": hits})
    };
    json!({"checks": (0..checks).map(check).collect::<Vec<_>>()}).to_string().into()
}

/// A cluster whose requests match many counters: twelve policies for each of nine keys, each with three limits.
async fn with_many_counters(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.set("DEFAULT_LIMIT", "none").start().await;
    let policies: Vec<_> = (0..12)
        .flat_map(|index| (0..9).map(move |key| policy(&format!("p{index}-{key}"), &format!("k{key}"), 3, 2)))
        .collect();
    let mut admin = cluster.node(0).admin_client().with_timeout(TIMEOUT);
    drop(admin.send(Method::POST, "/v1/policies:apply", set(&policies)).await.unwrap().expect_status(200));
    cluster
}

async fn statuses(clients: Vec<Client>, method: &Method, path: &str, body: &Bytes) -> Vec<(u16, String)> {
    let requests = clients.into_iter().map(|client| async move {
        let mut client = client.with_timeout(TIMEOUT);
        let response = client.send(method.clone(), path, body.clone()).await;
        response.map_or_else(|failure| (0, format!("{failure:?}")), |response| (response.status, response.text()))
    });
    join_all(requests).await
}

/// Asserts that every node runs and decides.
async fn assert_all_decide(cluster: &Cluster) {
    for (index, node) in cluster.nodes().iter().enumerate() {
        assert!(node.is_running(), "node {index} has exited");
        let check = json!({"descriptors": [[{"key": "k0", "value": "still"}]]});
        drop(node.client().with_timeout(TIMEOUT).post("/v1/check", &check).await.unwrap().expect_status(200));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_batches_are_refused_with_the_limit() {
    let cluster = with_many_counters(ClusterBuilder::new(3)).await;
    let body = batch(1000, 9, 1);
    for times in [1, CONCURRENT] {
        let clients = (0..times).map(|index| cluster.node(index % 3).client()).collect();
        for (status, text) in statuses(clients, &Method::POST, "/v1/check", &body).await {
            assert_eq!(status, 413, "{text}");
            assert!(text.contains("at most 1048576 fit"), "{text}");
        }
        assert_all_decide(&cluster).await;
    }
    // None of them was charged.
    let read = json!({"descriptors": [[{"key": "k0", "value": "0"}]], "hits": 0});
    let response = cluster.node(0).client().post("/v1/check", &read).await.unwrap().expect_status(200).json::<Value>();
    let limits = response["limits"].as_array().unwrap();
    assert!(limits.len() == 36 && limits.iter().all(|limit| limit["remaining"] == 1_000_000), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_batch_takes_several_log_entries_and_keeps_its_order() {
    let cluster = with_many_counters(ClusterBuilder::new(1)).await;
    let mut client = cluster.node(0).client().with_timeout(TIMEOUT);
    let applied = async || cluster.node(0).client().stats().await.unwrap()["applied_index"].parse::<u64>().unwrap();
    let check = json!({"descriptors": [[{"key": "k0", "value": "same"}]], "hits": 2000});
    let before = applied().await;
    let answer = client.post("/v1/check", &json!({"checks": vec![check; 600]})).await.unwrap().expect_status(200);
    assert!(applied().await - before >= 8, "other requests would wait for the whole batch");
    let results = answer.json::<Value>()["results"].take();
    let decided = |result: &Value| (result["admitted"].as_bool(), result["limits"][0]["remaining"].as_u64());
    let expected = (1..=600_u64).map(|number| (Some(number <= 500), Some(1_000_000_u64.saturating_sub(2000 * number))));
    assert_eq!(results.as_array().unwrap().iter().map(decided).collect::<Vec<_>>(), expected.collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_batches_are_decided_or_refused_with_a_reason() {
    let cluster = with_many_counters(ClusterBuilder::new(3).exclusive()).await;
    // Just below one mebibyte: 1000 checks that match 36 counters each, and one check that matches all.
    let (largest, all) = (batch(1000, 1, 1), batch(1, 9, 1));
    // Concurrent large batches take turns. Whether one has all its turns before the deadline depends on the speed of the host.
    let in_time = usize::from(checks_durations());
    for (times, body, decided_min) in
        [(1, &largest, 1), (CONCURRENT, &largest, in_time), (CONCURRENT, &all, CONCURRENT)]
    {
        let (started, term) = (Instant::now(), cluster.terms().await);
        let clients = (0..times).map(|index| cluster.node(index % 3).client()).collect();
        let responses = statuses(clients, &Method::POST, "/v1/check", body).await;
        assert_eq!(cluster.terms().await, term, "{times} batches caused an election");
        let decided = responses.iter().filter(|(status, text)| *status == 200 && !text.contains("\"error\"")).count();
        for (status, text) in &responses {
            let is_refused = *status == 503 || (*status == 200 && text.contains("\"error\""));
            assert!(*status == 200 || is_refused, "{status}: {}", text.chars().take(300).collect::<String>());
        }
        assert!(decided >= decided_min, "{decided} of {times} batches were decided");
        figure(&format!(
            "{times} largest batches at the same time: {decided} decided, {:?} in total",
            started.elapsed()
        ));
        assert_all_decide(&cluster).await;
    }
    let entries: Vec<[(String, String); 1]> = (0..9).map(|key| [(format!("k{key}"), "envoy".to_owned())]).collect();
    let descriptors = entries.iter().map(|[(key, value)]| grpc::Descriptor::of(&[(key, value)])).collect();
    let request = RateLimitRequest::of(descriptors);
    for node in cluster.nodes() {
        let mut envoy = grpc::GrpcConnection::open(node.grpc()).await.unwrap();
        assert_eq!(envoy.should_rate_limit(&request).await.codes().len(), 9);
    }
    assert_all_decide(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; `.ci/run largest` runs it"]
async fn nightly_largest_policy_set_takes_effect_at_one_revision_larger_ones_fail() {
    let cluster = ClusterBuilder::new(3).exclusive().set("DEFAULT_LIMIT", "none").start().await;
    let policies: Vec<_> = (0..64).map(|index| large_policy(&format!("large-{index}"), 256)).collect();
    let largest = set(&policies);
    let revision = || async {
        let mut revisions = Vec::new();
        for node in cluster.nodes() {
            revisions.push(node.client().cluster_status().await.unwrap().revision);
        }
        revisions
    };
    let before = revision().await[0];
    let started = Instant::now();
    let mut admin = cluster.node(1).admin_client().with_timeout(TIMEOUT);
    let response = eventually(TIMEOUT, "every member supports a set in pieces", async || {
        let response =
            admin.send(Method::POST, "/v1/policies:apply", largest.clone()).await.map_err(|e| format!("{e:?}"))?;
        if response.status == 200 { Ok(response) } else { Err(response.text()) }
    })
    .await;
    assert_eq!(response.json::<Value>()["revision"], before + 1, "the set must take effect at one revision");
    figure(&format!(
        "64 policies of 256 overrides ({} bytes of JSON) enforced after {:?}",
        largest.len(),
        started.elapsed()
    ));

    let clients = (0..CONCURRENT).map(|index| cluster.node(index % 3).admin_client()).collect();
    let responses = statuses(clients, &Method::POST, "/v1/policies:apply", &largest).await;
    for (status, text) in &responses {
        // 408: on a busy host, reading the body may exceed the time limit.
        assert!([200, 408, 503].contains(status), "{status}: {text}");
    }
    let policies: Vec<_> = (0..200).map(|index| large_policy(&format!("large-{index}"), 256)).collect();
    let refused = admin.send(Method::POST, "/v1/policies:apply", set(&policies)).await.unwrap().expect_status(413);
    assert!(refused.text().contains("at most 33554432 fit"), "{}", refused.text());

    // Replacing the set with its smallest policy must not fail because the policy table has no space for a second copy.
    let smallest = admin.send(Method::POST, "/v1/policies:apply", set(&[policy("last", "k0", 1, 2)])).await.unwrap();
    drop(smallest.expect_status(200));
    assert_all_decide(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_whose_clients_keep_it_busy_stays_the_leader() {
    let cluster = with_many_counters(ClusterBuilder::new(3).exclusive()).await;
    let (leader, terms) = (cluster.node(cluster.leader().await), cluster.terms().await);
    // Each is parsed and matched before it is refused, so only the leader is busy.
    let clients = (0..3 * CONCURRENT).map(|_| leader.client()).collect();
    for (status, text) in statuses(clients, &Method::POST, "/v1/check", &batch(1000, 9, 1)).await {
        assert!([408, 413].contains(&status), "{status}: {text}");
    }
    assert_all_decide(&cluster).await;
    assert_eq!(cluster.terms().await, terms, "heartbeats waited behind the requests");
}

/// The largest requests of one API. Several clients send them, each one body after the other.
struct LargestLoad {
    name: &'static str,
    clients: Vec<Client>,
    method: Method,
    path: String,
    bodies: Vec<Bytes>,
}

impl LargestLoad {
    /// Sends requests until `end`, and longer if none was decided. Counts the responses with a decision or a change, and all others.
    async fn run(self, end: Instant) -> (usize, usize) {
        let (bodies, path, method) = (&self.bodies, &self.path, &self.method);
        let (decided, refused) = (&Cell::new(0), &Cell::new(0));
        let clients = self.clients.into_iter().map(|client| async move {
            let mut client = client.with_timeout(TIMEOUT);
            for body in bodies.iter().cycle() {
                if is_over(end, decided.get()) {
                    break;
                }
                let response = client.send(method.clone(), path, body.clone()).await.expect("a response");
                assert!(
                    response.status < 500 || response.status == 503,
                    "{path}: {} {}",
                    response.status,
                    response.text()
                );
                let is_decided = matches!(response.status, 200 | 429) || response.text().contains("already exists");
                (if is_decided { decided } else { refused }).update(|count| count + 1);
            }
        });
        join_all(clients).await;
        (decided.get(), refused.get())
    }
}

fn is_over(end: Instant, decided: usize) -> bool {
    Instant::now() >= if decided > 0 { end } else { end + TIMEOUT }
}

/// Sends the largest valid message of Envoy until `end`.
async fn send_from_envoys(cluster: &Cluster, count: usize, end: Instant) -> (usize, usize) {
    let value = "v".repeat(256);
    let mut entries: Vec<(String, &str)> = (0..9).map(|key| (format!("k{key}"), value.as_str())).collect();
    entries.extend((9..16).map(|key| (format!("{key:0256}"), value.as_str())));
    let entries: Vec<_> = entries.iter().map(|(key, value)| (key.as_str(), *value)).collect();
    let request = &RateLimitRequest::of(vec![grpc::Descriptor::of(&entries); 16]);
    let requests = (0..count).map(|index| async move {
        let mut envoy = grpc::GrpcConnection::open(cluster.node(index % 3).grpc()).await.unwrap();
        let (mut decided, mut refused) = (0, 0);
        while !is_over(end, decided) {
            match envoy.try_should_rate_limit(request).await {
                Ok(response) => decided += usize::from(response.codes().len() == 16),
                Err(why) => {
                    assert!(why.starts_with("status 14"), "{why}");
                    refused += 1;
                }
            }
        }
        (decided, refused)
    });
    join_all(requests).await.into_iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_requests_on_all_apis_for_a_minute_all_nodes_keep_deciding() {
    let cluster = with_many_counters(ClusterBuilder::new(3).exclusive()).await;
    let data = |count: usize| (0..count).map(|index| cluster.node(index % 3).client()).collect::<Vec<_>>();
    let admin = |count: usize| (0..count).map(|index| cluster.node(index % 3).admin_client()).collect::<Vec<_>>();
    let long = "x".repeat(256);
    let gateway = |client: Client| client.header("x-client-id", long.as_bytes()).header("cookie", &[b'c'; 12 << 10]);
    let entry = |index: usize| json!({"key": format!("{index:0256}"), "value": long});
    let descriptors = vec![(0..16).map(entry).collect::<Vec<_>>(); 16];
    let longest = Bytes::from(json!({"domain": "d".repeat(128), "descriptors": descriptors}).to_string());
    let changed = |overrides| Bytes::from(large_policy("changing", overrides).to_string());
    let other_set = json!({"owner": "files", "policies": [large_policy("others", 256)]}).to_string().into();
    let load =
        |name, clients, method, path: &str, bodies| LargestLoad { name, clients, method, path: path.into(), bodies };
    let loads = [
        load("batches", data(8), Method::POST, "/v1/check", vec![batch(1000, 1, 1), batch(1, 9, 1)]),
        load("long texts", data(4), Method::POST, "/v1/check", vec![longest]),
        load("increments", data(6), Method::POST, &format!("/rate/increment?client_id={long}"), vec![Bytes::new()]),
        load(
            "gateways",
            data(6).into_iter().map(gateway).collect(),
            Method::GET,
            "/v1/authorize?timeout=2s",
            vec![Bytes::new()],
        ),
        load("names", data(2), Method::POST, "/bucket", vec![json!({"name": long}).to_string().into()]),
        load("policies", admin(2), Method::PUT, "/v1/policies/default/changing", vec![changed(255), changed(256)]),
        load("policy sets", admin(2), Method::POST, "/v1/policies:apply", vec![other_set]),
    ];
    // The whole minute with `RUNS=20`.
    let span = Duration::from_secs(3 * runs().clamp(3, 20));
    let end = Instant::now() + span;
    let names: Vec<_> = loads.iter().map(|load| load.name).chain(["Envoys"]).collect();
    let (mut counts, envoy_counts) =
        tokio::join!(join_all(loads.map(|load| load.run(end))), send_from_envoys(&cluster, 10, end));
    counts.push(envoy_counts);
    for (name, (decided, refused)) in names.into_iter().zip(counts) {
        figure(&format!("largest requests on all APIs for {span:?}: {name}: {decided} decided, {refused} refused"));
        assert!(decided > 0, "{name}: no request was decided");
    }
    assert_all_decide(&cluster).await;
}
