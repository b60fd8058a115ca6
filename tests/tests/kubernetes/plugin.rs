//! Tests the plugin `kubectl quorate`, the operator's dashboard and alerts, and the chart's own test.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::ListParams;
use quorate_tests::client::Client;
use quorate_tests::cluster::eventually;
use quorate_tests::files::target_folder;
use quorate_tests::kubernetes::commands::{kubectl, run_shell, try_run_shell};
use quorate_tests::kubernetes::lab::{Lab, TIMEOUT};
use quorate_tests::kubernetes::namespace::TestNamespace;
use quorate_tests::kubernetes::objects::{cluster, policy};
use serde_json::json;

/// Secrets shorter than this would occur by chance.
const SECRET_BYTES_MIN: usize = 12;

pub async fn kubectl_plugin_finds_mistakes_explains_and_operates(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("plugin").await;
    let folder = target_folder().join("debug");
    let quorate = |words: &str| {
        let command =
            format!("PATH={}:$PATH kubectl quorate --namespace {} {words}", folder.display(), namespace.name());
        println!("$ kubectl quorate {words}");
        let result = try_run_shell(&command);
        println!("{}", result.as_ref().unwrap_or_else(|error| error).trim_end());
        result
    };
    let expect = |words: &str, texts: &[&str]| {
        let output = quorate(words).unwrap_or_else(|error| panic!("{words}: {error}"));
        for text in texts {
            assert!(output.contains(text), "{words} should print {text:?}");
        }
    };
    expect("check --pre", &["ok       Kubernetes v1", "no problems"]);
    namespace.create_cluster(TIMEOUT, 3).await;
    namespace.apply(&policy("search", "edge", "p-", 5, "24h")).await;
    namespace.wait_until_enforced(TIMEOUT, "search").await;
    expect("check", &["edge is serving", "QuotaPolicies in force: 1", "no problems"]);

    let mut client = Client::new(namespace.service("edge").await);
    for _ in 0..6 {
        client.increment("p-acme").await;
    }
    expect("status edge", &["Ready         True    Serving", "edge-0", "Leader"]);
    let search = format!("{}/search", namespace.name());
    expect("policies edge", &[&search, "client_id=p-acme", "from 3 of 3 members"]);
    expect("explain edge p-acme", &["Denied: the limit", "0 of 5 left", "exceeded, retry in", "quorate/default"]);
    expect("logs edge --tail 5", &["edge-0"]);
    expect("completion", &["__complete"]);
    expect("__complete -- status ''", &["edge\n:4"]);

    let mut five = cluster("edge", 5);
    five["metadata"]["namespace"] = json!(namespace.name());
    let plan = format!("plan -f - <<'YAML'\n{five}\nYAML");
    expect(&plan, &["1. ", "scale to 5 pods"]);
    assert_eq!(namespace.pods("edge").await.len(), 3, "a plan changes nothing");

    let leader = namespace.status("edge").await["leader"].clone();
    let other = if leader == "edge-1" { "edge-2" } else { "edge-1" };
    expect(&format!("transfer edge {other}"), &[&format!("{other} leads now")]);

    // Mistakes that a user can make.
    namespace.apply(&policy("lost", "edgy", "l-", 5, "24h")).await;
    let mut unknown = cluster("broken", 1);
    unknown["spec"]["version"] = json!("0.2.99");
    namespace.apply(&unknown).await;
    namespace.patch_spec("edge", &json!({"paused": true})).await;
    eventually(TIMEOUT, "the mistakes are found", async || {
        let found = quorate("check").err().ok_or("it finds no problem")?;
        let all = ["edgy does not exist", "does not get its image", "is paused", "fewer than 3 pods"];
        all.into_iter().try_for_each(|text| if found.contains(text) { Ok(()) } else { Err(text.to_owned()) })
    })
    .await;
    namespace.patch_spec("edge", &json!({"paused": false})).await;

    assert_prometheus_sees_the_mistakes(&namespace);

    let folder = tempfile::tempdir().expect("a folder");
    let report = folder.path().join("report.txt");
    expect(&format!("report -o {}", report.display()), &["read it before you share it"]);
    let text = std::fs::read_to_string(&report).expect("the report");
    assert!(text.contains("===== log of limiter edge-0") && text.contains("ClusterNotFound"), "it lacks something");
    assert_no_secret_in(lab, &text).await;

    let before = namespace.pod_uids("edge").await;
    expect("restart edge", &["one at a time"]);
    namespace.wait_until_reconciled(2 * TIMEOUT, "edge").await;
    assert!(namespace.pod_uids("edge").await.iter().all(|uid| !before.contains(uid)), "all pods are new");

    println!("{}", run_shell("helm test quorate --namespace quorate-system"));
}

/// Runs the queries of the operator's dashboard and alerts, while the policy `search` keeps changing.
fn assert_prometheus_sees_the_mistakes(namespace: &TestNamespace<'_>) {
    let pods = "--namespace quorate-system get pods --selector app.kubernetes.io/name=quorate-operator";
    let address = kubectl(&format!(
        "{pods} --field-selector status.phase=Running --output jsonpath={{.items[0].status.podIP}}:8080"
    ));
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
