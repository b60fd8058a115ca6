//! `POLICIES_WATCH`, and how a node reports files that are not in force.

use std::fs;

use quorate_harness::client::{Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, Signal, TIMEOUT, eventually, run_command};
use serde_json::{Value, json};

/// A policy for the client of the same name.
fn daily(name: &str, quota: u64) -> Value {
    policy(name, name, &json!([limit("FixedWindow", quota, "24h")]))
}

fn save(cluster: &Cluster, documents: &[Value]) {
    let folder = cluster.dir().join("policies");
    let documents: Vec<_> = documents.iter().map(|document| format!("---\n{document}\n")).collect();
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join(".new"), documents.concat()).unwrap();
    fs::rename(folder.join(".new"), folder.join("all.yaml")).unwrap();
}

async fn start(builder: ClusterBuilder, documents: &[Value]) -> Cluster {
    let cluster = builder.set("POLICIES", "{dir}/policies").build().await;
    save(&cluster, documents);
    cluster.start_nodes(..).await;
    cluster.wait_until_ready().await;
    cluster
}

/// Awaits the gauge, and compares `status` with it.
pub(crate) async fn expect_failed(node: &Node, has_failed: bool) {
    eventually(TIMEOUT, &format!("the reload has failed: {has_failed}"), async || {
        let gauge = node.client().metric("quorate_policy_reload_failed").await?;
        if gauge == u64::from(has_failed) { Ok(()) } else { Err(node.log()) }
    })
    .await;
    let (is_answered, text) = run_command(&["status", "--server", &node.data().to_string()]);
    assert!(is_answered && text.contains("policy reload failed") == has_failed, "{text}");
}

async fn expect_limit(node: &Node, name: &str, quota: Option<u64>) {
    eventually(TIMEOUT, &format!("{name} has the limit {quota:?}"), async || {
        let view = node.client().get(&format!("/v1/policies/default/{name}")).await.unwrap().json::<Value>();
        if view["spec"]["limits"][0]["limit"].as_u64() == quota { Ok(()) } else { Err(node.log()) }
    })
    .await;
}

async fn expect_logged(node: &Node, words: &str) {
    eventually(TIMEOUT, words, async || if node.log().contains(words) { Ok(()) } else { Err(node.log()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_loads_by_itself_and_a_deletion_needs_sighup_at_one_node() {
    let cluster = start(ClusterBuilder::new(2).set("POLICIES_WATCH", "true"), &[daily("a", 1), daily("b", 1)]).await;
    let first = cluster.node(0);
    save(&cluster, &[daily("a", 2), daily("b", 1)]);
    expect_limit(first, "a", Some(2)).await;

    save(&cluster, &[daily("a", 3)]);
    for node in cluster.nodes() {
        expect_logged(node, "delete the policy default/b. A file may be half saved; if you mean it, send SIGHUP").await;
        expect_failed(node, true).await;
    }
    expect_limit(first, "a", Some(2)).await;
    expect_limit(first, "b", Some(1)).await;

    first.signal(Signal::HUP);
    for node in cluster.nodes() {
        expect_limit(node, "b", None).await;
        expect_failed(node, false).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn file_without_its_last_line_needs_sighup_also_after_an_earlier_refusal() {
    let cluster = start(ClusterBuilder::new(1).set("POLICIES_WATCH", "true"), &[daily("a", 1)]).await;
    let node = cluster.node(0);
    let write = |quota: u64, end: &str| {
        let head = "apiVersion: quorate.dev/v1alpha1\nkind: QuotaPolicy\nmetadata: {name: b}\nspec:\n  limits:";
        let limit = format!("  - name: only\n    algorithm: TokenBucket\n    limit: {quota}\n    window: 1h");
        fs::write(cluster.dir().join("policies/b.yaml"), format!("{head}\n{limit}\n{end}")).unwrap();
    };
    write(100, "    burst: 1\n");
    expect_limit(node, "b", Some(100)).await;
    for (refusals, quota) in [(1, 200), (2, 300)] {
        write(quota, "");
        eventually(TIMEOUT, "the reload is refused", async || {
            let log = node.log();
            let words = "would delete the end of QuotaPolicy default/b (.spec.limits[0].burst)";
            if log.matches(words).count() == refusals { Ok(()) } else { Err(log) }
        })
        .await;
        expect_failed(node, true).await;
    }
    expect_limit(node, "b", Some(100)).await;
    node.signal(Signal::HUP);
    expect_limit(node, "b", Some(300)).await;
    write(400, "");
    expect_limit(node, "b", Some(400)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sighup_without_files_does_not_permit_a_later_half_saved_file() {
    let object = |kind: &str, spec: Value| json!({"apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": {"name": "x"}, "spec": spec});
    let ban = json!({
        "policyRef": {"name": "a"},
        "match": [{"key": "client_id", "exact": "abuser"}],
        "limits": [{"name": "only", "limit": 0}],
    });
    let binding = json!({"keys": [{"key": "client_id", "from": "Header", "name": "x-id"}]});
    let whole = [daily("a", 1), object("QuotaOverride", ban), object("QuotaBinding", binding)];
    let cluster = start(ClusterBuilder::new(1).set("POLICIES_WATCH", "true"), &whole).await;
    let node = cluster.node(0);
    expect_logged(node, "the bindings of the files are in force").await;
    assert_eq!(node.client().increment("a").await, Outcome::Admitted);
    fs::remove_file(cluster.dir().join("policies/all.yaml")).unwrap();
    node.signal(Signal::HUP);
    expect_failed(node, true).await;

    save(&cluster, &[]);
    expect_logged(node, "the policy default/a, the lower limit in the override default/x, the binding default/x.")
        .await;
    save(&cluster, &whole);
    expect_failed(node, false).await;
    assert_eq!(node.client().increment("a").await, Outcome::Denied);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_or_rejected_files_are_reported_until_a_reload_succeeds() {
    let cluster = start(ClusterBuilder::new(1), &[daily("a", 1)]).await;
    let node = cluster.node(0);
    node.admin_client().put_policy(&daily("of-api", 1)).await.unwrap();
    expect_failed(node, false).await;
    for wrong in [json!({"kind": "QuotaPolicy"}), daily("of-api", 2)] {
        for (document, has_failed) in [(wrong, true), (daily("a", 1), false)] {
            save(&cluster, &[document]);
            node.signal(Signal::HUP);
            expect_failed(node, has_failed).await;
        }
    }
    save(&cluster, &[daily("of-api", 2)]);
    node.stop().await;
    node.start();
    expect_failed(node, true).await;
}
