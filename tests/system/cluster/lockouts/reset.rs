//! What `/v1/reset` and `/rate/reset` delete, and who may call them.

use quorate_harness::accounts::{account_policy, until_answered};
use quorate_harness::certificates::new_token;
use quorate_harness::client::{Client, Outcome, policy};
use quorate_harness::cluster::{ClusterBuilder, Node};
use quorate_harness::overrides::{BillingDay, dated_cluster};
use serde_json::{Value, json};

use super::{block, blocked_seconds, check, hits, logins};

fn everybody() -> Value {
    let mut shared = policy("shared", "", &json!([{"limit": 100, "window": "1h"}]));
    shared["spec"]["countBy"] = json!([]);
    shared
}

fn of_bob(policy: impl Into<Value>) -> Value {
    json!({"descriptors": hits("bob", 1)["descriptors"], "policy": policy.into()})
}

async fn reset(mut client: Client, body: &Value, status: u16) -> Value {
    client.post("/v1/reset", body).await.unwrap().expect_status(status).json()
}

async fn remaining(node: &Node, policy: &str, name: &str) -> u64 {
    node.client().v1_check(&[("client_id", "bob")], 0).await.unwrap().limit(policy, name).remaining
}

fn named(policy: &str, name: &str) -> Value {
    json!([{"policy": policy, "name": name}])
}

#[tokio::test(flavor = "multi_thread")]
async fn either_route_frees_one_client_on_all_nodes_and_spares_the_shared_counter() {
    let cluster = dated_cluster(ClusterBuilder::new(3), &[logins(), everybody()]).await;
    let node = cluster.node(0);
    block(node, "bobby").await;
    for (path, expected) in [
        ("/v1/reset", json!({"reset": named("default/logins", "default"), "skipped": []})),
        ("/rate/reset?client_id=bob", json!({"result": true, "skipped": named("default/shared", "default")})),
    ] {
        block(node, "bob").await;
        for node in cluster.nodes() {
            assert_eq!(node.client().increment("bob").await, Outcome::Denied);
        }
        let shared = remaining(node, "default/shared", "default").await;
        assert_eq!(node.client().post(path, &of_bob("default/logins")).await.unwrap().json::<Value>(), expected);
        for node in cluster.nodes() {
            assert_eq!(node.client().increment("bob").await, Outcome::Admitted, "{path}");
        }
        assert_eq!(remaining(node, "default/shared", "default").await, shared - 3);
    }
    assert!(blocked_seconds(node, "bobby").await.is_some());
    reset(node.client(), &of_bob("default/shared"), 200).await;
    assert_eq!(remaining(node, "default/shared", "default").await, 100);
    assert_eq!(remaining(node, "default/logins", "default").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_needs_a_matching_policy_and_keeps_accounts_slots_and_reservations() {
    let slots = json!({"name": "slots", "algorithm": "Concurrency", "limit": 3, "holdTimeout": "1h"});
    let jobs = policy("jobs", "bob", &json!([{"name": "hour", "limit": 10, "window": "1h"}, slots]));
    let plan = account_policy(&json!([BillingDay::in_days(14).limit(100)]), &[]);
    let mut paths = everybody();
    paths["spec"]["domain"] = json!("paths");
    paths["spec"]["match"] = json!([{"key": "path", "prefix": "/"}]);
    let cluster = dated_cluster(ClusterBuilder::new(1), &[jobs, plan, paths]).await;
    let node = cluster.node(0);
    check(node, &hits("bob", 4)).await;
    node.client().post("/v1/holds", &hits("bob", 2)).await.unwrap().expect_status(200);

    for (policy, problem) in [
        (None, "policy is missing"),
        (Some("jobs"), r#"policy: "jobs" is not NAMESPACE/NAME"#),
        (Some("default/shared"), r#"policy: "default/shared" does not match this request"#),
        (Some("a/\u{1b}"), r#"policy: "a/\u{1b}" does not match this request"#),
    ] {
        let expected = format!("{problem}; give one of the policies that match: default/jobs, default/p");
        assert_eq!(reset(node.client(), &of_bob(policy), 400).await["error"], expected);
    }
    let mut elsewhere = of_bob("default/jobs");
    elsewhere["domain"] = json!("paths");
    assert!(reset(node.client(), &elsewhere, 400).await.to_string().contains("no policy of the domain"));
    node.client().post("/rate/reset?client_id=bob&domain=paths", &json!({})).await.unwrap().expect_status(400);
    assert_eq!(remaining(node, "default/jobs", "hour").await, 4);

    let expected = json!({"reset": named("default/jobs", "hour"), "skipped": named("default/jobs", "slots")});
    assert_eq!(reset(node.client(), &of_bob("default/jobs"), 200).await, expected);
    let expected = json!({"reset": [], "skipped": named("default/p", "only")});
    assert_eq!(reset(node.client(), &of_bob("default/p"), 200).await, expected);
    for (policy, name, left) in [("default/jobs", "hour", 8), ("default/jobs", "slots", 2), ("default/p", "only", 94)] {
        assert_eq!(remaining(node, policy, name).await, left, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_port_needs_its_role_and_only_the_admin_port_ignores_rate_reset() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").set("RATE_RESET", "false").build().await;
    let (app, app_line) = new_token("app", "reset");
    let (support, support_line) = new_token("support", "policy,decide");
    let (tenant, tenant_line) = new_token("tenant", "reset");
    std::fs::write(cluster.dir().join("tokens"), format!("{app_line}\n{support_line}\n{} other", tenant_line.trim()))
        .unwrap();
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    let data = |token: &str| node.client().header("authorization", token.as_bytes());
    let admin = |token: &str| node.admin_client().header("authorization", token.as_bytes());
    let set = json!({"policies": [logins(), everybody()]});
    until_answered(&mut admin(&support), "/v1/policies:apply", &set).await.0.expect_status(200);
    let left = async |hits| {
        let answer = data(&support).v1_check(&[("client_id", "bob")], hits).await.unwrap();
        ["default/logins", "default/shared"].map(|policy| answer.limit(policy, "default").remaining)
    };
    assert_eq!(left(2).await, [3, 98]);

    let from_page = admin(&support).header("origin", b"https://example.com");
    for (client, status) in
        [(node.client(), 401), (data(&support), 403), (data(&tenant), 403), (admin(&app), 403), (from_page, 403)]
    {
        reset(client, &of_bob("default/logins"), status).await;
    }
    assert!(!reset(data(&tenant), &of_bob(Value::Null), 403).await.to_string().contains("logins"));
    assert!(reset(data(&app), &of_bob("default/shared"), 404).await.to_string().contains("RATE_RESET"));
    assert_eq!(left(0).await, [3, 98]);

    reset(data(&app), &of_bob("default/logins"), 200).await;
    assert_eq!(left(0).await, [5, 98]);
    reset(admin(&support), &of_bob("default/shared"), 200).await;
    assert_eq!(left(0).await, [5, 100]);
    assert!(node.wait_for_log("reset of default/shared for client_id=bob").await.contains("support"));
    assert!(!node.log().contains("reset of default/logins"));
}
