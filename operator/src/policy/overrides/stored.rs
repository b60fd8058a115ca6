//! What the operator remembers of its overrides in a cluster: a digest of each, and what the cluster should report about
//! each namespace. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use quorate_api::TWINS_MAX;
use quorate_api::overrides::{NamespaceDigest, OverrideDigests};
use quorate_api::spec::OverrideDocument;
use quorate_limits::{Date, PolicyName, QuotaOverride};

use crate::limiter::overrides::ListedOverride;

/// Any number of expired overrides may have the same conditions.
const ALIKE_READ_MAX: usize = 256;

pub type OverridesByName = HashMap<Arc<str>, StoredOverride>;

#[derive(Clone, Debug, Default)]
pub struct StoredOverrides {
    pub cluster_id: String,
    /// The highest revision of the cluster's overrides that a node has reported.
    pub revision: u64,
    namespaces: HashMap<String, NamespaceOverrides>,
}

#[derive(Clone, Debug, Default)]
struct NamespaceOverrides {
    overrides: OverridesByName,
    /// The same names, by their [`StoredOverride::match_digest`].
    by_match: BTreeSet<(u64, Arc<str>)>,
    /// What the cluster reported when they were read, and the operator's changes since.
    expected: NamespaceTotals,
}

/// An override whose owner is the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredOverride {
    /// `None` if it has fields that this operator does not support.
    pub digest: Option<u64>,
    /// See [`QuotaOverride::match_digest`].
    match_digest: u64,
    priority: i32,
    /// The name of its policy; empty without a digest.
    pub policy: Box<str>,
    pub expires_at: Option<Date>,
    pub is_expired: bool,
}

impl StoredOverride {
    /// `definition` may lack a part of its conditions.
    pub fn new(definition: &QuotaOverride, digest: u64, match_digest: u64) -> Self {
        let policy = definition.policy.as_str().into();
        let expires_at = definition.expires_at;
        Self {
            digest: Some(digest),
            match_digest,
            priority: definition.priority,
            policy,
            expires_at,
            is_expired: false,
        }
    }

    pub fn of(listed: &ListedOverride) -> Self {
        let parse = |spec| QuotaOverride::try_from(&OverrideDocument::new(listed.metadata.clone(), spec)).ok();
        let definition = serde_json::from_str(listed.spec.get()).ok().and_then(parse);
        let known = definition.map(|definition| Self::new(&definition, definition.digest(), definition.match_digest()));
        Self { is_expired: listed.is_expired(), ..known.unwrap_or_default() }
    }
}

/// A [`NamespaceDigest`] in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NamespaceTotals {
    pub count: u64,
    pub expired: u64,
    /// The wrapping sum of the overrides' digests.
    pub sum: u64,
}

impl NamespaceTotals {
    fn of(digest: &NamespaceDigest) -> Self {
        Self { count: digest.count, expired: digest.expired, sum: u64::from_str_radix(&digest.digest, 16).unwrap_or(0) }
    }

    fn add(&mut self, stored: &StoredOverride) {
        self.count += 1;
        self.expired += u64::from(stored.is_expired);
        self.sum = self.sum.wrapping_add(stored.digest.unwrap_or(0));
    }

    fn subtract(&mut self, stored: &StoredOverride) {
        self.count = self.count.saturating_sub(1);
        self.expired = self.expired.saturating_sub(u64::from(stored.is_expired));
        self.sum = self.sum.wrapping_sub(stored.digest.unwrap_or(0));
    }
}

impl StoredOverrides {
    pub fn new(cluster_id: &str) -> Self {
        Self { cluster_id: cluster_id.to_owned(), ..Self::default() }
    }

    pub fn get(&self, name: &PolicyName) -> Option<&StoredOverride> {
        self.namespaces.get(&name.namespace)?.overrides.get(name.name.as_str())
    }

    /// The first of the other overrides that have the policy and the conditions of this one and have not expired, by priority
    /// and name.
    pub fn twins(&self, name: &PolicyName) -> Vec<PolicyName> {
        let Some((namespace, own)) = self.namespaces.get(&name.namespace).zip(self.get(name)) else {
            return Vec::new();
        };
        let alike = namespace.by_match.range((own.match_digest, Arc::default())..);
        let alike = alike.map_while(|(digest, other)| (*digest == own.match_digest).then_some(other));
        let is_in_force = |it: &&StoredOverride| it.digest.is_some() && !it.is_expired;
        let others = alike.take(ALIKE_READ_MAX).filter(|it| ***it != name.name);
        let mut twins: Vec<_> = others
            .filter_map(|twin| Some((Reverse(namespace.overrides.get(twin).filter(is_in_force)?.priority), twin)))
            .collect();
        twins.sort_unstable();
        twins.into_iter().take(TWINS_MAX).map(|(_, twin)| named(&name.namespace, twin)).collect()
    }

    pub fn count(&self) -> usize {
        self.namespaces.values().map(|namespace| namespace.overrides.len()).sum()
    }

    pub fn names(&self) -> impl Iterator<Item = PolicyName> {
        self.namespaces.iter().flat_map(|(namespace, it)| it.overrides.keys().map(|name| named(namespace, name)))
    }

    /// The overrides of these policies.
    pub fn names_of(&self, policies: &BTreeSet<PolicyName>) -> Vec<PolicyName> {
        let mut by_namespace: HashMap<&str, BTreeSet<&str>> = HashMap::new();
        for policy in policies {
            by_namespace.entry(&policy.namespace).or_default().insert(&policy.name);
        }
        let mut names = Vec::new();
        for (namespace, policies) in by_namespace {
            let all = self.namespaces.get(namespace).into_iter().flat_map(|it| &it.overrides);
            names.extend(all.filter(|(_, it)| policies.contains(&*it.policy)).map(|(name, _)| named(namespace, name)));
        }
        names
    }

    /// Records that the cluster has this version of an override, or none.
    pub fn set(&mut self, name: &PolicyName, stored: Option<StoredOverride>) {
        let namespace = self.namespaces.entry(name.namespace.clone()).or_default();
        let own = Arc::<str>::from(name.name.as_str());
        if let Some(before) = namespace.overrides.remove(&own) {
            namespace.expected.subtract(&before);
            namespace.by_match.remove(&(before.match_digest, Arc::clone(&own)));
        }
        if let Some(stored) = stored {
            namespace.expected.add(&stored);
            namespace.by_match.insert((stored.match_digest, Arc::clone(&own)));
            namespace.overrides.insert(own, stored);
        }
        if namespace.overrides.is_empty() {
            self.namespaces.remove(&name.namespace);
        }
    }

    pub fn expected(&self, namespace: &str) -> NamespaceTotals {
        self.namespaces.get(namespace).map_or_default(|it| it.expected)
    }

    /// The namespaces about which the cluster reports something else than expected, and what it reports.
    pub fn differing(&self, digests: &OverrideDigests) -> Vec<(String, NamespaceTotals)> {
        let namespaces: BTreeSet<_> = digests.namespaces.keys().chain(self.namespaces.keys()).collect();
        let reported =
            namespaces.into_iter().map(|it| (it, digests.namespaces.get(it).map_or_default(NamespaceTotals::of)));
        reported.filter(|(it, totals)| self.expected(it) != *totals).map(|(it, totals)| (it.clone(), totals)).collect()
    }

    /// The `count` overrides of a namespace that expire next.
    pub fn next_to_expire(&self, namespace: &str, count: usize) -> Vec<PolicyName> {
        let all = self.namespaces.get(namespace).into_iter().flat_map(|it| &it.overrides);
        let mut ends: Vec<_> =
            all.filter(|(_, it)| !it.is_expired).filter_map(|(name, it)| Some((it.expires_at?.0, name))).collect();
        ends.sort_unstable();
        ends.into_iter().take(count).map(|(_, name)| named(namespace, name)).collect()
    }

    /// Replaces a namespace with what a node has listed. Returns the overrides that differ.
    pub fn replace(
        &mut self,
        namespace: &str,
        overrides: OverridesByName,
        reported: NamespaceTotals,
    ) -> Vec<PolicyName> {
        let before = self.namespaces.remove(namespace).unwrap_or_default().overrides;
        let gone = before.keys().filter(|name| !overrides.contains_key(*name));
        let new = overrides.iter().filter(|(name, now)| before.get(*name) != Some(*now)).map(|(name, _)| name);
        let changed = gone.chain(new).map(|name| named(namespace, name)).collect();
        if !overrides.is_empty() {
            let by_match = overrides.iter().map(|(name, it)| (it.match_digest, Arc::clone(name))).collect();
            self.namespaces
                .insert(namespace.to_owned(), NamespaceOverrides { overrides, by_match, expected: reported });
        }
        changed
    }
}

fn named(namespace: &str, name: &str) -> PolicyName {
    PolicyName { namespace: namespace.to_owned(), name: name.to_owned() }
}
