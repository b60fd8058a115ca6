//! Applies a corrected size or class while no volume exists. The claim template of a `StatefulSet` cannot change, so its
//! pods, its unbound claims and the `StatefulSet` itself are deleted, in this order. The outdated template is the last to
//! go, so an operator that was interrupted continues.

use quorate_crds::Reason;

use super::{ClusterPlanner, Plan, Step};

impl ClusterPlanner<'_> {
    /// `None` as soon as any claim may have data.
    pub(super) fn change_storage(&self) -> Option<Plan> {
        let (template, storage) = (self.state.claim_template.as_ref()?, &self.desired.spec.storage);
        let size = storage.size.value();
        // The template of a cluster whose volumes have grown is too small, and works all the same.
        let is_size_outdated = template.size_bytes > size || template.size_bytes < size && !self.state.was_bootstrapped;
        let is_outdated = is_size_outdated || template.class != storage.storage_class_name;
        if !is_outdated || self.state.claims.values().any(|claim| !claim.is_blank || claim.cluster.is_some()) {
            return None;
        }
        let (names, reason) = (&self.desired.names, Reason::ChangingStorage);
        let plan = Plan::new(self.state.operation, 0, reason);
        if self.state.replicas != Some(0) || !self.state.pods.is_empty() {
            return Some(plan.waiting(reason, "the pods to be deleted"));
        }
        Some(match self.state.claims.iter().min_by_key(|(_, claim)| claim.terminating) {
            Some((&claim, state)) if state.terminating => {
                plan.waiting(reason, format!("claim {} to be deleted", names.claim(claim)))
            }
            Some((&claim, state)) => plan.with_step(Step::DeleteClaim { claim, uid: state.uid.clone() }),
            None => plan.with_step(Step::DeleteStatefulSet),
        })
    }
}
