//! The operator is upgraded, rolled back and installed again next to a cluster that the previous release has created.

use quorate_kubernetes_tests::commands::{
    kubectl, run_shell, start_operator, stop_operator, try_kubectl, try_run_shell,
};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{HELM_UPGRADE, Lab, TIMEOUT};
use quorate_kubernetes_tests::objects::{NAMESPACE, cluster};
use quorate_kubernetes_tests::traffic::Traffic;
use quorate_kubernetes_tests::watcher::Watcher;
use serde_json::json;

use crate::install::{ClusterChanges, containers};
use crate::replacements::create;
use crate::shell::commands_in;

const EDGE: (&str, &str) = ("RateLimitCluster", "edge");
const PREVIOUS_CHART: &str = "\"$QUORATE_PREVIOUS_CHART\"";

pub async fn upgrade_and_rollback_restart_no_pod_and_replace_no_volume(lab: &Lab) {
    let previous = std::env::var("QUORATE_PREVIOUS_VERSION").expect("tests/kubernetes/scenarios sets it");
    lab.run_revoking_permissions("helm uninstall quorate --namespace quorate-system --wait --ignore-not-found").await;
    kubectl("delete --filename manifests/crds --ignore-not-found");
    run_shell(&format!("helm install quorate {PREVIOUS_CHART} --namespace {NAMESPACE} --create-namespace --wait"));
    let namespace = lab.create_namespace("previous").await;
    let mut edge = cluster("edge", 3);
    edge["spec"]["version"] = previous.as_str().into();
    edge["spec"]["resources"]["limits"] = json!({"memory": "128Mi"});
    Traffic::create_cluster(&namespace, &edge).await;
    // Operators up to 0.5 ignore this, and a newer one must not act on it later.
    namespace.kubectl("rollout restart statefulset edge");
    let traffic = Traffic::start(&namespace).await;
    let pods = containers(&namespace).await;
    let claims = namespace.claim_uids("edge").await;
    let mut changes = ClusterChanges::new(&namespace);
    let mut assert_unchanged = async |when: &str| {
        changes.assert_reconciled().await;
        namespace.wait_for_condition(TIMEOUT, EDGE, "Progressing", "False").await;
        assert_eq!(containers(&namespace).await, pods, "{when}");
        assert_eq!(namespace.claim_uids("edge").await, claims, "{when}");
        assert_eq!(namespace.status("edge").await["capacity"]["countersMax"], 4_000_000, "{when}");
    };

    // With this flag, the chart gets no defaults for its new values.
    lab.run_revoking_permissions(&HELM_UPGRADE.replace("--reset-values", "--reuse-values")).await;
    assert_unchanged("after the upgrade").await;
    println!("{}", namespace.wait_for_reason(TIMEOUT, EDGE, "Degraded", ("True", "MemoryTooSmall")).await);

    let refused = try_run_shell("helm rollback quorate --namespace quorate-system").expect_err("its CRDs are older");
    let [command] = commands_in("docs/guides/gitops.md", "## Roll back the chart");
    assert!(refused.contains(command.trim()), "{refused}");
    run_shell(&format!("{} --wait", command.trim().replace("OLDER-CHART", PREVIOUS_CHART)));
    assert_eq!(lab.operator_pod().await["spec"]["containers"][0]["image"], format!("quorate/operator:{previous}"));
    // The newer operator ran with the older roles for a moment.
    lab.ignore_forbidden_requests();
    assert!(kubectl("get crd ratelimitclusters.quorate.dev --output json").contains("replaceMembers"));
    assert_unchanged("after the rollback").await;

    let mirror = "registry.example/quorate/node";
    lab.run_revoking_permissions(&format!("{HELM_UPGRADE} --set nodeImage.repository={mirror}")).await;
    eventually(TIMEOUT, "a new cluster gets the chart's image", async || {
        let create = "create --dry-run=server --filename - --output jsonpath={.spec.image.repository}";
        let image = try_kubectl(create, &cluster("new", 1).to_string())?;
        if image == mirror { Ok(()) } else { Err(image) }
    })
    .await;
    namespace.apply(&edge).await;
    assert_unchanged("with another default image").await;
    traffic.assert_exact(&format!("operator upgraded from {previous}, rolled back and upgraded again")).await;
    lab.run_revoking_permissions(HELM_UPGRADE).await;
}

/// The keys are deleted with the operator's namespace. The pods then accept the new operator one after another.
pub async fn operator_that_has_lost_its_keys_reports_no_lost_quorum(lab: &Lab) {
    let namespace = create(lab, "lost-keys", &cluster("edge", 3)).await;
    let watcher = Watcher::start(&namespace, "edge").await;
    stop_operator();
    kubectl(&format!("--namespace {NAMESPACE} delete secret lost-keys.edge.keys"));
    start_operator();
    ClusterChanges::new(&namespace).assert_reconciled().await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    let reasons = watcher.stop().await.reasons;
    println!("{reasons:?}");
    assert!(!reasons.contains("QuorumLost"), "{reasons:?}");
}
