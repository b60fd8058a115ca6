//! Slips that must reset none of 10,000 customers: a typing error, a replaced resource, and a new installation.

use quorate_harness::client::Client;
use quorate_harness::customers::{QUOTA, assert_use, use_quota};
use quorate_harness::overrides::BillingDay;
use quorate_kubernetes_tests::commands::{run_shell, try_kubectl};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, policy, quota_override};
use serde_json::{Value, json};

const MONTHLY: (&str, &str) = ("QuotaPolicy", "monthly");

fn monthly(cluster: &str) -> Value {
    let mut monthly = policy("monthly", cluster, "customer-", 1, "1h");
    monthly["spec"]["limits"] = json!([BillingDay::in_days(10).limit(QUOTA)]);
    monthly
}

/// Applies a policy, waits until it is in force, and returns a client of the cluster.
async fn enforce(namespace: &TestNamespace<'_>, policy: &Value) -> Client {
    namespace.apply(policy).await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    namespace.wait_until_enforced(TIMEOUT, "monthly").await;
    let service = namespace.service("edge").await;
    eventually(TIMEOUT, "the cluster has a date", async || Client::new(service).check("customer-").await).await;
    Client::new(service)
}

/// `null` for a policy that the nodes lack.
async fn wait_for_enforcement(client: &mut Client, namespace: &TestNamespace<'_>, expected: Value) {
    eventually(TIMEOUT, &format!("the nodes have {expected}"), async || {
        let found = client.get(&format!("/v1/policies/{}/monthly", namespace.name())).await;
        let found: Value = found.map_err(|error| error.to_string())?.json();
        if found["spec"]["enforcement"] == expected { Ok(()) } else { Err(found.to_string()) }
    })
    .await;
}

pub async fn misspelt_cluster_and_replaced_policy_keep_the_use(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("slips").await;
    namespace.apply(&cluster("edge", 1)).await;
    let mut client = enforce(&namespace, &monthly("edge")).await;
    use_quota(&mut client).await;
    assert!(namespace.kubectl("get quotapolicies").contains("100/Month"));
    let warning = namespace.wait_for_reason(TIMEOUT, MONTHLY, "Accepted", ("True", "Valid")).await;
    assert!(warning.contains("spec.keepUseFor: is not set"), "{warning}");

    namespace.apply(&monthly("egde")).await;
    wait_for_enforcement(&mut client, &namespace, "Disabled".into()).await;
    let mut keeping = monthly("edge");
    keeping["spec"]["keepUseFor"] = "35d".into();
    assert_use(&mut enforce(&namespace, &keeping).await).await;

    namespace.delete("QuotaPolicy", "monthly").await;
    wait_for_enforcement(&mut client, &namespace, Value::Null).await;
    enforce(&namespace, &keeping).await;
    try_kubectl(&format!("replace --force --namespace {} --filename -", namespace.name()), &keeping.to_string())
        .unwrap();
    namespace.wait_until_enforced(TIMEOUT, "monthly").await;
    assert_use(&mut client).await;

    let mut twin = quota_override("customer-a", "monthly", 5);
    namespace.apply(&twin).await;
    twin["metadata"]["name"] = "later".into();
    namespace.apply(&twin).await;
    let hidden = namespace.wait_for_reason(TIMEOUT, ("QuotaOverride", "later"), "Enforced", ("False", "Hidden")).await;
    assert!(hidden.contains("slips/customer-a has the same conditions"), "{hidden}");

    namespace.kubectl(r#"patch quotapolicy monthly --type merge --patch {"spec":{"keepUseFor":null}}"#);
    namespace.wait_until_enforced(TIMEOUT, "monthly").await;
    namespace.delete("QuotaPolicy", "monthly").await;
    eventually(TIMEOUT, "an Event says what was lost", async || {
        let events = namespace.kubectl("get events --field-selector reason=UseDeleted");
        if events.contains("slips/monthly: 100/Month") { Ok(()) } else { Err(events) }
    })
    .await;
}

pub async fn deleted_installation_comes_back_with_the_use(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("reinstalled").await;
    let mut edge = cluster("edge", 3);
    edge["spec"]["storage"]["retention"] = json!({"onDelete": "Retain"});
    namespace.apply(&edge).await;
    use_quota(&mut enforce(&namespace, &monthly("edge")).await).await;

    lab.run_revoking_permissions("kubectl delete --filename manifests/install.yaml --ignore-not-found").await;
    namespace.kubectl("wait --for=delete pods --all --timeout=2m");
    // Without `--skip-tests` the second apply fails on the chart's test pod.
    let apply = "helm template quorate helm/quorate --namespace quorate-system --skip-tests | \
                 kubectl apply --server-side --filename -";
    run_shell(&format!(
        "kubectl create namespace quorate-system --dry-run=client -o yaml | kubectl apply -f -\n{apply}\n{apply}"
    ));
    run_shell("helm upgrade --install quorate helm/quorate --namespace quorate-system --take-ownership --wait");
    lab.install_operator().await;
    namespace.apply(&edge).await;
    assert_use(&mut enforce(&namespace, &monthly("edge")).await).await;
}
