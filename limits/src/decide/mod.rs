//! Decides a request over several counters: either all charges are made or none.

mod hits;
mod recall;
mod shares;
pub mod slots;
mod writes;

use std::borrow::Cow;
use std::collections::BTreeSet;

use smallvec::SmallVec;

pub(crate) use self::writes::Writes;
use crate::base::feature_level::{EXACT_COMBINATIONS, LIMIT_STATES_AFTER_REQUEST};
use crate::base::step_count;
use crate::base::time::ClusterTime;
use crate::locks::Locks;
use crate::log::command::{Charge, CounterId, Reserve};
use crate::log::outcome::{Decision, LimitState, Outcome};
use crate::policy::{Algorithm, Enforcement, Limit, PolicyId};
use crate::tables::counters::Counters;
use crate::tables::policy_table::{PolicyRow, PolicyTable};
use crate::tables::reservation_table::ReservationTable;
use crate::tables::slot_queues::SlotQueues;

#[derive(Clone, Copy)]
pub(crate) struct DecisionContext<'a> {
    pub now: ClusterTime,
    pub feature_level: u32,
    pub table: &'a PolicyTable,
    pub counters: &'a Counters,
    pub reservations: &'a ReservationTable,
    pub queues: &'a SlotQueues,
    pub locks: &'a Locks,
    /// The reservation that the request makes.
    pub reserve: Option<Reserve>,
    /// Its place in a queue for slots, if it has one: the id of its [`RequestKey`](crate::RequestKey), or else of the
    /// reservation.
    pub place: Option<u128>,
    /// Whether it asks for no more than is left, even where a policy allows an overdraft.
    pub forgoes_overdraft: bool,
    /// Maximum number of counters.
    pub counters_max: u64,
}

impl DecisionContext<'_> {
    /// Decides a request. Afterwards `writes` contains the changes; it is empty unless the request is admitted. Costs
    /// at most n log n for n counters in the request.
    pub fn decide(&self, revision: u64, charges: &[Charge], writes: &mut Writes) -> Outcome {
        writes.clear();
        if !self.is_current(revision, charges) {
            return Outcome::Rematch;
        }
        let mut limits: SmallVec<[LimitState; 2]> = SmallVec::new();
        let mut denied = false;
        let mut uncharged = BTreeSet::new();
        for charge in charges {
            let Some(row) = self.table.row(charge.policy) else { continue };
            let shadow = row.policy.enforcement == Enforcement::Shadow;
            let may_repeat = charges.len() > 1 || row.has_views();
            for (limit, id) in self.limits_of(row, charge) {
                step_count::add();
                let limit_state = if limit.algorithm == Algorithm::Concurrency {
                    self.take_slots(charge, &limit, id, may_repeat, writes)
                } else {
                    self.charge_hits(row, charge, &limit, id, may_repeat, writes)
                };
                limits.push(limit_state);
                denied |= limit_state.exceeded && !shadow;
                if limit_state.exceeded && shadow {
                    uncharged.insert(charge.policy);
                }
            }
        }
        if denied {
            writes.clear();
            self.restate_uncharged(charges, &mut limits, |_| true);
            return Outcome::Decided(Decision { admitted: false, limits });
        }
        // A shadow policy that would have denied the request is not charged, as if it were enforced.
        writes.drop_policies(&uncharged);
        if let Some(policy) = self.find_full(writes, &mut uncharged) {
            writes.clear();
            return Outcome::CountersFull(policy);
        }
        if !uncharged.is_empty() {
            writes.drop_policies(&uncharged);
            self.restate_uncharged(charges, &mut limits, |policy| uncharged.contains(&policy));
        }
        if self.feature_level >= LIMIT_STATES_AFTER_REQUEST && writes.list.iter().any(|write| write.repeated) {
            self.restate_repeated(charges, &mut limits, writes, &uncharged);
        }
        Outcome::Decided(Decision { admitted: true, limits })
    }

    /// Whether the charges were matched against the current policies. Never true before the bootstrap.
    pub fn is_current(&self, revision: u64, charges: &[Charge]) -> bool {
        if self.counters_max == 0 {
            return false;
        }
        if charges.is_empty() {
            return self.table.revision() == revision;
        }
        let mut domain = None;
        let fits = |charge: &Charge| {
            self.table.row(charge.policy).is_some_and(|row| {
                row.domain_revision == revision
                    && *domain.get_or_insert(&row.policy.domain) == &row.policy.domain
                    && row.policy.enforcement != Enforcement::Disabled
                    && row.limits(charge.overridden).is_some_and(|limits| limits.len() == charge.counters.len())
            })
        };
        charges.iter().all(fits)
    }

    pub fn is_legacy(&self) -> bool {
        self.feature_level < EXACT_COMBINATIONS
    }

    /// The limits that apply to a charge, as they are counted, each with its counter.
    pub fn limits_of<'a>(
        &self,
        row: &'a PolicyRow,
        charge: &'a Charge,
    ) -> impl Iterator<Item = (Cow<'a, Limit>, CounterId)> + use<'a> {
        let counted = row.limits(charge.overridden).unwrap_or_default();
        let stated = if self.is_legacy() { counted } else { row.stated_limits(charge.overridden).unwrap_or_default() };
        let limits = stated.iter().zip(counted).map(|(stated, counted)| charge.counted_limit(stated, counted));
        limits.zip(charge.counters.iter().copied())
    }

    /// The limits of all charges in the order in which a decision reports them, each with its policy and counter.
    pub fn limits<'a>(&'a self, charges: &'a [Charge]) -> impl Iterator<Item = (PolicyId, Cow<'a, Limit>, CounterId)> {
        let rows = charges.iter().filter_map(move |charge| Some((charge, self.table.row(charge.policy)?)));
        rows.flat_map(|(charge, row)| self.limits_of(row, charge).map(move |(limit, id)| (charge.policy, limit, id)))
    }

    /// Corrects the reported state of limits that were evaluated as charged, but are not charged after all.
    fn restate_uncharged(&self, charges: &[Charge], limits: &mut [LimitState], uncharged: impl Fn(PolicyId) -> bool) {
        for (state, (policy, limit, id)) in limits.iter_mut().zip(self.limits(charges)) {
            step_count::add();
            if !state.exceeded && uncharged(policy) {
                *state = self.state_after(policy, &limit, id, None);
            }
        }
    }

    /// Corrects the reported state of limits whose counter the request charges more than once: it is the state after
    /// the whole request.
    fn restate_repeated(
        &self,
        charges: &[Charge],
        limits: &mut [LimitState],
        writes: &Writes,
        uncharged: &BTreeSet<PolicyId>,
    ) {
        for (state, (policy, limit, id)) in limits.iter_mut().zip(self.limits(charges)) {
            step_count::add();
            if writes.get(id).is_some_and(|write| write.repeated) && !uncharged.contains(&policy) {
                *state = self.state_after(policy, &limit, id, Some(writes));
            }
        }
    }

    fn state_after(&self, policy: PolicyId, limit: &Limit, id: CounterId, writes: Option<&Writes>) -> LimitState {
        if limit.algorithm != Algorithm::Concurrency {
            return self.hits_state(policy, limit, id, writes);
        }
        self.slots_state(
            id,
            limit,
            writes.and_then(|writes| writes.get(id)).map_or(0, |write| write.hits.unsigned_abs()),
        )
    }
}

/// The limits that may deny a request, each with its counter and state.
pub(crate) fn enforced<'a>(
    context: &'a DecisionContext<'_>,
    charges: &'a [Charge],
    decision: &'a Decision,
) -> impl Iterator<Item = (Cow<'a, Limit>, CounterId, LimitState)> {
    let limits = context.limits(charges).zip(&decision.limits);
    let enforced = |policy| context.table.row(policy).is_some_and(|row| row.policy.enforcement == Enforcement::Enforce);
    limits
        .filter(move |((policy, ..), _)| enforced(*policy))
        .map(|((_, limit, counter), state)| (limit, counter, *state))
}

/// The fewest hits that an enforced limit has left.
pub(crate) fn left(context: &DecisionContext<'_>, charges: &[Charge], decision: &Decision) -> i64 {
    let left = enforced(context, charges, decision).filter_map(|(limit, _, state)| match limit.algorithm {
        // Fewer hits take as many slots.
        Algorithm::Concurrency => state.exceeded.then_some(0),
        _ => Some(i64::try_from(state.remaining).unwrap_or(i64::MAX)),
    });
    left.min().unwrap_or(0)
}

#[cfg(test)]
mod tests;
