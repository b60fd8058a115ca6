//! Decides a request over several counters: either all charges are made or none.

mod recall;
pub mod slots;

use std::borrow::Cow;
use std::collections::BTreeSet;

use smallvec::SmallVec;

use crate::base::feature_level::LIMIT_STATES_AFTER_REQUEST;
use crate::base::key_positions::KeyPositions;
use crate::base::step_count;
use crate::base::time::ClusterTime;
use crate::locks::Locks;
use crate::log::command::{Charge, CounterId, Reserve};
use crate::log::outcome::{Decision, LimitState, Outcome};
use crate::policy::{Algorithm, Enforcement, Limit, Overdraft, PolicyId};
use crate::tables::algorithm::{self, CounterValue, Evaluation, sliding_bins};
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
    /// Maximum number of counters; one policy may have a quarter of them.
    pub counters_max: u64,
}

#[derive(Debug)]
struct Write {
    /// The counter after the charge; `None` when it does not change.
    charged: Option<CounterValue>,
    id: CounterId,
    policy: PolicyId,
    algorithm: Algorithm,
    /// The sum of all charges on the counter so far, or the slots taken. 0 if they are not charged after all.
    hits: i64,
    /// The counter's weight before the decision; 0 for a new one.
    weight: u64,
    /// Whether the request charges it more than once.
    repeated: bool,
}

/// Above this capacity, the list's memory is freed after the decision.
const WRITES_KEPT: usize = 4096;

/// The changes that a decision would make. No two writes have the same counter.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    list: Vec<Write>,
    /// The position of each counter's write, when the request has several charges.
    positions: KeyPositions<CounterId>,
    /// Whether counters had to merge bins because they could not grow.
    pub squeezed: bool,
}

impl Writes {
    pub fn clear(&mut self) {
        self.list.clear();
        self.positions.clear();
        self.squeezed = false;
    }

    /// Removes the writes and passes the changed counters to `put`.
    pub fn take(&mut self, mut put: impl FnMut(CounterId, PolicyId, Algorithm, CounterValue)) {
        for Write { charged, id, policy, algorithm, .. } in self.list.drain(..) {
            if let Some(value) = charged {
                put(id, policy, algorithm, value);
            }
        }
        if self.list.capacity() > WRITES_KEPT {
            self.list = Vec::new();
            self.positions = KeyPositions::default();
        }
    }

    /// Whether a counter gets hits.
    pub fn charges(&self, id: CounterId) -> bool {
        // A request with a single charge has few writes, and no positions.
        let position = self.positions.get(id).or_else(|| self.list.iter().position(|write| write.id == id));
        let write = position.and_then(|position| self.list.get(position));
        write.is_some_and(|write| {
            write.hits > 0 && (write.charged.is_some() || write.algorithm == Algorithm::Concurrency)
        })
    }

    /// Merges bins of existing counters of these policies, so that none gets heavier than before.
    fn squeeze(&mut self, policies: &BTreeSet<PolicyId>) {
        for write in self.list.iter_mut().filter(|write| write.weight > 0 && policies.contains(&write.policy)) {
            step_count::add();
            if let Some(charged) = &mut write.charged {
                sliding_bins::squeeze(charged, write.weight);
            }
        }
        self.squeezed = !policies.is_empty();
    }

    /// Leaves all counters of these policies unchanged.
    fn drop_policies(&mut self, policies: &BTreeSet<PolicyId>) {
        for write in self.list.iter_mut().filter(|write| policies.contains(&write.policy)) {
            step_count::add();
            (write.charged, write.hits) = (None, 0);
        }
    }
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
            let overdraft = row.policy.options.overdraft;
            for (limit, id) in limits_of(row, charge) {
                let limit_state = self.evaluate(charge, overdraft, &limit, *id, charges.len() > 1, writes);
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

    /// Evaluates one charge on one counter, after the earlier charges of the request, and records the write.
    fn evaluate(
        &self,
        charge: &Charge,
        overdraft: Overdraft,
        limit: &Limit,
        id: CounterId,
        repeats: bool,
        writes: &mut Writes,
    ) -> LimitState {
        step_count::add();
        let position = if repeats { writes.positions.get_or_insert(id) } else { writes.list.len() };
        let earlier = writes.list.get(position);
        let (mut hits, repeated) = (earlier.map_or(0, |write| write.hits), earlier.is_some());
        let mut value = None;
        let evaluation = if limit.algorithm == Algorithm::Concurrency {
            let (limit_state, taken) = self.evaluate_slots(id, limit, charge.hits, hits.unsigned_abs());
            hits = taken.cast_signed();
            Evaluation { charged: None, limit_state }
        } else {
            hits = charge.hits.saturating_add(hits);
            value = self.counters.get(id, charge.policy);
            self.evaluate_hits(value.as_ref(), overdraft, limit, id, hits)
        };
        let write = Write {
            charged: evaluation.charged,
            id,
            policy: charge.policy,
            algorithm: limit.algorithm,
            hits,
            weight: value.map_or(0, |value| value.weight()),
            repeated,
        };
        match writes.list.get_mut(position) {
            Some(earlier) => *earlier = write,
            None => writes.list.push(write),
        }
        evaluation.limit_state
    }

    fn evaluate_hits(
        &self,
        value: Option<&CounterValue>,
        overdraft: Overdraft,
        limit: &Limit,
        id: CounterId,
        hits: i64,
    ) -> Evaluation {
        if let Some(value) = value.filter(|_| hits < 0) {
            let kept = self.reservations.kept(id, algorithm::counts_since(value, self.now, limit));
            if kept > 0 {
                return self.refund_beside_reservations(value, limit, hits, kept);
            }
        }
        let evaluate = |hits| algorithm::evaluate(value, self.now, limit, hits, self.feature_level);
        if overdraft == Overdraft::Deny || hits < 0 {
            return evaluate(hits);
        }
        // Denied only when nothing is left, and then even with 0 hits. Gateways ask so before they know the cost.
        let one = evaluate(1);
        let exact = if one.limit_state.exceeded { one } else { evaluate(hits) };
        if !exact.limit_state.exceeded || exact.limit_state.remaining == 0 {
            return exact;
        }
        let charged = algorithm::overdraw(value, self.now, limit, hits.unsigned_abs());
        Evaluation { limit_state: self.read(Some(&charged), limit), charged: Some(charged) }
    }

    /// Gives back hits that no reservation keeps, the oldest first.
    fn refund_beside_reservations(&self, value: &CounterValue, limit: &Limit, hits: i64, kept: u64) -> Evaluation {
        let used = algorithm::used(Some(value), self.now, limit);
        let rest = used.saturating_sub(hits.unsigned_abs()).max(kept.min(used));
        let charged = algorithm::leave(value, self.now, limit, rest);
        Evaluation { limit_state: self.read(Some(&charged), limit), charged: Some(charged) }
    }

    fn read(&self, value: Option<&CounterValue>, limit: &Limit) -> LimitState {
        algorithm::evaluate(value, self.now, limit, 0, self.feature_level).limit_state
    }

    /// The limits of all charges in the order in which a decision reports them, each with its policy and counter.
    pub fn limits<'a>(&'a self, charges: &'a [Charge]) -> impl Iterator<Item = (PolicyId, Cow<'a, Limit>, CounterId)> {
        let rows = charges.iter().filter_map(move |charge| Some((charge, self.table.row(charge.policy)?)));
        rows.flat_map(|(charge, row)| limits_of(row, charge).map(move |(limit, id)| (charge.policy, limit, *id)))
    }

    /// Corrects the reported state of limits that were evaluated as charged, but are not charged after all.
    fn restate_uncharged(&self, charges: &[Charge], limits: &mut [LimitState], uncharged: impl Fn(PolicyId) -> bool) {
        for (state, (policy, limit, id)) in limits.iter_mut().zip(self.limits(charges)) {
            step_count::add();
            if !state.exceeded && uncharged(policy) {
                *state = match limit.algorithm {
                    Algorithm::Concurrency => self.slots_state(id, &limit, 0),
                    _ => self.read(self.counters.get(id, policy).as_ref(), &limit),
                };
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
            let write = writes.positions.get(id).and_then(|position| writes.list.get(position));
            if let Some(write) = write.filter(|write| write.repeated && !uncharged.contains(&policy)) {
                *state = if limit.algorithm == Algorithm::Concurrency {
                    self.slots_state(id, &limit, write.hits.unsigned_abs())
                } else {
                    let after = write.charged.clone().or_else(|| self.counters.get(id, policy));
                    self.read(after.as_ref(), &limit)
                };
            }
        }
    }

    /// Returns a policy whose share is too full for the new counters that it needs. A shadow policy with a full share
    /// is not charged instead, because it must not deny a request. An existing counter is never refused: if it cannot
    /// grow, its bins are merged.
    fn find_full(&self, writes: &mut Writes, uncharged: &mut BTreeSet<PolicyId>) -> Option<PolicyId> {
        let mut positions = KeyPositions::default();
        let mut needs: SmallVec<[Need; 2]> = SmallVec::new();
        for write in &writes.list {
            let weight = write.charged.as_ref().map_or(0, CounterValue::weight);
            let growth = weight.saturating_sub(write.weight);
            if growth == 0 {
                continue;
            }
            let position = positions.get_or_insert(write.policy);
            if position == needs.len() {
                needs.push(Need { policy: write.policy, new: 0, growth: 0 });
            }
            let need = &mut needs[position];
            if write.weight == 0 {
                need.new += growth;
            } else {
                need.growth += growth;
            }
        }
        let share = (self.counters_max / 4).max(1);
        let mut room = self.counters_max.saturating_sub(self.counters.weight());
        let mut squeezed = BTreeSet::new();
        for Need { policy, new, growth } in needs {
            let left = room.min(share.saturating_sub(self.counters.weight_of(policy)));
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
}

struct Need {
    policy: PolicyId,
    /// For new counters.
    new: u64,
    /// For existing counters that grow.
    growth: u64,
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

/// The limits that apply to a charge, each with its counter.
pub(crate) fn limits_of<'a>(
    row: &'a PolicyRow,
    charge: &'a Charge,
) -> impl Iterator<Item = (Cow<'a, Limit>, &'a CounterId)> {
    let limits = row.limits(charge.overridden).unwrap_or_default().iter();
    limits.map(|limit| charge.effective_limit(limit)).zip(&charge.counters)
}

#[cfg(test)]
mod tests;
