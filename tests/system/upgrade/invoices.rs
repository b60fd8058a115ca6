//! What 0.4.0 has billed is unchanged by an upgrade under load, and what 0.5.0 adds to accounts waits for all members.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use hyper::Method;
use quorate_harness::accounts::{
    ACCOUNTS, ADJUST, Period, account_policy, credit, periods, until_answered, with_packs,
};
use quorate_harness::client::{Client, HttpResponse, Outcome, check_body};
use quorate_harness::cluster::{Cluster, Node, TIMEOUT, eventually, figure};
use quorate_harness::files::repository_path;
use quorate_harness::grpc::{Descriptor, GrpcConnection, RateLimitRequest};
use quorate_harness::load::{Pace, RunningLoad, Workload};
use quorate_harness::overrides::{BillingDay, apply_set, date, dated_cluster};
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};

use super::levels::wait_for_level;
use super::{assert_equal_states, old_nodes, post, upgrade, write_snapshot};

const ENDED: &str = "endedAfter=2020-01-01T00:00:00Z";
/// The customers of the load. All others are idle during the upgrade.
const BUSY: u64 = 4;
const CREDIT: u64 = 1_000_000;

/// 1000 hits a month, 100,000 for `plan=pro`, and a balance.
fn price_list() -> Value {
    let mut policy = account_policy(&json!([BillingDay::in_days(14).limit(1000), credit(CREDIT)]), &[80, 100]);
    policy["spec"]["overrides"] =
        json!([{"match": [{"key": "plan", "exact": "pro"}], "limits": [{"name": "only", "limit": 100_000}]}]);
    policy
}

/// A report that also costs 3 `usd`.
fn spent(id: &str, client: &str, plan: &str, hits: i64) -> Value {
    let mut report = check_body(&[("client_id", client), ("plan", plan)], hits);
    (report["id"], report["costs"]) = (json!(id), json!({"usd": 3}));
    report
}

fn grant(id: &str, client: &str, name: &str, amount: i64) -> Value {
    json!({"id": id, "client": {"client_id": client}, "name": name, "grant": amount})
}

/// Sends a request that is safe to repeat to the admin port until the cluster answers it with 200. Without a body it is a `GET`.
pub async fn admin(node: &Node, path: &str, body: &Value) -> HttpResponse {
    until_answered(&mut node.admin_client(), path, body).await.0.expect_status(200)
}

/// A month in which 0.5.0 would have counted differently: it would show no overage after the downgrade.
async fn live_a_month(node: &Node, month: &str) {
    let reports =
        [("pro", "pro", 5000), ("downgraded", "pro", 50_000), ("downgraded", "free", 1), ("over", "free", 1200)];
    for (client, plan, hits) in reports {
        post(node, "/v1/report", &spent(&format!("{month}-{client}-{plan}"), client, plan, hits)).await;
    }
    admin(node, ADJUST, &grant(month, "over", "credit", 50)).await;
}

/// Three nodes of 0.4.0 with a month that has ended, and one that is open.
async fn cluster_with_history() -> Cluster {
    let cluster = old_nodes().build().await;
    let (source, clock) = (repository_path("tests/releases/wall_clock.c"), cluster.dir().join("wall_clock.so"));
    let compiled = Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&clock, &source]).arg("-ldl").status();
    assert!(compiled.unwrap().success());
    // The open month began at most 18 days ago.
    let last_month = (SystemTime::now() - Duration::from_hours(25 * 24)).duration_since(UNIX_EPOCH).unwrap();
    for node in cluster.nodes() {
        node.set("LD_PRELOAD", clock.display().to_string());
        node.set("WALL_CLOCK_START", last_month.as_secs().to_string());
    }
    cluster.start_nodes(..).await;
    let first = cluster.node(0);
    date(first).await;
    apply_set(first, &json!({"policies": [price_list()]})).await.expect_status(200);
    live_a_month(first, "last").await;
    // 0.5.0 would not bill more overage than was used.
    admin(first, ADJUST, &grant("chargeback", "over", "only", -5000)).await;

    for node in cluster.nodes() {
        node.kill();
        node.unset("LD_PRELOAD");
    }
    cluster.start_nodes(..).await;
    let overages =
        eventually(TIMEOUT, "the month has ended", async || match periods(&mut first.admin_client(), ENDED).await {
            ended if ended.is_empty() => Err("no period has ended".to_owned()),
            ended => Ok(ended.iter().map(|period| (period.overage, period.is_final)).collect::<Vec<_>>()),
        });
    assert_eq!(overages.await, [(49_001, true), (5200, true), (0, true)]);
    live_a_month(first, "this").await;
    cluster
}

/// What a program of 0.4.0 reads of the idle customers.
#[derive(Debug, PartialEq)]
struct Books {
    periods: Vec<Period>,
    /// Of the ended and of the open periods. The order of lines is not defined.
    csv_lines: [BTreeSet<String>; 2],
}

impl Books {
    async fn read(node: &Node) -> Self {
        let mut all = periods(&mut node.admin_client(), ENDED).await;
        all.extend(periods(&mut node.admin_client(), "").await);
        all.retain(|period| !period.client_id().starts_with("busy"));
        let export = async |query: &str| {
            let csv = admin(node, &format!("{ACCOUNTS}?format=csv&{query}"), &Value::Null).await.text();
            csv.split_inclusive('\n').filter(|line| !line.starts_with("busy")).map(str::to_owned).collect()
        };
        Self { periods: all, csv_lines: [export(ENDED).await, export("").await] }
    }
}

/// Reports one hit, and repeats the report until it is answered. Its record is the number of the customer.
struct Reports;

impl Workload for Reports {
    type Record = u64;

    async fn send(&self, client: &mut Client, number: u64, _: Instant) -> (Outcome, u64) {
        let report = spent(&format!("call-{number}"), &format!("busy-{}", number % BUSY), "pro", 1);
        until_answered(client, "/v1/report", &report).await.0.expect_status(200);
        (Outcome::Admitted, number % BUSY)
    }
}

/// A request with each new field. One without a body is a `GET`.
fn new_requests() -> [(String, Value); 3] {
    let mut with_note = grant("with-note", "busy-0", "only", 1);
    with_note["note"] = json!("goodwill");
    [
        (ADJUST.to_owned(), with_note),
        (ADJUST.to_owned(), grant(&"x".repeat(65), "busy-0", "only", 1)),
        (format!("{ACCOUNTS}?endedBy=2020-01-01T00:00:00Z&complete=true"), Value::Null),
    ]
}

async fn assert_new_fields_wait(upgraded: &Node) {
    for (path, body) in new_requests() {
        eventually(TIMEOUT, "the request is refused because of older members", async || {
            let mut client = upgraded.admin_client();
            let response = if body.is_null() { client.get(&path).await } else { client.post(&path, &body).await };
            let response = response.unwrap().expect_status(503);
            if response.json::<Value>()["code"] == "older_members" { Ok(()) } else { Err(response.text()) }
        })
        .await;
    }
    let ended = admin(upgraded, &format!("{ACCOUNTS}?{ENDED}"), &Value::Null).await;
    assert_eq!((ended.json::<Value>().get("complete"), ended.header("quorate-complete")), (None, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn from_0_4_use_balances_final_periods_and_exports_are_unchanged() {
    let cluster = cluster_with_history().await;
    let (nodes, first) = (cluster.nodes(), cluster.node(0));
    let books = Books::read(first).await;
    assert_eq!((books.periods.len(), books.csv_lines.each_ref().map(BTreeSet::len)), (9, [4, 7]));

    let clients = (0..3).map(|first| Client::with_targets(cluster.addresses(), first));
    let load = RunningLoad::start(Reports, clients, Pace::PerConnection(Duration::from_millis(20)));
    let straddling = spent("straddling", "busy-once", "free", 1);
    for (index, node) in nodes.iter().enumerate() {
        load.wait_for_more_admitted(30).await;
        for (other_index, other) in nodes.iter().enumerate() {
            assert_eq!(Books::read(other).await, books, "on {}", other.name());
            if other_index < index {
                assert_new_fields_wait(other).await;
            }
        }
        // The first node replays the whole log. The others continue from states that the old release has computed.
        if index > 0 {
            write_snapshot(node).await;
        }
        if index == nodes.len() - 1 {
            post(first, "/v1/report", &straddling).await;
        }
        upgrade(node).await;
    }
    wait_for_level(nodes, LATEST).await;
    assert_eq!(post(first, "/v1/report", &straddling).await["repeated"], true, "an id from before counts once");
    load.wait_for_more_admitted(30).await;
    let reported = load.stop().await.records;

    assert_eq!(admin(first, ADJUST, &grant("this", "over", "credit", 50)).await.json::<Value>()["repeated"], true);
    for (path, body) in new_requests() {
        admin(first, &path, &body).await;
    }
    for node in nodes {
        assert_eq!(Books::read(node).await, books, "on {}", node.name());
        for customer in 0..BUSY {
            let count = reported.iter().filter(|other| **other == customer).count() as u64;
            let account = periods(&mut node.admin_client(), &format!("key.client_id=busy-{customer}")).await;
            let figures: Vec<_> = account.iter().map(|period| (period.limit, period.used)).collect();
            assert_eq!(figures, [(CREDIT, 3 * count), (100_000, count)], "busy-{customer} on {}", node.name());
        }
    }
    let ended: Value = admin(first, &format!("{ACCOUNTS}?{ENDED}"), &Value::Null).await.json();
    for period in ended["periods"].as_array().unwrap() {
        assert_eq!((&period["planLimit"], period.get("keys"), period.get("soft")), (&period["limit"], None, None));
    }
    figure(&format!("upgraded with accounts under load: {} reports, each billed once", reported.len()));
    assert_equal_states(&cluster).await;
}

/// A time that counts as now.
pub const FUTURE: &str = "2999-01-01T00:00:00Z";

/// A request with each of `overflowTo`, `grace`, `refund` and `time`.
fn credit_and_time_requests() -> [(Method, &'static str, Value); 5] {
    let month = BillingDay::in_days(14).limit(1000);
    let (mut with_grace, mut overflowing) = (price_list(), account_policy(&with_packs(month, 0), &[]));
    with_grace["spec"]["accounts"]["grace"] = json!("1h");
    (overflowing["metadata"]["name"], overflowing["spec"]["domain"]) = (json!("new"), json!("new"));
    let (mut report, mut timed_grant) = (spent("timed", "a", "free", 7), grant("timed", "a", "only", 1));
    (report["time"], timed_grant["time"]) = (json!(FUTURE), json!(FUTURE));
    [
        (Method::PUT, "/v1/policies/default/new", overflowing),
        (Method::PUT, "/v1/policies/default/p", with_grace),
        (Method::POST, ADJUST, json!({"id": "refund", "client": {"client_id": "a"}, "name": "only", "refund": 30})),
        (Method::POST, ADJUST, timed_grant),
        (Method::POST, "/v1/report", report),
    ]
}

async fn send(node: &Node, (method, path, body): &(Method, &str, Value)) -> HttpResponse {
    let mut client = if *path == "/v1/report" { node.client() } else { node.admin_client() };
    client.send(method.clone(), path, body.to_string().into()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn from_0_4_credit_refunds_and_times_wait_for_all_members() {
    let cluster = dated_cluster(old_nodes(), &[]).await;
    let (new, old, requests) = (cluster.node(0), cluster.node(2), credit_and_time_requests());
    old.admin_client().put_policy(&price_list()).await.unwrap();
    post(old, "/v1/report", &spent("first", "a", "free", 100)).await;
    let read = async || {
        let policies: Value = admin(old, "/v1/policies", &Value::Null).await.json();
        (policies, periods(&mut old.admin_client(), "").await)
    };
    let before = read().await;
    for node in &cluster.nodes()[..2] {
        upgrade(node).await;
    }
    for request in &requests {
        eventually(TIMEOUT, "the request is refused because of older members", async || {
            let response = send(new, request).await.expect_status(503);
            if response.json::<Value>()["code"] == "older_members" { Ok(()) } else { Err(response.text()) }
        })
        .await;
        let refused = send(old, request).await;
        assert!(refused.status == 400 && refused.text().contains("not a known field"), "{request:?}: {refused:?}");
    }
    let report = Descriptor::of(&[("client_id", "a"), ("quorate.report", "true"), ("quorate.time", FUTURE)]).hits(2);
    let mut envoy = GrpcConnection::open(new.grpc()).await.unwrap();
    let refused = envoy.try_should_rate_limit(&RateLimitRequest::of(vec![report])).await.unwrap_err();
    assert!(refused.starts_with("status 14") && refused.contains("older"), "{refused}");
    assert_eq!(read().await, before);

    upgrade(old).await;
    wait_for_level(cluster.nodes(), LATEST).await;
    date(old).await;
    for request in &requests {
        send(old, request).await.expect_status(200);
    }
    let month = &periods(&mut new.admin_client(), "key.client_id=a&name=only").await[0];
    assert_eq!((month.used, month.granted), (100 - 30 + 7, 1));
    assert_equal_states(&cluster).await;
}
