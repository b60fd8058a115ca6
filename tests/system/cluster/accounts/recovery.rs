//! Balances and periods outlive a restore, and the deletion of their policy.

use quorate_harness::accounts::{
    ACCOUNTS, ADJUST, EVENTS, Period, account_policy, credit, events, grant, periods, spending, until_answered,
};
use quorate_harness::backups::Invocation;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use serde_json::{Value, json};

use super::dates::{ENDED, FIRST_DAY_ENDS, SECOND_DAY_ENDS, ShiftedCluster, daily};
use super::{assert_refused, open_period, post};
use crate::backup_clocks::restore;
use crate::backups::wipe;

const CUSTOMERS: u64 = 50;

fn policy() -> Value {
    account_policy(&json!([daily(40), credit(100)]), &[100])
}

async fn report(node: &Node, id: &str, customer: u64, amount: u64) {
    let mut body = spending(&format!("c{customer:02}"), &json!({"tokens": amount, "usd": amount}));
    body["id"] = format!("{id}-{customer}").into();
    until_answered(&mut node.client(), "/v1/report", &body).await.0.expect_status(200);
}

async fn top_up(node: &Node, customer: u64) -> Value {
    let body = grant(&format!("pay-{customer}"), &format!("c{customer:02}"), 1000 + customer.cast_signed());
    until_answered(&mut node.admin_client(), ADJUST, &body).await.0.expect_status(200).json()
}

/// Customer `n` has a grant of `1000 + n`, and has used `n` on the first day and `2n` on the second. `c07` has also reserved 30.
/// Returns the path that settles this.
async fn two_days() -> (ShiftedCluster, String) {
    let shifted = ShiftedCluster::start(ClusterBuilder::new(3), &policy()).await;
    let node = shifted.cluster.node(0);
    for customer in 1..=CUSTOMERS {
        top_up(node, customer).await;
        report(node, "first", customer, customer).await;
    }
    shifted.restart_all_at(3600).await;
    for customer in 1..=CUSTOMERS {
        report(node, "second", customer, 2 * customer).await;
    }
    let mut hold = spending("c07", &json!({"tokens": 30, "usd": 30}));
    hold["ttl"] = "1h".into();
    let answer: Value = post(node, "/v1/holds", &hold).await.expect_status(200).json();
    let settle = format!("/v1/holds/{}/settle", answer["hold"]["id"].as_str().unwrap());
    (shifted, settle)
}

/// Asserts that every node has the accounts of [`two_days`], and returns them.
async fn assert_whole(cluster: &Cluster) -> Vec<Period> {
    let expected = (1..=CUSTOMERS).flat_map(|n| {
        let (name, reserved) = (format!("c{n:02}"), if n == 7 { 30 } else { 0 });
        [
            (name.clone(), None, 1000 + n.cast_signed(), 3 * n, reserved, false),
            (name.clone(), Some(FIRST_DAY_ENDS), 0, n, 0, true),
            (name, Some(SECOND_DAY_ENDS), 0, 2 * n, reserved, false),
        ]
    });
    let (expected, mut all): (Vec<_>, _) = (expected.collect(), Vec::new());
    for node in cluster.nodes() {
        all = [periods(&mut node.admin_client(), "").await, periods(&mut node.admin_client(), ENDED).await].concat();
        all.sort();
        let found = all
            .iter()
            .map(|it| (it.client_id().to_owned(), it.end.as_deref(), it.granted, it.used, it.reserved, it.is_final));
        assert_eq!(found.collect::<Vec<_>>(), expected, "on {}", node.name());
        let page: Value = node.admin_client().get(&format!("{ACCOUNTS}?key.client_id=c07")).await.unwrap().json();
        assert_eq!(page["adjustments"][0]["id"], "pay-7", "{page}");
    }
    all
}

/// A payment does not count again, the reservation is settled, and the balance decides.
async fn assert_continues(node: &Node, settle: &str) {
    assert_eq!(top_up(node, 7).await["repeated"], true);
    post(node, settle, &json!({"costs": {"tokens": 9, "usd": 9}})).await.expect_status(200);
    assert_eq!(open_period(node, "c07", "daily").await.used, 14 + 9);
    let left = 100 + 1007 - 21 - 9;
    post(node, "/v1/check", &spending("c07", &json!({"usd": left + 1}))).await.expect_status(429);
    post(node, "/v1/check", &spending("c07", &json!({"usd": left}))).await.expect_status(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_cluster_has_all_accounts_and_refuses_old_event_cursors() {
    let (shifted, settle) = two_days().await;
    let (cluster, node) = (&shifted.cluster, shifted.cluster.node(0));
    let (before, saved) = (assert_whole(cluster).await, events(&mut node.admin_client(), "").await);
    // Customers from 40 on have reached the limit of the first day, and those from 20 on that of the second.
    assert_eq!(saved.events.len(), 11 + 31);
    let file = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    report(node, "lost", 1, 40).await;
    let lost = events(&mut node.admin_client(), &saved.next).await;
    assert_eq!(lost.events.len(), 1);

    wipe(cluster);
    restore("-", 3, node).variables(&shifted.clock()).input(&file).text().await;
    shifted.restart_all().await;
    assert_eq!(assert_whole(cluster).await, before);

    // This event takes the place of the lost one, so a cursor that is only a number would skip it.
    report(node, "new", 2, 40).await;
    for (cursor, node) in [&saved.next, &lost.next].into_iter().zip(cluster.nodes()) {
        let refusal = node.admin_client().get(&format!("{EVENTS}?after={cursor}")).await.unwrap();
        assert_refused(&refusal, 410, "before a restore");
        let mut kept = events(&mut node.admin_client(), refusal.json::<Value>()["next"].as_str().unwrap()).await.events;
        let new = kept.pop().unwrap();
        assert_eq!(kept, saved.events);
        assert!(new.data.period.client_id() == "c02" && new.id != lost.events[0].id, "{new:?}");
    }
    assert_continues(node, &settle).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_is_deleted_and_created_again_its_accounts_continue() {
    let (shifted, settle) = two_days().await;
    let (cluster, node) = (&shifted.cluster, shifted.cluster.node(0));
    let (before, earlier) = (assert_whole(cluster).await, events(&mut node.admin_client(), "").await);

    node.admin_client().delete_policy("default", "p").await.unwrap();
    report(node, "unmatched", 1, 500).await;
    assert_refused(
        &node.admin_client().post(ADJUST, &grant("new", "c01", 5)).await.unwrap(),
        404,
        "nothing was changed",
    );
    shifted.restart_from_snapshot(cluster.node(1)).await;
    shifted.restart_all().await;
    assert_eq!(assert_whole(cluster).await, before, "without the policy");

    // The new limit of the balance is only for new clients.
    node.admin_client().put_policy(&account_policy(&json!([daily(40), credit(5)]), &[100])).await.unwrap();
    assert_eq!(assert_whole(cluster).await, before, "with the new policy");
    report(node, "again", 50, 1).await;
    assert_eq!(events(&mut node.admin_client(), &earlier.next).await.events, [], "no threshold is announced again");
    assert_continues(node, &settle).await;
}
