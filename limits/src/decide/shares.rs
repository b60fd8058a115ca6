//! Keeps the counters of each policy within its share of the memory.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use super::DecisionContext;
use super::writes::Writes;
use crate::base::key_positions::KeyPositions;
use crate::policy::{Enforcement, PolicyId};
use crate::tables::algorithm::CounterValue;
use crate::tables::counters::PolicyWeight;

impl DecisionContext<'_> {
    /// Returns a policy whose share is too full for the new counters that it needs. A shadow policy with a full share
    /// is not charged instead, because it must not deny a request. An existing counter is never refused: if it cannot
    /// grow, its bins are merged.
    pub(super) fn find_full(&self, writes: &mut Writes, uncharged: &mut BTreeSet<PolicyId>) -> Option<PolicyId> {
        let mut positions = KeyPositions::default();
        let mut needs: SmallVec<[CounterDemand; 2]> = SmallVec::new();
        for write in &writes.list {
            let weight = write.charged.as_ref().map_or(0, CounterValue::weight);
            let growth = weight.saturating_sub(write.weight);
            if growth == 0 {
                continue;
            }
            let position = positions.get_or_insert(write.policy);
            if position == needs.len() {
                needs.push(CounterDemand { policy: write.policy, new: 0, growth: 0 });
            }
            let need = &mut needs[position];
            if write.weight == 0 {
                need.new += growth;
            } else {
                need.growth += growth;
            }
        }
        let mut room = self.counters_max.saturating_sub(self.counters.weight());
        let mut squeezed = BTreeSet::new();
        for CounterDemand { policy, new, growth } in needs {
            let left = room.min(self.share_left(policy));
            if new + growth <= left {
                room -= new + growth;
            } else if new <= left {
                room -= new;
                squeezed.insert(policy);
            } else if self.table.row(policy).is_some_and(|row| row.policy.enforcement == Enforcement::Shadow) {
                uncharged.insert(policy);
            } else {
                return Some(policy);
            }
        }
        writes.squeeze(&squeezed);
        None
    }

    fn share_left(&self, policy: PolicyId) -> u64 {
        let weight = self.counters.weights.of(policy);
        self.share(weight).saturating_sub(weight.own)
    }

    /// The weight that the counters of a policy may have: half of what the other policies leave free.
    ///
    /// With enough policies one domain could take everything that way. So a domain leaves an eighth of what the other domains
    /// leave free, and each of its policies leaves a quarter of the rest to the next.
    fn share(&self, PolicyWeight { own, domain }: PolicyWeight) -> u64 {
        if !self.level.has_elastic_shares() {
            return (self.counters_max / 4).max(1);
        }
        let free_of = |weight: u64| self.counters_max.saturating_sub(self.counters.weight() - weight);
        let of_domain = free_of(own).saturating_sub(free_of(domain) / 8);
        (free_of(own) / 2).min(of_domain - of_domain / 4).max(1)
    }

    /// The weight by which the counters of a policy may grow.
    pub fn room(&self, policy: PolicyId) -> u64 {
        self.counters_max.saturating_sub(self.counters.weight()).min(self.share_left(policy))
    }
}

struct CounterDemand {
    policy: PolicyId,
    /// For new counters.
    new: u64,
    /// For existing counters that grow.
    growth: u64,
}
