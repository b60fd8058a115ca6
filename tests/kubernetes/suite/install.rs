//! Tests the installation as the README and the manifests describe it.

use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_harness::cluster::{documented_duration, figure};
use quorate_harness::files::{repository_path, target_folder};
use quorate_harness::readme::{self, INSTALL};
use quorate_kubernetes_tests::commands::{apply, kubectl, run_shell, try_kubectl, try_run_shell};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{HELM_UPGRADE, Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{binding, cluster, has_condition};
use serde_json::Value;

use crate::bindings::wait_for_problem;
use crate::plugin::quorate;

/// The time from `kubectl apply` of a cluster to its first decision, with the images already on the nodes.
const FIRST_DECISION_WITHIN: Duration = Duration::from_mins(1);

pub async fn readme_commands_start_a_cluster_that_serves_requests(lab: &Lab) {
    // On an existing cluster it may be installed already.
    lab.run_revoking_permissions("helm uninstall quorate --namespace quorate-system --wait --ignore-not-found").await;
    assert!(quorate("check --pre").expect("Kubernetes is suitable").contains("ok       Kubernetes v1"));
    let missing = quorate("check").expect_err("nothing is installed");
    assert!(missing.contains("PROBLEM  there is no operator\n         install the chart"));
    // Uses the strictest level of pod security, from the beginning.
    apply(
        "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: quorate-system\n  labels: \
         {pod-security.kubernetes.io/enforce: restricted}",
    );
    let mut applied = None;
    let mut first_decision = None;
    for command in readme::commands(&repository_path("README.md"), INSTALL) {
        println!("$ {command}");
        if command.contains("cluster.yaml") {
            applied = Some(Instant::now());
        }
        let output = run_shell(&command);
        println!("{}", output.trim_end());
        if output.trim() == r#"{"result":true}"# {
            first_decision = applied.map(|applied| applied.elapsed());
        }
    }
    let took = first_decision.expect("a decision after a cluster was applied");
    documented_duration("README commands, from apply to the first decision", took, FIRST_DECISION_WITHIN);
    kubectl("delete pod client --wait=false");
    kubectl("delete quotaoverrides,quotapolicies,ratelimitclusters,persistentvolumeclaims --all --wait=false");
}

pub async fn all_manifests_pass_the_server_side_dry_run(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("dry-run").await;
    let dry_run = "kubectl apply --server-side --force-conflicts --dry-run=server";
    for command in [
        format!("{dry_run} -f manifests/install.yaml"),
        format!("{dry_run} -f manifests/crds -f manifests/samples/kubernetes"),
        format!("helm template quorate helm/quorate --skip-tests --namespace {} | {dry_run} -f -", namespace.name()),
        format!(
            "helm template quorate helm/quorate --skip-tests --namespace {0} --set watchNamespaces='{{{0},default}}',replicas=3 \
             --set networkPolicy.create=true,commonLabels.team=a --set-json 'extraArgs=[\"--log=debug\"]' \
             --set-json 'extraEnv=[{{\"name\":\"a\",\"value\":\"b\"}}]' \
             --set-json 'extraVolumes=[{{\"name\":\"a\",\"emptyDir\":{{}}}}]' \
             --set-json 'extraVolumeMounts=[{{\"name\":\"a\",\"mountPath\":\"/a\"}}]' \
             --set-json 'topologySpreadConstraints=[{{\"maxSkew\":1,\"topologyKey\":\"a\",\"whenUnsatisfiable\":\"ScheduleAnyway\"}}]' \
             --set formerNamespaces='{{default,*}}' \
             --set crds.install=false,metrics.service=false,priorityClassName=system-cluster-critical \
             --set-json 'podLabels={{\"a\":\"b\"}}' --set-json 'podAnnotations={{\"a\":\"b\"}}' \
             --set-json 'nodeSelector={{\"a\":\"b\"}}' --set-json 'tolerations=[{{\"operator\":\"Exists\"}}]' \
             --set-json 'affinity={{\"podAntiAffinity\":{{}}}}' \
             --set-json 'imagePullSecrets=[{{\"name\":\"registry\"}}]' | {dry_run} -f -",
            namespace.name()
        ),
    ] {
        let output = run_shell(&command);
        assert!(output.contains("(server dry run)"), "{command}: {output}");
    }
    // A parent chart passes the value of its condition on.
    run_shell("helm template quorate helm/quorate --set enabled=true");
    // An older definition is refused only if it differs, and that of the previous release may not.
    let older = "helm template quorate \"$QUORATE_PREVIOUS_CHART\" --show-only templates/crds.yaml \
                 | sed 's/^    served: true$/&\\n    deprecated: true/'";
    let error = try_run_shell(&format!("{older} | kubectl replace --dry-run=server -f -")).unwrap_err();
    assert!(error.contains("this definition is older than the installed one"), "{error}");
    let error = try_run_shell("helm template quorate helm/quorate --set replica=3").unwrap_err();
    assert!(error.contains("'replica' not allowed"), "{error}");
}

/// The chart adds rights to Kubernetes' own roles for the users of a namespace.
pub async fn namespace_editors_may_write_policies_but_no_clusters(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("editors").await;
    for role in ["view", "edit", "admin"] {
        namespace.kubectl(&format!("create rolebinding {role} --clusterrole {role} --user {role}"));
    }
    let may = |role, verb, resource| {
        let name = namespace.name();
        try_run_shell(&format!("kubectl auth can-i {verb} {resource}.quorate.dev --as {role} --namespace {name}"))
            .is_ok()
    };
    // Kubernetes updates its roles a moment after the installation.
    eventually(TIMEOUT, "the roles contain the new rights", async || {
        if may("admin", "delete", "ratelimitclusters") { Ok(()) } else { Err("not yet".to_owned()) }
    })
    .await;
    assert!(may("view", "list", "quotapolicies") && !may("view", "create", "quotapolicies"));
    assert!(may("view", "list", "quotaoverrides") && !may("view", "create", "quotaoverrides"));
    assert!(may("view", "list", "quotabindings") && !may("view", "create", "quotabindings"));
    assert!(may("edit", "create", "quotaoverrides") && may("edit", "create", "quotabindings"));
    assert!(may("edit", "create", "quotapolicies") && !may("edit", "create", "ratelimitclusters"));
    assert!(may("admin", "create", "quotapolicies") && may("admin", "list", "ratelimitclusters"));

    let mut paused = cluster("edge", 1);
    paused["spec"]["paused"] = true.into();
    namespace.apply(&paused).await;
    let scale =
        |role| try_kubectl(&format!("--namespace editors --as {role} scale ratelimitcluster edge --replicas 3"), "");
    assert!(scale("edit").unwrap_err().contains("Forbidden"));
    scale("admin").unwrap();
}

pub async fn operator_of_one_namespace_needs_permissions_only_there(lab: &Lab) {
    lab.install_operator().await;
    let (watched, unwatched) = (lab.create_namespace("watched").await, lab.create_namespace("unwatched").await);
    for namespace in [&watched, &unwatched] {
        namespace.apply(&cluster("edge", 1)).await;
    }
    let former = "--set formerNamespaces='{*}'";
    lab.run_revoking_permissions(&format!("{HELM_UPGRADE} --set watchNamespaces='{{{}}}' {former}", watched.name()))
        .await;
    // Applied after the operator was changed, so that the new operator must act on it.
    for namespace in [&watched, &unwatched] {
        namespace
            .kubectl("patch ratelimitcluster edge --type merge --patch {\"spec\":{\"allowedNamespaces\":[\"shop\"]}}");
    }
    watched.wait_for_condition(TIMEOUT, ("RateLimitCluster", "edge"), "Ready", "True").await;
    lab.assert_no_forbidden_requests();
    // Runs exactly the commands that the chart's notes show.
    let notes = run_shell("helm get notes quorate --namespace quorate-system");
    for command in indented_commands(&notes) {
        println!("$ {command}");
        println!("{}", run_shell(&command).trim_end());
    }
    let policy = watched.get("QuotaPolicy", "clients").await.expect("the policy is in the watched namespace");
    assert_eq!(has_condition(&policy, "Enforced", "True"), Ok(()));
    // The new operator writes this status once, when it starts. It does not observe the later change above.
    let is_released = |object: &Value| {
        let status = &object["status"];
        if status["conditions"].to_string().contains("NotManaged") {
            Ok(object.clone())
        } else {
            Err(status.to_string())
        }
    };
    let released = unwatched.wait_for(TIMEOUT, ("RateLimitCluster", "edge"), "NotManaged", is_released).await;
    assert!(released["status"]["ready"].is_null(), "no operator counts its voters: {released}");
    assert!(released["status"]["observedGeneration"] != released["metadata"]["generation"], "{released}");
    let error = try_kubectl("get clusterroles quorate-operator", "").unwrap_err();
    assert!(error.contains("NotFound"), "{error}");

    lab.run_revoking_permissions(HELM_UPGRADE).await;
    unwatched.wait_for_condition(TIMEOUT, ("RateLimitCluster", "edge"), "Ready", "True").await;
}

pub async fn operator_upgraded_and_reinstalled_restarts_no_limiter(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("upgrade").await;
    namespace.create_cluster(TIMEOUT, 3).await;
    let before = containers(&namespace).await;
    assert_eq!(before.len(), 3);

    namespace.apply(&binding("api", "api", &["api"])).await;
    let values = "--set replicas=2,podAnnotations.changed=yes,gatewayApi.enabled=false";
    lab.run_revoking_permissions(&format!("{HELM_UPGRADE} {values}")).await;
    wait_for_problem(&namespace, "api", "GatewayApiDisabled", &["gatewayApi.enabled"]).await;
    let mut changes = ClusterChanges::new(&namespace);
    changes.assert_reconciled().await;
    assert_eq!(containers(&namespace).await, before, "after helm upgrade");

    lab.run_revoking_permissions("helm uninstall quorate --namespace quorate-system --wait").await;
    let kept = kubectl("get crds --output name");
    for definition in ["ratelimitclusters", "quotapolicies", "quotaoverrides", "quotabindings"] {
        assert!(kept.contains(&format!("{definition}.quorate.dev")), "helm uninstall deleted {definition}: {kept}");
    }
    assert!(namespace.get("RateLimitCluster", "edge").await.is_some(), "helm uninstall deleted the cluster");

    for command in [
        "kubectl apply --server-side -f manifests/install.yaml",
        "kubectl --namespace quorate-system rollout status deployment quorate-operator --timeout 60s",
    ] {
        run_shell(command);
    }
    changes.assert_reconciled().await;
    assert_eq!(containers(&namespace).await, before, "after kubectl apply");

    // And back: the chart takes over the objects that were applied by hand.
    let back = "helm upgrade --install quorate helm/quorate --namespace quorate-system --take-ownership --wait";
    run_shell(back);
    changes.assert_reconciled().await;
    assert_eq!(containers(&namespace).await, before, "after helm install");
    figure("helm upgrade, helm uninstall, kubectl apply of the manifest and helm install: no limiter restarted");
}

/// The commands in a text, which are indented by two spaces. A command that ends with a pipe continues on the next
/// line.
fn indented_commands(text: &str) -> Vec<String> {
    let mut commands: Vec<String> = vec![];
    for line in text.lines().filter_map(|line| line.strip_prefix("  ")) {
        match commands.last_mut() {
            Some(last) if last.ends_with('|') => last.push_str(line),
            _ => commands.push(line.to_owned()),
        }
    }
    assert!(commands.len() > 4, "{text}");
    commands
}

/// Every container of a limiter's pod that was ever started: the pod, the container, and its number of restarts.
pub async fn containers(namespace: &TestNamespace<'_>) -> Vec<(String, String, i32)> {
    let set = namespace.api::<StatefulSet>().get("edge").await.unwrap();
    assert_eq!(set.status.map(|status| status.replicas), Some(3));
    let pods = namespace.pods("edge").await.into_iter();
    pods.map(|pod| {
        let status = pod.status.and_then(|status| status.container_statuses).unwrap_or_default().remove(0);
        (pod.metadata.uid.unwrap(), status.container_id.unwrap(), status.restart_count)
    })
    .collect()
}

/// Changes of a cluster that replace no pod. An operator reacts to each of them with an updated status.
pub struct ClusterChanges<'a> {
    namespace: &'a TestNamespace<'a>,
    count: usize,
}

impl<'a> ClusterChanges<'a> {
    pub fn new(namespace: &'a TestNamespace<'a>) -> Self {
        Self { namespace, count: 0 }
    }

    pub async fn assert_reconciled(&mut self) {
        self.count += 1;
        let patch = format!("{{\"spec\":{{\"allowedNamespaces\":[\"shop-{}\"]}}}}", self.count);
        self.namespace.kubectl(&format!("patch ratelimitcluster edge --type merge --patch {patch}"));
        self.namespace.wait_for_condition(TIMEOUT, ("RateLimitCluster", "edge"), "Ready", "True").await;
    }
}

/// A release can be checked by building it again.
pub async fn same_program_results_in_the_same_image(_: &Lab) {
    let images = target_folder().join("images");
    let build = |number: u8| {
        let folder = images.join(format!("again-{number}"));
        run_shell(&format!(
            "mkdir -p {0} && cp {1}/stripped/ratelimiter {0} && touch --date @{number} {0}/ratelimiter && \
             {1}/image -name again:1 -output {0}/image.tar -sbom {1}/ratelimiter.cdx.json {0}/ratelimiter && \
             sha256sum <{0}/image.tar && rm -r {0}",
            folder.display(),
            images.display()
        ))
    };
    assert_eq!(build(1).lines().last(), build(2).lines().last());
}
