//! The policies that a cluster already had when its resource adopted or restored it, and those whose resources
//! were deleted with their definition. Pure.
//!
//! Their `QuotaPolicies` may be applied much later, and deleting a policy deletes its counters. So each stays in force
//! until its resource was seen once, or a person prunes them.

use std::collections::BTreeSet;

use kube::ResourceExt as _;
use quorate_api::http::policy_ref;
use quorate_crds::RateLimitCluster;
use quorate_crds::cluster_status::{PoliciesStatus, RETAINED_LISTED_MAX};
use quorate_limits::PolicyName;

use super::stored::StoredPolicies;

/// The annotation of a `RateLimitCluster` that deletes its retained policies. Its value is the cluster's id, so that an
/// annotation that stays in Git has no effect on the next restore.
pub const PRUNE_ANNOTATION: &str = "quorate.dev/prune-policies";

#[derive(Clone, Debug, Default)]
pub struct RetainedPolicies {
    /// The uid of the resource and the id of the cluster; `None` until the cluster's policies were read.
    of: Option<(Option<String>, String)>,
    names: BTreeSet<PolicyName>,
}

impl RetainedPolicies {
    /// Whether this is about this resource, and the cluster that has these policies.
    pub fn is_about(&self, cluster: &RateLimitCluster, stored: &StoredPolicies) -> bool {
        self.of.as_ref().is_some_and(|(uid, id)| *uid == cluster.metadata.uid && *id == stored.cluster_id)
    }

    /// Must be called after the cluster's policies were read, and before any is deleted.
    pub fn update(&mut self, cluster: &RateLimitCluster, stored: &StoredPolicies) {
        if self.is_about(cluster, stored) {
            self.names.retain(|name| stored.own(name).is_some());
            return;
        }
        let status = cluster.status.as_ref().and_then(|status| status.policies.as_ref());
        // Operators before 0.3 recorded no id, and retained nothing. If the list is truncated, the policies that are
        // not in it cannot be told from those whose resources were deleted while no operator ran, so all stay.
        let recorded = status.filter(|status| {
            self.of.is_none()
                && status.cluster_id.as_ref().is_none_or(|id| *id == stored.cluster_id)
                && usize::try_from(status.retained_count.unwrap_or(0)) == Ok(status.retained.len())
        });
        let is_retained = |name: &&PolicyName| recorded.is_none_or(|it| it.retained.contains(&policy_ref(name)));
        self.names = stored.own_names().filter(is_retained).cloned().collect();
        self.of = Some((cluster.uid(), stored.cluster_id.clone()));
    }

    /// Releases and returns all policies if the cluster's annotation asks for it.
    pub fn prune(&mut self, cluster: &RateLimitCluster) -> BTreeSet<PolicyName> {
        let is_asked = self.of.as_ref().is_some_and(|(_, id)| cluster.annotations().get(PRUNE_ANNOTATION) == Some(id));
        if is_asked { std::mem::take(&mut self.names) } else { BTreeSet::new() }
    }

    /// Records that the policy's resource was seen.
    pub fn release(&mut self, name: &PolicyName) {
        self.names.remove(name);
    }

    /// Records that the policy's resource has gone together with its definition.
    pub fn retain(&mut self, name: PolicyName) {
        self.names.insert(name);
    }

    pub fn contains(&self, name: &PolicyName) -> bool {
        self.names.contains(name)
    }

    /// The fields of the status from which a restarted operator continues.
    pub fn status(&self) -> PoliciesStatus {
        PoliciesStatus {
            cluster_id: self.of.as_ref().map(|(_, id)| id.clone()),
            retained: self.names.iter().take(RETAINED_LISTED_MAX).map(policy_ref).collect(),
            retained_count: i64::try_from(self.names.len()).ok().filter(|count| *count > 0),
            ..PoliciesStatus::default()
        }
    }
}
