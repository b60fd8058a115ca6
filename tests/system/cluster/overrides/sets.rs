//! A client that the old and the new set both block gets nothing while one replaces the other.

use std::cell::Cell;

use quorate_harness::client::policy;
use quorate_harness::cluster::Signal;
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use quorate_harness::overrides::{apply_set, dated_cluster, quota_override};
use serde_json::{Value, json};

const BLOCKED: &str = "c-blocked";

/// A policy whose limit has this name, and overrides for `others` clients and then for the blocked one.
fn set(limit: &str, others: usize) -> (Value, Vec<Value>) {
    let limits = json!([{"name": limit, "algorithm": "FixedWindow", "limit": 1_000_000, "window": "1h"}]);
    let with =
        |client: &str, hits: u64| quota_override("p", client, &json!({"limits": [{"name": limit, "limit": hits}]}));
    let overrides = (0..others).map(|at| with(&format!("c-{at}"), 5)).chain([with(BLOCKED, 0)]);
    (policy("p", "c-", &limits), overrides.collect())
}

/// How many requests of the blocked client are admitted during a change. Each node gets them without a pause.
async fn admitted_during(cluster: &Cluster, change: impl Future<Output = ()>) -> usize {
    let (is_done, admitted) = (Cell::new(false), Cell::new(0));
    let load = async |node: usize| {
        let mut client = cluster.node(node).client();
        while !is_done.get() {
            admitted.set(admitted.get() + usize::from(client.expect_admitted(BLOCKED).await.is_ok()));
        }
    };
    let change = async {
        change.await;
        is_done.set(true);
    };
    tokio::join!(load(0), load(1), load(2), change);
    admitted.get()
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_is_renamed_in_a_policy_and_its_overrides_together() {
    let cluster = dated_cluster(ClusterBuilder::new(3), &[]).await;
    let apply = async |limit: &str, others: usize| {
        let (policy, overrides) = set(limit, others);
        apply_set(cluster.node(0), &json!({"policies": [policy], "overrides": overrides})).await.expect_status(200);
    };
    apply("first", 0).await;
    assert_eq!(Box::pin(admitted_during(&cluster, apply("second", 0))).await, 0, "a small set");
    assert_eq!(Box::pin(admitted_during(&cluster, apply("third", 1200))).await, 0, "a large set");
}

#[tokio::test(flavor = "multi_thread")]
async fn renamed_override_blocks_throughout_a_large_set_with_the_same_policies() {
    let cluster = dated_cluster(ClusterBuilder::new(3), &[]).await;
    let apply = async |others: usize, name: &str| {
        let (policy, mut overrides) = set("only", others);
        overrides[others]["metadata"]["name"] = name.into();
        apply_set(cluster.node(0), &json!({"policies": [policy], "overrides": overrides})).await.expect_status(200);
    };
    apply(0, "old").await;
    assert_eq!(Box::pin(admitted_during(&cluster, apply(1200, "new"))).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_and_overrides_of_files_take_effect_together() {
    let folder = tempfile::tempdir().unwrap();
    let write = |limit: &str| {
        let (policy, overrides) = set(limit, 200);
        let documents: Vec<_> = [policy].iter().chain(&overrides).map(Value::to_string).collect();
        std::fs::write(folder.path().join("set.yaml"), documents.join("\n---\n")).unwrap();
    };
    write("first");
    let cluster = dated_cluster(ClusterBuilder::new(3).set("POLICIES", folder.path().to_str().unwrap()), &[]).await;
    let node = cluster.node(0);
    let in_force = async |limit: &str| {
        eventually(TIMEOUT, "the files are in force", async || {
            let path = format!("/v1/overrides/default/{BLOCKED}");
            let text = node.admin_client().get(&path).await.map_err(|error| error.to_string())?.text();
            if text.contains(limit) { Ok(()) } else { Err(text) }
        })
        .await;
    };
    in_force("first").await;
    write("second");
    let reload = async {
        node.signal(Signal::HUP);
        in_force("second").await;
    };
    assert_eq!(Box::pin(admitted_during(&cluster, reload)).await, 0);
}
