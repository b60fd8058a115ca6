//! What endangers a cluster whose status is healthy: shared nodes, too little memory, and service meshes. Pure.

use std::collections::BTreeMap;

use quorate_crds::Reason;
use quorate_crds::quantity::Quantity;
use serde_json::Value;

use super::finding::{Finding, cluster_of, name, replace_command};
use crate::kubectl::condition;

/// A service mesh that sends all traffic to one port, which the operator's `NetworkPolicy` blocks.
struct Mesh {
    name: &'static str,
    /// The annotation that the mesh gives its pods.
    annotation: &'static str,
    port: u16,
    /// What takes a pod out of it.
    opt_out: &'static str,
}

const MESHES: [Mesh; 2] = [
    Mesh {
        name: "Linkerd",
        annotation: "linkerd.io/proxy-version",
        port: 4143,
        opt_out: "`linkerd.io/inject: disabled` to spec.podTemplate.annotations",
    },
    Mesh {
        name: "Istio's ambient mode",
        annotation: "ambient.istio.io/redirection",
        port: 15008,
        opt_out: "`istio.io/dataplane-mode: none` to spec.podTemplate.labels",
    },
];

/// Pods of one cluster that a single lost node would stop together.
pub fn shared_nodes(pods: &[Value]) -> Vec<Finding> {
    let mut by_node: BTreeMap<(String, &str), Vec<&Value>> = BTreeMap::new();
    for pod in pods {
        if let Some(node) = pod["spec"]["nodeName"].as_str() {
            by_node.entry((cluster_of(pod), node)).or_default().push(pod);
        }
    }
    let mut findings = Vec::new();
    for ((_, node), pods) in by_node {
        let [_, .., last] = pods[..] else { continue };
        let names: Vec<_> = pods.into_iter().map(name).collect();
        findings.push(Finding::advice(
            format!("{} run on the same node {node}", names.join(" and ")),
            format!(
                "add nodes, then run: {}\nWith the cluster autoscaler, set spec.placement.spread to Required: \
                 docs/guides/kubernetes.md#place-the-pods",
                replace_command(last)
            ),
        ));
    }
    findings
}

/// Only advice, because the network plugin may not enforce network policies.
pub fn meshes(pods: &[Value]) -> Vec<Finding> {
    let mesh_of = |pod: &Value| {
        let is_in = |mesh: &&Mesh| pod["metadata"]["annotations"][mesh.annotation].is_string();
        Some((cluster_of(pod), MESHES.iter().find(is_in)?))
    };
    let finding = |(cluster, mesh): (String, &Mesh)| {
        let Mesh { name, port, opt_out, .. } = mesh;
        Finding::advice(
            format!("RateLimitCluster {cluster} has pods in {name}, whose port {port} its NetworkPolicy blocks"),
            format!(
                "add {opt_out}. Allowing that port would open all others: \
                 docs/guides/security-kubernetes.md#service-meshes"
            ),
        )
    };
    pods.iter().filter_map(mesh_of).collect::<BTreeMap<_, _>>().into_iter().map(finding).collect()
}

/// Any `resources` replace all default requests. Kubernetes takes a missing request from the limit.
pub fn missing_requests(cluster: &Value) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (field, pointer) in [("spec.resources", "/spec/resources"), ("spec.backup.resources", "/spec/backup/resources")]
    {
        let Some(resources) = cluster.pointer(pointer).filter(|it| it.is_object()) else { continue };
        for (resource, danger) in [("memory", "are evicted first"), ("cpu", "can starve")] {
            if resources["requests"][resource].is_null() && resources["limits"][resource].is_null() {
                findings.push(Finding::advice(
                    format!(
                        "RateLimitCluster {} has no {resource} request in {field}, so its pods {danger} on a busy node",
                        name(cluster)
                    ),
                    format!("set {field}.requests.{resource}; the default applies only without {field}"),
                ));
            }
        }
    }
    findings
}

/// The operator reports no request that is too small, and a limit only if it has nothing more urgent to report.
pub fn memory(cluster: &Value) -> Option<Finding> {
    if condition(cluster, "Degraded").is_some_and(|it| it["reason"] == Reason::MemoryTooSmall.as_str()) {
        return None;
    }
    let quantity = |value: &Value| serde_json::from_value::<Quantity>(value.clone()).ok();
    let needed = quantity(&cluster["status"]["capacity"]["memoryNeeded"])?;
    let resources = &cluster["spec"]["resources"];
    let (field, given, danger) = match quantity(&resources["limits"]["memory"]) {
        Some(limit) => ("limits", limit, "are killed above their limit"),
        None => ("requests", quantity(&resources["requests"]["memory"])?, "can be evicted above their request"),
    };
    (given.value() < needed.value()).then(|| {
        Finding::advice(
            format!(
                "RateLimitCluster {} needs {needed} of memory if all counters are in use, and its pods {danger} of {given}",
                name(cluster)
            ),
            format!(
                "raise spec.resources.{field}.memory, or lower spec.countersMax: \
                 docs/guides/kubernetes.md#change-cpu-and-memory"
            ),
        )
    })
}
