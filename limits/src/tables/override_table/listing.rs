//! Reads overrides for people and for the operator. No decision depends on it.

use std::ops::Bound;

use super::OverrideTable;
use super::entry::{EntryByName, Metadata, OverrideEntry};
use crate::policy::quota_override::{OverrideId, QuotaOverride};
use crate::policy::{Owner, PolicyKey, PolicyName};

/// A page of a list finds the twins of a thousand overrides.
const COMPARED_MAX: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredOverride {
    pub definition: QuotaOverride,
    pub owner: Owner,
    /// The revision of the overrides at which it was last written.
    pub revision: u64,
    pub is_expired: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct OverrideFilter<'a> {
    pub namespace: Option<&'a str>,
    /// The name of a policy, without its namespace.
    pub policy: Option<&'a str>,
    pub owner: Option<Owner>,
    /// Only overrides whose names follow this one.
    pub after: Option<&'a PolicyName>,
}

/// The overrides of one owner in one namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    pub count: u64,
    /// How many of them are marked as expired.
    pub expired: u64,
    /// The wrapping sum of their [`QuotaOverride::digest`]s.
    pub sum: u64,
}

impl OverrideTable {
    pub fn find(&self, name: &PolicyName) -> Option<StoredOverride> {
        self.stored(&self.names.get(&EntryByName::key(name))?.0)
    }

    /// The other overrides that have the policy and the conditions of this one and have not expired, by name. It looks at a
    /// bounded number, so it may miss some if many overrides share a value.
    pub fn twins(&self, definition: &QuotaOverride) -> Vec<StoredOverride> {
        let own = (definition.name.namespace.as_bytes(), definition.name.name.as_bytes());
        let others = self.index.alike(definition).filter_map(|id| self.entries.get(id)).filter(|it| it.name() != own);
        let is_twin = |it: &StoredOverride| !it.is_expired && it.definition.match_digest() == definition.match_digest();
        let mut twins: Vec<_> = others.take(COMPARED_MAX).filter_map(|it| self.stored(it)).filter(is_twin).collect();
        twins.sort_by(|one, other| one.definition.name.cmp(&other.definition.name));
        twins
    }

    /// The number of overrides that name a policy, including those without an effect.
    pub fn count_of(&self, policy: &PolicyName) -> u64 {
        self.policies.get(&PolicyKey::of(&policy.namespace, &policy.name)).map_or(0, |of_policy| of_policy.count)
    }

    /// The overrides by name. It passes over those of other policies and owners one by one.
    pub fn list<'a>(&'a self, filter: &OverrideFilter<'a>) -> impl Iterator<Item = StoredOverride> + use<'a> {
        let OverrideFilter { namespace, policy, owner, after } = *filter;
        let first = PolicyName { namespace: namespace.unwrap_or_default().to_owned(), name: String::new() };
        let start = match after.filter(|after| **after >= first) {
            Some(after) => Bound::Excluded(EntryByName::key(after)),
            None => Bound::Included(EntryByName::key(&first)),
        };
        (self.names.range((start, Bound::Unbounded)).map(|named| &named.0))
            .take_while(move |entry| namespace.is_none_or(|namespace| entry.name().0 == namespace.as_bytes()))
            .filter(move |entry| owner.is_none_or(|owner| entry.metadata().is_some_and(|it| it.owner == owner)))
            .filter(move |entry| policy.is_none_or(|policy| entry.policy() == policy.as_bytes()))
            .filter_map(|entry| self.stored(entry))
    }

    /// The overrides that have not expired, whether they fit their policy or not.
    pub fn in_force(&self) -> impl Iterator<Item = (OverrideId, QuotaOverride)> {
        let all = self.entries.iter().filter_map(|entry| Some((entry.metadata()?.id, self.stored(entry)?)));
        all.filter(|(_, stored)| !stored.is_expired).map(|(id, stored)| (id, stored.definition))
    }

    /// For each namespace in which an owner has overrides, by name.
    pub fn digests(&self, owner: Owner) -> impl Iterator<Item = (&str, Digest)> {
        let all = self.digests.range((owner, String::new())..);
        all.map_while(move |((other, namespace), digest)| (*other == owner).then_some((namespace.as_str(), *digest)))
    }

    fn stored(&self, entry: &OverrideEntry) -> Option<StoredOverride> {
        let definition = entry.definition()?;
        let Metadata { owner, revision, is_expired, .. } = entry.metadata()?;
        let is_expired = is_expired || self.is_expiring(definition.expires_at);
        Some(StoredOverride { definition, owner, revision, is_expired })
    }
}
