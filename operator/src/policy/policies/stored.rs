//! What the operator remembers of the policies that a cluster has. Pure.
//!
//! All policies of a cluster share one revision, which every change increments. So if the cluster's id and revision are
//! unchanged, its policies are too, and need not be read again.

use std::collections::HashMap;

use quorate_api::spec::{Enforcement, PolicyDocument};
use quorate_limits::{Owner, Policy, PolicyName};
use serde_json::json;

use super::change::{Change, Changes};
use super::outlines::Outlines;
use crate::context::PolicyObject;
use crate::limiter::PolicyRow;
use crate::policy::cache::policy_summary::Fingerprint;
use crate::policy::shares::{PolicySize, Usage};

/// What a document has in addition to its names and its spec.
const DOCUMENT_BYTES: usize = 128;

#[derive(Clone, Debug, Default)]
pub struct StoredPolicies {
    pub cluster_id: String,
    /// The revision of the whole set.
    pub revision: u64,
    pub usage: Usage,
    pub outlines: Outlines,
    own: HashMap<PolicyName, StoredPolicy>,
    others: HashMap<PolicyName, Owner>,
}

/// A policy whose owner is the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPolicy {
    /// The revision at which it took effect.
    pub revision: u64,
    /// `None` if it is unknown, as for a policy with fields that this operator does not support.
    pub digest: Option<u128>,
    pub size: PolicySize,
    pub domain: Option<String>,
    pub is_disabled: bool,
}

impl StoredPolicy {
    /// Also returns the policy, if this operator supports all of it.
    fn of(row: &PolicyRow) -> (Self, Option<Policy>) {
        let parse = |spec| Policy::try_from(&PolicyDocument::new(row.metadata.clone(), spec)).ok();
        if let Some(policy) = serde_json::from_str(row.spec.get()).ok().and_then(parse) {
            let (Fingerprint { digest, size, .. }, _) = Fingerprint::of(&policy);
            let domain = Some(policy.domain.clone());
            let is_disabled = policy.enforcement == Enforcement::Disabled;
            return (Self { revision: row.revision, digest: Some(digest), size, domain, is_disabled }, Some(policy));
        }
        // The part that this operator supports gives an estimate.
        let known = serde_json::from_value::<PolicyObject>(json!({ "metadata": row.metadata, "spec": row.spec })).ok();
        let policy = known.as_deref().and_then(|known| Policy::try_from(known).ok());
        let name = row.name();
        let json = DOCUMENT_BYTES + name.namespace.len() + name.name.len() + row.spec.get().len();
        let stored = Self {
            revision: row.revision,
            digest: None,
            size: PolicySize::of_policy(json, json + policy.map_or(0, |policy| policy.encoded_bytes())),
            is_disabled: known.as_ref().is_some_and(|known| known.spec.enforcement == Enforcement::Disabled),
            domain: known.map(|known| known.spec.domain.clone()),
        };
        (stored, None)
    }
}

impl StoredPolicies {
    pub fn new(cluster_id: &str, revision: u64) -> Self {
        Self { cluster_id: cluster_id.to_owned(), revision, ..Self::default() }
    }

    /// Adds a policy that a node has listed.
    pub fn add(&mut self, row: &PolicyRow) {
        let (policy, parsed) = StoredPolicy::of(row);
        if let Some(parsed) = parsed {
            self.outlines.add(parsed);
        }
        if row.owner == Owner::Operator {
            self.set(&row.name(), Some(policy));
        } else {
            self.usage.add_foreign(policy.size);
            self.others.insert(row.name(), row.owner);
        }
    }

    pub fn own(&self, name: &PolicyName) -> Option<&StoredPolicy> {
        self.own.get(name)
    }

    pub fn own_names(&self) -> impl Iterator<Item = &PolicyName> {
        self.own.keys()
    }

    /// The size of the operator's policy of this name; zero if there is none.
    pub fn size(&self, name: &PolicyName) -> PolicySize {
        self.own(name).map_or_default(|policy| policy.size)
    }

    /// The owner of this policy, unless that is the operator.
    pub fn other_owner(&self, name: &PolicyName) -> Option<Owner> {
        self.others.get(name).copied()
    }

    /// The policies after the cluster has accepted the changes at this revision. `None` if they must be read, because
    /// someone else has, or may have, changed policies at the same time.
    ///
    /// Sending what the cluster has keeps the revision. So the revision also confirms policies with an unknown digest.
    /// The caller adds the outlines of new versions.
    pub fn after(mut self, changes: &Changes, revision: u64) -> Option<Self> {
        let is_uncertain = |(name, change): (&PolicyName, &Change)| {
            matches!(change, Change::Put(..)) && self.own(name).is_some_and(|policy| policy.digest.is_none())
        };
        let is_known = match revision.checked_sub(self.revision) {
            Some(0) => changes.iter().all(is_uncertain),
            Some(1) => !changes.iter().any(is_uncertain),
            _ => false,
        };
        // A built-in policy that was replaced no longer counts as foreign.
        if !is_known || changes.keys().any(|name| self.others.contains_key(name)) {
            return None;
        }
        for (name, change) in changes {
            let before = self.own(name);
            let policy = match change {
                Change::Put(policy, fingerprint) => Some(StoredPolicy {
                    revision: before.filter(|_| revision == self.revision).map_or(revision, |before| before.revision),
                    digest: Some(fingerprint.digest),
                    size: fingerprint.size,
                    domain: policy.domain.clone(),
                    is_disabled: policy.enforcement == Enforcement::Disabled,
                }),
                Change::Disable => {
                    before.map(|before| StoredPolicy { revision, digest: None, is_disabled: true, ..before.clone() })
                }
                Change::Delete => None,
            };
            self.set(name, policy);
            self.outlines.remove(name);
        }
        self.revision = revision;
        Some(self)
    }

    fn set(&mut self, name: &PolicyName, policy: Option<StoredPolicy>) {
        let old = self.size(name);
        let new = policy.as_ref().map_or_default(|policy| policy.size);
        self.usage.replace(&name.namespace, old, new);
        match policy {
            Some(policy) => self.own.insert(name.clone(), policy),
            None => self.own.remove(name),
        };
    }
}
