//! A cluster in a namespace with a company's rules: a required label, and a default memory limit.

use quorate_kubernetes_tests::commands::{apply, try_kubectl};
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::cluster;
use serde_json::{Value, json};

const RULES: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: team-label}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: company}}
    resourceRules:
    - apiGroups: ["", apps, batch, policy, networking.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [statefulsets, pods, persistentvolumeclaims, services, secrets, cronjobs, poddisruptionbudgets, networkpolicies]
  validations:
  - {expression: "has(object.metadata.labels) && 'team' in object.metadata.labels", message: the label team is required}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: team-label}
spec: {policyName: team-label, validationActions: [Deny]}
---
apiVersion: v1
kind: LimitRange
metadata: {name: memory, namespace: company}
spec:
  limits: [{type: Container, default: {memory: 128Mi}}]
"#;

const OBJECTS: &str = "statefulset/edge pod/edge-0 pvc/data-edge-0 service/edge service/edge-peers secret/edge-node-keys \
                       configmap/edge-founding cronjob/edge-backup poddisruptionbudget/edge networkpolicy/edge";

pub async fn required_label_is_inherited_and_a_limit_range_bounds_the_counters(lab: &Lab) {
    lab.install_operator().await;
    let namespace = lab.create_namespace("company").await;
    apply(RULES);
    eventually(TIMEOUT, "the API server requires the label", async || {
        match try_kubectl("--namespace company create secret generic probe --dry-run=server", "") {
            Err(error) if error.contains("team is required") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let mut edge = cluster("edge", 3);
    edge["spec"]["backup"] = json!({"schedule": "@yearly", "claimName": "backups"});
    namespace.apply(&edge).await;
    let said = namespace.wait_for_reason(TIMEOUT, ("RateLimitCluster", "edge"), "Degraded", ("True", "Refused")).await;
    assert!(said.contains("team is required"), "{said}");

    assert_inherited(&namespace, json!({"team": "a", "app.kubernetes.io/part-of": "shop"})).await;
    let capacity = namespace.status("edge").await["capacity"].take();
    assert!(capacity["countersMax"] == 176_000 && capacity["memoryLimit"] == "128Mi", "{capacity}");
    let claims = namespace.claim_uids("edge").await;
    assert_inherited(&namespace, json!({"team": "b", "app.kubernetes.io/part-of": null})).await;
    assert_eq!(namespace.claim_uids("edge").await, claims);
    try_kubectl("delete --filename -", RULES).unwrap();
}

/// A label whose value is `null` is removed.
async fn assert_inherited(namespace: &TestNamespace<'_>, labels: Value) {
    namespace
        .patch_spec("edge", &json!({"inheritedMetadata": {"labels": labels, "annotations": {"owner": "x"}}}))
        .await;
    namespace.wait_until_reconciled(2 * TIMEOUT, "edge").await;
    eventually(TIMEOUT, "all objects have the labels and the annotation", async || {
        let list = try_kubectl(&format!("--namespace company get {OBJECTS} --output json"), "")?;
        let list: Value = serde_json::from_str(&list).unwrap();
        let template = &list["items"][0]["spec"]["volumeClaimTemplates"][0];
        for object in list["items"].as_array().unwrap().iter().chain([template]) {
            let metadata = &object["metadata"];
            let has_labels = labels.as_object().unwrap().iter().all(|(key, value)| metadata["labels"][key] == *value);
            if !has_labels || metadata["annotations"]["owner"] != "x" {
                return Err(format!("{}: {metadata}", object["kind"]));
            }
        }
        Ok(())
    })
    .await;
}
