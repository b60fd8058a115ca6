//! Policies with `consistency: Leased`: nodes admit requests by themselves, and never more than the limit.

use std::time::{Duration, Instant};

use quorate_harness::client::{Client, Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, figure, is_nightly, pause, runs};
use quorate_harness::load::{Load, assert_charged};
use serde_json::{Value, json};

const PLENTY: u64 = 1_000_000_000;

fn leased(name: &str, limits: &Value) -> Value {
    let mut policy = policy(name, name, limits);
    policy["spec"]["consistency"] = json!("Leased");
    policy
}

async fn cluster(policies: &[Value]) -> Cluster {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    for policy in policies {
        cluster.node(0).admin_client().put_policy(policy).await.unwrap();
    }
    cluster
}

/// The number of requests that the nodes have admitted by themselves.
async fn leased_requests(cluster: &Cluster) -> u64 {
    sum(cluster, "quorate_leases_requests_total").await
}

async fn sum(cluster: &Cluster, metric: &str) -> u64 {
    let mut sum = 0;
    for node in cluster.nodes().iter().filter(|node| node.is_running()) {
        sum += node.client().metric(metric).await.unwrap();
    }
    sum
}

/// Waits until all leases are returned, so that exactly these hits are used.
async fn wait_until_used(client: &mut Client, id: &str, limit: u64, used: u64) {
    eventually(TIMEOUT, "all leases are returned", async || {
        let left = client.check(id).await.unwrap().remaining_quota.unwrap();
        if limit - left == used { Ok(()) } else { Err(format!("{} hits are charged, {used} were used", limit - left)) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_admit_exactly_the_limit_together() {
    const LIMIT: u64 = 5000;
    let cluster = cluster(&[leased("hot", &json!([limit("FixedWindow", LIMIT, "24h")]))]).await;
    for run in 0..runs() {
        let before = leased_requests(&cluster).await;
        let client_id = format!("hot{run}");
        let load = Load { requests: 4 * LIMIT, ..Load::increments(cluster.addresses(), &client_id) };
        let history = load.run().await;
        assert_eq!((history.admitted(), history.unknown()), (LIMIT, 0), "{:?}", history.errors());
        let leased = leased_requests(&cluster).await - before;
        figure(&format!("of exactly {LIMIT} admitted requests, nodes admitted {leased} by themselves"));
        assert!(leased > LIMIT / 4, "only {leased} requests were admitted from leases");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unused_hits_of_idle_and_stopped_nodes_are_returned() {
    let cluster = cluster(&[leased("hot", &json!([limit("FixedWindow", PLENTY, "24h")]))]).await;
    let load = |requests| Load { requests, ..Load::increments(cluster.addresses(), "hot") };
    let first = load(20_000).run().await.admitted();
    wait_until_used(&mut cluster.node(0).client(), "hot", PLENTY, first).await;
    let running = load(u64::MAX).start();
    pause(Duration::from_secs(1)).await;
    cluster.node(2).stop().await;
    let history = running.stop().await;
    let used = first + history.admitted();
    let left = eventually(TIMEOUT, "all leases are returned", async || {
        let left = cluster.node(0).client().check("hot").await.unwrap().remaining_quota.unwrap();
        let is_settled = PLENTY - left <= used + history.unknown();
        if is_settled { Ok(left) } else { Err(format!("{} hits are charged, {used} were used", PLENTY - left)) }
    })
    .await;
    assert_charged(PLENTY - left, used, history.unknown());
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_node_costs_its_leases_and_nothing_more_is_admitted() {
    let quota = if is_nightly() { 100_000 } else { 10_000 };
    let cluster = cluster(&[leased("hot", &json!([limit("FixedWindow", quota, "24h")]))]).await;
    let load = Load::increments(cluster.addresses(), "hot").start();
    load.wait_for_admitted(quota / 5).await;
    cluster.node(2).kill();
    let others = vec![cluster.node(0).data(), cluster.node(1).data()];
    let rest = Load { requests: 2 * quota, ..Load::increments(others, "hot") }.run().await;
    let history = load.stop().await;
    let admitted = history.admitted() + rest.admitted();
    figure(&format!("a node was killed: {admitted} of {quota} admitted, {} without an answer", history.unknown()));
    assert!(admitted <= quota, "{admitted} admitted");
    // A node takes at most a sixth of what is left.
    assert!(admitted + history.unknown() >= quota * 2 / 3, "{admitted} admitted");
    assert!(rest.records.iter().any(|record| record.outcome == Outcome::Denied), "the limit was reached");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_admits_by_an_older_policy_once_a_change_is_acknowledged() {
    let cluster = cluster(&[leased("hot", &json!([limit("FixedWindow", PLENTY, "24h")]))]).await;
    let load = Load::increments(cluster.addresses(), "hot").start();
    pause(Duration::from_millis(500)).await;
    let nothing = leased("hot", &json!([limit("FixedWindow", 0, "24h")]));
    cluster.node(1).admin_client().put_policy(&nothing).await.unwrap();
    let acknowledged = Instant::now();
    pause(Duration::from_millis(500)).await;
    let history = load.stop().await;
    let late = history.records.iter().filter(|record| record.started > acknowledged);
    assert!(late.clone().count() > 0);
    assert!(late.clone().all(|record| record.outcome == Outcome::Denied), "admitted after the change");
    assert!(leased_requests(&cluster).await > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_makes_the_whole_limit_available_again() {
    const LIMIT: u64 = 3000;
    let cluster = cluster(&[leased("hot", &json!([limit("FixedWindow", LIMIT, "24h")]))]).await;
    let load = |requests| Load { requests, ..Load::increments(cluster.addresses(), "hot") };
    assert_eq!(load(2000).run().await.admitted(), 2000);
    assert!(leased_requests(&cluster).await > 0);
    // Nodes still hold leases now.
    let reset = cluster.node(1).client().post("/rate/reset?client_id=hot", &Value::Null).await.unwrap();
    assert_eq!(reset.status, 200);
    assert_eq!(load(2 * LIMIT).run().await.admitted(), LIMIT);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_without_quota_causes_no_log_entries() {
    const ROUNDS: u64 = 30;
    let cluster = cluster(&[leased("hot", &json!([limit("FixedWindow", 0, "24h")]))]).await;
    let mut clients: Vec<_> = cluster.nodes().iter().map(Node::client).collect();
    let (started, before) = (Instant::now(), sum(&cluster, "quorate_admission_entries_total").await);
    for _ in 0..ROUNDS {
        for client in &mut clients {
            assert_eq!(client.increment("hot").await, Outcome::Denied);
            // So each node would ask for a lease in each round.
            pause(Duration::from_millis(40)).await;
        }
    }
    let written = sum(&cluster, "quorate_admission_entries_total").await - before;
    // Cluster time advances twice a second.
    let ticks = 2 * (started.elapsed().as_secs() + 1);
    assert!(written < ticks + ROUNDS / 2, "{written} log entries, of which {ticks} may be empty");
}

fn check(client_id: &str, hits: i64) -> Value {
    json!({"descriptors": [[{"key": "client_id", "value": client_id}]], "hits": hits})
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_requests_take_no_quota_in_advance() {
    let cluster = cluster(&[leased("hot", &json!([limit("FixedWindow", 1000, "24h")]))]).await;
    let mut client = cluster.node(0).client();
    for _ in 0..200 {
        assert_eq!(client.post("/v1/check", &check("hot", 1001)).await.unwrap().status, 429);
        assert_eq!(client.check("hot").await.unwrap().remaining_quota, Some(1000));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refunds_succeed_while_new_clients_lease_a_shared_counter() {
    let cluster = &cluster(&[leased("hot", &json!([limit("FixedWindow", PLENTY, "24h")]))]).await;
    let entry = |id: &str| json!([{"key": "client_id", "value": id}]);
    let newcomers = (0..12).map(async |connection| {
        let mut client = cluster.node(connection % 3).client();
        for request in 0..u64::MAX {
            let body = json!({"descriptors": [entry("hot"), entry(&format!("hot{connection}-{}", request / 2))]});
            assert_eq!(client.post("/v1/check", &body).await.unwrap().status, 200);
        }
    });
    let refunds = async {
        for _ in 0..5 {
            eventually(TIMEOUT, "nodes hold leases", async || {
                let held = sum(cluster, "quorate_leases_held").await;
                if held >= 10 { Ok(()) } else { Err(format!("{held} leases")) }
            })
            .await;
            assert_eq!(cluster.node(0).client().post("/v1/check", &check("hot", -1)).await.unwrap().status, 200);
        }
    };
    tokio::select! {
        _ = futures::future::join_all(newcomers) => {}
        () = refunds => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_that_is_too_large_is_refused_even_if_a_lease_covers_its_first_check() {
    let limits = json!([limit("FixedWindow", PLENTY, "24h")]);
    let mut policies: Vec<_> = (0..5).map(|number| policy(&format!("wide{number}"), "wide", &limits)).collect();
    policies.push(leased("hot", &limits));
    let cluster = cluster(&policies).await;
    let mut checks = vec![json!({"descriptors": vec![json!([{"key": "client_id", "value": "wide"}]); 16]}); 1000];
    checks[0] = check("hot", 1);
    let (batch, mut client) = (json!({"checks": checks}), cluster.node(0).client());
    eventually(TIMEOUT, "the node admits from a lease", async || {
        assert_eq!(client.increment("hot").await, Outcome::Admitted);
        if leased_requests(&cluster).await > 0 { Ok(()) } else { Err("none yet".to_owned()) }
    })
    .await;
    let before = leased_requests(&cluster).await;
    assert_eq!(client.post("/v1/check", &batch).await.unwrap().status, 413);
    assert_eq!(leased_requests(&cluster).await, before);
}
