//! Checks reservations, leases and repeated requests, by docs/reference/routes/reservations.md.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_limits::{
    Algorithm, Attempt, Attempted, Charge, Costs, CounterId, Enforcement, Lease, Leased, LimitState, OnExpiry, Outcome,
    ReservationCommand, ReservationId, ReservationOutcome, Settled, Total,
};

use super::counter::{Counter, OpenCharge};
use super::decisions::{Charged, Line, costs};
use super::slots::SlotRequest;
use super::terms::View;
use super::{Checked, CounterKey, Model, ensure, unexpected};
use crate::SECOND;

const MINUTE: u64 = 60 * SECOND;
/// For how long after the end of an account's period its reservations can be renewed.
const RENEWABLE: u64 = 24 * 60 * MINUTE;

pub struct Reservation {
    charged_at: u64,
    renewed_at: u64,
    end: u64,
    /// The longest time for which a renewal extends it.
    timeout: u64,
    /// No renewal extends it beyond this time.
    deadline: u64,
    hits: u64,
    /// The hits and costs with which it was settled, and the answer.
    settlement: Option<(u64, Costs, ReservationOutcome)>,
    owner: Option<Arc<str>>,
    parts: Vec<Part>,
    /// The counters that were accounts when it was made.
    accounts: Vec<CounterKey>,
    /// Its slots of each limit, and that limit's `holdTimeout`.
    slots: Vec<(CounterId, u64, u64)>,
    state: State,
    is_lease: bool,
    /// Whether it has had slots since before a restore, so that only its own id renews it.
    is_restored: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    InForce,
    Expired,
    Settled,
    Released,
}

/// The hits of a reservation in one counter.
struct Part {
    line: Line,
    /// How often the request was charged to it.
    times: u64,
    /// The hits or the cost that the request has reserved.
    reserved: u64,
    /// The hits of the request that are still charged: at most, and for certain.
    hits: u64,
    added: u64,
    on_expiry: OnExpiry,
    /// False after a restore.
    is_refundable: bool,
    /// Whether it was given back at the expiry. `hits` and `added` are then what has stayed charged.
    is_refunded: bool,
    /// Whether it had the policy's own terms.
    was_plain: bool,
}

pub struct FirstAnswer {
    fingerprint: u128,
    at: u64,
    hits: i64,
    reservation: Option<ReservationId>,
    limits: Vec<LimitState>,
    /// Even if its reservation is gone.
    kept_until: u64,
}

/// The request of a check, a reservation or a report, with or without `wait`.
pub fn attempt_of(command: &ReservationCommand) -> Option<&Attempt> {
    command.attempt().map(|(attempt, _)| attempt)
}

impl Model {
    pub(super) fn apply_to_reservations(&mut self, command: &ReservationCommand, outcome: &Outcome) -> Checked {
        let outcome = match (command, outcome) {
            (_, Outcome::Reservation(outcome)) => outcome,
            (_, Outcome::Recalled(_)) if let Some(attempt) = attempt_of(command) => {
                return self.recalled(&attempt.charges);
            }
            _ if let Some(attempt) = attempt_of(command) => return self.check_outdated(&attempt.charges, outcome),
            (ReservationCommand::Lease(lease), _) => return self.check_outdated(&lease.charges, outcome),
            _ => return unexpected(command, outcome),
        };
        let expected = match command {
            ReservationCommand::Attempt(attempt) if self.is_report(attempt, outcome) => {
                return self.report(attempt, outcome);
            }
            ReservationCommand::Attempt(attempt) => return self.attempt(attempt, outcome),
            ReservationCommand::WaitingAttempt(attempt) => {
                self.is_waiting = true;
                return self.attempt(attempt, outcome);
            }
            ReservationCommand::Report(attempt) => return self.report(attempt, outcome),
            ReservationCommand::AttemptWithNonce(attempt, kind, sent) => {
                // A known key gets its first answer, so the mark of a retry changes no outcome while there is memory.
                return self.attempt_with_nonce(attempt, *kind, sent.nonce, outcome);
            }
            ReservationCommand::Withdraw(key, nonce) => return self.withdraw(*key, *nonce, outcome),
            ReservationCommand::Lease(lease) => {
                let ReservationOutcome::Leased(leased) = outcome else { return unexpected(command, outcome) };
                return self.lease(lease, leased);
            }
            ReservationCommand::Settle { reservation, hits } => {
                return self.settle(*reservation, Some(*hits), &Costs::default(), outcome);
            }
            ReservationCommand::SettleCosts { reservation, hits, costs } => {
                return self.settle(*reservation, *hits, costs, outcome);
            }
            ReservationCommand::ReturnLease { reservation, used } => match (self.state(*reservation), outcome) {
                (Some(_), ReservationOutcome::Settled(_)) => {
                    self.settle(*reservation, Some(*used), &Costs::default(), outcome)?;
                    self.reservations.remove(reservation);
                    return Ok(());
                }
                (Some(_), _) => return unexpected(command, outcome),
                (None, _) => ReservationOutcome::Unknown,
            },
            ReservationCommand::Renew { reservation, ttl_ns } => {
                self.renew(*reservation, *ttl_ns);
                self.state(*reservation).map_or(ReservationOutcome::Unknown, |_| {
                    self.live(*reservation).unwrap_or(ReservationOutcome::Ended)
                })
            }
            ReservationCommand::Find(reservation) => self.live(*reservation).unwrap_or(ReservationOutcome::Unknown),
            ReservationCommand::Release(reservation) => {
                ReservationOutcome::Released(self.end(*reservation, State::Released))
            }
            ReservationCommand::GiveUp { reservation, place } => {
                self.give_up(*reservation);
                let is_unclaimed = *place == reservation.0 && self.live(*reservation).is_some();
                if is_unclaimed {
                    self.replace_hits(*reservation, |_| Some(0));
                    // Nobody knows its id, so nobody asks how it has ended.
                    self.reservations.remove(reservation);
                }
                ReservationOutcome::Released(is_unclaimed)
            }
        };
        ensure(expected == *outcome, "a reservation is in a wrong state", || format!("{outcome:?}, not {expected:?}"))
    }

    fn state(&self, id: ReservationId) -> Option<State> {
        Some(self.reservations.get(&id)?.state)
    }

    pub(super) fn can_be_settled(&self, id: ReservationId) -> bool {
        matches!(self.state(id), Some(State::InForce | State::Expired))
    }

    fn live(&self, id: ReservationId) -> Option<ReservationOutcome> {
        let live = self.reservations.get(&id).filter(|reservation| reservation.state == State::InForce);
        live.map(|reservation| ReservationOutcome::Live { left_ns: reservation.end - self.now })
    }

    pub(super) fn attempt(&mut self, attempt: &Attempt, outcome: &ReservationOutcome) -> Checked {
        let Attempt { revision: _, charges, partial, key, reserve, owner } = attempt;
        if let Some((key, first)) = key.and_then(|key| Some((key, self.answers.get(&key.id)?))) {
            return self.check_repetition(first, key.fingerprint, outcome);
        }
        let ReservationOutcome::Attempted(answer) = outcome else { return unexpected(attempt, outcome) };
        let (asked, is_admitted) = (charges.first().map_or(0, |charge| charge.hits), answer.decision.admitted);
        self.is_partial = *partial && asked > 0;
        self.is_waiting |= reserve.is_some_and(|reserve| reserve.wait_ns > 0);
        let is_granted = answer.hits == asked || (*partial && (1..asked).contains(&answer.hits));
        ensure(!is_admitted || is_granted, "a wrong number of hits is granted", || format!("{answer:?}"))?;
        if *partial && answer.hits < asked {
            self.check_no_more_fits(charges, answer)?;
        }
        // A partial request is denied, and has to wait, as one for a single hit.
        let hits = if is_admitted {
            answer.hits
        } else if self.is_partial {
            1
        } else {
            asked
        };
        let charges: Vec<_> = charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect();
        let place = |id: ReservationId| key.map_or(id.0, |key| key.id);
        let request =
            reserve.map(|it| SlotRequest { id: it.reservation, place: place(it.reservation), slots: it.slots });
        let counters = self.decided(&charges, request, &answer.decision)?;
        if let Some((request, reserve)) = request.zip(*reserve) {
            self.note_wait(&charges, request, reserve.wait_ns, answer)?;
            let lines = self.lines(&charges).into_iter();
            let slots = lines.filter(|line| line.is_enforced && line.view.terms.algorithm == Algorithm::Concurrency);
            let longest = if charges.is_empty() { MINUTE } else { u64::MAX };
            let timeout = slots.map(|line| line.view.terms.window).fold(longest, u64::min);
            let expected = is_admitted.then_some((request.id, reserve.ttl_ns.min(timeout)));
            ensure(answer.reservation == expected, "a reservation has a wrong time", || format!("{answer:?}"))?;
            if let Some((id, ttl)) = expected {
                let mut reservation = self.reservation(counters, request.slots, ttl);
                let stated = self.lines(&charges).into_iter().zip(&answer.decision.limits);
                reservation.accounts.extend(
                    stated.filter(|(_, it)| matches!(it.total, Total::OfAccount { .. })).map(|(line, _)| line.key),
                );
                let accounts = answer.decision.limits.iter().filter(|it| matches!(it.total, Total::OfAccount { .. }));
                let ends = accounts.filter(|state| state.reset_at().is_some()).map(|state| state.reset_ns);
                let deadline = ends.min().map_or(u64::MAX, |left| self.now + left + RENEWABLE);
                let (hits, owner) = (hits.unsigned_abs(), owner.clone());
                self.reservations.insert(id, Reservation { timeout, deadline, hits, owner, ..reservation });
            }
        }
        let is_read = hits == 0 && reserve.is_none() && charges.iter().all(|charge| costs(charge).is_empty());
        if let Some(key) = key.filter(|_| is_admitted && (!is_read || charges.is_empty())) {
            let states = self.lines(&charges).into_iter().zip(&answer.decision.limits);
            let limits = states.filter(|(line, _)| line.is_enforced).map(|(_, state)| *state).collect();
            let reservation = answer.reservation.map(|(id, _)| id);
            let first =
                FirstAnswer { fingerprint: key.fingerprint, at: self.now, hits, reservation, limits, kept_until: 0 };
            self.answers.insert(key.id, first);
        }
        Ok(())
    }

    /// Checks that a partial request got everything that was left.
    fn check_no_more_fits(&self, charges: &[Charge], answer: &Attempted) -> Checked {
        let lines = self.lines(charges);
        let left_of_partner = |line: &Line| {
            let mut states = lines.iter().zip(&answer.decision.limits);
            states.find(|(other, _)| Some(other.key.1) == line.partner).map_or(0, |(_, state)| state.remaining)
        };
        let is_full = |(line, state): (&Line, &LimitState)| {
            let times = lines.iter().filter(|other| other.key == line.key).count() as u64;
            let more = times * (answer.hits.unsigned_abs() + 1);
            let lacks_room = if line.view.terms.algorithm == Algorithm::Concurrency || line.limit.unit.is_some() {
                state.exceeded
            } else if line.has_accounts || self.was_account(line) {
                // Under a negative grant, a charge can lift a limit that a higher plan has covered, and then needs no credit.
                let is_lifted = matches!(state.total, Total::OfAccount { used, allowance, .. } if used > allowance);
                state.exceeded || state.remaining + if is_lifted { 0 } else { left_of_partner(line) } < times
            } else {
                self.is_locked_out(line) || self.used(line, 0).1 + more > line.view.capacity
            };
            line.is_enforced && !line.is_unchecked && lacks_room
        };
        // More hits can make a variant a byte longer, for which there may be no room.
        let lacks_memory = self.is_memory_short && lines.iter().any(|line| self.may_need_variant(line));
        let is_all = lines.iter().zip(&answer.decision.limits).any(is_full) || lacks_memory;
        ensure(is_all, "a partial request gets too little", || format!("{answer:?}"))
    }

    pub(super) fn check_repetition(
        &self,
        first: &FirstAnswer,
        fingerprint: u128,
        outcome: &ReservationOutcome,
    ) -> Checked {
        let left = |id| {
            if let Some(ReservationOutcome::Live { left_ns }) = self.live(id) { Some((id, left_ns)) } else { None }
        };
        let reservation = first.reservation.filter(|id| !self.is_restored(*id)).and_then(left);
        let is_first = match outcome {
            _ if fingerprint != first.fingerprint => *outcome == ReservationOutcome::OtherRequest,
            _ if reservation.is_none() && first.reservation.is_some() => *outcome == ReservationOutcome::Ended,
            ReservationOutcome::Repeated(again) => {
                let Attempted { decision, hits, reservation: again_reservation, .. } = &again.attempted;
                let has_limits = *decision.limits == *first.limits && again.labels.len() == first.limits.len();
                decision.admitted && (*hits, *again_reservation) == (first.hits, reservation) && has_limits
            }
            _ => false,
        };
        ensure(is_first, "a repeated request gets another answer", || format!("{outcome:?}"))
    }

    fn reservation(&self, charged: Vec<Charged>, slots: u64, ttl: u64) -> Reservation {
        let (mut parts, mut taken) = (Vec::new(), Vec::new());
        for Charged { mut lines, added } in charged {
            let (times, line) = (lines.len() as u64, lines.swap_remove(0));
            let (policy, hits) = (&self.policies[&line.key.0], line.amount.unsigned_abs());
            if line.view.terms.algorithm == Algorithm::Concurrency {
                taken.push((line.key.1, slots * times, line.view.terms.window));
            } else {
                let plain = View::plain(policy, &line.name, line.view.terms.algorithm);
                parts.push(Part {
                    was_plain: plain.is_some_and(|plain| plain.terms == line.view.terms),
                    line,
                    times,
                    reserved: hits,
                    hits,
                    added: added / times,
                    on_expiry: policy.options.on_expiry,
                    is_refundable: true,
                    is_refunded: false,
                });
            }
        }
        let (charged_at, renewed_at, end, state) = (self.now, self.now, self.now + ttl, State::InForce);
        Reservation {
            charged_at,
            renewed_at,
            end,
            timeout: 0,
            deadline: u64::MAX,
            hits: 0,
            settlement: None,
            owner: None,
            parts,
            accounts: Vec::new(),
            slots: taken,
            state,
            is_lease: false,
            is_restored: false,
        }
    }

    fn lease(&mut self, lease: &Lease, leased: &Leased) -> Checked {
        let hits = leased.hits.cast_signed();
        let is_bounded = leased.ttl_ns <= SECOND && lease.charges.iter().all(|charge| hits <= charge.hits);
        ensure(is_bounded, "a lease is too large or too long", || format!("{leased:?}"))?;
        let charges: Vec<_> = lease.charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect();
        for line in self.lines(&charges) {
            let left = line.view.capacity.saturating_sub(self.used(&line, 0).0);
            ensure(leased.hits <= left / 2, "a lease takes more than half", || format!("{leased:?} of {left}"))?;
        }
        let request = SlotRequest { id: lease.reservation, place: lease.reservation.0, slots: 0 };
        let counters = self.decided(&charges, (hits > 0).then_some(request), &leased.decision)?;
        if hits > 0 {
            let mut reservation = self.reservation(counters, 0, leased.ttl_ns);
            reservation.parts.iter_mut().for_each(|part| part.on_expiry = OnExpiry::Keep);
            self.reservations.insert(lease.reservation, Reservation { is_lease: true, ..reservation });
        }
        Ok(())
    }

    /// What a settlement does not name stays as it was reserved.
    fn settle(&mut self, id: ReservationId, hits: Option<u64>, costs: &Costs, outcome: &ReservationOutcome) -> Checked {
        let is = |expected: &ReservationOutcome| {
            ensure(expected == outcome, "a reservation is in a wrong state", || {
                format!("{outcome:?}, not {expected:?}")
            })
        };
        let Some(reservation) = self.reservations.get(&id) else { return is(&ReservationOutcome::Unknown) };
        let hits = hits.unwrap_or(reservation.hits);
        match (&reservation.settlement, reservation.state) {
            (Some((first_hits, first_costs, first)), _) if (*first_hits, first_costs) == (hits, costs) => {
                return is(first);
            }
            (Some(_), _) => return is(&ReservationOutcome::OtherRequest),
            (None, State::Released) => return is(&ReservationOutcome::Ended),
            (None, _) => {}
        }
        let used = |part: &Part| part.unit().map_or(hits, |unit| costs.get(unit).unwrap_or(part.reserved));
        let units: BTreeMap<_, _> = reservation.parts.iter().filter_map(|it| Some((it.unit()?, used(it)))).collect();
        match outcome {
            ReservationOutcome::Settled(settled) if units.is_empty() && costs.is_empty() => {
                self.check_settled(id, None, hits, *settled)?;
            }
            ReservationOutcome::SettledCosts(all) if !units.is_empty() || !costs.is_empty() => {
                let unused = costs.iter().map(|(unit, _)| unit).filter(|unit| !units.contains_key(unit));
                let is_right =
                    all.costs.iter().map(|(unit, _)| &**unit).eq(units.keys().copied()) && unused.eq(&all.unused);
                ensure(is_right, "a settlement reports wrong units", || format!("{all:?}, not {units:?}"))?;
                self.check_settled(id, None, hits, all.hits)?;
                all.costs.iter().try_for_each(|(unit, it)| self.check_settled(id, Some(unit), units[&**unit], *it))?;
            }
            _ => return unexpected(&(id, hits, costs), outcome),
        }
        self.replace_hits(id, |part| Some(used(part)));
        let reservation = self.reservations.get_mut(&id).unwrap();
        (reservation.state, reservation.end) = (State::Settled, reservation.end.min(self.now));
        reservation.settlement = Some((hits, costs.clone(), outcome.clone()));
        Ok(())
    }

    fn check_settled(&self, id: ReservationId, unit: Option<&str>, used: u64, settled: Settled) -> Checked {
        let is_shown =
            |part: &&Part| self.policies.get(&part.line.key.0).is_some_and(|it| it.enforcement == Enforcement::Enforce);
        let parts = || self.reservations[&id].parts.iter().filter(|part| part.unit() == unit).filter(is_shown);
        let refundable =
            parts().filter(|part| (part.is_refundable || self.was_account(&part.line)) && !part.is_refunded);
        let unused = refundable.map(|part| part.hits.saturating_sub(used)).max().unwrap_or(0);
        let beyond = parts().map(|part| part.beyond(used).1).max().unwrap_or(0);
        let is_possible = settled.charged == used && settled.refunded <= unused && settled.overdrawn <= beyond;
        ensure(is_possible, "a settlement reports wrong hits", || format!("{settled:?} for {used}"))
    }

    /// Parts for which nothing is `used` stay as they are.
    fn replace_hits(&mut self, id: ReservationId, used: impl Fn(&Part) -> Option<u64>) {
        let mut reservation = self.reservations.remove(&id).unwrap();
        for part in &mut reservation.parts {
            let Some(used) = used(part) else { continue };
            if self.was_account(&part.line) {
                (part.added, part.is_refunded) = (0, true);
                continue;
            }
            let (least, most) = self.give_back(part, (id, reservation.charged_at), used);
            self.charge_beyond(part, id, used);
            (part.hits, part.added, part.is_refunded) = (part.hits - least, part.added.saturating_sub(most), true);
        }
        self.reservations.insert(id, reservation);
    }

    /// The limit of a part without an override. A limit with another name or algorithm has other counters.
    fn plain_view(&self, Part { line, .. }: &Part) -> Option<View> {
        View::plain(self.policies.get(&line.key.0)?, &line.name, line.view.terms.algorithm)
    }

    /// Returns the hits of the request that are given back: at least, and at most.
    fn give_back(&mut self, part: &Part, (id, at): (ReservationId, u64), used: u64) -> (u64, u64) {
        let &Part { ref line, times, hits, added, .. } = part;
        if used >= hits || !part.is_refundable || part.is_refunded || self.plain_view(part).is_none() {
            return (0, 0);
        }
        if line.period.is_some() {
            let before = self.used(line, 0);
            self.give_back_to_window(line.key, id, (hits - used) * times);
            return ((before.1 - self.used(line, 0).1).min(before.0) / times, hits - used);
        }
        let charge = OpenCharge { id, at, terms: line.view.terms, hits: (added * times, hits * times) };
        let counter = self.counters.entry(line.key).or_insert_with(|| Counter::new(&line.name));
        let (least, most) = counter.give_back(self.now, &charge, used * times);
        (least / times, most.div_ceil(times))
    }

    /// Charges what was used beyond a reservation, under the terms that it had.
    fn charge_beyond(&mut self, part: &Part, id: ReservationId, used: u64) {
        let ((least, most), line) = (part.beyond(used), &part.line);
        let Some(plain) = self.plain_view(part).filter(|_| most > 0) else { return };
        if line.period.is_some() {
            return self.charge_beyond_to_window(line, id, (least * part.times, most * part.times));
        }
        // A bucket that an override blocks has no capacity, so it need not owe anything.
        let is_blocked = line.view.is_overridden && line.view.terms.is_bucket() && line.view.capacity == 0;
        let least = if is_blocked { 0 } else { least };
        let plain = View { is_overridden: line.view.is_overridden, ..plain };
        let views = [line.view.is_overridden.then_some(line.view), part.was_plain.then_some(plain)];
        let views: Vec<View> = views.into_iter().flatten().collect();
        let counter = self.counters.entry(line.key).or_insert_with(|| Counter::new(&line.name));
        counter.charge(self.now, &views, (least * part.times, most * part.times), None);
        if self.is_memory_short {
            counter.may_merge_bins(self.now);
        }
    }

    /// Ends a reservation, and returns whether it was in force.
    fn end(&mut self, id: ReservationId, state: State) -> bool {
        let live = self.reservations.get_mut(&id).filter(|reservation| reservation.state == State::InForce);
        live.map(|reservation| (reservation.state, reservation.end) = (state, reservation.end.min(self.now))).is_some()
    }

    fn renew(&mut self, id: ReservationId, ttl: u64) {
        if let Some(live) = self.reservations.get_mut(&id).filter(|reservation| reservation.state == State::InForce) {
            (live.renewed_at, live.end) = (self.now, live.end.max(live.deadline.min(self.now + ttl.min(live.timeout))));
            live.is_restored = false;
        }
    }

    /// Renews the reservations of an owner, or releases them without a `ttl`. Returns how long each is in force.
    pub(super) fn change_owned(&mut self, owner: &Arc<str>, ttl: Option<u64>) -> Vec<u64> {
        let live =
            self.reservations.iter().filter(|(_, it)| it.state == State::InForce && it.owner.as_ref() == Some(owner));
        let ids: Vec<ReservationId> = live.map(|(id, _)| *id).collect();
        let mut left = Vec::new();
        for id in ids {
            if !self.is_restored(id) {
                self.renew(id, ttl.unwrap_or(0));
            }
            left.push(self.reservations[&id].end - self.now);
            if ttl.is_none() {
                self.end(id, State::Released);
            }
        }
        left
    }

    pub(super) fn expire_reservations(&mut self) {
        let now = self.now;
        let due = self.reservations.iter().filter(|(_, it)| it.state == State::InForce && it.end <= now);
        let mut due: Vec<(u64, ReservationId)> = due.map(|(id, reservation)| (reservation.end, *id)).collect();
        due.sort_unstable();
        self.expired = due.iter().map(|(_, id)| *id).collect();
        for (_, id) in due {
            self.replace_hits(id, |part| (part.on_expiry == OnExpiry::Refund).then_some(0));
            self.end(id, State::Expired);
        }
        self.reservations.retain(|_, it| now < it.end + if it.is_lease { 5 * SECOND } else { MINUTE });
        for reservation in self.reservations.values_mut() {
            // Only the `holdTimeout` of a shadow policy can be shorter than the reservation.
            let renewed_at = reservation.renewed_at;
            reservation.slots.retain(|(.., timeout)| now < renewed_at + timeout);
        }
        let is_kept = |first: &FirstAnswer| {
            first.reservation.map_or(now < first.at + MINUTE, |id| self.reservations.contains_key(&id))
        };
        self.answers.retain(|_, first| is_kept(first) || now < first.kept_until);
    }

    /// Until when clients rely on their slots.
    pub(super) fn last_slot_promise(&self) -> u64 {
        let holders = self.reservations.values().filter(|it| it.state == State::InForce && !it.slots.is_empty());
        holders.map(|reservation| reservation.end).max().unwrap_or(0)
    }

    /// Leases count as used, and only accounts still refund a reservation.
    pub(super) fn restore_reservations(&mut self) {
        self.reservations.retain(|_, reservation| !reservation.is_lease);
        for it in self.reservations.values_mut() {
            for part in it.parts.iter_mut().filter(|part| !it.accounts.contains(&part.line.key)) {
                part.is_refundable = false;
                part.on_expiry = OnExpiry::Keep;
            }
            it.is_restored = it.state == State::InForce && !it.slots.is_empty() && it.timeout < u64::MAX;
        }
    }

    fn is_restored(&self, id: ReservationId) -> bool {
        self.reservations.get(&id).is_some_and(|reservation| reservation.is_restored)
    }

    /// Forgets those whose time ends by `ended`. A repetition still learns that they have ended.
    pub(super) fn drop_restored_reservations(&mut self, ended: u64) {
        for (id, over) in self.reservations.extract_if(.., |_, it| it.is_restored && it.end <= ended) {
            if let Some(first) = self.answers.values_mut().find(|first| first.reservation == Some(id)) {
                first.kept_until = over.end + MINUTE;
            }
        }
    }

    /// The slots in use: at least, and at most. They may become free a thirtieth of their time later.
    pub(super) fn slots_in_use(&self, counter: CounterId) -> (u64, u64) {
        let of = |it: &Reservation| {
            it.slots.iter().filter(|(id, ..)| *id == counter).map(|(_, slots, _)| slots).sum::<u64>()
        };
        let in_force = self.reservations.values().filter(|it| it.state == State::InForce).map(of).sum();
        let lingers =
            |it: &&Reservation| it.state == State::Expired && self.now <= it.end + (it.end - it.charged_at) / 30;
        (in_force, in_force + self.reservations.values().filter(lingers).map(of).sum::<u64>())
    }

    /// The charges to a counter of the reservations that can still be settled.
    pub(super) fn open_reservations(&self, key: CounterKey) -> Vec<OpenCharge> {
        let open = self
            .reservations
            .iter()
            .filter(|(_, it)| !it.is_lease && matches!(it.state, State::InForce | State::Expired));
        let parts = open.flat_map(|(id, it)| it.parts.iter().map(move |part| (*id, it.charged_at, part)));
        let parts = parts.filter(|(.., part)| part.line.key == key && part.hits > 0 && !part.is_refunded);
        let hits = |part: &Part| (part.added * part.times, part.hits * part.times);
        parts.map(|(id, at, part)| OpenCharge { id, at, terms: part.line.view.terms, hits: hits(part) }).collect()
    }

    pub(super) fn is_leased(&self, counter: CounterId) -> bool {
        self.reservations.values().any(|it| it.is_lease && it.state == State::InForce && it.has(counter))
    }

    /// Checks that a request waits only while a node holds a lease of one of its counters.
    pub(super) fn recalled(&self, charges: &[Charge]) -> Checked {
        let is_leased = charges.iter().flat_map(|charge| &charge.counters).any(|counter| self.is_leased(*counter));
        ensure(is_leased, "a request waits for no lease", || format!("{charges:?}"))
    }

    /// After a refund or a reset, the expired leases of its counter count as used.
    pub(super) fn forget_leases(&mut self, counter: CounterId) {
        self.reservations.retain(|_, it| !(it.is_lease && it.state == State::Expired && it.has(counter)));
    }
}

impl Part {
    fn unit(&self) -> Option<&str> {
        self.line.limit.unit.as_deref()
    }

    /// The hits that a settlement must add: at least, and at most. What was not given back is not charged again.
    fn beyond(&self, used: u64) -> (u64, u64) {
        (used.saturating_sub(self.hits), used.saturating_sub(if self.is_refunded { self.added } else { self.hits }))
    }
}

impl Reservation {
    fn has(&self, counter: CounterId) -> bool {
        self.parts.iter().any(|part| part.line.key.1 == counter)
    }
}
