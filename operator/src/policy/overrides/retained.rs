//! The overrides that a cluster already had when its resource adopted or restored it, and those whose resources
//! were deleted with their definition. Pure.
//!
//! Their resources may be applied much later than their policy, and clients would have its limits in the meantime. So each
//! stays in force until its resource was seen once, or a person prunes them together with the retained policies.

use std::collections::BTreeSet;

use kube::ResourceExt as _;
use quorate_crds::RateLimitCluster;
use quorate_crds::cluster_status::OverridesStatus;
use quorate_limits::PolicyName;

use super::stored::StoredOverrides;
use crate::policy::policies::retained::PRUNE_ANNOTATION;

#[derive(Debug, Default)]
pub struct RetainedOverrides {
    /// The uid of the resource and the id of the cluster; `None` until the cluster's overrides were read.
    of: Option<(Option<String>, String)>,
    names: BTreeSet<PolicyName>,
}

/// What the cluster's status records.
pub fn recorded(cluster: &RateLimitCluster) -> Option<&OverridesStatus> {
    cluster.status.as_ref()?.policies.as_ref()?.overrides.as_ref()
}

impl RetainedOverrides {
    pub fn is_about(&self, cluster: &RateLimitCluster, stored: &StoredOverrides) -> bool {
        self.of.as_ref().is_some_and(|(uid, id)| *uid == cluster.metadata.uid && *id == stored.cluster_id)
    }

    /// Must be called after the cluster's overrides were read, and before any is deleted. Returns the overrides that have to
    /// be decided again.
    pub fn update(&mut self, cluster: &RateLimitCluster, stored: &StoredOverrides) -> BTreeSet<PolicyName> {
        let mut changed = BTreeSet::new();
        if !self.is_about(cluster, stored) {
            // The status has only their number. So if any were retained, they cannot be told from those whose resources
            // were deleted while no operator ran, and all stay.
            let has_none = self.of.is_none()
                && recorded(cluster).is_some_and(|it| it.cluster_id == stored.cluster_id && it.retained_count == 0);
            self.names = stored.names().filter(|_| !has_none).collect();
            self.of = Some((cluster.uid(), stored.cluster_id.clone()));
            changed.clone_from(&self.names);
        }
        if cluster.annotations().get(PRUNE_ANNOTATION) == Some(&stored.cluster_id) {
            changed.append(&mut self.names);
        }
        changed
    }

    /// Records that the override's resource was seen, or that the cluster no longer has it.
    pub fn release(&mut self, name: &PolicyName) {
        self.names.remove(name);
    }

    /// Records that the override's resource has gone together with its definition.
    pub fn retain(&mut self, name: PolicyName) {
        self.names.insert(name);
    }

    pub fn contains(&self, name: &PolicyName) -> bool {
        self.names.contains(name)
    }

    pub fn count(&self) -> usize {
        self.names.len()
    }
}
