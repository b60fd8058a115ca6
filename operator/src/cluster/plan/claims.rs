//! What several operations need to know about claims.

use super::ClusterPlanner;

impl ClusterPlanner<'_> {
    /// Whether the claim exists only as long as its pod does.
    pub(super) fn is_claim_deleted(&self, ordinal: usize) -> bool {
        self.state.claims.get(&ordinal).is_some_and(|claim| claim.terminating)
    }

    /// Whether the claim has never had a volume, so that nothing is lost with it.
    pub(super) fn has_blank_claim(&self, ordinal: usize) -> bool {
        self.state.claims.get(&ordinal).is_some_and(|claim| claim.is_blank && claim.cluster.is_none())
    }

    pub(super) fn is_template_class_outdated(&self) -> bool {
        let class = &self.desired.spec.storage.storage_class_name;
        self.state.claim_template.as_ref().is_some_and(|template| template.class != *class)
    }
}
