//! What the state of a policy means for its overrides in one cluster. Pure. An override has no admission of its own: it
//! reaches a cluster only through a policy that the cluster has admitted.

use std::sync::Arc;

use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_limits::{Policy, PolicyName};

use crate::names::ClusterKey;
use crate::policy::admission::Rejection;
use crate::policy::cache::index::{Lookup, PolicyLookup};
use crate::policy::policies::plan::PolicyPlanner;

#[derive(Clone, Debug, PartialEq)]
pub enum Parent {
    /// The cluster has the policy, and takes its overrides.
    Stored {
        /// A policy with its limits; `None` if this operator cannot parse it.
        limits: Option<Arc<Policy>>,
        is_disabled: bool,
    },
    /// The policy names this cluster, and has not reached it yet.
    NotSent,
    /// The policy names this cluster, which does not take it.
    Rejected {
        rejection: Rejection,
        /// Whether the cluster keeps the overrides that it has.
        keeps: bool,
    },
    /// It does not exist. The cluster keeps the overrides that it has, and gets their new versions.
    Missing,
    /// It names another cluster, and this one still has its own version. The overrides of that version stay as they are.
    Elsewhere,
    /// The cluster must have no overrides of it, for example because it has moved to another cluster.
    Foreign,
    /// Nothing may be changed.
    Unknown,
}

impl Parent {
    /// `resource` is the policy, whichever cluster it names.
    pub fn of(cluster: &ClusterKey, name: &PolicyName, resource: &Lookup, policies: &PolicyPlanner<'_>) -> Self {
        let stored = policies.stored.own(name);
        // Nobody has admitted overrides for a policy from files or from the admin API.
        let has_other_owner = policies.stored.other_owner(name).is_some();
        let resource = &PolicyLookup::of(cluster, resource.clone());
        match resource {
            PolicyLookup::Present(_) => {}
            PolicyLookup::Elsewhere { .. } if stored.is_some() => return Self::Elsewhere,
            PolicyLookup::Elsewhere { .. } => return Self::Foreign,
            PolicyLookup::Unknown => return Self::Unknown,
            PolicyLookup::Absent if has_other_owner => return Self::Foreign,
            PolicyLookup::Absent => {
                return match policies.admit(name, stored.and_then(|stored| stored.domain.as_deref())) {
                    Ok(()) => Self::Missing,
                    Err(_) if stored.is_some() => Self::Unknown,
                    Err(_) => Self::Foreign,
                };
            }
        }
        match (policies.decide(name, resource).rejection, stored) {
            (Some(rejection), _) if rejection.reason == Reason::NotSent => Self::NotSent,
            // The overrides stay as long as the disabled policy does.
            (Some(rejection), _) if rejection.reason == Reason::NamespaceNotAllowed => {
                Self::Rejected { rejection, keeps: stored.is_some() }
            }
            (_, Some(stored)) => Self::Stored {
                limits: policies.stored.outlines.limits_of(name).cloned(),
                is_disabled: stored.is_disabled,
            },
            // Until the cluster's policies were read, an earlier version may be in force.
            (Some(Rejection { reason, .. }), None) if !policies.stored.cluster_id.is_empty() => {
                let message = format!(
                    "RateLimitCluster {cluster} has not accepted QuotaPolicy {} ({reason}); correct what the policy's status \
                     names",
                    policy_ref(name)
                );
                Self::Rejected { rejection: Rejection::new(Reason::PolicyNotFound, message), keeps: !has_other_owner }
            }
            (_, None) => Self::NotSent,
        }
    }

    /// Whether the policy names this cluster, whose task then gets the changes of its overrides.
    pub fn is_here(&self) -> bool {
        matches!(self, Self::Stored { .. } | Self::NotSent | Self::Rejected { .. })
    }
}
