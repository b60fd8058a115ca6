//! Tests which specs are valid: a real API server validates the tables of `crds/tests/admission`.

use hyper::{Method, Request};
use kube::api::DeleteParams;
use quorate_harness::client::Client;
use quorate_harness::cluster::figure;
use quorate_harness::files::repository_text;
use quorate_kubernetes_tests::commands::{kubectl, try_kubectl};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{API_VERSION, policy};
use serde_json::{Value, json};

use case::Case;

#[path = "../../../crds/tests/admission/case.rs"]
mod case;

pub async fn specs_are_accepted_or_refused_as_the_tables_say(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("admission").await;
    let (mut accepted, mut refused, mut mismatches) = (0, 0, vec![]);
    for (kind, plural) in [
        ("QuotaPolicy", "quotapolicies"),
        ("QuotaOverride", "quotaoverrides"),
        ("QuotaBinding", "quotabindings"),
        ("RateLimitCluster", "ratelimitclusters"),
    ] {
        let table = repository_text(&format!("crds/tests/admission/{plural}.yaml"));
        for case in &Case::all(&table) {
            let result = validate(&namespace, kind, plural, case).await;
            match (&case.refused, &result) {
                (None, Ok(())) => accepted += 1,
                (Some(words), Err(result)) if result.contains(words.as_str()) => refused += 1,
                (expected, result) => {
                    mismatches.push(format!("{kind} {}: {result:?}, but the table expects {expected:?}", case.name));
                }
            }
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
    figure(&format!("specs validated by the API server: {accepted} accepted, {refused} refused, as the tables say"));
}

/// Lets the API server validate a spec, without a lasting change.
async fn validate(namespace: &TestNamespace<'_>, kind: &str, plural: &str, case: &Case) -> Result<(), String> {
    let name = case.object_name();
    let mut object = case.object(kind, namespace.name(), &case.spec);
    let collection = format!("/apis/{API_VERSION}/namespaces/{}/{plural}", namespace.name());
    let dry_run = "dryRun=All&fieldValidation=Strict";
    let Some(old) = &case.old else {
        return send(namespace, Method::POST, &format!("{collection}?{dry_run}"), &object).await.map(drop);
    };
    // The operator does not act on a paused object.
    object["spec"]["paused"] = true.into();
    let mut before = case.object(kind, namespace.name(), old);
    before["spec"]["paused"] = true.into();
    let existing = send(namespace, Method::POST, &collection, &before).await?;
    object["metadata"]["resourceVersion"] = existing["metadata"]["resourceVersion"].clone();
    let mut result = send(namespace, Method::PUT, &format!("{collection}/{name}?{dry_run}"), &object).await;
    // The operator may have updated the status meanwhile.
    while result.as_ref().is_err_and(|result| result.contains("the object has been modified")) {
        let existing = namespace.get(kind, name).await.expect("the object exists");
        object["metadata"]["resourceVersion"] = existing["metadata"]["resourceVersion"].clone();
        result = send(namespace, Method::PUT, &format!("{collection}/{name}?{dry_run}"), &object).await;
    }
    namespace.resources(kind).delete(name, &DeleteParams::default()).await.map_err(|error| error.to_string())?;
    result.map(drop)
}

async fn send(namespace: &TestNamespace<'_>, method: Method, path: &str, body: &Value) -> Result<Value, String> {
    let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
    let request = request.body(serde_json::to_vec(body).unwrap()).unwrap();
    namespace.client.request(request).await.map_err(|error| error.to_string())
}

pub async fn invalid_specs_are_refused_by_kubectl_create_and_apply(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("wrong").await;
    let good = policy("wrong", "edge", "w-", 10, "1h");
    let mut unknown_field = good.clone();
    unknown_field["spec"]["limits"][0]["limits"] = 3.into();
    let error = namespace.try_apply(&unknown_field).await.expect_err("the schema has no such field");
    assert!(error.contains("limits: field not declared in schema"), "{error}");
    let mut duplicate = good.clone();
    let first = duplicate["spec"]["limits"][0].clone();
    duplicate["spec"]["limits"].as_array_mut().unwrap().push(first);
    for words in ["create", "apply --server-side"] {
        let command = format!("--namespace {} {words} --filename -", namespace.name());
        let error = try_kubectl(&command, &duplicate.to_string()).expect_err("two limits have the same name");
        assert!(error.contains("Duplicate value") || error.contains("duplicate entries for key"), "{error}");
    }
}

pub async fn kubectl_explain_shows_no_empty_values_and_no_release_history(lab: &Lab) {
    lab.install_operator().await;
    let explain = async |field: &str| {
        eventually(TIMEOUT, "the schema is published", async || try_kubectl(&format!("explain {field}"), "")).await
    };
    for field in ["rlc --recursive", "rlc.spec.service", "quotapolicy --recursive", "quotapolicy.spec"] {
        let text = explain(field).await;
        assert!(!text.contains("<no value>") && !text.contains("feature level"), "{text}");
    }
    let cpu = explain("rlc.spec.resources.limits.cpu").await;
    assert!(cpu.contains("CPU, in cores"), "{cpu}");
}

pub async fn server_side_apply_replaces_count_by_as_a_whole(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("count-by").await;
    let mut short = policy("short", "edge", "s-", 10, "1h");
    short["spec"]["limits"] = json!([{"limit": 10, "window": "1h"}]);
    namespace.apply(&short).await;
    for keys in [json!(["user"]), json!([])] {
        short["spec"]["countBy"] = keys.clone();
        namespace.apply(&short).await;
        let stored = namespace.get("QuotaPolicy", "short").await.expect("the policy exists");
        assert_eq!(stored["spec"]["countBy"], keys);
    }
}

pub async fn policy_of_a_newer_operator_is_reported_and_stays_in_force(lab: &Lab) {
    let namespace = lab.create_cluster("unreadable", "known", 10, TIMEOUT).await;
    // Simulates the CRD of a later version.
    let values = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/onUnavailable/enum";
    let patch = |change: Value| {
        kubectl(&format!("patch crd quotapolicies.quorate.dev --type json --patch {}", json!([change])));
    };
    patch(json!({"op": "add", "path": format!("{values}/-"), "value": "Guess"}));
    let mut newer = policy("known", "edge", "known", 10, "24h");
    newer["spec"]["onUnavailable"] = "Guess".into();
    eventually(TIMEOUT, "the API server uses the changed definition", async || namespace.try_apply(&newer).await).await;
    let known = ("QuotaPolicy", "known");
    let message = namespace.wait_for_reason(TIMEOUT, known, "Accepted", ("False", "Unsupported")).await;
    patch(json!({"op": "remove", "path": format!("{values}/2")}));
    println!("{message}");
    assert!(message.contains("Guess") && message.contains("upgrade the operator"), "{message}");
    let mut client = Client::new(namespace.service("edge").await);
    let left = client.check("known-client").await.unwrap().remaining_quota;
    assert_eq!(left, Some(10), "the previous version stays enforced");
    namespace.apply(&policy("known", "edge", "known", 12, "24h")).await;
    namespace.wait_until_enforced(TIMEOUT, "known").await;
    assert_eq!(client.check("known-client").await.unwrap().remaining_quota, Some(12));
}
