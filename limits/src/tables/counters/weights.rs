//! How much of the maximum number of counters each policy and each domain uses.

use std::collections::BTreeMap;

use crate::policy::PolicyId;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Weights {
    total: u64,
    /// All current policies, and deleted ones until their counters are swept.
    of_policy: BTreeMap<PolicyId, WeightEntry>,
    /// By [`WeightEntry::domain`].
    of_domain: Vec<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct WeightEntry {
    weight: u64,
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
        let WeightEntry { weight: own, domain } = self.of_policy.get(&policy).copied().unwrap_or_default();
        PolicyWeight { own, domain: domain.map_or(own, |domain| self.of_domain[domain]) }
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

    pub(super) fn add(&mut self, policy: PolicyId, weight: u64) {
        let entry = self.of_policy.entry(policy).or_default();
        self.total += weight;
        entry.weight += weight;
        if let Some(domain) = entry.domain {
            self.of_domain[domain] += weight;
        }
    }

    pub(super) fn subtract(&mut self, policy: PolicyId, weight: u64) {
        let Some(entry) = self.of_policy.get_mut(&policy) else { return };
        self.total -= weight;
        entry.weight -= weight;
        match entry.domain {
            Some(domain) => self.of_domain[domain] -= weight,
            None if entry.weight == 0 => _ = self.of_policy.remove(&policy),
            None => {}
        }
    }
}
