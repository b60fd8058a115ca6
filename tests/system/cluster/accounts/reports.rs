//! A report is billed once, or its sender learns that it was not.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use quorate_harness::accounts::{spending, until_answered};
use quorate_harness::backups::set_counters_max;
use quorate_harness::client::{Client, check_body, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, is_nightly, pause};
use quorate_harness::overrides::{BillingDay, apply_set, dated_cluster, exemption, put_override};
use serde_json::{Value, json};

use super::{cluster, metric_sum, open_period, post, tokens_and_credit, with_id};

const SENDERS: usize = 6;

/// `recorded`, `repeated` and `reason` of the answer.
async fn report(node: &Node, body: &Value) -> Value {
    let answer: Value = post(node, "/v1/report", body).await.expect_status(200).json();
    json!([answer["recorded"], answer["repeated"], answer["reason"]])
}

fn tokens(client: &str, id: &str) -> Value {
    with_id(spending(client, &json!({"tokens": 100})), id)
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_is_pruned_the_sender_learns_it_and_can_report_again() {
    let cluster = cluster(1).await;
    let node = cluster.node(0);
    assert_eq!(report(node, &tokens("a", "first")).await, json!([true, false, null]));

    apply_set(node, &json!({"policies": []})).await.expect_status(200);
    for body in [tokens("a", "second"), spending("a", &json!({"tokens": 100}))] {
        assert_eq!(report(node, &body).await, json!([false, false, "no_policy"]));
    }
    apply_set(node, &json!({"policies": [tokens_and_credit()]})).await.expect_status(200);
    assert_eq!(report(node, &tokens("a", "second")).await, json!([true, false, null]));
    assert_eq!(report(node, &tokens("a", "first")).await, json!([true, true, null]));
    assert_eq!(open_period(node, "a", "monthly").await.used, 200);

    put_override(node, &exemption("p", "own")).await;
    assert_eq!(report(node, &tokens("own", "third")).await, json!([false, false, "exempt"]));
    assert_eq!(report(node, &spending("a", &json!({"token": 1}))).await, json!([false, false, "no_limit"]));
    for (reason, count) in [("no_policy", 2), ("exempt", 1), ("no_limit", 1)] {
        let metric = format!(r#"quorate_unrecorded_reports_total{{door="http",reason="{reason}"}}"#);
        assert_eq!(node.client().metric(&metric).await, Ok(count), "{reason}");
    }
}

/// A `Shadow` policy that counts by `user`.
fn shadow(name: &str, limit: &Value) -> Value {
    let mut shadow = policy(name, "", &json!([limit]));
    let spec = &mut shadow["spec"];
    (spec["match"], spec["countBy"]) = (json!([{"key": "user", "any": true}]), json!(["user"]));
    spec["enforcement"] = "Shadow".into();
    shadow
}

#[tokio::test(flavor = "multi_thread")]
async fn shares_of_shadow_policies_are_full_an_account_still_reports() {
    const COUNTERS_MAX: u64 = 100;
    let mut with_accounts = shadow("with-accounts", &BillingDay::in_days(14).limit(1000));
    with_accounts["spec"]["accounts"] = json!({});
    let policies = [tokens_and_credit(), with_accounts, shadow("plain", &limit("FixedWindow", 1000, "24h"))];
    let cluster = dated_cluster(ClusterBuilder::new(1), &policies).await;
    let node = cluster.node(0);
    set_counters_max(node, COUNTERS_MAX).await.unwrap();
    report(node, &tokens("a", "first")).await;
    let mut client = node.client();
    for user in 0..COUNTERS_MAX {
        assert!(client.v1_check(&[("user", &user.to_string())], 1).await.unwrap().admitted);
    }
    let counters = client.metric("quorate_counters").await.unwrap();

    let mut spent = check_body(&[("client_id", "a"), ("user", "new")], 1);
    spent["costs"] = json!({"tokens": 100});
    let once = with_id(spent.clone(), "second");
    for (body, is_repeated) in [(&spent, false), (&once, false), (&once, true)] {
        assert_eq!(report(node, body).await, json!([true, is_repeated, null]));
    }
    assert_eq!(open_period(node, "a", "monthly").await.used, 300);
    assert_eq!(
        client.metric("quorate_counters").await,
        Ok(counters),
        "the full policies have not counted the new user"
    );
}

/// Sends a report to any node until one answers, and returns whether its id had counted already.
async fn insist(client: &mut Client, sender: usize, number: u64) -> bool {
    let body = tokens(&format!("customer-{sender}"), &format!("call-{sender}-{number}"));
    let answer: Value = until_answered(client, "/v1/report", &body).await.0.expect_status(200).json();
    assert_eq!(answer["recorded"], true);
    answer["repeated"] == true
}

/// Reports while the leader is killed. Returns how many reports each sender has made.
async fn report_during_failover(cluster: &Cluster) -> Vec<u64> {
    let (answered, is_over) = (Cell::new(0), Cell::new(false));
    let send = async |sender: usize| {
        let (mut client, mut sent) = (Client::with_targets(cluster.addresses(), sender), 0);
        while !is_over.get() {
            insist(&mut client, sender, sent).await;
            sent += 1;
            answered.set(answered.get() + 1);
        }
        sent
    };
    let wait_for_answers = async || {
        let goal = answered.get() + 50;
        let has_enough = async || if answered.get() >= goal { Ok(()) } else { Err(format!("{answered:?} of {goal}")) };
        eventually(TIMEOUT, "reports are answered", has_enough).await;
    };
    let fail = async {
        wait_for_answers().await;
        cluster.node(cluster.leader().await).kill();
        wait_for_answers().await;
        is_over.set(true);
    };
    tokio::join!(join_all((0..SENDERS).map(send)), fail).0
}

/// With `NIGHTLY=1` the reports are repeated after the minute for which other ids are kept.
#[tokio::test(flavor = "multi_thread")]
async fn ids_count_once_across_a_failover_and_a_start_from_snapshots() {
    let cluster = dated_cluster(ClusterBuilder::new(3).under_load(), &[tokens_and_credit()]).await;
    let sent = report_during_failover(&cluster).await;
    // The node that was killed replays its log.
    for node in cluster.nodes().iter().filter(|node| node.is_running()).collect::<Vec<_>>() {
        node.kill();
        node.start_and_write_snapshot().await;
        node.kill();
    }
    cluster.start_nodes(..).await;
    if is_nightly() {
        pause(Duration::from_secs(70)).await;
    }

    let repeat = async |(sender, count): (usize, &u64)| {
        let mut client = Client::with_targets(cluster.addresses(), sender + 1);
        for number in 0..*count {
            assert!(insist(&mut client, sender, number).await, "report {number} of sender {sender} counted again");
        }
    };
    join_all(sent.iter().enumerate().map(repeat)).await;
    let total: u64 = sent.iter().sum();
    // A report whose answer came too late was repeated once more.
    assert!(metric_sum(&cluster, "quorate_repeated_reports_total").await >= total);
    for node in cluster.nodes() {
        for (sender, count) in sent.iter().enumerate() {
            assert_eq!(open_period(node, &format!("customer-{sender}"), "monthly").await.used, 100 * count);
        }
        assert_eq!(node.client().metric(r#"quorate_report_ids{domain="default"}"#).await, Ok(total));
        assert_eq!(node.client().metric("quorate_holds").await, Ok(0), "the ids take no room from reservations");
    }
}
