//! Nodes are killed under load: no admission is lost or charged twice, and decisions continue.

use std::time::{Duration, Instant};

use quorate_harness::certificates::build_encrypted;
use quorate_harness::client::{Outcome, check_body, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Signal, TIMEOUT, documented_duration, eventually, figure, pause, runs};
use quorate_harness::load::{Load, LoadHistory, assert_charged};
use serde_json::{Value, json};
use tokio::task::JoinSet;

const LIMIT: u64 = 5000;
/// The documented time without a decision after the leader's process has ended.
const FAILOVER_MAX: Duration = Duration::from_millis(200);

/// Each request counts for a client of its round, and for one tenant of all rounds.
fn round_policies() -> [Value; 2] {
    let round = policy("round", "round-", &json!([limit("FixedWindow", LIMIT, "24h")]));
    let mut ledger = policy("ledger", "round-", &json!([limit("FixedWindow", 100_000_000, "24h")]));
    ledger["spec"]["match"] = json!([{"key": "tenant", "exact": "all"}]);
    ledger["spec"]["countBy"] = json!(["tenant"]);
    [round, ledger]
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_killed_under_load_decisions_resume_and_no_admission_is_lost() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    for policy in round_policies() {
        cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    }
    let (mut outages, mut admitted, mut unknown) = (vec![], 0, 0);
    let rounds = usize::try_from(runs()).unwrap().max(2);
    for round in 0..rounds {
        let client_id = format!("round-{round}");
        let entries = [("client_id", client_id.as_str()), ("tenant", "all")];
        let load = Load {
            path: "/v1/check".to_owned(),
            body: check_body(&entries, 1),
            connections: 16,
            ..Load::increments(cluster.addresses(), "")
        };
        let leader = cluster.leader().await;
        let running = load.start();
        running.wait_for_admitted(200).await;
        let killed_at = Instant::now();
        cluster.node(leader).kill();
        running.wait_for_denied(200).await;
        let history = running.stop().await;

        outages.push(outage(&history, killed_at));
        let survivor = cluster.node((leader + 1) % 3);
        let after = survivor.client().v1_check(&entries, 0).await.unwrap();
        let used = LIMIT - after.limit("default/round", "only").remaining;
        assert_eq!(used, LIMIT, "requests were denied, so nothing may remain");
        assert_charged(used, history.admitted(), history.unknown());
        admitted += history.admitted();
        unknown += history.unknown();
        cluster.node(leader).start();
        cluster.wait_until_ready().await;
    }
    let entries = [("client_id", "round-none"), ("tenant", "all")];
    let after = cluster.node(0).client().v1_check(&entries, 0).await.unwrap();
    let used = 100_000_000 - after.limit("default/ledger", "only").remaining;
    assert_charged(used, admitted, unknown);

    outages.sort();
    let (worst, median) = (outages[rounds - 1], outages[rounds / 2]);
    figure(&format!(
        "kill -9 of the leader under load, {rounds} times: decisions resume after {median:.2?} (median), {worst:.2?} \
         (worst); {admitted} admitted, {unknown} unknown, {used} used"
    ));
    documented_duration("the median failover", median, FAILOVER_MAX);
    documented_duration("the longest failover", worst, Duration::from_secs(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_leader_killed_with_tls_refused_connections_start_the_election() {
    let cluster = build_encrypted(ClusterBuilder::new(3)).await;
    cluster.start_nodes(..).await;
    let leader = cluster.leader().await;
    let survivors = [1, 2].map(|offset| cluster.node((leader + offset) % 3));
    for node in survivors {
        eventually(TIMEOUT, "the node has the feature level of early elections", async || {
            let level = node.client().metric("quorate_feature_level").await?;
            if level >= 4 { Ok(()) } else { Err(format!("it has level {level}")) }
        })
        .await;
    }
    let killed_at = Instant::now();
    cluster.node(leader).kill();
    assert_eq!(survivors[0].client().increment("a").await, Outcome::Admitted);
    documented_duration("the failover of an idle cluster with TLS", killed_at.elapsed(), FAILOVER_MAX);
    let mut early_elections = 0;
    for node in survivors {
        early_elections += node.client().metric("quorate_raft_early_elections_total").await.unwrap();
    }
    assert_eq!(early_elections, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_paused_under_load_is_replaced_and_the_limit_holds() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    cluster.node(0).admin_client().put_policy(&round_policies()[0]).await.unwrap();
    let leader = cluster.leader().await;
    let running = Load { connections: 16, ..Load::increments(cluster.addresses(), "round-paused") }.start();
    running.wait_for_admitted(200).await;
    cluster.node(leader).signal(Signal::STOP);
    let others: Vec<_> = cluster.nodes().iter().filter(|node| node.name() != cluster.node(leader).name()).collect();
    eventually(TIMEOUT, "another node becomes the leader", async || {
        for node in &others {
            if node.client().stats().await.is_ok_and(|stats| stats["state"] == "Leader") {
                return Ok(());
            }
        }
        Err("no other node is the leader".to_owned())
    })
    .await;
    let decided = || running.admitted() + running.denied();
    let before = running.admitted();
    eventually(TIMEOUT, "requests are decided during the pause", async || {
        if decided() >= before + 200 { Ok(()) } else { Err(format!("{} of {}", decided(), before + 200)) }
    })
    .await;
    cluster.node(leader).signal(Signal::CONT);
    running.wait_for_denied(running.denied() + 200).await;
    let history = running.stop().await;
    assert_charged(LIMIT, history.admitted(), history.unknown());
    for node in cluster.nodes() {
        assert_eq!(node.client().check("round-paused").await.unwrap().remaining_quota, Some(0), "{}", node.name());
    }
}

/// Memory does not grow while there is no leader: a node holds 65,536 checks, and refuses further ones with a reason.
#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_the_queue_limit_are_refused_immediately() {
    const BATCH: usize = 1000;
    let cluster = ClusterBuilder::new(3).exclusive().start().await;
    let quota = policy("all", "", &json!([limit("FixedWindow", 1_000_000, "24h")]));
    cluster.node(0).admin_client().put_policy(&quota).await.unwrap();
    cluster.node(1).kill();
    cluster.node(2).kill();
    let body = json!({ "checks": vec![json!({ "descriptors": [[{ "key": "client_id", "value": "a" }]] }); BATCH] });
    let mut clients = JoinSet::new();
    for _ in 0..100 {
        let (mut client, body) = (cluster.node(0).client(), body.clone());
        clients.spawn(async move { client.post("/v1/check", &body).await.unwrap().expect_status(200).text() });
    }
    let responses = clients.join_all().await;
    let count_of = |words: &str| responses.iter().map(|response| response.matches(words).count()).sum::<usize>();
    let (refused, waited) = (count_of("too many requests are waiting on this node"), count_of("no decision in time"));
    assert_eq!(refused + waited, 100 * BATCH);
    assert!(refused > 0 && waited <= 65_536 + 2 * 4096, "{refused} refused, {waited} waited");
    cluster.node(1).start();
    cluster.node(1).wait_until_ready().await;
    assert!(cluster.node(0).client().v1_check(&[("client_id", "b")], 1).await.unwrap().admitted);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_killed_and_restarted_counters_and_policies_are_kept() {
    let cluster = ClusterBuilder::new(3).start().await;
    let mut admin = cluster.node(0).admin_client();
    let limits = json!([
        {"name": "window", "algorithm": "FixedWindow", "limit": 100, "window": "1h"},
        {"name": "sliding", "algorithm": "SlidingWindow", "limit": 100, "window": "1h"},
        {"name": "bucket", "algorithm": "TokenBucket", "limit": 1, "window": "24h", "burst": 100},
    ]);
    admin.put_policy(&policy("all-kinds", "kept-", &limits)).await.unwrap();
    let entries = [("client_id", "kept-1")];
    let mut client = cluster.node(1).client();
    for _ in 0..37 {
        assert!(client.v1_check(&entries, 1).await.unwrap().admitted);
    }
    // Long enough to notice if the window started again.
    pause(Duration::from_secs(3)).await;
    let policies = client.get("/v1/policies").await.unwrap().text();
    let cluster_id = client.cluster_status().await.unwrap().cluster_id;
    let before = client.v1_check(&entries, 0).await.unwrap();
    let read_at = Instant::now();
    for node in cluster.nodes() {
        node.kill();
    }
    for node in cluster.nodes() {
        node.start();
    }
    cluster.wait_until_ready().await;

    for node in cluster.nodes() {
        let mut client = node.client();
        let after = client.v1_check(&entries, 0).await.unwrap();
        // An outage makes a window longer by the same time.
        let passed = read_at.elapsed().as_secs();
        assert_eq!(after.revision, before.revision);
        assert_eq!(after.limits.len(), 3);
        for (now, then) in after.limits.iter().zip(&before.limits) {
            assert_eq!((now.remaining, now.limit, &now.name), (63, then.limit, &then.name));
            let expected = then.reset_seconds.saturating_sub(passed + 1)..=then.reset_seconds + 1;
            assert!(expected.contains(&now.reset_seconds), "{now:?}, before {then:?}, {passed} s ago");
        }
        assert_eq!(client.get("/v1/policies").await.unwrap().text(), policies);
        assert_eq!(client.cluster_status().await.unwrap().cluster_id, cluster_id);
    }
    // Nothing else was lost either.
    for _ in 0..63 {
        assert!(cluster.node(2).client().v1_check(&entries, 1).await.unwrap().admitted);
    }
    assert!(!cluster.node(2).client().v1_check(&entries, 1).await.unwrap().admitted);
}

/// The time from the kill to the first decision on a request that was sent after it.
fn outage(history: &LoadHistory, killed_at: Instant) -> Duration {
    let after = history.records.iter().filter(|record| record.started >= killed_at && record.is_decided());
    after.map(|record| record.ended).min().expect("requests were decided after the kill") - killed_at
}
