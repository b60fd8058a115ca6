//! Replaces nodes of a release one after the other while clients send requests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::{Client, Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, figure, pause, run_command};
use quorate_harness::load::{Load, RunningLoad};
use quorate_harness::overrides::{
    BillingDay, apply_set, date, delete_override, put_override, send_batch, try_put_override, with_limit,
};
use quorate_harness::redis::{Connection, start_cluster};
use serde_json::{Value, json};

mod accounts;
mod bindings;
mod frozen_leader;
mod invoices;
mod level_4_state;
mod level_5_state;
mod level_6_fields;
mod levels;
mod under_load;

const LIMIT: u64 = 10_000_000;
const ALGORITHMS: [&str; 3] = ["FixedWindow", "SlidingWindow", "TokenBucket"];

/// The number of hits that a client has used.
async fn used(client: &mut Client, id: &str) -> u64 {
    LIMIT - client.check(id).await.unwrap().remaining_quota.expect("a limit")
}

/// Requests whose commands version 0.1.0 cannot read.
fn level_2_requests() -> [(&'static str, Value); 3] {
    let descriptors = json!([[{"key": "client_id", "value": "new"}]]);
    [
        ("/v1/locks/l", json!({"owner": "a", "ttl": "1m"})),
        ("/v1/holds", json!({"descriptors": descriptors, "ttl": "1m"})),
        ("/v1/check", json!({"descriptors": descriptors, "id": "once"})),
    ]
}

/// Makes a node write a snapshot, as it does when it is low on disk space. Its next start reads it.
async fn write_snapshot(node: &Node) {
    node.stop().await;
    node.start_and_write_snapshot().await;
}

/// Applies a policy set that needs feature level 2: it is larger than a log entry of version 0.1.0. That keeps the nodes busy
/// for seconds, so the cluster must be [exclusive](ClusterBuilder::exclusive).
async fn apply_large_policy_set(cluster: &Cluster) {
    let overrides: Vec<_> = (0..256)
        .map(|index| {
            let client = json!([{"key": "client_id", "exact": format!("{index}")}]);
            json!({"match": client, "limits": [{"name": "only", "limit": 7}]})
        })
        .collect();
    let large = |at: usize| {
        let mut large = policy(&format!("large-{at}"), &format!("{at}-"), &json!([limit("FixedWindow", 10, "24h")]));
        large["spec"]["overrides"] = json!(overrides);
        large
    };
    let set = json!({"owner": "files", "policies": (0..100).map(large).collect::<Vec<_>>()}).to_string();
    let mut admin = cluster.node(0).admin_client();
    eventually(TIMEOUT, "the large set is applied", async || {
        let response = admin.send(Method::POST, "/v1/policies:apply", set.clone().into()).await;
        match response.map_err(|error| error.to_string())? {
            response if response.status == 200 => Ok(()),
            response => Err(response.text()),
        }
    })
    .await;
}

/// Three nodes of the release from which the test upgrades.
fn old_nodes() -> ClusterBuilder {
    let program = std::env::var_os("RELEASE_BEFORE").expect("tests/upgrade.sh sets RELEASE_BEFORE");
    ClusterBuilder::new(3).under_load().program(Path::new(&program))
}

/// Creates a policy for each algorithm, and starts to send requests for each to all nodes.
async fn start_loads(cluster: &Cluster) -> Vec<(&'static str, RunningLoad)> {
    let mut admin = cluster.node(0).admin_client();
    for algorithm in ALGORITHMS {
        let limits = json!([limit(algorithm, LIMIT, "24h")]);
        admin.put_policy(&policy(&algorithm.to_lowercase(), algorithm, &limits)).await.unwrap();
    }
    let start = |algorithm| {
        let load = Load::increments(cluster.addresses(), algorithm);
        (algorithm, Load { connections: 8, ..load }.paced().start())
    };
    ALGORITHMS.map(start).into()
}

/// Stops the nodes, and checks that their snapshots and logs lead to the same state.
async fn assert_equal_states(cluster: &Cluster) {
    let index = cluster.node(0).client().stats().await.unwrap()["applied_index"].parse::<u64>().unwrap();
    for node in cluster.nodes() {
        eventually(TIMEOUT, "the node has caught up", async || match node.client().stats().await? {
            stats if stats["applied_index"].parse::<u64>().unwrap() >= index => Ok(()),
            stats => Err(format!("{stats:?}")),
        })
        .await;
    }
    cluster.nodes().iter().for_each(Node::kill);
    let hash = |node: &Node, index: u64| {
        let (is_read, text) =
            run_command(&["inspect", node.data_dir().to_str().unwrap(), "--hash-at", &index.to_string()]);
        assert!(is_read, "{text}");
        text
    };
    let hashes: Vec<_> = cluster.nodes().iter().map(|node| hash(node, index)).collect();
    assert!(hashes.iter().all(|other| *other == hashes[0]), "{hashes:?}");
    assert_ne!(hash(cluster.node(0), index - 1), hashes[0]);
    figure(&format!("upgraded: all nodes have the state {} after entry {index}", hashes[0].trim()));
}

/// Stops the loads, and checks on every node that each admitted hit was charged once.
async fn assert_counted_once(cluster: &Cluster, loads: Vec<(&str, RunningLoad)>) {
    for (algorithm, load) in loads {
        let history = load.stop().await;
        let (admitted, unknown) = (history.admitted(), history.unknown());
        figure(&format!("upgraded under load, {algorithm}: {admitted} admitted, {unknown} unknown"));
        assert_eq!(history.count(Outcome::Denied), 0);
        for node in cluster.nodes() {
            let used = used(&mut node.client(), algorithm).await;
            // A token bucket refills during the test.
            let used_min = if algorithm == "TokenBucket" { 0 } else { admitted };
            let errors = history.errors();
            assert!((used_min..=admitted + unknown).contains(&used), "{algorithm}: {used} used; {errors:?}");
        }
    }
}

/// Restarts a node with this version.
async fn upgrade(node: &Node) {
    node.stop().await;
    node.set_program(None);
    node.start();
    node.wait_until_ready().await;
}

fn leased_policy() -> Value {
    let mut leased = policy("leased", "leased", &json!([limit("FixedWindow", LIMIT, "24h")]));
    leased["spec"]["consistency"] = json!("Leased");
    leased
}

/// Sends a request that is safe to repeat until the cluster decides it, and returns the body of its success.
async fn post(node: &Node, path: &str, body: &Value) -> Value {
    let response = eventually(TIMEOUT, path, async || match node.client().post(path, body).await {
        Ok(response) if response.status == 503 => Err(response.text()),
        result => result.map_err(|error| error.to_string()),
    });
    response.await.expect_status(200).json()
}

/// A lock, a reservation of 10 hits, and a check of 3 hits with an idempotency key.
#[derive(Debug, PartialEq)]
struct Claims {
    /// The name of the lock, and the id of the client and of its requests.
    name: String,
    token: u64,
    hold: String,
}

impl Claims {
    /// Acquires the lock and reserves the hits. A repetition must return the same claims, and charge nothing.
    async fn make(node: &Node, name: &str) -> Self {
        let descriptors = json!([[{"key": "client_id", "value": name}]]);
        let lock = post(node, &format!("/v1/locks/{name}"), &json!({"owner": "a", "ttl": "24h", "id": name})).await;
        let reservation = json!({"descriptors": descriptors, "hits": 10, "ttl": "24h", "id": format!("{name}-hold")});
        let hold = post(node, "/v1/holds", &reservation).await["hold"]["id"].as_str().unwrap().to_owned();
        Self { name: name.to_owned(), token: lock["token"].as_u64().unwrap(), hold }
    }

    async fn check_once(&self, node: &Node) {
        let descriptors = json!([[{"key": "client_id", "value": self.name}]]);
        post(node, "/v1/check", &json!({"descriptors": descriptors, "hits": 3, "id": self.name})).await;
    }

    async fn assert_in_force(&self, node: &Node) {
        assert_eq!(Self::make(node, &self.name).await, *self, "on {}", node.name());
        assert_eq!(used(&mut node.client(), &self.name).await, 13, "{} on {}", self.name, node.name());
        let rival = json!({"owner": "b", "ttl": "24h"});
        node.client().post(&format!("/v1/locks/{}", self.name), &rival).await.unwrap().expect_status(409);
    }

    /// Settles the reservation and passes the lock on. Returns the next holder's fencing token.
    async fn end(&self, node: &Node) -> u64 {
        let settled = post(node, &format!("/v1/holds/{}/settle", self.hold), &json!({"hits": 4})).await;
        assert_eq!((&settled["charged"], &settled["refunded"]), (&json!(4), &json!(6)));
        assert_eq!(used(&mut node.client(), &self.name).await, 7);
        let lock = format!("/v1/locks/{}", self.name);
        let release = format!("{lock}?owner=a&token={}", self.token);
        node.client().send(Method::DELETE, &release, Bytes::new()).await.unwrap().expect_status(200);
        post(node, &lock, &json!({"owner": "b", "ttl": "24h"})).await["token"].as_u64().unwrap()
    }
}

/// Sends requests until the node has admitted one from a lease. Returns the number of all that it admitted.
async fn admit_from_leases(node: &Node) -> u64 {
    let load = Load { connections: 2, ..Load::increments(vec![node.data()], "leased") }.start();
    let admitted = async || node.client().metric("quorate_leases_requests_total").await;
    let before = admitted().await.unwrap();
    eventually(TIMEOUT, "the node admits requests from a lease", async || match admitted().await? {
        now if now > before => Ok(()),
        now => Err(format!("it still reports {now}")),
    })
    .await;
    load.stop().await.admitted()
}

/// Locks, reservations, idempotency keys and leases work on old and new members at each step, and survive.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_upgraded_one_by_one_under_load_count_every_hit_once() {
    let cluster = old_nodes().exclusive().start().await;
    let mut admin = cluster.node(0).admin_client();
    admin.put_policy(&policy("claims", "claims", &json!([limit("FixedWindow", LIMIT, "24h")]))).await.unwrap();
    eventually(TIMEOUT, "the feature level allows leases", async || admin.put_policy(&leased_policy()).await).await;
    let loads = start_loads(&cluster).await;
    let (mut all_claims, mut leased) = (Vec::new(), 0);
    for (index, node) in cluster.nodes().iter().enumerate() {
        pause(Duration::from_secs(1)).await;
        let claims = Claims::make(node, &format!("claims-{index}")).await;
        claims.check_once(node).await;
        leased += admit_from_leases(node).await;
        // The first node replays the whole log. The others continue from states that the old release has computed.
        if index > 0 {
            write_snapshot(node).await;
        }
        upgrade(node).await;
        // An idempotency key is kept for a minute, so only this step repeats the check.
        claims.check_once(node).await;
        all_claims.push(claims);
        for node in cluster.nodes() {
            for claims in &all_claims {
                claims.assert_in_force(node).await;
            }
            leased += admit_from_leases(node).await;
        }
    }
    apply_large_policy_set(&cluster).await;
    let mut last_token = all_claims.iter().map(|claims| claims.token).max().unwrap();
    for (claims, node) in all_claims.iter().zip(cluster.nodes().iter().rev()) {
        let token = claims.end(node).await;
        assert!(token > last_token, "fencing token {token} follows {last_token}");
        last_token = token;
    }
    // Leases that were not returned count as used, so there is no exact upper bound.
    eventually(TIMEOUT, "all leases have ended", async || {
        let status: Value = cluster.node(0).client().get("/v1/cluster").await.unwrap().json();
        if status["leases"] == 0 { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    let charged = used(&mut cluster.node(0).client(), "leased").await;
    assert!(charged >= leased, "{leased} hits were admitted with leases, but only {charged} are charged");
    assert_counted_once(&cluster, loads).await;
    assert_equal_states(&cluster).await;
}

/// Policies with each of the fields that need feature level 3.
fn level_3_policies() -> [Value; 7] {
    [
        ("limits", json!([BillingDay::in_days(14).limit(5)])),
        ("match", json!([{"key": "a", "in": ["b"]}])),
        ("match", json!([{"key": "a", "suffix": "b"}])),
        ("match", json!([{"key": "a", "cidr": ["10.0.0.0/8"]}])),
        ("match", json!([{"key": "client_id", "exact": "b"}, {"key": "a", "any": true, "not": true}])),
        ("addresses", json!([{"key": "client_id"}])),
        ("overrides", json!([{"match": [{"key": "client_id", "exact": "new-a"}], "exempt": true}])),
    ]
    .map(|(field, value)| {
        let mut new = policy("new", "new", &json!([limit("FixedWindow", 5, "24h")]));
        new["spec"][field] = value;
        new
    })
}

/// Overrides, calendar windows, the conditions of level 3 and keys work on old and new members at each step, and survive.
#[tokio::test(flavor = "multi_thread")]
async fn since_0_3_overrides_calendars_and_keys_work_at_each_step() {
    let cluster = start_cluster(old_nodes()).await;
    let billing_day = BillingDay::in_days(14);
    let monthly = policy("monthly", "acme", &json!([billing_day.limit(10)]));
    cluster.node(0).admin_client().put_policy(&monthly).await.unwrap();
    assert_eq!(Connection::open(cluster.node(0).redis_address()).await.call("SET expiring 0 EX 86400").await, "+OK");
    let mut hits = 0;
    for (index, upgraded) in cluster.nodes().iter().enumerate() {
        let limit = 100 + index as u64;
        let mut raised = with_limit("monthly", "acme", limit);
        raised["spec"]["expiresAt"] = json!("2500-01-01T00:00:00Z");
        put_override(upgraded, &raised).await;
        if index > 0 {
            write_snapshot(upgraded).await;
        }
        upgrade(upgraded).await;
        cluster.leader().await;
        for node in cluster.nodes() {
            date(node).await;
            hits += 1;
            let descriptors = json!([[{"key": "client_id", "value": "acme"}]]);
            let answer = post(node, "/v1/check", &json!({"descriptors": descriptors, "id": format!("{hits}")})).await;
            assert_eq!(answer["limits"][0]["remaining"], limit - hits, "{answer}");
            assert_eq!(answer["limits"][0]["resetAt"], billing_day.reset_at(), "{answer}");

            let commands = ["INCR plain", "INCR expiring", "TTL plain", "TTL expiring"];
            let replies = Connection::open(node.redis_address()).await.pipeline(&commands).await;
            assert_eq!(replies[..3], [format!(":{hits}"), format!(":{hits}"), ":-1".to_owned()]);
            assert!((80_000..=86_400).contains(&replies[3][1..].parse::<i64>().unwrap()), "{replies:?}");
        }
        for policy in level_3_policies() {
            upgraded.admin_client().put_policy(&policy).await.unwrap();
        }
    }
    assert_equal_states(&cluster).await;
}

/// What needs feature level 3 is refused while a member has version 0.2.0, and works afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn from_0_2_overrides_calendars_and_conditions_wait_for_all_members() {
    let cluster = old_nodes().start().await;
    let (new, old) = (cluster.node(0), cluster.node(2));
    let plain = policy("p", "acme", &json!([limit("FixedWindow", 10, "24h")]));
    let raised = with_limit("p", "acme", 100);
    old.admin_client().put_policy(&plain).await.unwrap();
    assert!(old.client().v1_check(&[("client_id", "acme")], 7).await.unwrap().admitted);
    upgrade(new).await;
    upgrade(cluster.node(1)).await;
    cluster.leader().await;

    apply_set(new, &json!({"policies": [plain], "overrides": []})).await.expect_status(200);
    let set = apply_set(new, &json!({"policies": [plain, raised]})).await;
    assert!(!set.text().contains("the policies of the set are in force"), "{set:?}");
    let batch = send_batch(new, &json!({"put": [raised]})).await;
    for refused in [set, batch, try_put_override(new, &raised).await, delete_override(new, "acme").await] {
        assert!(refused.status == 503 && refused.text().contains("older release"), "{refused:?}");
    }
    for policy in level_3_policies() {
        let refused = new.admin_client().put_policy(&policy).await.unwrap_err();
        assert!(refused.starts_with("503") && refused.contains("older release"), "{policy}: {refused}");
    }
    assert_eq!(try_put_override(old, &raised).await.status, 404);
    assert_eq!(old.client().check("acme").await.unwrap().remaining_quota, Some(3));

    upgrade(old).await;
    date(new).await;
    try_put_override(new, &raised).await.expect_status(200);
    assert_eq!(old.client().check("acme").await.unwrap().remaining_quota, Some(93));
    for policy in level_3_policies() {
        new.admin_client().put_policy(&policy).await.unwrap();
    }
}

/// What needs feature level 2 is refused while a member has version 0.1.0, and works afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn from_0_1_new_features_wait_for_all_members_and_hits_count_once() {
    let cluster = old_nodes().exclusive().start().await;
    let loads = start_loads(&cluster).await;
    for node in cluster.nodes() {
        pause(Duration::from_secs(1)).await;
        if let Some(upgraded) = cluster.nodes().iter().find(|other| other.name() < node.name()) {
            let refused = upgraded.admin_client().put_policy(&leased_policy()).await.unwrap_err();
            assert!(refused.contains("older release"), "{refused}");
            for (path, body) in level_2_requests() {
                let refused = upgraded.client().post(path, &body).await.unwrap().expect_status(503).text();
                assert!(refused.contains("not all members"), "{path}: {refused}");
            }
        } else {
            write_snapshot(node).await;
        }
        upgrade(node).await;
    }
    apply_large_policy_set(&cluster).await;
    for (path, body) in level_2_requests() {
        cluster.node(0).client().post(path, &body).await.unwrap().expect_status(200);
    }
    cluster.node(0).admin_client().put_policy(&leased_policy()).await.unwrap();
    let requests = Load { requests: 10_000, ..Load::increments(cluster.addresses(), "leased") };
    assert_eq!(requests.run().await.admitted(), 10_000);
    assert!(cluster.node(0).client().metric("quorate_leases_requests_total").await.unwrap() > 0);
    pause(Duration::from_secs(1)).await;
    assert_counted_once(&cluster, loads).await;
}
