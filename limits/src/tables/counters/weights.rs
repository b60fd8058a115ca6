//! How much of the maximum number of counters each policy and each domain uses.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::Label;
use crate::policy::PolicyId;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Weights {
    total: u64,
    /// All current policies, and deleted ones until their counters are swept.
    of_policy: BTreeMap<PolicyId, WeightEntry>,
    /// By [`WeightEntry::domain`].
    of_domain: Vec<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct WeightEntry {
    weight: u64,
    /// The number of counters of each limit that has any, by [`Label::limit`].
    counts: SmallVec<(u8, u64), 2>,
    /// `None` for a deleted policy.
    domain: Option<usize>,
}

/// The weight of a policy's counters, and of those of its whole domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PolicyWeight {
    pub own: u64,
    pub domain: u64,
}

impl Weights {
    pub fn total(&self) -> u64 {
        self.total
    }

    pub fn of(&self, policy: PolicyId) -> PolicyWeight {
        let (own, domain) = self.of_policy.get(&policy).map_or((0, None), |entry| (entry.weight, entry.domain));
        PolicyWeight { own, domain: domain.map_or(own, |domain| self.of_domain[domain]) }
    }

    /// The number of a policy's counters that have this label of a limit.
    pub fn count(&self, policy: PolicyId, limit: Label) -> u64 {
        let counts = self.of_policy.get(&policy).into_iter().flat_map(|entry| &entry.counts);
        counts.filter(|(label, _)| *label == limit.0).map(|(_, count)| count).sum()
    }

    /// Replaces the current policies, which are given by domain.
    pub fn set_domains(&mut self, domains: impl Iterator<Item = impl Iterator<Item = PolicyId>>) {
        self.of_policy.retain(|_, entry| {
            entry.domain = None;
            entry.weight > 0
        });
        self.of_domain.clear();
        for (domain, policies) in domains.enumerate() {
            let weights = policies.map(|policy| {
                let entry = self.of_policy.entry(policy).or_default();
                entry.domain = Some(domain);
                entry.weight
            });
            self.of_domain.push(weights.sum());
        }
    }

    pub(super) fn add(&mut self, policy: PolicyId, label: Label, weight: u64) {
        let entry = self.of_policy.entry(policy).or_default();
        self.total += weight;
        entry.weight += weight;
        match entry.counts.binary_search_by_key(&label.limit().0, |(label, _)| *label) {
            Ok(at) => entry.counts[at].1 += 1,
            Err(at) => entry.counts.insert(at, (label.limit().0, 1)),
        }
        if let Some(domain) = entry.domain {
            self.of_domain[domain] += weight;
        }
    }

    pub(super) fn subtract(&mut self, policy: PolicyId, label: Label, weight: u64) {
        let Some(entry) = self.of_policy.get_mut(&policy) else { return };
        self.total -= weight;
        entry.weight -= weight;
        entry.counts.retain_mut(|(other, count)| {
            *count -= u64::from(*other == label.limit().0);
            *count > 0
        });
        match entry.domain {
            Some(domain) => self.of_domain[domain] -= weight,
            None if entry.weight == 0 => _ = self.of_policy.remove(&policy),
            None => {}
        }
    }
}
