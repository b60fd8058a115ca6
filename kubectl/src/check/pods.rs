//! Why a pod does not run. Pure.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use quorate_crds::cluster::CONTAINER;
use serde_json::Value;

use super::finding::{Finding, arguments, name, replace_command};
use crate::kubectl::{condition, has_condition};

/// How long after its grace period a working node may take to remove a pod.
const REMOVAL_MAX: SignedDuration = SignedDuration::from_secs(30);

pub fn pod(pod: &Value) -> Option<Finding> {
    let name = name(pod);
    if let Some(scheduled) = condition(pod, "PodScheduled").filter(|condition| condition["status"] == "False") {
        let why = scheduled["message"].as_str().unwrap_or_default();
        let replace =
            format!("its volume is tied to a node; if the pod cannot return there, run: {}", replace_command(pod));
        // The scheduler's wording depends on its version.
        let remedy = if why.contains("volume node affinity") || why.contains("PersistentVolume's node affinity") {
            &replace
        } else if why.contains("PersistentVolumeClaim") {
            "fix the problem of its claim first"
        } else if why.contains("persistent volumes to bind") {
            "provide a volume, or correct spec.storage of the cluster"
        } else {
            "add nodes, or change spec.placement and spec.resources of the cluster"
        };
        return Some(Finding::problem(format!("pod {name} has no node: {why}"), remedy));
    }
    if is_on_silent_node(pod) {
        let node = pod["spec"]["nodeName"].as_str().unwrap_or_default();
        return Some(Finding::problem(
            format!("pod {name} is on node {node}, which does not respond"),
            format!("bring the node back. If it is gone for good, run: {}", replace_command(pod)),
        ));
    }
    // A sidecar can come first.
    let containers = pod["status"]["containerStatuses"].as_array()?;
    let container = containers.iter().find(|container| container["name"] == CONTAINER).or(containers.first())?;
    let waiting = &container["state"]["waiting"];
    let why = waiting["message"].as_str().unwrap_or_default();
    match waiting["reason"].as_str()? {
        "ImagePullBackOff" | "ErrImagePull" | "ErrImageNeverPull" | "InvalidImageName" => Some(Finding::problem(
            format!("pod {name} does not get its image: {why}"),
            "check spec.version and spec.image of the cluster, and whether the nodes reach the registry",
        )),
        "CrashLoopBackOff" => {
            let remedy = format!("read why: kubectl logs --previous {}", arguments(pod));
            Some(Finding::problem(format!("pod {name} fails again and again"), remedy))
        }
        _ => None,
    }
}

/// Needs no permission to read nodes. For a silent node, Kubernetes changes only `Ready` and not `ContainersReady`, and
/// keeps deleted pods.
fn is_on_silent_node(pod: &Value) -> bool {
    let deadline = pod["metadata"]["deletionTimestamp"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    let is_overdue = deadline.is_some_and(|deadline| Timestamp::now().duration_since(deadline) > REMOVAL_MAX);
    let is_marked = has_condition(pod, "Ready", "False") && has_condition(pod, "ContainersReady", "True");
    (is_marked && pod["spec"]["readinessGates"].is_null()) || (is_overdue && pod["status"]["phase"] == "Running")
}
