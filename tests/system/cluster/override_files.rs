//! Overrides in files: `validate`, `apply`, the directory of a node, and what `explain`, `status` and `inspect` show.

use std::path::Path;

use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, Signal, TIMEOUT, eventually, run_command};
use quorate_harness::overrides::{BillingDay, dated_cluster, exemption, put_override, with_limit};
use serde_json::{Value, json};

fn ten_a_day() -> Value {
    policy("p", "", &json!([limit("FixedWindow", 10, "24h")]))
}

/// Returns the path.
fn write(path: &Path, documents: &[Value]) -> String {
    let documents: Vec<_> = documents.iter().map(|document| format!("---\n{document}\n")).collect();
    std::fs::write(path, documents.concat()).unwrap();
    path.to_str().unwrap().to_owned()
}

/// The limit that applies to a client; `None` if none does.
async fn limit_of(node: &Node, client: &str) -> Option<u64> {
    let answer = node.client().v1_check(&[("client_id", client)], 0).await.unwrap();
    answer.limits.first().map(|limit| limit.limit)
}

fn apply(node: &Node, arguments: &[&str]) -> (bool, String) {
    run_command(&[&["apply", "--server", &node.admin().to_string(), "-f"], arguments].concat())
}

fn assert_prints((is_success, text): (bool, String), parts: &[&str]) {
    assert!(is_success && parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
}

#[test]
fn validate_warns_of_unreachable_limits_and_overrides_without_an_effect() {
    let folder = tempfile::tempdir().unwrap();
    let validate = |documents: &[Value]| run_command(&["validate", &write(&folder.path().join("a.yaml"), documents)]);
    let acme = policy("acme", "acme", &json!([limit("FixedWindow", 1000, "24h")]));
    let mut misnamed = with_limit("p", "b", 5);
    misnamed["spec"]["limits"][0]["name"] = "hourly".into();
    assert_prints(
        validate(&[ten_a_day(), acme.clone(), with_limit("gone", "a", 5), misnamed]),
        &[
            "document 2: spec.limits[0]: the limit only (1000 per 24h) can never be reached: policy default/p also",
            "document 3: spec.policyRef.name: default/gone is not in these files",
            "document 4: spec.limits: has no effect on default/p: its policy has no limit \"hourly\"",
            "2 policies, 2 overrides, no errors, 3 warnings\n",
        ],
    );
    assert_prints(validate(&[ten_a_day(), acme, with_limit("p", "acme", 1000)]), &["1 override, no errors\n"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_replaces_only_the_kinds_that_its_files_have() {
    let cluster = dated_cluster(ClusterBuilder::new(1), &[]).await;
    let node = cluster.node(0);
    let file = |documents: &[Value]| write(&cluster.dir().join("a.yaml"), documents);
    let limits = async || [limit_of(node, "a").await, limit_of(node, "b").await, limit_of(node, "direct").await];
    put_override(node, &with_limit("p", "direct", 7)).await;

    let both = file(&[with_limit("p", "a", 20), exemption("p", "b"), ten_a_day()]);
    assert_prints(apply(node, &[&both]), &["created override default/b\n2 overrides of owner api in force\n"]);
    assert_eq!(limits().await, [Some(20), None, Some(7)]);
    assert_prints(apply(node, &[&file(&[ten_a_day()])]), &["1 policy of owner api in force"]);
    let only_a = file(&[with_limit("p", "a", 30)]);
    let changed = "changed override default/a\n  - spec.limits[0].limit: 20\n  + spec.limits[0].limit: 30\ndry run";
    assert_prints(apply(node, &[&only_a, "--dry-run"]), &["deleted override default/b\n", changed]);
    assert_eq!(limits().await, [Some(20), None, Some(7)]);

    assert_eq!(
        apply(node, &[&only_a, "--prune=false"]),
        (true, "changed override default/a\n1 override applied\n".into())
    );
    assert_eq!(limits().await, [Some(30), None, Some(7)]);
    assert_prints(apply(node, &[&only_a]), &["deleted override default/b\n"]);
    assert_eq!(limits().await, [Some(30), Some(10), Some(7)]);

    let export = node.client().get("/v1/overrides?owner=api").await.unwrap().json();
    assert_eq!(apply(node, &[&file(&[export])]), (true, "1 override of owner api in force\n".into()));
    let foreign = file(&[with_limit("p", "direct", 8)]);
    for arguments in [&[foreign.as_str(), "--dry-run"][..], &[&foreign]] {
        let (is_applied, text) = apply(node, arguments);
        assert!(!is_applied && text.contains("override default/direct belongs to the owner direct"), "{text}");
    }
    assert_eq!(limits().await, [Some(30), Some(10), Some(7)]);
    assert_prints(apply(node, &[&file(&[json!({"revision": 0, "overrides": []})])]), &["deleted override default/a\n"]);
    assert_eq!(limits().await, [Some(10), Some(10), Some(7)]);
    assert_eq!(node.client().get("/v1/policies/default/p").await.unwrap().status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_writes_and_deletes_more_overrides_than_fit_into_one_request() {
    let cluster = dated_cluster(ClusterBuilder::new(1), &[]).await;
    let node = cluster.node(0);
    let mut documents: Vec<_> = (0..2100).map(|i| with_limit("p", &format!("c{i}"), 100 + i)).collect();
    documents.push(ten_a_day());
    let file = |documents: &[Value]| write(&cluster.dir().join("a.yaml"), documents);
    let limits = async || [limit_of(node, "c0").await, limit_of(node, "c999").await, limit_of(node, "c2099").await];
    assert_prints(apply(node, &[&file(&documents)]), &["… and 2080 more\n2100 overrides of owner api in force\n"]);
    assert_eq!(limits().await, [Some(100), Some(1099), Some(2199)]);
    let first_page = node.client().get("/v1/overrides").await.unwrap().json();
    let (is_applied, text) = apply(node, &[&file(&[first_page])]);
    assert!(!is_applied && text.contains("lack the last page"), "{text}");
    assert_prints(apply(node, &[&file(&documents[1050..])]), &["… and 1030 more\n1050 overrides"]);
    assert_eq!(limits().await, [Some(10), Some(10), Some(2199)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn directory_of_a_node_is_the_whole_state_of_its_overrides() {
    let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/a.yaml").build().await;
    let node = cluster.node(0);
    let file = |documents: &[Value]| write(&cluster.dir().join("a.yaml"), documents);
    file(&[ten_a_day(), with_limit("p", "a", 20)]);
    node.start();
    let reload = async |documents: &[Value], expected: u64| {
        file(documents);
        node.signal(Signal::HUP);
        eventually(TIMEOUT, "the files are in force", async || {
            if limit_of(node, "a").await == Some(expected) { Ok(()) } else { Err(node.log()) }
        })
        .await;
    };
    node.wait_until_ready().await;
    assert_eq!(limit_of(node, "a").await, Some(20), "the first decision knows the override");
    put_override(node, &with_limit("p", "direct", 7)).await;
    reload(&[ten_a_day(), with_limit("p", "a", 30)], 30).await;
    reload(&[ten_a_day()], 10).await;
    assert_eq!(limit_of(node, "direct").await, Some(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_status_and_inspect_show_overrides_and_the_date() {
    let day = BillingDay::in_days(10);
    let policies = [policy("p", "", &json!([day.limit(10)])), policy("more", "more", &json!([day.limit(1000)]))];
    let cluster = dated_cluster(ClusterBuilder::new(1), &policies).await;
    let (node, server) = (cluster.node(0), cluster.node(0).data().to_string());
    put_override(node, &with_limit("p", "acme", 50)).await;
    put_override(node, &exemption("p", "own")).await;
    let explain = |client| run_command(&["explain", client, "--server", &server]);
    assert_prints(
        explain("acme"),
        &[&format!("49  50  resets at {}; override default/acme: client_id", day.reset_at())],
    );
    assert_prints(explain("own"), &["  exempt; override default/own: client_id"]);
    assert_prints(explain("more"), &["\nwarning: default/more: the limit only (1000 per month) can never"]);
    let (is_shown, text) = run_command(&["status", "--server", &server]);
    assert!(is_shown && text.contains("\ndate: 2") && !text.contains("clock"), "{text}");

    let backup = cluster.dir().join("state.backup").to_str().unwrap().to_owned();
    assert_prints(run_command(&["backup", &backup, "--server", &node.admin().to_string()]), &[]);
    assert_prints(run_command(&["inspect", &backup]), &["3 policies, 2 overrides, "]);
    assert_prints(run_command(&["inspect", &backup, "--json"]), &[r#""overrides":2"#]);
    node.stop().await;
    let log = run_command(&["inspect", node.data_dir().to_str().unwrap(), "--entries", "10000"]);
    assert_prints(log, &["SetDate, date 2", "overrides of direct (1 written, 0 deleted)"]);
}
