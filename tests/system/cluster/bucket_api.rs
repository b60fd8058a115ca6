//! Regression tests for the externally visible bugs of "Distributed Lock and Rate Limiting API", whose `/bucket` API
//! this one keeps. They also verify that its names work across nodes and restarts. tests/COMPLAINTS.md lists all of the
//! bugs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::{Client, HttpResponse};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, figure};
use quorate_harness::load::{count, statuses};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::task::JoinSet;

async fn post_bucket(client: &mut Client, name: &str) -> HttpResponse {
    client.post("/bucket", &json!({ "name": name })).await.unwrap()
}

async fn create_bucket(node: &Node, name: &str) -> String {
    post_bucket(&mut node.client(), name).await.expect_status(201).json::<Value>()["id"].as_str().unwrap().to_owned()
}

fn client_of(node: &Node, id: &str) -> Client {
    node.client().header("x-api-id", id.as_bytes())
}

/// Replaces the built-in policy by one with this limit.
async fn put_policy(cluster: &Cluster, hits: u64, window: &str) {
    let policy = json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaPolicy",
        "metadata": { "name": "bucket", "namespace": "quorate" },
        "spec": {
            "domain": "bucket",
            "countBy": ["api_id"],
            "limits": [{ "name": "default", "algorithm": "FixedWindow", "limit": hits, "window": window }],
        },
    });
    cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
}

/// That project checked whether a name existed and then wrote it, without a lock around both.
#[tokio::test(flavor = "multi_thread")]
async fn name_requested_by_many_clients_is_created_once() {
    const NAMES: usize = 20;
    const CLIENTS: usize = 12;
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        let mut client = cluster.node(number % 3).client();
        clients.spawn(async move {
            let mut responses = vec![];
            for name in 0..NAMES {
                let name = format!("name-{name}");
                let response = post_bucket(&mut client, &name).await;
                if response.status != 201 {
                    let taken = json!({ "error": format!("bucket already exists: {name}"), "code": "name_taken" });
                    assert_eq!((response.status, response.json::<Value>()), (400, taken));
                }
                responses.push(
                    (response.status == 201).then(|| response.json::<Value>()["id"].as_str().unwrap().to_owned()),
                );
            }
            responses
        });
    }
    let responses = clients.join_all().await;
    let mut ids = BTreeSet::new();
    for name in 0..NAMES {
        let created: Vec<_> = responses.iter().filter_map(|responses| responses[name].clone()).collect();
        assert_eq!(created.len(), 1, "name-{name} was created more than once: {created:?}");
        ids.extend(created);
    }
    assert_eq!(ids.len(), NAMES, "each name has its own id");
    figure(&format!(
        "{NAMES} names, each requested by {CLIENTS} concurrent clients over three nodes: each created once"
    ));
}

/// Its lock was shared by all requests of a process, so it excluded none of them.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_requests_of_one_bucket_admit_exactly_the_limit() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let one = create_bucket(cluster.node(0), "through one").await;
    let received = statuses((0..8).map(|_| client_of(cluster.node(0), &one)).collect(), "/example", 25).await;
    assert_eq!((count(&received, 200), count(&received, 429)), (100, 100), "{received:?}");
    let all = create_bucket(cluster.node(1), "through all").await;
    let received =
        statuses((0..9).map(|number| client_of(cluster.node(number % 3), &all)).collect(), "/example", 25).await;
    assert_eq!((count(&received, 200), count(&received, 429)), (100, 125), "{received:?}");
}

/// It continued when it could not get the lock, and its counts became arbitrary.
#[tokio::test(flavor = "multi_thread")]
async fn bucket_requests_without_a_quorum_are_unavailable() {
    let cluster = ClusterBuilder::new(3).start().await;
    let id = create_bucket(cluster.node(0), "x").await;
    cluster.node(1).kill();
    cluster.node(2).kill();
    let response = client_of(cluster.node(0), &id).get("/example").await.unwrap();
    assert_eq!((response.status, response.header("x-ratelimit-decision")), (503, "unavailable"), "{response:?}");
    let response = post_bucket(&mut cluster.node(0).client(), "y").await;
    assert_eq!(response.status, 503, "{response:?}");
    assert!(response.text().contains("may have been created: GET /v1/buckets"), "{response:?}");
    // Only a leader knows that an id is not registered.
    let unregistered =
        client_of(cluster.node(0), "00000000-0000-4000-8000-000000000000").get("/example").await.unwrap();
    assert_eq!(unregistered.status, 503, "{unregistered:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn example_without_a_quorum_answers_by_each_policys_on_unavailable() {
    let cluster = ClusterBuilder::new(3).start().await;
    let node = cluster.node(0);
    let (open, shut) = (create_bucket(node, "open").await, create_bucket(node, "shut").await);
    let policy = json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaPolicy",
        "metadata": { "name": "open" },
        "spec": {
            "domain": "bucket",
            "match": [{ "key": "api_id", "exact": open }],
            "countBy": ["api_id"],
            "limits": [{ "name": "only", "algorithm": "FixedWindow", "limit": 5, "window": "1h" }],
            "onUnavailable": "Allow",
        },
    });
    node.admin_client().put_policy(&policy).await.unwrap();
    // This response shows that the node has applied the policy.
    assert!(client_of(node, &open).get("/example").await.unwrap().header("ratelimit").contains("open/only"));
    cluster.node(1).kill();
    cluster.node(2).kill();
    let (mut allowed, mut denied) = (client_of(node, &open), client_of(node, &shut));
    let (allowed, denied) = tokio::join!(allowed.get("/example"), denied.get("/example"));
    let (allowed, denied) = (allowed.unwrap(), denied.unwrap());
    assert_eq!((allowed.status, allowed.header("x-ratelimit-decision")), (200, "allow-unavailable"));
    assert_eq!(allowed.text(), r#"{"message":"Hello World"}"#);
    assert_eq!((denied.status, denied.header("x-ratelimit-decision")), (503, "unavailable"));
    assert_eq!(
        denied.text(),
        r#"{"error":"no decision in time; the cluster may be without a leader","code":"deadline_exceeded"}"#
    );
    let metrics = node.client().get("/metrics").await.unwrap().text();
    for response in ["allowed", "denied"] {
        let line = format!(r#"quorate_unavailable_total{{answer="{response}",door="bucket"}} 1"#);
        assert!(metrics.contains(&line), "{line}");
    }
}

/// It did not store what it computed for a denied request, so a window that had ended remained in use. Here a denial
/// changes nothing: the window ends at the same time as without it.
#[tokio::test(flavor = "multi_thread")]
async fn denied_bucket_requests_do_not_move_the_end_of_the_window() {
    let cluster = ClusterBuilder::new(3).start().await;
    put_policy(&cluster, 2, "3s").await;
    let id = create_bucket(cluster.node(0), "x").await;
    let mut client = client_of(cluster.node(1), &id);
    let started = Instant::now();
    let mut denials = 0;
    for used in [0, 1] {
        for _ in used..2 {
            assert_eq!(client.get("/example").await.unwrap().status, 200);
        }
        let mut wait = u64::MAX;
        eventually(TIMEOUT, "the window ends", async || {
            let response = client.get("/example").await.unwrap();
            if response.status == 200 {
                return Ok(());
            }
            denials += 1;
            assert_eq!(response.header("ratelimit").split(';').nth(1), Some("r=0"), "{response:?}");
            let retry_after = response.header("retry-after").parse().unwrap();
            assert!(retry_after <= wait, "{retry_after} s after {wait} s: a denial moved the end of the window");
            wait = retry_after;
            Err("denied".to_owned())
        })
        .await;
    }
    assert!(denials > 0);
    assert!(started.elapsed() >= Duration::from_secs(6), "two windows of 3 s took {:?}", started.elapsed());
}

/// It kept every client forever. Here a counter expires soon after its window, and a name can be deleted.
#[tokio::test(flavor = "multi_thread")]
async fn bucket_counters_expire_and_names_can_be_deleted() {
    let cluster = ClusterBuilder::new(3).start().await;
    put_policy(&cluster, 100, "1s").await;
    let node = cluster.node(0);
    for number in 0..20 {
        let id = create_bucket(node, &format!("client-{number}")).await;
        assert_eq!(client_of(node, &id).get("/example").await.unwrap().status, 200);
    }
    eventually(TIMEOUT, "the counters expire", async || match node.client().metric("quorate_counters").await? {
        0 => Ok(()),
        remaining => Err(format!("{remaining} counters")),
    })
    .await;
    let id = create_bucket(node, "one more").await;
    let deleted = node.admin_client().send(Method::DELETE, "/v1/buckets/one%20more", Bytes::new()).await.unwrap();
    assert_eq!(deleted.status, 200, "{deleted:?}");
    for node in cluster.nodes() {
        eventually(TIMEOUT, "the id is unknown", async || {
            let status = client_of(node, &id).get("/example").await.unwrap().status;
            if status == 404 { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }
    assert_ne!(create_bucket(cluster.node(2), "one more").await, id);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_bucket_id_is_known_to_all_nodes_immediately() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    for round in 0..60 {
        let id = create_bucket(cluster.node(round % 3), &format!("client-{round}")).await;
        for other in [1, 2] {
            let response = client_of(cluster.node((round + other) % 3), &id).get("/example").await.unwrap();
            assert_eq!(response.status, 200, "round {round}: {response:?}");
        }
    }
    // A node that has not applied a registration yet must not report that the name does not exist. This one is paused
    // during the registration.
    let leader = cluster.leader().await;
    let paused = cluster.node((leader + 1) % 3);
    paused.signal(Signal::STOP);
    let id = create_bucket(cluster.node(leader), "created during the pause").await;
    paused.signal(Signal::CONT);
    let response = client_of(paused, &id).get("/example").await.unwrap();
    assert_eq!(response.status, 200, "{response:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_limit_reached_returns_507_until_a_name_is_deleted() {
    const NAMES: usize = 10_000;
    let cluster = ClusterBuilder::new(1).under_load().start().await;
    let node = cluster.node(0);
    let next = Arc::new(AtomicUsize::new(0));
    let mut clients = JoinSet::new();
    for _ in 0..64 {
        let (mut client, next) = (node.client(), Arc::clone(&next));
        clients.spawn(async move {
            loop {
                match next.fetch_add(1, Ordering::Relaxed) {
                    number @ ..NAMES => {
                        drop(post_bucket(&mut client, &format!("client-{number}")).await.expect_status(201));
                    }
                    _ => return,
                }
            }
        });
    }
    clients.join_all().await;
    let mut client = node.client();
    let refused = post_bucket(&mut client, "late").await;
    let documented = format!("| 507 | `{}` |", refused.json::<Value>()["error"].as_str().unwrap());
    let page = include_str!("../../../api/reference/routes/buckets.yaml");
    assert!(refused.status == 507 && page.contains(&documented), "{} {documented}", refused.status);
    assert_eq!(
        post_bucket(&mut client, "client-7").await.status,
        400,
        "an existing name is reported even if the limit is reached"
    );
    let deleted = node.admin_client().send(Method::DELETE, "/v1/buckets/client-7", Bytes::new()).await.unwrap();
    assert_eq!(deleted.status, 200, "{deleted:?}");
    let id = create_bucket(node, "late").await;
    assert_eq!(client_of(node, &id).get("/example").await.unwrap().status, 200);
    assert_eq!(post_bucket(&mut client, "later").await.status, 507);
}

#[tokio::test(flavor = "multi_thread")]
async fn buckets_and_their_usage_survive_a_restart_of_all_nodes() {
    let cluster = ClusterBuilder::new(3).start().await;
    let (first, second) =
        (create_bucket(cluster.node(0), "first").await, create_bucket(cluster.node(1), "second").await);
    put_policy(&cluster, 5, "1h").await;
    for _ in 0..3 {
        assert_eq!(client_of(cluster.node(2), &first).get("/example").await.unwrap().status, 200);
    }
    cluster.nodes().iter().for_each(Node::kill);
    cluster.nodes().iter().for_each(Node::start);
    cluster.wait_until_ready().await;
    let list = json!({ "buckets": [{ "name": "first", "id": first }, { "name": "second", "id": second }] });
    for node in cluster.nodes() {
        assert_eq!(node.admin_client().get("/v1/buckets").await.unwrap().json::<Value>(), list, "{}", node.name());
        assert_eq!(post_bucket(&mut node.client(), "first").await.status, 400);
    }
    let received = statuses(vec![client_of(cluster.node(0), &first)], "/example", 3).await;
    assert_eq!(received, [200, 200, 429]);
}
