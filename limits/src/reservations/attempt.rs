//! Requests that are charged once however often they are sent, partly if necessary, or only for a while.

use std::borrow::Cow;
use std::sync::Arc;

use smallvec::SmallVec;

use super::Ledger;
use crate::accounts::write_denial;
use crate::base::domain_memory::domain_of;
use crate::decide::{DecisionContext, Writes, enforced, left, outcome_of};
use crate::locks::OWNER_LOCKS_MAX;
use crate::log::command::{Attempt, Charge, RequestKey, Reserve};
use crate::log::nonce::{Nonce, SentNonce};
use crate::log::outcome::{Attempted, Decision, LimitLabel, Outcome, ReservationOutcome};
use crate::policy::{Algorithm, Enforcement};
use crate::tables::reservation_table::Reservation;
use crate::tables::slot_queues::SlotWaiter;

/// The longest time of a reservation that no policy matches.
const UNCHARGED_NS_MAX: u64 = 60_000_000_000;
/// A request with more counters than this is tried only twice with fewer hits.
const OFTEN_TRIED_MAX: usize = 1024;
/// An idempotency record has the first limits of its answer that fit into this memory: about 25.
const LABELS_BYTES_MAX: u64 = 4096;

impl Ledger<'_> {
    pub fn attempt(&mut self, node: u64, attempt: &Attempt, waits: bool, nonce: Option<Nonce>) -> Outcome {
        let Attempt { revision, charges, partial, key, reserve, owner } = attempt;
        let now = self.state.now;
        // Before the revision is compared: the request may have been admitted by older policies.
        let repeated = key.and_then(|key| self.state.reservations.repeat(key, now));
        if let Some(outcome) = repeated.or_else(|| self.stale_attempt(*key, nonce)).or_else(|| self.refusal(attempt)) {
            return Outcome::Reservation(outcome);
        }
        let timeout_ns = self.timeout_ns(charges);
        let reserve = reserve.map(|reserve| Reserve { ttl_ns: reserve.ttl_ns.min(timeout_ns), ..reserve });
        let place = reserve.map(|reserve| key.map_or(reserve.reservation.0, |key| key.id));
        let forgoes_overdraft =
            *partial && charges.iter().any(|charge| charge.hits > 0) && self.state.level.partial_forgoes_overdraft();
        let context = DecisionContext { reserve, place, forgoes_overdraft, ..self.state.decision_context(now) };
        let mut charges = Cow::Borrowed(charges);
        let mut outcome =
            outcome_of(|it| context.decide_or_recall((*revision, &charges), (self.writes, self.recalled), it));
        if let Outcome::Decided(decision) = &outcome
            && !decision.admitted
            && *partial
        {
            let requested = charges.iter().map(|charge| charge.hits).max().unwrap_or(0);
            let most = left(&context, &charges, decision).min(requested - 1);
            (charges, outcome) = decide_part(&context, *revision, &charges, most, outcome, self.writes);
        }
        let uses_quota = self.writes.uses_quota();
        let reserved = reserve.map_or_else(Vec::new, |reserve| self.reserved_charges(&charges, reserve));
        self.charge(&charges, if let Outcome::Decided(decision) = &outcome { Ok(decision) } else { Err(&outcome) });
        let Outcome::Decided(mut decision) = outcome else { return outcome };
        if !waits {
            self.start_blocks(&charges, &mut decision, *partial);
        }
        if !decision.admitted {
            write_denial(self.state, &charges, &decision, *partial);
        }
        if let Some(place) =
            place.filter(|_| decision.admitted && !uses_quota && self.state.level.limits_records_without_quota())
            && let Some(full) = self.full(place, false)
        {
            // Its accounts are written, if only with 0.
            if self.state.level.remembers_terms() {
                self.announce_thresholds();
            }
            return Outcome::Reservation(full);
        }
        let is_queued = reserve
            .zip(place)
            .is_some_and(|(reserve, place)| self.enter_queue(node, &charges, &decision, reserve, place));
        let hits = charges.first().filter(|_| decision.admitted).map_or(0, |charge| charge.hits);
        let reservation = reserve.filter(|_| decision.admitted).map(|reserve| (reserve.reservation, reserve.ttl_ns));
        if let Some((id, ttl_ns)) = reservation {
            let request = key.map(|key| key.id);
            let owner = owner.clone();
            let reservation = Reservation { request, owner, ..self.reservation(reserved, hits, ttl_ns, timeout_ns) };
            self.state.reservations.begin(id, reservation);
        }
        self.announce_thresholds();
        let attempted = Attempted { revision: *revision, decision, hits, reservation, is_queued };
        if let Some(key) = key.filter(|_| attempted.decision.admitted) {
            self.keep_answer(key, &charges, &attempted, uses_quota);
        }
        Outcome::Reservation(ReservationOutcome::Attempted(attempted))
    }

    /// See [`ReservationCommand::AttemptWithNonce`](crate::ReservationCommand::AttemptWithNonce).
    pub fn attempt_with_nonce(&mut self, node: u64, attempt: &Attempt, waits: bool, sent: SentNonce) -> Outcome {
        let outcome = self.attempt(node, attempt, waits, Some(sent.nonce));
        if let (Some(key), Outcome::Reservation(outcome)) = (attempt.key, &outcome)
            && sent.is_retry
            && !attempt.charges.is_empty()
        {
            self.withdraw_other_copies(key, sent.nonce, outcome);
        }
        outcome
    }

    /// The outcome if the request needs a record for which there is no memory, or its owner has too many.
    pub(super) fn refusal(&self, Attempt { charges, key, reserve, owner, .. }: &Attempt) -> Option<ReservationOutcome> {
        let id = key.map(|key| key.id).or(reserve.map(|reserve| reserve.reservation.0))?;
        let hits = charges.first().map_or(0, |charge| charge.hits);
        // A request that changes nothing can do without a record. A refund cannot, or a repetition would refund again.
        let needs_record = !self.state.level.skips_records_of_reads()
            || reserve.is_some()
            || hits != 0
            || charges.iter().any(Charge::has_cost);
        let full =
            self.full(id, hits >= 0 || !self.state.level.limits_records_without_quota()).filter(|_| needs_record);
        let owner =
            reserve.zip(owner.as_ref()).map(|(reserve, owner)| (domain_of(reserve.reservation.0), Arc::clone(owner)));
        let has_too_many = owner.is_some_and(|owner| self.state.reservations.owners.is_full(&owner));
        let max = u32::try_from(OWNER_LOCKS_MAX).unwrap_or(u32::MAX);
        full.or(has_too_many.then_some(ReservationOutcome::TooManyOfOwner { max }))
    }

    /// The longest time for which a reservation is made or renewed. Without any policy it only takes memory.
    fn timeout_ns(&self, charges: &[Charge]) -> u64 {
        let is_exempt = |charge: &Charge| charge.counters.is_empty() && !self.state.level.grants_ttl_to_exempt();
        let unlimited = if charges.iter().all(is_exempt) { UNCHARGED_NS_MAX } else { u64::MAX };
        self.state.table.hold_timeout(charges, Enforcement::Enforce).unwrap_or(unlimited)
    }

    /// Keeps the answer to an admitted request as its client sees it. A read needs no record. Another request that has charged
    /// nothing gets one only while there is plenty of memory.
    pub(super) fn keep_answer(&mut self, key: RequestKey, charges: &[Charge], attempted: &Attempted, uses_quota: bool) {
        let now = self.state.now;
        if !self.state.level.labels_stored_answers() {
            self.state.reservations.keep_answer(key, attempted.clone(), None, now);
            return;
        }
        let is_needed = uses_quota || attempted.hits < 0 || attempted.reservation.is_some();
        let is_read = attempted.hits == 0 && !charges.is_empty() && !charges.iter().any(Charge::names_costs);
        if !is_needed && (is_read || self.full(key.id, false).is_some()) {
            return;
        }
        let table = &self.state.table;
        let mut bytes = 0;
        let rows = charges.iter().filter_map(|charge| Some((charge, table.row(charge.policy)?)));
        let stated: Vec<_> = rows
            .filter_map(|(charge, row)| {
                Some((charge, &row.policy, self.state.overrides.stated_limits(row, charge.resolved.overridden)?))
            })
            .collect();
        let stated =
            stated.iter().flat_map(|(charge, policy, limits)| limits.iter().map(move |it| (charge, policy, it)));
        let shown = stated
            .zip(&attempted.decision.limits)
            .filter(|((_, policy, _), _)| policy.enforcement == Enforcement::Enforce);
        let labelled = shown.map(|((charge, policy, limit), state)| {
            let window_ns = if limit.algorithm == Algorithm::Concurrency { 0 } else { limit.window_ns };
            let capacity = charge.effective_limit(limit).capacity();
            (LimitLabel { policy: policy.name.clone(), name: limit.name.as_str().into(), capacity, window_ns }, *state)
        });
        let (labels, limits): (Vec<_>, _) = labelled
            .take_while(|(label, _)| {
                bytes += label.bytes();
                bytes <= LABELS_BYTES_MAX
            })
            .unzip();
        let kept =
            Attempted { revision: table.revision(), decision: Decision { admitted: true, limits }, ..*attempted };
        let earlier = self.state.reservations.keep_answer(key, kept, Some(labels.into()), now);
        if let Some(earlier) = earlier.filter(|_| self.state.level.detaches_reused_ids()) {
            self.state.reservations.change_times(earlier, |reservation| reservation.request = None);
        }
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
        let context = self.state.decision_context(self.state.now);
        let exceeded = enforced(&context, charges, decision).filter(|(_, _, state)| state.exceeded);
        let exceeded = exceeded.map(|(limit, counter, state)| {
            let is_awaited = limit.algorithm == Algorithm::Concurrency && state.retry_ns < u64::MAX;
            is_awaited.then_some((limit.limit, counter))
        });
        let awaited: Option<SmallVec<_, 2>> = exceeded.collect();
        let first = awaited.and_then(|limits| limits.first().copied());
        let Some((limit, counter)) = first.filter(|_| reserve.wait_ns > 0) else {
            if decision.admitted {
                self.state.slot_queues.leave(place, self.state.now);
            } else {
                // It blocks nobody if it has to wait for something else.
                self.state.slot_queues.give_up(reserve.reservation, place, first.is_some(), self.state.now);
            }
            return false;
        };
        let slots = reserve.slots * context.limits(charges).filter(|(_, _, other)| *other == counter).count() as u64;
        self.state.locks.heard(node, self.state.now);
        let until = self.state.now.after(reserve.wait_ns);
        let waiter = SlotWaiter { place, reservation: reserve.reservation, slots, limit, node, until, is_asking: true };
        self.state.slot_queues.join(counter, waiter, self.state.now, self.state.level)
    }
}

/// Charges as many hits as possible, at most `most`. All of them fit, unless the request charges a counter more than
/// once. `denied` is the outcome for all of them.
fn decide_part<'a>(
    context: &DecisionContext<'_>,
    revision: u64,
    charges: &SmallVec<Charge, 1>,
    most: i64,
    denied: Outcome,
    writes: &mut Writes,
) -> (Cow<'a, SmallVec<Charge, 1>>, Outcome) {
    let with =
        |hits: i64| -> SmallVec<Charge, 1> { charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect() };
    let mut try_it = |hits: i64| {
        let outcome = context.decide(revision, &with(hits), writes);
        matches!(&outcome, Outcome::Decided(decision) if decision.admitted).then_some(outcome)
    };
    // All up to `fits` are admitted, and none above `most`. No counter is charged more often than there are charges, so
    // the second guess fits unless a counter is missing.
    let mut fits = 0;
    let wanted = most;
    let mut most = most;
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
    if let Some(outcome) = (fits > 0).then(|| try_it(fits)).flatten() {
        return (Cow::Owned(with(fits)), outcome);
    }
    if fits == 0 && wanted > 0 && context.level.shares_admit_clients() {
        // Some hits are left, so a full share has refused them.
        if let full @ Outcome::CountersFull(_) = context.decide(revision, &with(1), writes) {
            return (Cow::Owned(with(1)), full);
        }
    }
    // It can be sent again as soon as one hit fits.
    let is_for_several = context.level.partial_retries_for_one_hit() && charges.iter().any(|charge| charge.hits > 1);
    match is_for_several.then(|| context.decide(revision, &with(1), writes)) {
        Some(outcome @ Outcome::Decided(_)) => (Cow::Owned(with(1)), outcome),
        _ => (Cow::Owned(charges.clone()), denied),
    }
}
