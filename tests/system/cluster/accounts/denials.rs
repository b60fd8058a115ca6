//! What a denial does to an account: it may write an event or change the plan, and it is never billed.

use futures::future::join_all;
use quorate_harness::accounts::{account_policy, periods};
use quorate_harness::client::limit;
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually, figure};
use quorate_harness::overrides::{BillingDay, apply_set, date, dated_cluster};
use serde_json::{Value, json};

use super::{announced, free_and_pro, metric_sum, on_plan, open_period, post};
use crate::slow_nodes::{self, delay_flushes};

const REPEATED_DENIALS: u64 = 100;
const LIMIT: u64 = 1_000_000;

/// Has the same check denied again and again. Asserts that this does not go through the log, except for the first.
async fn deny_repeatedly(follower: &Node, check: &Value) {
    let last_index = async || follower.client().metric("quorate_raft_last_log_index").await.unwrap();
    let (before, mut client) = (last_index().await, follower.client());
    for _ in 0..REPEATED_DENIALS {
        client.post("/v1/check", check).await.unwrap().expect_status(429);
    }
    // The leader also writes entries as time passes.
    let entries = last_index().await - before;
    assert!(entries < REPEATED_DENIALS / 2, "{REPEATED_DENIALS} denials in a row took {entries} log entries");
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_repeats_a_denial_writes_its_event_once() {
    let cluster = dated_cluster(ClusterBuilder::new(3), &[free_and_pro()]).await;
    let leader = cluster.leader().await;
    let (leader, follower) = (cluster.node(leader), cluster.node((leader + 1) % 3));
    let mut reservation = on_plan("a", "free", 995);
    reservation["ttl"] = "1h".into();
    let reserved: Value = post(leader, "/v1/holds", &reservation).await.expect_status(200).json();
    let check = on_plan("a", "free", 7);
    deny_repeatedly(follower, &check).await;
    assert_eq!(announced(follower, "a").await, [], "the request would fit if the reservation were released");

    let settle = format!("/v1/holds/{}/settle", reserved["hold"]["id"].as_str().unwrap());
    post(leader, &settle, &json!({"costs": {"tokens": 995}})).await.expect_status(200);
    assert_eq!(announced(follower, "a").await, [(80, false)]);
    post(follower, "/v1/check", &check).await.expect_status(429);
    assert_eq!(announced(follower, "a").await, [(80, false), (100, true)]);

    for node in cluster.nodes() {
        deny_repeatedly(node, &check).await;
    }
    post(follower, "/v1/check", &on_plan("a", "free", 5)).await.expect_status(200);
    for node in cluster.nodes() {
        assert_eq!(announced(node, "a").await, [(80, false), (100, true), (100, false)], "on {}", node.name());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_repeats_a_denial_writes_a_change_of_plan() {
    let cluster = dated_cluster(ClusterBuilder::new(3), &[free_and_pro()]).await;
    let follower = cluster.node((cluster.leader().await + 1) % 3);
    post(follower, "/v1/report", &on_plan("a", "pro", 50_000)).await.expect_status(200);
    deny_repeatedly(follower, &on_plan("a", "pro", 200_000)).await;
    assert_eq!(open_period(follower, "a", "monthly").await.limit, 100_000);

    deny_repeatedly(follower, &on_plan("a", "free", 1)).await;
    let period = open_period(follower, "a", "monthly").await;
    assert_eq!(
        (period.limit, period.used, period.overage),
        (50_000, 50_000, 0),
        "nothing is left, and nothing is owed"
    );
    assert_eq!(announced(follower, "a").await, [(100, true)]);
}

/// Whether a gateway's request was admitted. The limits are far away, so only the deadline denies it.
async fn authorize(node: &Node, timeout: &str) -> bool {
    let path = format!("/v1/authorize?timeout={timeout}");
    let response = node.client().header("x-client-id", b"a").get(&path).await.unwrap();
    match (response.status, response.header("x-ratelimit-decision")) {
        (200, "admit") => true,
        (429, "unavailable") => false,
        _ => panic!("{response:?}"),
    }
}

/// The hits that were charged in the log. A limit without an account gets no refund.
async fn charged(node: &Node) -> Result<u64, String> {
    Ok(LIMIT - node.client().v1_check(&[("client_id", "a")], 0).await?.limit("default/p", "plain").remaining)
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_was_denied_at_the_deadline_the_account_is_not_billed() {
    let cluster = slow_nodes::start().await;
    for node in cluster.nodes() {
        date(node).await;
    }
    let mut plain = limit("FixedWindow", LIMIT, "24h");
    plain["name"] = "plain".into();
    let policy = account_policy(&json!([BillingDay::in_days(14).limit(LIMIT), plain]), &[]);
    apply_set(cluster.node(0), &json!({"policies": [policy]})).await.expect_status(200);
    let leader = cluster.leader().await;
    let followers = [1, 2].map(|offset| cluster.node((leader + offset) % 3));
    let mut admitted = 0;

    // While the disks are slower than the deadline, each node denies requests that are charged afterwards.
    for follower in followers {
        delay_flushes(follower, 150);
    }
    for node in cluster.nodes() {
        eventually(TIMEOUT, "the node refunds a denied request", async || {
            admitted += u64::from(authorize(node, "50ms").await);
            match node.client().metric("quorate_refunded_denials_total").await? {
                0 => Err(format!("{} has refunded none", node.name())),
                _ => Ok(()),
            }
        })
        .await;
    }
    for follower in followers {
        delay_flushes(follower, 0);
    }

    // With these deadlines, some decisions arrive just before them and some just after.
    let serve = async |node: &Node| {
        let mut admitted = 0;
        for timeout in ["1ms", "2ms", "4ms", "8ms", "3s"].into_iter().cycle().take(100) {
            admitted += u64::from(authorize(node, timeout).await);
        }
        admitted
    };
    admitted += join_all(cluster.nodes().iter().map(serve)).await.into_iter().sum::<u64>();

    let refunded = eventually(TIMEOUT, "exactly the admitted requests are billed", async || {
        let charged = charged(cluster.node(0)).await?;
        let refunded = metric_sum(&cluster, "quorate_refunded_denials_total").await;
        let billed: u64 = periods(&mut cluster.node(0).admin_client(), "").await.iter().map(|it| it.used).sum();
        if billed == admitted && charged == admitted + refunded {
            Ok(refunded)
        } else {
            Err(format!("{admitted} admitted, {billed} billed, {charged} charged, {refunded} refunded"))
        }
    })
    .await;
    figure(&format!("gateway with short deadlines: {admitted} admitted and billed, {refunded} denied and refunded"));
}
