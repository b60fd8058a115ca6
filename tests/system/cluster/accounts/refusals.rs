//! What is out of bounds gets a clear refusal, and changes no account.

use hyper::Method;
use quorate_harness::accounts::{ACCOUNTS, ADJUST, EVENTS, account_policy, events, grant, periods, spending};
use quorate_harness::backups::set_counters_max;
use quorate_harness::client::check_body;
use quorate_harness::cluster::ClusterBuilder;
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

use super::{assert_refused, cluster, monthly, open_period, post};

const COST_MAX: u64 = 1_000_000_000_000_000;

/// A cost of 1 in `tokens`, and in further units.
fn units(count: usize) -> Value {
    (1..count).map(|unit| format!("u{unit}")).chain(["tokens".to_owned()]).map(|unit| (unit, 1)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_costs_are_refused_on_every_route_and_charge_nothing() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    let hold = |client, costs: &Value| {
        let mut body = spending(client, costs);
        body["ttl"] = "1h".into();
        body
    };
    let reserved: Value = post(node, "/v1/holds", &hold("a", &json!({"tokens": 7}))).await.expect_status(200).json();
    let settle = format!("/v1/holds/{}/settle", reserved["hold"]["id"].as_str().unwrap());
    let before = periods(&mut node.admin_client(), "").await;
    for (costs, message) in [
        (units(9), "give at most 8"),
        (json!({"tokens": 1, "usd": COST_MAX + 1}), "1000000000000001 is no cost; give a whole number from 0 to"),
        (json!({"tokens": 1, "usd": 1.5}), "1.5 is no cost"),
        (json!({"tokens": 1, "usd": -1}), "-1 is no cost"),
    ] {
        for (path, body) in [
            ("/v1/check", spending("a", &costs)),
            ("/v1/check", json!({"checks": [spending("new", &json!({"usd": 1})), spending("a", &costs)]})),
            ("/v1/report", spending("new", &costs)),
            ("/v1/holds", hold("a", &costs)),
            (&settle, json!({"costs": costs})),
        ] {
            assert_refused(&post(node, path, &body).await, 400, message);
        }
    }
    for (field, value) in [("partial", json!(true)), ("hits", json!(-1))] {
        let mut body = spending("a", &json!({"tokens": 1}));
        body[field] = value;
        assert_refused(&post(node, "/v1/check", &body).await, 400, "costs");
    }
    assert_eq!(periods(&mut node.admin_client(), "").await, before);

    // The bounds themselves are valid.
    let answer: Value = post(node, "/v1/check", &spending("a", &units(8))).await.expect_status(200).json();
    assert_eq!(answer["unusedCosts"], json!(["u1", "u2", "u3", "u4", "u5", "u6", "u7"]));
    post(node, &settle, &json!({"costs": {"tokens": COST_MAX}})).await.expect_status(200);
    assert_eq!(open_period(node, "a", "monthly").await.used, COST_MAX + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn share_is_full_only_new_clients_and_adjustments_are_refused() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    set_counters_max(node, 200).await.unwrap();
    let spend = async |path, client: &str| post(node, path, &spending(client, &json!({"tokens": 1, "usd": 10}))).await;
    let mut clients = 0;
    while spend("/v1/check", &format!("c{clients}")).await.status == 200 {
        clients += 1;
        assert!(clients <= 50, "two accounts of each client do not fit into a share of 100");
    }
    // Adjustments take what is too small for another client.
    let mut grants = 0;
    let refusal = loop {
        match node.admin_client().post(ADJUST, &grant(&format!("pay-{grants}"), "c0", 1)).await.unwrap() {
            response if response.status == 200 && grants < 100 => grants += 1,
            response => break response,
        }
    };
    assert_refused(&refusal, 507, "share of counters; nothing was changed");
    let before = periods(&mut node.admin_client(), "").await;
    assert_eq!((before.len(), open_period(node, "c0", "credit").await.granted), (2 * clients, grants));

    for path in ["/v1/check", "/v1/report"] {
        assert_refused(&spend(path, "new").await, 503, "share of counters");
    }
    let top_up = async || node.admin_client().post(ADJUST, &grant("first", "new", 5)).await.unwrap();
    assert_refused(&top_up().await, 507, "share of counters");
    assert_eq!(periods(&mut node.admin_client(), "").await, before);

    // Even far beyond the share, a client with an account is decided.
    set_counters_max(node, 4).await.unwrap();
    for _ in 0..9 {
        spend("/v1/check", "c1").await.expect_status(200);
    }
    spend("/v1/check", "c1").await.expect_status(429);
    spend("/v1/report", "c1").await.expect_status(200);
    assert_eq!(open_period(node, "c1", "credit").await.used, 110);
    assert_eq!(periods(&mut node.admin_client(), "").await.len(), before.len(), "nothing is evicted");

    set_counters_max(node, 1000).await.unwrap();
    let accepted: Value = top_up().await.expect_status(200).json();
    assert_eq!((&accepted["granted"], &accepted["repeated"]), (&json!(5), &json!(false)), "a refusal uses up no id");
}

#[tokio::test(flavor = "multi_thread")]
async fn id_of_an_adjustment_counts_once_and_for_one_body() {
    let cluster = cluster(3).await;
    let adjust = async |node, body: &Value| cluster.node(node).admin_client().post(ADJUST, body).await.unwrap();
    for (node, is_repeated) in [(0, false), (1, true)] {
        assert_eq!(adjust(node, &grant("pay", "a", 5)).await.json::<Value>()["repeated"], is_repeated);
    }
    for other in [grant("pay", "a", 6), grant("pay", "b", 5)] {
        assert_refused(&adjust(2, &other).await, 409, "another adjustment");
    }
    let forget = format!("{ACCOUNTS}?key.client_id=a");
    assert_eq!(open_period(cluster.node(2), "a", "credit").await.granted, 5);
    let deleted = cluster.node(0).admin_client().send(Method::DELETE, &forget, "".into()).await.unwrap();
    assert_eq!(deleted.json::<Value>(), json!({"deleted": true}));
    let before = json!({"limit": 100, "planLimit": 100, "granted": 0, "used": 0, "reserved": 0});
    assert_eq!(adjust(1, &grant("pay", "a", 5)).await.json::<Value>(), json!({"repeated": true, "before": before}));
    assert_eq!(periods(&mut cluster.node(2).admin_client(), "").await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_have_overtaken_a_cursor_it_gets_410_and_the_oldest_one() {
    let limit = |number| {
        let mut limit = monthly(1);
        limit["name"] = format!("l{number}").into();
        limit.as_object_mut().unwrap().remove("unit");
        limit
    };
    let policy = account_policy(&(0..16).map(limit).collect(), &[10, 20, 30, 40, 50, 60, 70, 80]);
    let cluster = dated_cluster(ClusterBuilder::new(1).under_load(), &[policy]).await;
    let node = cluster.node(0);
    // Each new client causes 128 events with a long name.
    let charge = async |client: usize| {
        post(node, "/v1/check", &check_body(&[("client_id", &format!("{client:0256}"))], 1)).await.expect_status(200);
    };
    let read = async |cursor: &str| node.admin_client().get(&format!("{EVENTS}?limit=1&after={cursor}")).await.unwrap();
    charge(0).await;
    let stale = events(&mut node.admin_client(), "").await.next;
    let mut clients = 1;
    while read(&stale).await.status == 200 {
        assert!(clients * 128 * 256 < 17 << 20, "the names alone take more than the 16 MiB of a namespace");
        charge(clients).await;
        clients += 1;
    }
    let refusal = read(&stale).await;
    assert_refused(&refusal, 410, "too old");
    assert!(clients * 128 * 1024 > 16 << 20, "events were dropped after only {clients} clients");
    let oldest = read(refusal.json::<Value>()["next"].as_str().unwrap()).await.expect_status(200);
    assert_eq!(oldest.text(), read("").await.text());

    let of_other_namespace = node.admin_client().get(&format!("/v1/events/other?after={stale}")).await.unwrap();
    assert_refused(&of_other_namespace, 410, "another namespace");
    assert_refused(&read("12").await, 400, "is no cursor");
}
