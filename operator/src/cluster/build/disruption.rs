//! The disruption budget, which limits concurrent evictions.

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{ClusterSize, owned, pods};
use crate::cluster::validate::{DesiredCluster, voters_of};

/// Allows as many evictions as the voters tolerate, both at the current and at the desired size. The number of pods
/// includes removed ones whose members still vote. The budget is a number and not a percentage, because a percentage
/// would change with the pods before the membership shrinks.
pub(super) fn budget(desired: &DesiredCluster, size: ClusterSize) -> Option<PodDisruptionBudget> {
    let min_available = i32::try_from(min_available(desired, size)?).unwrap_or(i32::MAX);
    Some(PodDisruptionBudget {
        metadata: owned(desired, desired.names.cluster()),
        spec: Some(PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(min_available)),
            selector: Some(pods(desired)),
            unhealthy_pod_eviction_policy: Some("IfHealthyBudget".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        }),
        status: None,
    })
}

/// The minimum number of ready pods after an eviction; `None` for a single pod, which a drain may evict unless
/// that destroys its disk.
pub fn min_available(desired: &DesiredCluster, size: ClusterSize) -> Option<usize> {
    let pods = size.pods.max(size.voting_pods);
    if pods <= 1 && size.lost_voters == 0 {
        return None;
    }
    let target = voters_of(size.pods.min(desired.replicas));
    // Before the bootstrap there are no voters, and it needs all pods.
    let voters = if size.voters == 0 { target } else { size.voters.min(target) };
    // Before 0.3 a node is ready as a learner, so Kubernetes would count its pod in place of the lost voter.
    let spare = (voters.saturating_sub(1) / 2).saturating_sub(size.lost_voters);
    // With a single voter the cluster is unavailable whenever that pod is replaced. The user accepted this by choosing
    // so few replicas, and neither a drain nor a rollout should wait forever.
    let spare = if target == 1 && size.voters <= 1 && size.lost_voters == 0 { 1 } else { spare };
    Some(pods.saturating_sub(spare))
}
