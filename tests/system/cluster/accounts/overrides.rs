//! Overrides with a priority, and overrides that make a limit soft.

use quorate_harness::accounts::spending;
use quorate_harness::cluster::Node;
use quorate_harness::overrides::{delete_override, put_override, quota_override};
use serde_json::{Value, json};

use super::{cluster, open_period, post, tokens_and_credit};

/// A check of the client `acme`, which has the plan `pro` in the region `eu`.
fn check(tokens: u64) -> Value {
    let mut body = spending("acme", &json!({"tokens": tokens}));
    let further = [("plan", "pro"), ("region", "eu")].map(|(key, value)| json!({"key": key, "value": value}));
    body["descriptors"][0].as_array_mut().unwrap().extend(further);
    body
}

fn deal(name: &str, limit: u64, priority: i64) -> Value {
    let fields = json!({"limits": [{"name": "monthly", "limit": limit}], "priority": priority});
    let mut deal = quota_override("p", "acme", &fields);
    deal["metadata"]["name"] = name.into();
    deal
}

/// Charges a token. Returns the limit that has decided, which the account must show too.
async fn monthly_limit(node: &Node) -> u64 {
    let answer: Value = post(node, "/v1/check", &check(1)).await.expect_status(200).json();
    let shown = open_period(node, "acme", "monthly").await.limit;
    assert_eq!(answer["limits"][0]["limit"], shown);
    shown
}

#[tokio::test(flavor = "multi_thread")]
async fn higher_priority_beats_a_more_specific_override_of_either_kind() {
    let cluster = cluster(3).await;
    let (node, other) = (cluster.node(0), cluster.node(1));
    let put_plan = async |priority: i64| {
        let mut policy = tokens_and_credit();
        policy["spec"]["overrides"] = json!([{
            "match": [{"key": "plan", "exact": "pro"}, {"key": "region", "exact": "eu"}],
            "limits": [{"name": "monthly", "limit": 2000}],
            "priority": priority,
        }]);
        node.admin_client().put_policy(&policy).await.unwrap();
    };
    put_plan(0).await;
    put_override(node, &deal("deal", 3000, 0)).await;
    assert_eq!(monthly_limit(other).await, 2000, "the plan has more conditions");
    put_override(node, &deal("deal", 3000, 1)).await;
    assert_eq!(monthly_limit(other).await, 3000);
    put_override(node, &deal("raise", 4000, 2)).await;
    assert_eq!(monthly_limit(other).await, 4000);
    put_plan(3).await;
    assert_eq!(monthly_limit(other).await, 2000);
    put_plan(0).await;
    delete_override(node, "raise").await.expect_status(200);
    assert_eq!(monthly_limit(other).await, 3000);
    assert_eq!(open_period(node, "acme", "monthly").await.used, 5, "all have charged one account");
}

#[tokio::test(flavor = "multi_thread")]
async fn soft_override_admits_beyond_the_limit_and_counts_the_overage() {
    let cluster = cluster(3).await;
    let (node, other) = (cluster.node(0), cluster.node(1));
    post(other, "/v1/check", &check(1000)).await.expect_status(200);
    assert_ne!(post(other, "/v1/check", &check(200)).await.expect_status(429).header("retry-after"), "");

    put_override(node, &quota_override("p", "acme", &json!({"limits": [{"name": "monthly", "soft": true}]}))).await;
    let response = post(other, "/v1/check", &check(200)).await.expect_status(200);
    let limit = &response.json::<Value>()["limits"][0];
    assert_eq!(json!([limit["soft"], limit["limit"], limit["used"], limit["remaining"]]), json!([true, 1000, 1200, 0]));
    assert_eq!(response.header("retry-after"), "");
    assert!(!response.header("ratelimit").contains("monthly"), "{response:?}");
    post(other, "/v1/check", &spending("others", &json!({"tokens": 1001}))).await.expect_status(429);
    // The other limit stays hard.
    post(other, "/v1/check", &spending("acme", &json!({"tokens": 1, "usd": 101}))).await.expect_status(429);

    delete_override(node, "acme").await.expect_status(200);
    post(other, "/v1/check", &check(1)).await.expect_status(429);
    let period = open_period(node, "acme", "monthly").await;
    assert_eq!((period.limit, period.used, period.overage), (1000, 1200, 200));
}
