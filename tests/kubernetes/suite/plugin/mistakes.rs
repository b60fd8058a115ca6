//! Mistakes that users make, and what `kubectl quorate check` says about each.

use quorate_kubernetes_tests::commands::apply;
use quorate_kubernetes_tests::eventually;
use quorate_kubernetes_tests::lab::{Lab, TIMEOUT};
use quorate_kubernetes_tests::namespace::TestNamespace;
use quorate_kubernetes_tests::objects::{cluster, policy};
use serde_json::json;

use super::quorate_quietly;

/// The level of a finding, a part of its text, and a part of its remedy.
const FINDINGS: [(&str, &str, &str); 12] = [
    ("PROBLEM", "plugin/edgy does not exist", "Correct `spec.clusterRef`"),
    ("PROBLEM", "does not admit policies from namespace plugin-guest", "`spec.allowedNamespaces`"),
    ("PROBLEM", "pod plugin/no-image-0 does not get its image", "check spec.version and spec.image"),
    ("PROBLEM", "needs the StorageClass unknown, which does not exist", "spec.storage.storageClassName"),
    ("PROBLEM", "pod plugin/no-node-0 has no node", "spec.placement"),
    ("PROBLEM", "Insufficient cpu", "spec.resources"),
    ("PROBLEM", "Service plugin/taken to be deleted", "use another name for the cluster"),
    ("PROBLEM", "Secret plugin/missing does not exist", "use the issuer `Operator`"),
    ("PROBLEM", "several operators manage the same namespaces", "uninstall all but one"),
    ("PROBLEM", "the operator plugin-guest/second is not running", "kubectl describe pods -n plugin-guest"),
    ("advice", "plugin/edge is paused", "set spec.paused to false"),
    ("advice", "plugin/no-image has fewer than 3 pods", "set spec.replicas to 3"),
];

/// It has no pods, so it does not disturb the real operator.
const SECOND_OPERATOR: &str = r"
apiVersion: apps/v1
kind: Deployment
metadata: {name: second, namespace: plugin-guest, labels: {app.kubernetes.io/name: quorate-operator}}
spec:
  replicas: 0
  selector: {matchLabels: {app: second}}
  template:
    metadata: {labels: {app: second}}
    spec: {containers: [{name: operator, image: quorate/operator}]}
";

/// Makes all mistakes next to the cluster `edge`, which is paused afterwards. No new pod starts, so this is cheap.
pub async fn make_and_find(lab: &Lab, namespace: &TestNamespace<'_>) {
    namespace.kubectl("create service clusterip taken --tcp=80:8080");
    for (name, field, value) in [
        ("no-image", "version", json!("0.2.99")),
        ("no-class", "storage", json!({"storageClassName": "unknown"})),
        ("no-node", "placement", json!({"nodeSelector": {"disk": "unknown"}})),
        ("too-large", "resources", json!({"requests": {"cpu": "1000"}})),
        ("no-secret", "tls", json!({"issuer": "Secret", "secretName": "missing"})),
        ("taken", "replicas", json!(3)),
    ] {
        let mut mistaken = cluster(name, 1);
        mistaken["spec"][field] = value;
        namespace.apply(&mistaken).await;
    }
    namespace.apply(&policy("lost", "edgy", "l-", 5, "24h")).await;
    let mut intruder = policy("intruder", "edge", "i-", 5, "24h");
    intruder["spec"]["clusterRef"]["namespace"] = json!(namespace.name());
    lab.create_namespace("plugin-guest").await.apply(&intruder).await;
    apply(SECOND_OPERATOR);
    namespace.patch_spec("edge", &json!({"paused": true})).await;

    let output = eventually(TIMEOUT, "all mistakes are found", async || {
        let output = quorate_quietly("check").err().ok_or("it finds no problem")?;
        let lines: Vec<_> = output.lines().collect();
        let is_found = |(level, what, remedy): &&(&str, &str, &str)| {
            lines
                .windows(2)
                .any(|pair| pair[0].starts_with(level) && pair[0].contains(what) && pair[1].contains(remedy))
        };
        let missing: Vec<_> = FINDINGS.iter().filter(|finding| !is_found(finding)).collect();
        if missing.is_empty() { Ok(output) } else { Err(format!("{missing:?} in {output}")) }
    })
    .await;
    println!("{output}");
}
