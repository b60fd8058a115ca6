//! Decides what a cluster should do with a policy. Pure. Each decision concerns one policy and reads no other, so the
//! cost of a change does not depend on their number.

use std::collections::HashMap;
use std::sync::Arc;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_limits::{Owner, PolicyName};

use super::change::{Change, Changes};
use super::retained::RetainedPolicies;
use super::stored::StoredPolicies;
use crate::policy::admission::{Admission, Rejection};
use crate::policy::cache::index::PolicyLookup;
use crate::policy::cache::namespace_labels::NamespaceLabels;
use crate::policy::cache::policy_summary::PolicySummary;
use crate::policy::shares::{PolicySize, Shares};

/// How long a policy that is no longer admitted, or has moved, stays in the cluster, disabled, which keeps its counters.
pub const DISABLED_FOR: SignedDuration = SignedDuration::from_hours(24);

/// The digests of policies that the limiters refused, and why.
pub type Refusals = HashMap<PolicyName, (u128, Rejection)>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// `None` if the cluster has what it should have.
    pub change: Option<Change>,
    /// Why the cluster does not get the current version.
    pub rejection: Option<Rejection>,
    /// Since when the cluster's version is disabled because it is no longer admitted, or has moved.
    pub disabled_since: Option<Timestamp>,
}

pub struct PolicyPlanner<'a> {
    /// The cluster's namespace.
    pub home: &'a str,
    pub admission: &'a Admission,
    pub labels: &'a NamespaceLabels,
    pub stored: &'a StoredPolicies,
    pub retained: &'a RetainedPolicies,
    pub refusals: &'a Refusals,
    /// [`Decision::disabled_since`] of earlier decisions. Not every policy has a status that records it.
    pub disabled: &'a HashMap<PolicyName, Timestamp>,
    pub now: Timestamp,
}

impl PolicyPlanner<'_> {
    /// The changes of these policies. What frees capacity comes first; then the oldest policy may grow first.
    pub fn plan(&self, mut policies: Vec<(&PolicyName, PolicyLookup)>) -> Changes {
        policies.sort_by_cached_key(|(name, resource)| match resource {
            PolicyLookup::Present(policy) => {
                (policy.content.as_ref().is_ok_and(|it| it.size.exceeds(self.stored.size(name))), policy.created)
            }
            PolicyLookup::Elsewhere { .. } | PolicyLookup::Absent | PolicyLookup::Unknown => (false, None),
        });
        let mut shares = Shares::new(&self.stored.usage, self.home);
        let mut changes = Changes::new();
        for (name, resource) in policies {
            let Some(change) = self.decide_within(name, &resource, &mut shares).change else { continue };
            if change == Change::Delete {
                // Shrinking is never refused.
                let _ = shares.resize(&name.namespace, self.stored.size(name), PolicySize::default());
            }
            changes.insert(name.clone(), change);
        }
        changes
    }

    /// Decides about one policy, as if no other changed.
    pub fn decide(&self, name: &PolicyName, resource: &PolicyLookup) -> Decision {
        self.decide_within(name, resource, &mut Shares::new(&self.stored.usage, self.home))
    }

    fn decide_within(&self, name: &PolicyName, resource: &PolicyLookup, shares: &mut Shares<'_>) -> Decision {
        match resource {
            PolicyLookup::Present(policy) => match self.check(policy, shares) {
                Ok(change) => Decision { change, ..Decision::default() },
                Err(rejection) if rejection.reason == Reason::NamespaceNotAllowed => {
                    self.disable(name, Some(policy), Some(rejection))
                }
                Err(rejection) => self.keep(name, Some(policy), Some(rejection)),
            },
            _ if self.stored.own(name).is_none() || self.retained.contains(name) => Decision::default(),
            PolicyLookup::Unknown => self.keep(name, None, None),
            PolicyLookup::Elsewhere { is_accepted } => self.leave(name, *is_accepted),
            PolicyLookup::Absent => Decision { change: Some(Change::Delete), ..Decision::default() },
        }
    }

    /// The change that gives the cluster this version of the policy, if it lacks it.
    fn check(&self, policy: &Arc<PolicySummary>, shares: &mut Shares<'_>) -> Result<Option<Change>, Rejection> {
        let name = &policy.name;
        self.admit(name, policy.domain.as_deref())?;
        let fingerprint = policy.content.clone()?;
        if self.stored.own(name).is_some_and(|stored| stored.digest == Some(fingerprint.digest)) {
            return Ok(None);
        }
        check_owner(["policy", "policies"], name, self.stored.other_owner(name))?;
        if let Some((_, rejection)) = self.refusals.get(name).filter(|(digest, _)| *digest == fingerprint.digest) {
            return Err(rejection.clone());
        }
        shares.resize(&name.namespace, self.stored.size(name), fingerprint.size)?;
        Ok(Some(Change::Put(Arc::clone(policy), fingerprint)))
    }

    pub fn admit(&self, name: &PolicyName, domain: Option<&str>) -> Result<(), Rejection> {
        self.admission.check(&name.namespace, self.labels.of(&name.namespace).as_deref(), domain)
    }

    /// Leaves the cluster's version in force, as long as that version is admitted.
    fn keep(&self, name: &PolicyName, policy: Option<&PolicySummary>, rejection: Option<Rejection>) -> Decision {
        match self.stored.own(name).map(|stored| self.admit(name, stored.domain.as_deref())) {
            Some(Err(refused)) if refused.reason == Reason::NamespaceNotAllowed => {
                self.disable(name, policy, Some(refused))
            }
            _ => Decision { rejection, ..Decision::default() },
        }
    }

    /// Disables a policy that names another cluster. Its day begins only when that has accepted it, so a typing error
    /// loses nothing however late it is noticed. A namespace that is not admitted cannot hold capacity that way.
    fn leave(&self, name: &PolicyName, is_accepted: bool) -> Decision {
        let decision = self.disable(name, None, None);
        let is_refused = || self.keep(name, None, None).rejection.is_some();
        if is_accepted || decision.disabled_since.is_none() || is_refused() { decision } else { Decision::default() }
    }

    fn disable(&self, name: &PolicyName, policy: Option<&PolicySummary>, rejection: Option<Rejection>) -> Decision {
        match self.stored.own(name) {
            None => Decision { rejection, ..Decision::default() },
            Some(stored) if !stored.is_disabled => {
                Decision { change: Some(Change::Disable), rejection, disabled_since: None }
            }
            Some(_) => {
                let reported = || Some(policy?.status.as_ref()?.disabled_since.as_ref()?.0);
                let since = self.disabled.get(name).copied().or_else(reported).unwrap_or(self.now);
                let change = has_expired(since, self.now).then_some(Change::Delete);
                Decision { change, rejection, disabled_since: Some(since) }
            }
        }
    }
}

pub fn has_expired(disabled_since: Timestamp, now: Timestamp) -> bool {
    now.duration_since(disabled_since) >= DISABLED_FOR
}

/// Fails if `other` has an object of this name, and may keep it. The first argument names its kind.
pub fn check_owner([noun, plural]: [&str; 2], name: &PolicyName, other: Option<Owner>) -> Result<(), Rejection> {
    let owner = match other {
        Some(Owner::Files) => "the nodes' policy files; delete it there".to_owned(),
        Some(Owner::Api) => {
            format!("the admin API; delete it there (DELETE /v1/{plural}/NAMESPACE/NAME on the admin port)")
        }
        Some(Owner::Operator | Owner::Builtin | Owner::Direct) | None => return Ok(()),
    };
    let message = format!("the cluster already has {noun} {} from {owner}, or rename this one", policy_ref(name));
    Err(Rejection::new(Reason::OwnedElsewhere, message))
}

#[cfg(test)]
mod tests;
