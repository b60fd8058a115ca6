//! Tests the plugin `kubectl quorate`, the operator's dashboard and alerts, the health script for Argo CD, and the chart's
//! own test.

mod health;
mod mistakes;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::ListParams;
use quorate_harness::client::Client;
use quorate_harness::files::target_folder;
use quorate_kubernetes_tests::commands::{run_shell, try_run_shell};
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{binding, cluster, next_version, policy, quota_override};
use serde_json::{Value, json};

use crate::bindings::wait_for_problem;

/// Secrets shorter than this would occur by chance.
const SECRET_BYTES_MIN: usize = 12;

/// Runs `kubectl quorate` with these words of a shell, and prints what it prints.
pub fn quorate(words: &str) -> Result<String, String> {
    let result = quorate_quietly(words);
    println!("$ kubectl quorate {words}\n{}", result.as_ref().unwrap_or_else(|error| error).trim_end());
    result
}

fn quorate_quietly(words: &str) -> Result<String, String> {
    try_run_shell(&format!("PATH={}:$PATH kubectl quorate {words}", target_folder().join("debug").display()))
}

pub async fn kubectl_plugin_finds_mistakes_explains_and_operates(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("plugin").await;
    let expect = |words: &str, texts: &[&str]| {
        let output = quorate(&format!("--namespace {} {words}", namespace.name()));
        let output = output.unwrap_or_else(|error| panic!("{words}: {error}"));
        for text in texts {
            assert!(output.contains(text), "{words} should print {text:?}");
        }
    };
    namespace.create_cluster(TIMEOUT, 3).await;
    namespace.apply(&policy("search", "edge", "p-", 5, "24h")).await;
    namespace.wait_until_enforced(TIMEOUT, "search").await;
    expect("check", &["edge is serving", "QuotaPolicies in force: 1", "no problems"]);
    let blind = quorate("check --as nobody").expect_err("it has checked nothing");
    assert!(blind.contains("UNKNOWN  ratelimitclusters were not checked") && blind.contains("(Forbidden)"));
    health::assert_healthy(&namespace).await;

    let mut client = Client::new(namespace.service("edge").await);
    for _ in 0..6 {
        client.increment("p-acme").await;
    }
    expect("status edge", &["Ready              True    Serving", "edge-0", "Leader"]);
    let search = format!("{}/search", namespace.name());
    expect("policies edge", &[&search, "client_id=p-acme", "from 3 of 3 members"]);
    expect("explain edge p-acme", &["Denied: the limit", "0 of 5 left", "exceeded, retry in", "quorate/default"]);
    namespace.apply(&quota_override("p-gold", "search", 50)).await;
    namespace.wait_for_condition(TIMEOUT, ("QuotaOverride", "p-gold"), "Enforced", "True").await;
    expect("explain edge p-gold", &[&format!("{}/p-gold", namespace.name()), "of 50 left"]);
    expect("check", &["QuotaOverrides in force: 1"]);
    expect("logs edge --tail 5", &["edge-0"]);
    expect("completion", &["__complete"]);
    let complete = |words: &str| quorate(&format!("__complete -- {words}")).expect("candidates");
    assert_eq!(complete(&format!("status -n {} ''", namespace.name())), "edge\n:4\n");
    assert_eq!(complete(&format!("transfer -n {} edge e", namespace.name())), "edge-0\nedge-1\nedge-2\n:4\n");

    let mut five = cluster("edge", 5);
    five["metadata"]["namespace"] = json!(namespace.name());
    five["spec"]["version"] = json!(next_version());
    let plan = format!("plan -f - <<'YAML'\n{five}\nYAML");
    expect(&plan, &["1. scale to 5 pods\n   starts immediately", "4. replace pod", "waits for pod edge-4 to become"]);
    assert_eq!(namespace.pods("edge").await.len(), 3, "a plan changes nothing");

    let leader = namespace.status("edge").await["leader"].clone();
    let other = if leader == "edge-1" { "edge-2" } else { "edge-1" };
    expect(&format!("transfer edge {other}"), &[&format!("{other} leads now")]);

    mistakes::make_and_find(lab, &namespace).await;
    health::assert_mistakes_are_reported(&namespace).await;
    namespace.patch_spec("edge", &json!({"paused": false})).await;

    namespace.apply(&quota_override("orphan", "none", 1)).await;
    namespace.wait_for_condition(TIMEOUT, ("QuotaOverride", "orphan"), "Enforced", "False").await;
    namespace.apply(&binding("lost", "default", &["none"])).await;
    wait_for_problem(&namespace, "lost", "TargetNotFound", &[]).await;
    let found = quorate(&format!("--namespace {} check", namespace.name())).expect_err("there are problems");
    assert!(found.contains("QuotaBinding plugin/lost:"));
    assert!(found.contains("QuotaOverride plugin/orphan: QuotaPolicy plugin/none does not exist"));
    assert_prometheus_sees_the_mistakes(&namespace, &lab.operator_pod().await);

    let folder = tempfile::tempdir().expect("a folder");
    let report = folder.path().join("report.txt");
    expect(&format!("report -o {}", report.display()), &["read it before you share it"]);
    let text = std::fs::read_to_string(&report).expect("the report");
    assert!(text.contains("===== log of limiter edge-0") && text.contains("ClusterNotFound"), "it lacks something");
    let events: Vec<_> = text.lines().filter(|line| line.starts_with("===== events")).collect();
    assert_eq!(events, [format!("===== events in {}", namespace.name())]);
    assert!(!text.contains("quotapolicy/intruder"), "it contains an Event of another namespace");
    assert_no_secret_in(lab, &text).await;

    let before = namespace.pod_uids("edge").await;
    expect("restart edge", &["one at a time"]);
    namespace.wait_until_reconciled(2 * TIMEOUT, "edge").await;
    assert!(namespace.pod_uids("edge").await.iter().all(|uid| !before.contains(uid)), "all pods are new");

    println!("{}", run_shell("helm test quorate --namespace quorate-system"));

    health::lose_quorum_and_assert_degraded(&namespace).await;
}

/// Runs the queries of the operator's dashboard and alerts, while the policy `search` keeps changing.
fn assert_prometheus_sees_the_mistakes(namespace: &TestNamespace<'_>, operator: &Value) {
    let address = format!("{}:8080", operator["status"]["podIP"].as_str().unwrap());
    let patch = "[{op: replace, path: /spec/limits/0/limit, value: 1$RANDOM}]";
    let change =
        format!(r#"kubectl --namespace {} patch quotapolicy search --type json --patch "{patch}""#, namespace.name());
    println!("{}", run_shell(&format!("python3 tests/alerts/live.py operator {address} '{change}'")));
}

async fn assert_no_secret_in(lab: &Lab, text: &str) {
    let secrets: Api<Secret> = Api::all(lab.client.clone());
    let mut compared = 0;
    for secret in secrets.list(&ListParams::default()).await.expect("all Secrets") {
        for value in secret.data.into_iter().flatten().map(|(_, value)| value.0) {
            let encoded = BASE64_STANDARD.encode(&value);
            let text_form = String::from_utf8(value).unwrap_or_default();
            for form in [text_form.trim(), &encoded].into_iter().filter(|form| form.len() >= SECRET_BYTES_MIN) {
                assert!(!text.contains(form), "the report contains a part of Secret {:?}", secret.metadata.name);
                compared += 1;
            }
        }
    }
    assert!(compared > 5, "only {compared} secrets exist");
}
