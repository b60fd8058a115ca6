//! Requests that are charged once however often they are sent, partly if necessary, or only for a while.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::base::key_positions::KeyPositions;
use crate::base::time::ClusterTime;
use crate::decide::{DecisionContext, Writes, enforced, left, limits_of};
use crate::locks::OWNER_LOCKS_MAX;
use crate::log::command::{Attempt, Charge, CounterId, ReservationId, Reserve};
use crate::log::outcome::{Attempted, Decision, Outcome, ReservationOutcome};
use crate::policy::Algorithm;
use crate::state::ReplicatedState;
use crate::tables::algorithm;
use crate::tables::reservation_table::{Reservation, ReservedCharge, slots_free_at};
use crate::tables::slot_queues::Waiter;

/// How many different times reservations in one window are counted under.
const KEPT_SLICES: u64 = 32;
/// The longest time of a reservation to which no policy applies.
const UNCHARGED_NS_MAX: u64 = 60_000_000_000;
/// A request with more counters than this is tried only twice with fewer hits.
const OFTEN_TRIED_MAX: usize = 1024;

impl ReplicatedState {
    /// Writes what a decision charges.
    pub fn charge(&mut self, charges: &[Charge], outcome: &Outcome, writes: &mut Writes) {
        let counters = &mut self.counters;
        writes.take(|id, policy, algorithm, value| counters.put(id, policy, algorithm, value));
        if matches!(outcome, Outcome::CountersFull(_)) || writes.squeezed {
            self.fast_sweep_steps = self.counters.round_steps();
        }
        let refunds = charges.iter().filter(|charge| charge.hits < 0);
        if matches!(outcome, Outcome::Decided(decision) if decision.admitted) {
            refunds.flat_map(|charge| &charge.counters).for_each(|counter| self.reservations.forget_leases(*counter));
        }
    }

    pub fn attempt(
        &mut self,
        node: u64,
        attempt: &Attempt,
        writes: &mut Writes,
        recalled: &mut Vec<CounterId>,
    ) -> Outcome {
        let Attempt { revision, charges, partial, key, reserve, owner } = attempt;
        // Before the revision is compared: the request may have been admitted by older policies.
        if let Some(answer) = key.and_then(|key| self.reservations.answer(key, self.now)) {
            return Outcome::Reservation(answer);
        }
        let id = key.map(|key| key.id).or(reserve.map(|reserve| reserve.reservation.0));
        if let Some(full) = id.and_then(|id| self.reservations.full(id)) {
            return Outcome::Reservation(full);
        }
        if let Some((reserve, owner)) = reserve.zip(owner.as_ref())
            && self.reservations.is_owner_full(reserve.reservation, owner)
        {
            return Outcome::Reservation(ReservationOutcome::TooManyOfOwner {
                max: u32::try_from(OWNER_LOCKS_MAX).unwrap_or(u32::MAX),
            });
        }
        let reserve = reserve.map(|reserve| Reserve { ttl_ns: self.shortest_ns(charges, reserve.ttl_ns), ..reserve });
        let place = id.filter(|_| reserve.is_some());
        let mut charges = Cow::Borrowed(charges);
        let context = DecisionContext { reserve, place, ..self.decision_context(self.now) };
        let mut outcome = context.decide_or_recall(*revision, &charges, writes, recalled);
        if matches!(outcome, Outcome::Recalled(_)) {
            return outcome;
        }
        if let Outcome::Decided(decision) = &outcome
            && !decision.admitted
            && *partial
        {
            let requested = charges.iter().map(|charge| charge.hits).max().unwrap_or(0);
            let most = left(&context, &charges, decision).min(requested - 1);
            (charges, outcome) = decide_part(&context, *revision, &charges, most, outcome, writes);
        }
        let held = reserve.map_or_else(Vec::new, |reserve| self.reserved_charges(&charges, reserve, writes));
        self.charge(&charges, &outcome, writes);
        let is_queued = match (&outcome, reserve, place) {
            (Outcome::Decided(decision), Some(reserve), Some(place)) => {
                self.enter_queue(node, &charges, decision, reserve, place)
            }
            _ => false,
        };
        let Outcome::Decided(decision) = outcome else { return outcome };
        let hits = charges.first().map_or(0, |charge| charge.hits);
        let mut attempted = Attempted { revision: *revision, decision, hits, reservation: None, is_queued };
        if attempted.decision.admitted {
            if let Some(Reserve { reservation, ttl_ns, .. }) = reserve {
                let end = ClusterTime(self.now.0.saturating_add(ttl_ns));
                let (charged_at, request, owner) = (self.now, key.map(|key| key.id), owner.clone());
                self.reservations.begin(
                    reservation,
                    Reservation { end, charged_at, charges: held, ending: None, request, owner, is_lease: false },
                );
                attempted.reservation = Some((reservation, ttl_ns));
            }
            if let Some(key) = *key {
                self.reservations.keep_answer(key, attempted.clone(), self.now);
            }
        } else {
            attempted.hits = 0;
        }
        Outcome::Reservation(ReservationOutcome::Attempted(attempted))
    }

    /// Gives a request a place in the queue for slots if only slots are missing, and otherwise takes its place away.
    fn enter_queue(
        &mut self,
        node: u64,
        charges: &[Charge],
        decision: &Decision,
        reserve: Reserve,
        place: u128,
    ) -> bool {
        let context = self.decision_context(self.now);
        let exceeded = enforced(&context, charges, decision).filter(|(_, _, state)| state.exceeded);
        let exceeded = exceeded.map(|(limit, counter, state)| {
            let is_awaited = limit.algorithm == Algorithm::Concurrency && state.retry_ns < u64::MAX;
            is_awaited.then_some((limit.limit, counter))
        });
        let awaited: Option<SmallVec<[_; 2]>> = exceeded.collect();
        let first = awaited.and_then(|limits| limits.first().copied());
        let Some((limit, counter)) = first.filter(|_| reserve.wait_ns > 0) else {
            if decision.admitted {
                self.slot_queues.leave(place, self.now);
            } else {
                // It blocks nobody if it has to wait for something else.
                self.slot_queues.give_up(reserve.reservation, place, first.is_some(), self.now);
            }
            return false;
        };
        let slots = reserve.slots * context.limits(charges).filter(|(_, _, other)| *other == counter).count() as u64;
        self.locks.heard(node, self.now);
        let until = ClusterTime(self.now.0.saturating_add(reserve.wait_ns));
        let waiter = Waiter { place, reservation: reserve.reservation, slots, limit, node, until, is_asking: true };
        self.slot_queues.join(counter, waiter, self.now)
    }

    /// The waiting requests that can have their slots now.
    pub fn call_waiting(&mut self) -> Vec<ReservationId> {
        let (now, reservations, locks) = (self.now, &self.reservations, &self.locks);
        let usage = |counter| {
            (reservations.slots_in_use(counter, now), reservations.slot_ends(counter, now).next().map(|(end, _)| end))
        };
        self.slot_queues.call(now, usage, |node| locks.is_heard(node, now))
    }

    /// The shortest time for which limits on slots let a reservation last, at most `ttl_ns`. Without any limit it only
    /// takes memory.
    fn shortest_ns(&self, charges: &[Charge], ttl_ns: u64) -> u64 {
        if charges.is_empty() {
            return ttl_ns.min(UNCHARGED_NS_MAX);
        }
        self.table.hold_timeout(charges).map_or(ttl_ns, |timeout| timeout.min(ttl_ns))
    }

    /// The counters that a decision charges, each once.
    pub fn reserved_charges(&self, charges: &[Charge], reserve: Reserve, writes: &Writes) -> Vec<ReservedCharge> {
        let end = ClusterTime(self.now.0.saturating_add(reserve.ttl_ns));
        let mut positions = KeyPositions::default();
        let mut held: Vec<ReservedCharge> = Vec::new();
        for charge in charges {
            let Some(row) = self.table.row(charge.policy) else { continue };
            for (limit, counter) in limits_of(row, charge).filter(|(_, counter)| writes.charges(**counter)) {
                if let Some(known) = held.get_mut(positions.get_or_insert(*counter)) {
                    known.times += 1;
                    continue;
                }
                let (hits, kept_at) = if limit.algorithm == Algorithm::Concurrency {
                    (reserve.slots, slots_free_at(self.now, end))
                } else {
                    let slice = (limit.window_ns / KEPT_SLICES).max(1);
                    let kept_at = self.now.0.checked_next_multiple_of(slice).unwrap_or(u64::MAX);
                    (charge.hits.unsigned_abs(), ClusterTime(kept_at))
                };
                held.push(ReservedCharge {
                    policy: charge.policy,
                    counting: row.counting,
                    overridden: charge.overridden,
                    limit: limit.name.as_str().into(),
                    algorithm: limit.algorithm,
                    window_ns: limit.window_ns,
                    capacity: algorithm::capacity(&limit),
                    rate: limit.limit,
                    revision: self.table.revision(),
                    counter: *counter,
                    hits,
                    times: 1,
                    used_before: 0,
                    kept_at,
                    on_expiry: row.policy.options.on_expiry,
                });
            }
        }
        held
    }
}

/// Charges as many hits as possible, at most `most`. All of them fit, unless the request charges a counter more than
/// once. `denied` is the answer if none fits.
fn decide_part<'a>(
    context: &DecisionContext<'_>,
    revision: u64,
    charges: &SmallVec<[Charge; 1]>,
    most: i64,
    denied: Outcome,
    writes: &mut Writes,
) -> (Cow<'a, SmallVec<[Charge; 1]>>, Outcome) {
    let with = |hits: i64| -> SmallVec<[Charge; 1]> {
        charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect()
    };
    let mut try_it = |hits: i64| {
        let outcome = context.decide(revision, &with(hits), writes);
        matches!(&outcome, Outcome::Decided(decision) if decision.admitted).then_some(outcome)
    };
    // All up to `fits` are admitted, and none above `most`. No counter is charged more often than there are charges, so
    // the second guess fits unless a counter is missing.
    let (mut fits, mut most) = (0, most);
    let mut guesses = [most, most / i64::try_from(charges.len()).unwrap_or(i64::MAX).max(1)].into_iter();
    let counters: usize = charges.iter().map(|charge| charge.counters.len()).sum();
    let mut rounds = if counters > OFTEN_TRIED_MAX { 2 } else { u32::MAX };
    while fits < most && rounds > 0 {
        let guess = guesses.next().filter(|guess| (fits + 1..=most).contains(guess));
        let next = guess.unwrap_or(fits + (most - fits + 1) / 2);
        (fits, most) = if try_it(next).is_some() { (next, most) } else { (fits, next - 1) };
        rounds -= 1;
    }
    // Once more, because the last attempt may have been too large.
    match (fits > 0).then(|| try_it(fits)).flatten() {
        Some(outcome) => (Cow::Owned(with(fits)), outcome),
        None => (Cow::Owned(charges.clone()), denied),
    }
}

#[cfg(test)]
pub mod tests;
