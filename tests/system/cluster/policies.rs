//! Policies are created, changed and deleted on any node, from files, under load, and by several owners.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::{Outcome, check_body, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, Signal, TIMEOUT, eventually, figure, poll_every};
use quorate_harness::load::Load;
use serde_json::{Value, json};

const CHANGES: u64 = 20;

#[tokio::test(flavor = "multi_thread")]
async fn policy_created_changed_or_deleted_on_any_node_applies_on_all_nodes() {
    let cluster = ClusterBuilder::new(3).start().await;
    let mut revision = 0;
    for (index, node) in cluster.nodes().iter().enumerate() {
        let name = format!("by-{index}");
        let prefix = format!("p{index}-");
        for quota in [2, 3] {
            let policy = policy(&name, &prefix, &json!([limit("FixedWindow", quota, "24h")]));
            let changed = node.admin_client().put_policy(&policy).await.unwrap();
            assert!(changed > revision, "each change has its own revision");
            revision = changed;
            for other in cluster.nodes() {
                let check = other.client().v1_check(&[("client_id", &format!("{prefix}1"))], 0).await.unwrap();
                assert_eq!((check.revision, check.limits[0].limit), (revision, quota), "on {}", other.name());
            }
        }
        // The limit was raised from 2 to 3, and 2 are used, so one is left.
        let mut client = cluster.node((index + 1) % 3).client();
        let id = format!("{prefix}2");
        for expected in [Outcome::Admitted, Outcome::Admitted, Outcome::Admitted, Outcome::Denied] {
            assert_eq!(client.increment(&id).await, expected);
        }
        let view: Value = client.get(&format!("/v1/policies/default/{name}")).await.unwrap().expect_status(200).json();
        assert_eq!((&view["owner"], &view["revision"]), (&json!("api"), &json!(revision)), "{view}");
        assert_eq!(view["spec"]["limits"][0]["limit"], 3);
        revision = cluster.node((index + 2) % 3).admin_client().delete_policy("default", &name).await.unwrap();
        for other in cluster.nodes() {
            let check = other.client().v1_check(&[("client_id", &id)], 1).await.unwrap();
            assert!(check.admitted && check.limits.is_empty(), "{check:?} on {}", other.name());
            let deleted = other.client().get(&format!("/v1/policies/default/{name}")).await.unwrap();
            assert_eq!(deleted.status, 404);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_put_again_unchanged_keeps_its_revision() {
    let cluster = ClusterBuilder::new(1).start().await;
    let policy = policy("same", "s", &json!([limit("FixedWindow", 5, "1m")]));
    let mut admin = cluster.node(0).admin_client();
    let first = admin.put_policy(&policy).await.unwrap();
    assert_eq!(admin.put_policy(&policy).await.unwrap(), first);
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_raised_or_lowered_keeps_the_used_hits() {
    let cluster = ClusterBuilder::new(3).shared().await;
    let mut admin = cluster.node(0).admin_client();
    let mut client = cluster.node(1).client();
    for algorithm in ["FixedWindow", "SlidingWindow", "TokenBucket"] {
        let name = algorithm.to_lowercase();
        for (quota, remaining) in [(10, 10 - 4), (20, 20 - 4 - 4), (9, 0)] {
            let policy = policy(&name, &name, &json!([limit(algorithm, quota, "240h")]));
            admin.put_policy(&policy).await.unwrap();
            for _ in 0..4 {
                client.increment(&name).await;
            }
            let left = client.check(&name).await.unwrap().remaining_quota.unwrap();
            assert_eq!(left, remaining, "{algorithm} of {quota}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_deleted_and_created_again_starts_with_a_full_quota() {
    let cluster = ClusterBuilder::new(3).shared().await;
    let policy = policy("again", "again", &json!([limit("FixedWindow", 1, "24h")]));
    let (mut admin, mut client) = (cluster.node(0).admin_client(), cluster.node(0).client());
    for _ in 0..3 {
        admin.put_policy(&policy).await.unwrap();
        assert_eq!(client.increment("again").await, Outcome::Admitted);
        assert_eq!(client.increment("again").await, Outcome::Denied);
        admin.delete_policy("default", "again").await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_changed_under_load_is_in_force_everywhere_once_acknowledged() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let quota = |change: u64| policy("moving", "load", &json!([limit("FixedWindow", 1_000_000 + change, "24h")]));
    cluster.node(0).admin_client().put_policy(&quota(0)).await.unwrap();
    let load = Load {
        path: "/v1/check".to_owned(),
        body: check_body(&[("client_id", "load")], 1),
        connections: 24,
        ..Load::increments(cluster.addresses(), "")
    };
    let running = load.start();
    let mut acknowledged = vec![];
    for change in 1..=CHANGES {
        let node = cluster.node(usize::try_from(change).unwrap() % 3);
        let revision = node.admin_client().put_policy(&quota(change)).await.unwrap();
        acknowledged.push((Instant::now(), revision, 1_000_000 + change));
        running.wait_for_admitted(running.admitted() + 300).await;
    }
    let history = running.stop().await;
    assert_eq!(history.unknown(), 0, "{:?}", history.errors());
    let mut checked = 0;
    for record in &history.records {
        let in_force = acknowledged.iter().rev().find(|(at, ..)| *at <= record.started);
        let Some((_, revision, limit)) = in_force else { continue };
        assert!(
            record.revision >= Some(*revision),
            "decided by an older revision: {record:?}, {revision} was acknowledged"
        );
        assert!(record.limit >= Some(*limit), "decided by an older limit: {record:?}, {limit} was acknowledged");
        checked += 1;
    }
    figure(&format!(
        "{CHANGES} changes under load: {checked} requests sent after one, none decided by an older policy"
    ));
    assert!(checked > 1000, "too few requests were sent after a change");
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_lowered_to_zero_under_load_admits_no_later_request() {
    let cluster = ClusterBuilder::new(3).under_load().start().await;
    let quota = |limit_now| policy("gate", "load", &json!([limit("TokenBucket", limit_now, "24h")]));
    let mut admin = cluster.node(1).admin_client();
    for round in 0..3 {
        admin.put_policy(&quota(1_000_000)).await.unwrap();
        let running =
            Load { connections: 24, ..Load::increments(cluster.addresses(), &format!("load-{round}")) }.start();
        running.wait_for_admitted(300).await;
        admin.put_policy(&quota(0)).await.unwrap();
        let lowered_at = Instant::now();
        running.wait_for_denied(300).await;
        let history = running.stop().await;
        let admitted_late =
            history.records.iter().filter(|r| r.started >= lowered_at && r.outcome == Outcome::Admitted).count();
        assert_eq!(admitted_late, 0, "requests sent after the acknowledgement were admitted");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_files_are_applied_at_start_and_on_sighup() {
    let cluster = ClusterBuilder::new(3).set("POLICIES", "{dir}/policies").build().await;
    let folder = cluster.dir().join("policies");
    std::fs::create_dir(&folder).unwrap();
    write_policies(&folder, "a.yaml", &[("one", "one", 1), ("two", "two", 2)]);
    write_policies(&folder, "b.yml", &[("three", "three", 3)]);
    for node in cluster.nodes() {
        node.start();
    }
    cluster.wait_until_ready().await;
    wait_for_file_policies(&cluster, &[("one", Some(1)), ("two", Some(2)), ("three", Some(3))]).await;
    // Each node proposes the files that it read at its start. Waits until none has a pending proposal.
    for node in cluster.nodes() {
        eventually(TIMEOUT, &format!("{} has applied its files", node.name()), async || {
            let log = node.log();
            if log.contains("the files are in force") || log.contains("already match the files") {
                Ok(())
            } else {
                Err(log)
            }
        })
        .await;
    }
    let mut client = cluster.node(0).client();
    assert_eq!(client.increment("two").await, Outcome::Admitted);

    // One policy changed, one was deleted, and one is new.
    write_policies(&folder, "a.yaml", &[("one", "one", 11), ("four", "four", 4)]);
    cluster.node(2).signal(Signal::HUP);
    wait_for_file_policies(&cluster, &[("one", Some(11)), ("two", None), ("three", Some(3)), ("four", Some(4))]).await;

    // An invalid file changes nothing, and the node reports the file and the error.
    std::fs::write(
        folder.join("b.yml"),
        "apiVersion: quorate.dev/v1alpha1\nkind: QuotaPolicy\nmetadata: {name: x}\nspec: {lmits: []}\n",
    )
    .unwrap();
    cluster.node(2).signal(Signal::HUP);
    eventually(TIMEOUT, "the log names the file and the field", async || {
        let log = cluster.node(2).log();
        if log.contains("b.yml") && log.contains("lmits") { Ok(()) } else { Err(log) }
    })
    .await;
    wait_for_file_policies(&cluster, &[("one", Some(11)), ("three", Some(3)), ("four", Some(4))]).await;
    assert_eq!(client.increment("one").await, Outcome::Admitted);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_decides_nothing_before_the_policies_of_its_files_are_in_force() {
    let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/policies").set("DEFAULT_LIMIT", "none").build().await;
    let (folder, node) = (cluster.dir().join("policies"), cluster.node(0));
    std::fs::create_dir(&folder).unwrap();
    // At the first start, and after a restart with a policy for further clients.
    for client in ["first", "second"] {
        write_policies(&folder, "a.yaml", &[(client, client, 0)]);
        node.start();
        assert_eq!(first_decision(node, client).await, Outcome::Denied, "{client}");
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_whose_old_state_matches_its_files_decides_nothing_by_other_policies_of_its_cluster() {
    let cluster = ClusterBuilder::new(3).set("POLICIES", "{dir}/policies").set("DEFAULT_LIMIT", "none").build().await;
    let (folder, node) = (cluster.dir().join("policies"), cluster.node(0));
    std::fs::create_dir(&folder).unwrap();
    write_policies(&folder, "a.yaml", &[("shut", "shut", 0)]);
    cluster.start_nodes(..).await;
    cluster.wait_until_ready().await;
    node.stop().await;
    write_policies(&folder, "a.yaml", &[("other", "other", 0)]);
    cluster.node(1).signal(Signal::HUP);
    eventually(TIMEOUT, "the policy is deleted", async || cluster.node(1).client().expect_admitted("shut").await).await;
    write_policies(&folder, "a.yaml", &[("shut", "shut", 0)]);
    node.start();
    assert_eq!(first_decision(node, "shut").await, Outcome::Denied);
}

async fn first_decision(node: &Node, client: &str) -> Outcome {
    poll_every(Duration::ZERO, TIMEOUT, "the first decision", async || match node.client().increment(client).await {
        decided @ (Outcome::Admitted | Outcome::Denied) => Ok(decided),
        other => Err(format!("{other:?}")),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_files_changed_before_the_bootstrap_the_newer_ones_apply() {
    let cluster = ClusterBuilder::new(3).set("POLICIES", "{dir}/policies").build().await;
    let folder = cluster.dir().join("policies");
    std::fs::create_dir(&folder).unwrap();
    write_policies(&folder, "a.yaml", &[("one", "one", 1)]);
    // On its own the node is not ready, but it has started, so it has read its files.
    let first = cluster.node(0);
    first.start();
    eventually(TIMEOUT, "the node responds", async || {
        first.client().get("/health").await.map(|_| ()).map_err(|error| error.to_string())
    })
    .await;
    write_policies(&folder, "a.yaml", &[("one", "one", 2)]);
    for node in &cluster.nodes()[1..] {
        node.unset("POLICIES");
        node.start();
    }
    cluster.wait_until_ready().await;
    eventually(TIMEOUT, "the node has applied its files", async || {
        let log = first.log();
        if log.contains("the policies of the files are in force") { Ok(()) } else { Err(log) }
    })
    .await;
    wait_for_file_policies(&cluster, &[("one", Some(2))]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn api_cannot_change_a_policy_that_belongs_to_files() {
    let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/policies").build().await;
    let folder = cluster.dir().join("policies");
    std::fs::create_dir(&folder).unwrap();
    write_policies(&folder, "a.yaml", &[("mine", "mine", 1)]);
    cluster.node(0).start();
    cluster.wait_until_ready().await;
    wait_for_file_policies(&cluster, &[("mine", Some(1))]).await;
    let before = cluster.node(0).client().get("/v1/policies").await.unwrap().text();
    let mut admin = cluster.node(0).admin_client();
    let theirs = policy("mine", "mine", &json!([limit("FixedWindow", 9, "24h")]));
    let put = admin.send(Method::PUT, "/v1/policies/default/mine", theirs.to_string().into()).await.unwrap();
    let delete = admin.send(Method::DELETE, "/v1/policies/default/mine", Bytes::new()).await.unwrap();
    for refused in [put, delete] {
        let text = refused.expect_status(409).text();
        assert!(
            text.contains("policy files") && text.contains("default/mine"),
            "the error must name owner and policy: {text}"
        );
    }
    assert_eq!(cluster.node(0).client().get("/v1/policies").await.unwrap().text(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn applied_policy_set_replaces_all_policies_of_its_owner() {
    let cluster = ClusterBuilder::new(3).start().await;
    let mut admin = cluster.node(0).admin_client();
    admin.put_policy(&policy("old", "old", &json!([limit("FixedWindow", 1, "24h")]))).await.unwrap();
    let set = json!({"policies": [
        policy("new-a", "a", &json!([limit("FixedWindow", 1, "24h")])),
        policy("new-b", "b", &json!([limit("FixedWindow", 2, "24h")])),
    ]});
    let response: Value = admin.post("/v1/policies:apply", &set).await.unwrap().expect_status(200).json();
    // A node lists the policies that it has applied, which may lag behind the node that received the change.
    let list = eventually(TIMEOUT, "another node has applied the set", async || {
        let list: Value = cluster.node(1).client().get("/v1/policies").await.unwrap().expect_status(200).json();
        if list["revision"] == response["revision"] { Ok(list) } else { Err(format!("revision {}", list["revision"])) }
    })
    .await;
    let names: Vec<_> = list["policies"].as_array().unwrap().iter().map(|p| p["metadata"]["name"].clone()).collect();
    assert_eq!(names, ["new-a", "new-b", "bucket"], "the set, and the policy of the bootstrap");
}

#[tokio::test(flavor = "multi_thread")]
async fn shadow_disabled_and_overridden_policies_decide_as_documented() {
    let cluster = ClusterBuilder::new(1).start().await;
    let (mut admin, mut client) = (cluster.node(0).admin_client(), cluster.node(0).client());
    let mut shadow = policy("shadow", "shadow-", &json!([limit("FixedWindow", 1, "24h")]));
    shadow["spec"]["enforcement"] = json!("Shadow");
    let mut disabled = policy("disabled", "disabled-", &json!([limit("FixedWindow", 0, "24h")]));
    disabled["spec"]["enforcement"] = json!("Disabled");
    let mut overridden = policy("tiers", "tier-", &json!([limit("FixedWindow", 3, "24h")]));
    overridden["spec"]["overrides"] = json!([
        {"match": [{"key": "client_id", "prefix": "tier-trial-"}], "limits": [{"name": "only", "limit": 1}]},
        {"match": [{"key": "client_id", "prefix": "tier-trial-long-"}], "limits": [{"name": "only", "limit": 2}]},
        {"match": [{"key": "client_id", "exact": "tier-trial-acme"}], "limits": [{"name": "only", "limit": 5}]},
    ]);
    for policy in [shadow, disabled, overridden] {
        admin.put_policy(&policy).await.unwrap();
    }
    let cases = [
        ("shadow-a", 10),
        ("disabled-a", 10),
        ("tier-a", 3),
        ("tier-trial-a", 1),
        ("tier-trial-long-a", 2),
        ("tier-trial-acme", 5),
        // No policy matches this one.
        ("other", 10),
    ];
    for (client_id, expected) in cases {
        let mut admitted = 0;
        for _ in 0..10 {
            admitted += u32::from(client.increment(client_id).await == Outcome::Admitted);
        }
        assert_eq!(admitted, expected, "{client_id}");
    }
    let metrics = client.get("/metrics").await.unwrap().expect_status(200).text();
    let shadow_denied = metrics.lines().find(|line| line.contains("default/shadow") && line.contains("shadow_denied"));
    assert!(shadow_denied.is_some_and(|line| line.ends_with(" 9")), "{metrics}");
}

#[tokio::test(flavor = "multi_thread")]
async fn default_limit_applies_only_where_no_other_policy_matches() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "2/24h").start().await;
    let special = policy("special", "special", &json!([limit("FixedWindow", 4, "24h")]));
    cluster.node(0).admin_client().put_policy(&special).await.unwrap();
    for (client_id, expected) in [("anyone", 2), ("special", 4), ("someone", 2)] {
        let mut admitted = 0;
        for turn in 0..6 {
            admitted += u32::from(cluster.node(turn % 3).client().increment(client_id).await == Outcome::Admitted);
        }
        assert_eq!(admitted, expected, "{client_id}");
    }
    // The policy is proposed once, by the bootstrap. A restart with another value changes nothing.
    let node = cluster.node(0);
    node.stop().await;
    node.set("DEFAULT_LIMIT", "50/24h");
    node.start();
    node.wait_until_ready().await;
    assert_eq!(node.client().increment("anyone").await, Outcome::Denied);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_writers_change_one_policy_all_nodes_have_the_last_revision() {
    let cluster = ClusterBuilder::new(3).start().await;
    let last = AtomicU64::new(0);
    let failed = AtomicBool::new(false);
    let write = async |index: usize| {
        let mut admin = cluster.node(index).admin_client();
        for turn in 0..20u64 {
            let quota = turn * 2 + index as u64 + 1;
            let policy = policy("raced", "r", &json!([limit("FixedWindow", quota, "24h")]));
            match admin.put_policy(&policy).await {
                Ok(revision) => last.fetch_max(revision << 16 | quota, Ordering::Relaxed),
                Err(_) => u64::from(failed.swap(true, Ordering::Relaxed)),
            };
        }
    };
    tokio::join!(write(0), write(1));
    assert!(!failed.load(Ordering::Relaxed));
    let (revision, quota) = (last.load(Ordering::Relaxed) >> 16, last.load(Ordering::Relaxed) & 0xffff);
    for node in cluster.nodes() {
        let check = node.client().v1_check(&[("client_id", "r")], 0).await.unwrap();
        assert_eq!((check.revision, check.limits[0].limit), (revision, quota), "on {}", node.name());
    }
}

/// Writes a file of several documents, each of them a policy (name, prefix, limit).
fn write_policies(folder: &std::path::Path, file: &str, policies: &[(&str, &str, u64)]) {
    let mut text = String::new();
    for (name, prefix, limit) in policies {
        write!(
            text,
            "---\napiVersion: quorate.dev/v1alpha1\nkind: QuotaPolicy\nmetadata: {{name: {name}}}\nspec:\n  match: \
             [{{key: client_id, prefix: {prefix}}}]\n  limits: [{{name: only, algorithm: FixedWindow, limit: {limit}, \
             window: 24h}}]\n"
        )
        .unwrap();
    }
    std::fs::write(folder.join(file), text).unwrap();
}

/// Waits until each node has these limits of policies from files; `None` for a policy that must not exist.
async fn wait_for_file_policies(cluster: &Cluster, expected: &[(&str, Option<u64>)]) {
    for node in cluster.nodes() {
        eventually(TIMEOUT, &format!("{} has {expected:?}", node.name()), async || {
            for (name, limit) in expected {
                let path = format!("/v1/policies/default/{name}");
                let response = node.client().get(&path).await.map_err(|error| error.to_string())?;
                let found = if response.status == 200 {
                    let view: Value = response.json();
                    assert_eq!(view["owner"], "files");
                    view["spec"]["limits"][0]["limit"].as_u64()
                } else {
                    None
                };
                if found != *limit {
                    return Err(format!("{name}: {found:?}"));
                }
            }
            Ok(())
        })
        .await;
    }
}
