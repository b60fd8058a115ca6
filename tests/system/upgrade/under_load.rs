//! An upgrade while overrides, leases, reservations and locks are all in use. No request is repeated, and none may fail.

use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::{Client, HttpResponse, Outcome, RequestError, check_body, limit, policy};
use quorate_harness::cluster::{TIMEOUT, eventually, figure};
use quorate_harness::load::{Load, Pace, RunningLoad, Workload};
use quorate_harness::overrides::{put_override, with_limit};
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};

use super::levels::wait_for_level;
use super::{LIMIT, assert_equal_states, leased_policy, old_nodes, upgrade, used};

/// The hits that a job uses, of the ten that it reserves.
const JOB_HITS: u64 = 4;

/// Each job takes a lock, reserves hits, settles them and releases the lock. Its record is the error.
struct Jobs;

impl Workload for Jobs {
    type Record = Option<String>;

    async fn send(&self, client: &mut Client, number: u64, _: Instant) -> (Outcome, Option<String>) {
        match job(client, number).await {
            Ok(()) => (Outcome::Admitted, None),
            Err(error) => (Outcome::Failed, Some(error)),
        }
    }
}

async fn job(client: &mut Client, number: u64) -> Result<(), String> {
    let lock = format!("/v1/locks/job-{number}");
    let token = body(client.post(&lock, &json!({"owner": "a", "ttl": "1h"})).await)?["token"].take();
    let mut reservation = check_body(&[("client_id", "jobs")], 10);
    reservation["ttl"] = json!("1h");
    let hold = body(client.post("/v1/holds", &reservation).await)?["hold"]["id"].take();
    let settle = format!("/v1/holds/{}/settle", hold.as_str().unwrap());
    body(client.post(&settle, &json!({"hits": JOB_HITS})).await)?;
    body(client.send(Method::DELETE, &format!("{lock}?owner=a&token={token}"), Bytes::new()).await).map(drop)
}

pub fn body(response: Result<HttpResponse, RequestError>) -> Result<Value, String> {
    let response = response.map_err(|error| error.to_string())?;
    if response.status == 200 { Ok(response.json()) } else { Err(format!("{}: {}", response.status, response.text())) }
}

#[tokio::test(flavor = "multi_thread")]
async fn since_0_3_no_request_fails_and_all_use_is_kept_up_to_the_latest_level() {
    let cluster = old_nodes().set("DRAIN_DELAY", "1s").start().await;
    let (first, mut admin) = (cluster.node(0), cluster.node(0).admin_client());
    let daily = |name: &str, hits| policy(name, name, &json!([limit("FixedWindow", hits, "24h")]));
    // Only their overrides admit the clients `inline` and `object`.
    let mut inline = daily("inline", 0);
    inline["spec"]["overrides"] =
        json!([{"match": [{"key": "client_id", "exact": "inline"}], "limits": [{"name": "only", "limit": LIMIT}]}]);
    for policy in [leased_policy(), inline, daily("object", 0), daily("jobs", LIMIT)] {
        eventually(TIMEOUT, "the feature level allows the policy", async || admin.put_policy(&policy).await).await;
    }
    put_override(first, &with_limit("object", "object", LIMIT)).await;

    let loads = ["inline", "object", "leased"].map(|id| {
        let load = Load { connections: 3, ..Load::increments(cluster.addresses(), id) };
        // A node takes a lease only for a frequent client.
        (id, if id == "leased" { load } else { load.paced() }.start())
    });
    let clients =
        (0..3).map(|first| Client::with_targets(cluster.addresses(), first).with_timeout(Duration::from_secs(10)));
    let jobs = RunningLoad::start(Jobs, clients, Pace::Unlimited);
    let progress = async || {
        for (_, load) in &loads {
            load.wait_for_more_admitted(100).await;
        }
        jobs.wait_for_more_admitted(20).await;
    };
    for node in cluster.nodes() {
        progress().await;
        upgrade(node).await;
    }
    wait_for_level(cluster.nodes(), LATEST).await;
    progress().await;

    let records = jobs.stop().await.records;
    let errors: Vec<_> = records.iter().flatten().collect();
    assert!(errors.is_empty(), "{errors:?}");
    let mut expected = vec![("jobs", records.len() as u64 * JOB_HITS)];
    for (id, load) in loads {
        let history = load.stop().await;
        assert_eq!(history.admitted(), history.records.len() as u64, "{id}: {:?}", history.errors());
        expected.push((id, history.admitted()));
    }
    for node in cluster.nodes() {
        for (id, hits) in &expected {
            let used = used(&mut node.client(), id).await;
            // What nodes still hold in leases counts as used.
            assert!(used == *hits || (*id == "leased" && used > *hits), "{id}: {used} used, {hits} admitted");
        }
    }
    figure(&format!("upgraded to feature level {LATEST} under load: 0 failed, hits {expected:?}"));
    assert_equal_states(&cluster).await;
}
