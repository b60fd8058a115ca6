//! A tenant's edit that takes credit away from clients is reported where the tenant sees it.

use quorate_kubernetes_tests::commands::{kubectl, run_shell};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::objects::{cluster, policy};
use serde_json::json;

pub async fn renamed_balance_is_reported_by_apply_get_and_an_event(lab: &Lab) {
    lab.install_operator().await;
    let home = lab.create_namespace("balance-home").await;
    let tenant = lab.create_namespace("balance").await;
    let mut edge = cluster("edge", 1);
    edge["spec"]["allowedNamespaces"] = json!([tenant.name()]);
    home.apply(&edge).await;
    let limits = |name: &str, limit: u64| json!([{"name": name, "algorithm": "Balance", "limit": limit}]);
    let mut prepaid = policy("prepaid", "edge", "p-", 1, "1h");
    prepaid["spec"]["clusterRef"]["namespace"] = home.name().into();
    prepaid["spec"]["accounts"] = json!({});
    prepaid["spec"]["limits"] = limits("credit", 0);
    home.wait_until_reconciled(TIMEOUT, "edge").await;
    let output_of = |words: &str| run_shell(&format!("kubectl --namespace balance {words} 2>&1"));
    let assert_warns = |words: &str, text: &str| {
        let output = output_of(words);
        assert!(output.starts_with("Warning: ") && output.contains(text), "{words}: {output}");
    };
    assert_warns(&format!("apply --filename - <<<'{prepaid}'"), "If you are renaming a policy");
    tenant.wait_until_enforced(TIMEOUT, "prepaid").await;

    let patch = |spec| format!("patch quotapolicy prepaid --type merge --patch '{}'", json!({ "spec": spec }));
    let harmless = output_of(&format!("{} --dry-run=server", patch(json!({"limits": limits("credit", 5)}))));
    assert!(!harmless.contains("Warning"), "{harmless}");
    for (spec, text) in [
        (json!({"countBy": ["team"]}), "retires the accounts of credit"),
        (json!({"accounts": {"keepPeriods": 1}}), "lowering"),
        (json!({"clusterRef": {"name": "other"}}), "do not move"),
    ] {
        assert_warns(&format!("{} --dry-run=server", patch(spec)), text);
    }
    let wait_for_output = async |words: &str| {
        eventually(TIMEOUT, words, async || {
            let output = output_of(words);
            if output.contains("AccountsRetired") { Ok(()) } else { Err(output) }
        })
        .await;
    };
    assert_warns(&patch(json!({"limits": limits("wallet", 0)})), "retires the accounts of credit");
    wait_for_output("get quotapolicies").await;
    wait_for_output("get events").await;
    tenant.wait_until_enforced(TIMEOUT, "prepaid").await;
    tenant.kubectl("delete events --all");
    assert_warns("delete quotapolicy prepaid", "deleting this policy retires its accounts");
    wait_for_output("get events").await;
    let mistyped = "jsonpath={.status.typeChecking.expressionWarnings}";
    assert_eq!(kubectl(&format!("get validatingadmissionpolicy quorate-operator-accounts --output {mistyped}")), "");
}
