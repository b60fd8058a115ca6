//! Finds the pods whose Kubernetes node `spec.placement` may no longer allow. The operator reads neither nodes nor
//! volumes, so it compares the spec with the constraints under which each pod was scheduled.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Affinity, NodeSelectorRequirement, NodeSelectorTerm, Pod, PodSpec};
use kube::ResourceExt as _;
use quorate_crds::cluster_pods::Placement;

use super::validate::DesiredCluster;

pub(super) fn moving_pods(desired: &DesiredCluster, pods: &[Pod]) -> BTreeSet<usize> {
    let may_move = |pod: &&Pod| pod.spec.as_ref().is_some_and(|spec| !still_fits(spec, &desired.spec.placement));
    pods.iter().filter(may_move).filter_map(|pod| desired.names.ordinal_of_pod(&pod.name_any())).collect()
}

/// Whether the pod's constraints imply the desired ones. They need not be equal, because webhooks add their own.
fn still_fits(pod: &PodSpec, placement: &Placement) -> bool {
    let selected = |key: &String| pod.node_selector.as_ref()?.get(key);
    let has_labels = placement.node_selector.iter().all(|(key, value)| selected(key) == Some(value));
    let Some(desired) = required_terms(placement.affinity.as_ref()) else { return has_labels };
    // Any of the pod's terms may be the one that its node matches.
    let is_allowed = |term: &NodeSelectorTerm| desired.iter().any(|other| implies(term, other));
    has_labels && required_terms(pod.affinity.as_ref()).is_some_and(|terms| terms.iter().all(is_allowed))
}

fn required_terms(affinity: Option<&Affinity>) -> Option<&[NodeSelectorTerm]> {
    let required = affinity?.node_affinity.as_ref()?.required_during_scheduling_ignored_during_execution.as_ref()?;
    Some(&required.node_selector_terms)
}

fn implies(term: &NodeSelectorTerm, other: &NodeSelectorTerm) -> bool {
    requirements(other).all(|needed| requirements(term).any(|given| given == needed))
}

fn requirements(term: &NodeSelectorTerm) -> impl Iterator<Item = &NodeSelectorRequirement> {
    term.match_expressions.iter().chain(&term.match_fields).flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn affinity(pools: &[&str]) -> Value {
        let term = |pool| json!({"matchExpressions": [{"key": "pool", "operator": "In", "values": [pool]}]});
        let required = json!({"nodeSelectorTerms": pools.iter().map(term).collect::<Vec<_>>()});
        json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}})
    }

    #[test]
    fn pod_fits_unless_the_placement_became_narrower() {
        let selector = |pool| json!({"nodeSelector": {"pool": pool}});
        for (mut pod, placement, fits) in [
            (json!({}), json!({}), true),
            (selector("a"), json!({}), true),
            (json!({"nodeSelector": {"pool": "a", "added": "b"}}), selector("a"), true),
            (json!({}), selector("a"), false),
            (selector("a"), selector("b"), false),
            (affinity(&["a"]), affinity(&["a", "b"]), true),
            (affinity(&["a", "b"]), affinity(&["a"]), false),
            (json!({}), affinity(&["a"]), false),
        ] {
            pod["containers"] = json!([]);
            let case = format!("{pod} {placement}");
            let pod = serde_json::from_value(pod).unwrap();
            assert_eq!(still_fits(&pod, &serde_json::from_value(placement).unwrap()), fits, "{case}");
        }
    }
}
