//! The overrides or bindings that a cluster already had when its resource adopted or restored it, and those whose resources
//! were deleted with their definition. Pure.
//!
//! Their resources may be applied much later, and clients would have other limits or none in the meantime. So each
//! stays in force until its resource was seen once, or a person prunes them together with the retained policies.

use std::collections::BTreeSet;

use kube::ResourceExt as _;
use quorate_crds::RateLimitCluster;
use quorate_crds::cluster_status::OverridesStatus;
use quorate_limits::PolicyName;

use crate::policy::policies::retained::PRUNE_ANNOTATION;

#[derive(Debug, Default)]
pub struct RetainedObjects {
    /// The uid of the resource and the id of the cluster; `None` until the cluster's objects were read.
    of: Option<(Option<String>, String)>,
    names: BTreeSet<PolicyName>,
}

impl RetainedObjects {
    pub fn is_about(&self, cluster: &RateLimitCluster, cluster_id: &str) -> bool {
        self.of.as_ref().is_some_and(|(uid, id)| *uid == cluster.metadata.uid && id == cluster_id)
    }

    /// Must be called after the cluster's objects were read, and before any is deleted. `recorded` is from the cluster's
    /// status. Returns the objects that have to be decided again.
    pub fn update(
        &mut self,
        cluster: &RateLimitCluster,
        cluster_id: &str,
        recorded: Option<&OverridesStatus>,
        stored: impl Iterator<Item = PolicyName>,
    ) -> BTreeSet<PolicyName> {
        let mut changed = BTreeSet::new();
        if !self.is_about(cluster, cluster_id) {
            // The status has only their number. So if any were retained, they cannot be told from those whose resources
            // were deleted while no operator ran, and all stay.
            let has_none =
                self.of.is_none() && recorded.is_some_and(|it| it.cluster_id == cluster_id && it.retained_count == 0);
            self.names = stored.filter(|_| !has_none).collect();
            self.of = Some((cluster.uid(), cluster_id.to_owned()));
            changed.clone_from(&self.names);
        }
        if cluster.annotations().get(PRUNE_ANNOTATION).is_some_and(|id| id == cluster_id) {
            changed.append(&mut self.names);
        }
        changed
    }

    /// Records that the object's resource was seen, or that the cluster no longer has it.
    pub fn release(&mut self, name: &PolicyName) {
        self.names.remove(name);
    }

    /// Records that the object's resource has gone together with its definition.
    pub fn retain(&mut self, name: PolicyName) {
        self.names.insert(name);
    }

    pub fn contains(&self, name: &PolicyName) -> bool {
        self.names.contains(name)
    }

    pub fn release_unless(&mut self, is_stored: impl Fn(&PolicyName) -> bool) {
        self.names.retain(is_stored);
    }

    /// What a restarted operator continues from. `count` is the number of the operator's objects in the cluster.
    pub fn status(&self, cluster_id: &str, count: usize) -> OverridesStatus {
        let [count, retained_count] = [count, self.names.len()].map(|it| i64::try_from(it).unwrap_or(i64::MAX));
        OverridesStatus { cluster_id: cluster_id.to_owned(), count, retained_count }
    }
}
