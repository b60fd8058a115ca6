//! Keeps the counters of each policy within its share of the memory.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use super::DecisionContext;
use super::writes::{Write, Writes};
use crate::base::key_positions::KeyPositions;
use crate::log::command::{Charge, CounterId};
use crate::policy::{Enforcement, PolicyId};
use crate::tables::accounts::Account;
use crate::tables::algorithm::{CounterLayout, CounterValue};
use crate::tables::counters::{Label, PolicyWeight};

/// What an admitted request does not charge, because a share is full.
#[derive(Default)]
pub(super) struct LeftOut {
    pub policies: BTreeSet<PolicyId>,
    /// Those of policies in which a report still charges an account.
    pub counters: BTreeSet<CounterId>,
}

impl DecisionContext<'_> {
    /// Returns a policy whose share is too full for the new counters that it needs. A shadow policy with a full share
    /// is not charged instead, because it must not deny a request; only a report, which is never denied, is refused then,
    /// unless it [charges an account](Self::spare_report).
    /// A client with an account has paid for its counters in advance. Other clients that the policy already counts may grow
    /// beyond the share: first their bins are merged, and only at the [hard limit](Self::hard_room) are they refused.
    pub(super) fn find_full(
        &self,
        charges: &[Charge],
        writes: &mut Writes,
        left_out: &mut LeftOut,
    ) -> Option<PolicyId> {
        let mut positions = KeyPositions::default();
        let mut needs: SmallVec<CounterDemand, 2> = SmallVec::new();
        for write in &writes.list {
            let growth = write.growth();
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
        if needs.is_empty() {
            return None;
        }
        let mut room = self.counters_max.saturating_sub(self.counters.weight());
        let mut squeezed = BTreeSet::new();
        let mut new_clients = None;
        let mut least_growth = None;
        let prepaid = self.prepaid_policies(charges);
        for CounterDemand { policy, new, growth } in needs {
            if prepaid.get(&policy) == Some(&true) {
                squeezed.extend(self.is_far_beyond_share(policy, new + growth).then_some(policy));
                continue;
            }
            let left = room.min(self.share_left(policy));
            let mut is_counted = || {
                let new_clients = new_clients.get_or_insert_with(|| self.new_clients(charges, writes));
                new_clients.get(&policy).is_none_or(|it| *it <= left)
            };
            let (needed, most) = if new + growth <= left {
                (new + growth, left)
            } else if !self.level.shares_admit_clients() || !is_counted() {
                (new, left)
            } else {
                let most = room.min(self.hard_room(policy));
                if new + growth > most || self.is_far_beyond_share(policy, new + growth) {
                    let least = least_growth.get_or_insert_with(|| writes.growth_if_squeezed()).get(&policy);
                    (least.copied().unwrap_or(0), most)
                } else {
                    (new + growth, most)
                }
            };
            if needed <= most {
                room -= needed;
                squeezed.extend((needed < new + growth).then_some(policy));
            } else if self.table.row(policy).is_some_and(|row| row.policy.enforcement == Enforcement::Shadow)
                && !self.is_report(charges)
            {
                left_out.policies.insert(policy);
            } else if !self.spare_report(policy, charges, &prepaid, writes, left_out) {
                return Some(policy);
            }
        }
        writes.squeeze(&squeezed);
        None
    }

    /// Keeps the full share of a policy from refusing a report that charges an existing account, by leaving out what needs room.
    /// Returns false for other requests, and if an enforced policy needs a new account, whose bill would be lost in silence.
    fn spare_report(
        &self,
        policy: PolicyId,
        charges: &[Charge],
        prepaid: &BTreeMap<PolicyId, bool>,
        writes: &mut Writes,
        left_out: &mut LeftOut,
    ) -> bool {
        if !self.level.remembers_reports() || !self.is_report(charges) {
            return false;
        }
        let writes_account =
            |write: &&Write| write.charged.as_ref().is_some_and(|it| matches!(it.layout, CounterLayout::Account(_)));
        let (existing, new): (Vec<&Write>, Vec<&Write>) =
            writes.list.iter().filter(writes_account).partition(|write| self.is_account(write.policy, write.id));
        let is_enforced = self.table.row(policy).is_some_and(|row| row.policy.enforcement == Enforcement::Enforce);
        // After a rename of its allowance, a client has only its balance.
        let of_known_clients = new
            .iter()
            .filter(|write| self.level.spares_reports_after_renames() && prepaid.get(&write.policy) == Some(&true));
        if existing.iter().chain(of_known_clients).all(|write| write.hits == 0)
            || (is_enforced && new.iter().any(|write| write.policy == policy))
        {
            return false;
        }
        if existing.iter().all(|write| write.policy != policy) {
            left_out.policies.insert(policy);
            return true;
        }
        // The report names several clients of this policy, and only some have an account.
        for write in writes.list.iter_mut().filter(|write| write.policy == policy && write.growth() > 0) {
            if !self.is_account(policy, write.id) {
                (write.charged, write.hits) = (None, 0);
                left_out.counters.insert(write.id);
            }
        }
        true
    }

    /// An exempt charge does not say so, and may be the first.
    fn is_report(&self, charges: &[Charge]) -> bool {
        let asked = if self.level.remembers_reports() { charges.len() } else { 1 };
        charges.iter().take(asked).any(Charge::is_report)
    }

    fn is_account(&self, policy: PolicyId, id: CounterId) -> bool {
        let stored = self.table.row(policy).zip(self.counters.get(id, policy));
        stored.is_some_and(|(row, value)| Account::read(id, &value, &row.books, self.account_clock()).is_some())
    }

    /// For each policy with accounts, whether all clients of the request have one.
    fn prepaid_policies(&self, charges: &[Charge]) -> BTreeMap<PolicyId, bool> {
        let mut policies = BTreeMap::new();
        for Charge { policy, counters, .. } in charges.iter().filter(|charge| !charge.counters.is_empty()) {
            if self.table.row(*policy).is_some_and(|row| !row.books.is_empty()) {
                *policies.entry(*policy).or_insert(true) &= counters.iter().any(|id| self.is_account(*policy, *id));
            }
        }
        policies
    }

    /// For each policy, the weight of the new counters of those clients that have neither a counter nor a slot in it yet.
    fn new_clients(&self, charges: &[Charge], writes: &Writes) -> BTreeMap<PolicyId, u64> {
        let mut weights = BTreeMap::new();
        let mut seen = BTreeSet::new();
        for Charge { policy, counters, .. } in charges {
            let is_known = |id: &CounterId| {
                self.counters.get(*id, *policy).is_some() || self.reservations.charges.slots_in_use(*id, self.now) > 0
            };
            if !counters.iter().any(is_known) {
                let new = counters.iter().filter(|id| seen.insert(**id)).filter_map(|id| writes.charged(*id));
                *weights.entry(*policy).or_default() += new.map(CounterValue::weight).sum::<u64>();
            }
        }
        weights
    }

    /// Whether the counters of a policy would be so far beyond their share that its clients must count less precisely. Only
    /// their own growth leads there, because new clients are refused at the share.
    pub fn is_far_beyond_share(&self, policy: PolicyId, growth: u64) -> bool {
        let weight = self.counters.weights.of(policy);
        let share = self.share(weight);
        weight.own + growth > share + share / 2
    }

    /// Whether a client that a policy counts may grow by this weight, even beyond the share.
    pub(super) fn may_grow(&self, policy: PolicyId, growth: u64) -> bool {
        growth <= self.free_of(0).min(self.hard_room(policy)) && !self.is_far_beyond_share(policy, growth)
    }

    /// The weight by which the clients that a policy counts may grow. Whatever overrides and limits they get, they leave a
    /// sixteenth of the domain's room to its other policies.
    fn hard_room(&self, policy: PolicyId) -> u64 {
        let weight = self.counters.weights.of(policy);
        let of_domain = self.room_in_domain(weight);
        (of_domain - of_domain / 16).saturating_sub(weight.own)
    }

    fn share_left(&self, policy: PolicyId) -> u64 {
        let weight = self.counters.weights.of(policy);
        self.share(weight).saturating_sub(weight.own + self.promised(policy) + self.room_for_blocks(policy))
    }

    /// A denial must start its block even in a full share, so each counter of a limit with `blockFor` reserves room for one.
    fn room_for_blocks(&self, policy: PolicyId) -> u64 {
        let Some(row) = self.table.row(policy).filter(|row| row.has_lockout) else { return 0 };
        let blocking = row.labels.iter().filter(|(_, at)| row.policy.limits[*at].block_ns > 0);
        blocking.map(|(label, _)| self.counters.weights.count(policy, *label)).sum()
    }

    /// The counters that a policy's clients may need again. A client keeps its place as long as one of its limits counts, so
    /// each limit has room for as many counters as the one with the most.
    fn promised(&self, policy: PolicyId) -> u64 {
        let row = self.table.row(policy).filter(|row| row.labels.len() > 1);
        let labels = row.map_or(&[][..], |row| &row.labels);
        let sharing = |label: &Label| labels.iter().filter(|(other, _)| other == label).count() as u64;
        let counts = || labels.iter().map(|(label, _)| self.counters.weights.count(policy, *label) / sharing(label));
        counts().max().unwrap_or(0) * labels.len() as u64 - counts().sum::<u64>()
    }

    /// The weight that the counters of a policy may have: half of what the other policies leave free.
    ///
    /// With enough policies one domain could take everything that way. So a domain leaves an eighth of what the other domains
    /// leave free, and each of its policies leaves a quarter of the rest to the next.
    fn share(&self, weight: PolicyWeight) -> u64 {
        if !self.level.has_elastic_shares() {
            return (self.counters_max / 4).max(1);
        }
        let of_domain = self.room_in_domain(weight);
        (self.free_of(weight.own) / 2).min(of_domain - of_domain / 4).max(1)
    }

    /// What the other policies of a domain leave of its share.
    fn room_in_domain(&self, PolicyWeight { own, domain }: PolicyWeight) -> u64 {
        self.free_of(own).saturating_sub(self.free_of(domain) / 8)
    }

    /// What all counters but those of this weight leave free.
    fn free_of(&self, weight: u64) -> u64 {
        self.counters_max.saturating_sub(self.counters.weight() - weight)
    }

    /// The weight by which the counters of a policy may grow.
    pub fn room(&self, policy: PolicyId) -> u64 {
        self.counters_max.saturating_sub(self.counters.weight()).min(self.share_left(policy))
    }

    /// The same for counters of several owners that have one share together.
    pub fn room_for_weight(&self, weight: PolicyWeight) -> u64 {
        self.free_of(0).min(self.share(weight).saturating_sub(weight.own))
    }
}

struct CounterDemand {
    policy: PolicyId,
    /// For new counters.
    new: u64,
    /// For existing counters that grow.
    growth: u64,
}
