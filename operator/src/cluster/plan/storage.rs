//! Applies another size, class or inherited metadata to the claim template. It cannot change, so the `StatefulSet` is replaced.

use quorate_crds::Reason;

use super::{ClusterPlanner, Plan, Step};
use crate::inherited;

impl ClusterPlanner<'_> {
    /// Gives the template of a running cluster the class and the metadata of the spec. The pods keep running.
    pub(super) fn change_claim_template(&self) -> Option<Plan> {
        let reason = Reason::ChangingStorage;
        let operation = self.state.operation;
        if self.state.is_set_terminating {
            let what = format!("StatefulSet {} to be deleted", self.desired.names.cluster());
            return Some(Plan::unchanged(operation, reason).waiting(reason, what));
        }
        let Some(replicas) = self.state.replicas else {
            let has_orphans = self.state.pods.values().any(|pod| !pod.terminating);
            return has_orphans.then(|| Plan::new(operation, self.pods(), reason));
        };
        // No pod is added now, because it would get the old class.
        let plan = Plan::new(operation, replicas, reason).with_step(Step::OrphanStatefulSet);
        let is_due = if self.is_template_metadata_outdated() {
            // Orphaning updates the pods, which an admission policy may refuse until they have the new labels. But no
            // rollout gets that far while a pod needs a claim that the old template cannot provide.
            let needs_class =
                |pod| self.is_template_class_outdated() && (self.has_blank_claim(pod) || self.is_due(pod));
            self.rollout_order().is_empty()
                || (0..replicas).any(|pod| !self.state.claims.contains_key(&pod) || needs_class(pod))
        } else {
            self.is_template_class_outdated()
        };
        (is_due && !self.state.is_class_missing).then_some(plan)
    }

    fn is_template_metadata_outdated(&self) -> bool {
        let desired = inherited::record(&self.desired.spec.inherited_metadata);
        self.state.claim_template.as_ref().is_some_and(|template| template.inherited != desired)
    }

    /// Reports a change of the class that waits for the user.
    pub(super) fn report_held_class(&self) -> Option<Plan> {
        let class = self.desired.spec.storage.storage_class_name.as_ref()?;
        let steady = self.steady();
        if steady.step.is_some() || self.state.membership.is_none() {
            return None;
        }
        if self.state.is_class_missing {
            return Some(
                steady.waiting(Reason::StorageClassMissing, format!("StorageClass {class}, which was not found")),
            );
        }
        let outdated = (0..self.pods()).filter(|pod| self.has_outdated_class(*pod));
        let next = outdated.min_by_key(|pod| self.rank(*pod))?;
        Some(self.ask_for_replacement(next, "its volume has another class, and spec.rollout.strategy is Manual"))
    }

    /// Applies a corrected size or class while no volume exists; `None` as soon as any claim may have data. Deletes the
    /// pods, the claims and the `StatefulSet`. The outdated template goes last, so an interrupted operator continues.
    pub(super) fn change_storage(&self) -> Option<Plan> {
        let template = self.state.claim_template.as_ref()?;
        let storage = &self.desired.spec.storage;
        let size = storage.size.value();
        // The template of a cluster whose volumes have grown is too small, and works all the same.
        let is_size_outdated = template.size_bytes > size || template.size_bytes < size && !self.state.was_bootstrapped;
        let is_outdated = is_size_outdated || self.is_template_class_outdated() || self.is_template_metadata_outdated();
        if !is_outdated || self.state.claims.values().any(|claim| !claim.is_blank || claim.cluster.is_some()) {
            return None;
        }
        let names = &self.desired.names;
        let reason = Reason::ChangingStorage;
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
