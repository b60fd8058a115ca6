//! Notices a new storage class and `kubectl rollout restart`, and lists the claims and pods that they outdate.
//!
//! Only a change counts, not a difference. So an operator that takes over from an older one replaces nothing, and a
//! webhook that rewrites new claims or pods causes no endless replacements.

use quorate_crds::cluster_status::{OBSERVED_CHARS_MAX, OUTDATED_MAX, Observed};

use super::{ClusterState, DesiredCluster};
use crate::cluster::state::{ClaimState, PodState};

/// The next value of `status.observed`.
pub fn observed(desired: &DesiredCluster, state: &ClusterState) -> Option<Observed> {
    // The `StatefulSet` may be hidden until it is adopted, and its annotation must not count as new then.
    if state.name_conflict.is_some() {
        return state.observed.clone();
    }
    let class = &desired.spec.storage.storage_class_name;
    let restarted_at = state.restarted_at.as_ref().map(|text| text.chars().take(OBSERVED_CHARS_MAX).collect());
    let Some(before) = &state.observed else {
        return Some(Observed { storage_class_name: class.clone(), restarted_at, ..Observed::default() });
    };

    let is_new_class = before.storage_class_name != *class;
    let is_claim_outdated = |claim: &&ClaimState| {
        // Without a class in the spec any volume will do, but a blank claim may wait for a class that has none.
        let differs = if class.is_some() { claim.class != *class } else { claim.is_blank };
        differs && (is_new_class || before.outdated_claims.contains(&claim.uid))
    };
    // Until the template has the class, it may still produce claims that have to be listed.
    // A missing `StatefulSet` is created with the class right after this status is written.
    let has_template = state.claim_template.as_ref().is_none_or(|template| template.class == *class);

    let is_new_restart = restarted_at.is_some() && restarted_at != before.restarted_at;
    let is_pod_outdated = |pod: &&PodState| {
        is_new_restart && pod.restarted_at != state.restarted_at || before.outdated_pods.contains(&pod.uid)
    };

    let claims = state.claims.values().filter(is_claim_outdated).take(OUTDATED_MAX);
    let pods = state.pods.values().filter(is_pod_outdated).take(OUTDATED_MAX);
    Some(Observed {
        storage_class_name: if has_template { class.clone() } else { before.storage_class_name.clone() },
        outdated_claims: claims.map(|claim| claim.uid.clone()).collect(),
        restarted_at,
        outdated_pods: pods.map(|pod| pod.uid.clone()).collect(),
    })
}
