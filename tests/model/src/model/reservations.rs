//! Checks reservations, leases and repeated requests, by docs/reference/http.md.

use std::sync::Arc;

use quorate_limits::{
    Algorithm, Attempt, Attempted, Charge, CounterId, KeyMatch, Lease, Leased, LimitState, OnExpiry, Outcome,
    Overridden, ReservationCommand, ReservationId, ReservationOutcome, Settled,
};

use super::counter::{Counter, OpenCharge};
use super::decisions::{Charged, Line};
use super::slots::SlotRequest;
use super::terms::View;
use super::{Checked, CounterKey, Model, ensure, unexpected};
use crate::SECOND;

const MINUTE: u64 = 60 * SECOND;

pub struct Reservation {
    charged_at: u64,
    renewed_at: u64,
    end: u64,
    /// The longest time for which a renewal extends it.
    timeout: u64,
    owner: Option<Arc<str>>,
    parts: Vec<Part>,
    /// Its slots of each limit, and that limit's `holdTimeout`.
    slots: Vec<(CounterId, u64, u64)>,
    state: State,
    is_lease: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    InForce,
    Expired,
    Settled(Settled),
    Released,
}

/// The hits of a reservation in one counter.
struct Part {
    line: Line,
    /// How often the request was charged to it.
    times: u64,
    /// The hits of the request that are still charged: at most, and for certain.
    hits: u64,
    added: u64,
    on_expiry: OnExpiry,
    /// False after a restore.
    is_refundable: bool,
    /// The conditions of the policy's inline overrides, and whether they exempt. If they change, it is unknown which override applies.
    overrides: Vec<(Vec<KeyMatch>, bool)>,
    /// How often the policy's terms had changed.
    changes: u64,
    was_shared: bool,
    /// The views of its limit at that time. They count again if the policy is changed back.
    views: Vec<View>,
}

pub struct FirstAnswer {
    fingerprint: u128,
    at: u64,
    hits: i64,
    reservation: Option<ReservationId>,
    limits: Vec<LimitState>,
}

impl Model {
    pub(super) fn apply_to_reservations(&mut self, command: &ReservationCommand, outcome: &Outcome) -> Checked {
        let outcome = match (command, outcome) {
            (ReservationCommand::Attempt(attempt), Outcome::Recalled(_)) => return self.recalled(&attempt.charges),
            (_, Outcome::Reservation(outcome)) => outcome,
            (ReservationCommand::Attempt(attempt), _) => return self.check_outdated(&attempt.charges, outcome),
            (ReservationCommand::Lease(lease), _) => return self.check_outdated(&lease.charges, outcome),
            _ => return unexpected(command, outcome),
        };
        let expected = match command {
            ReservationCommand::Attempt(attempt) => return self.attempt(attempt, outcome),
            ReservationCommand::Lease(lease) => {
                let ReservationOutcome::Leased(leased) = outcome else { return unexpected(command, outcome) };
                return self.lease(lease, leased);
            }
            ReservationCommand::Settle { reservation, hits } => match (self.state(*reservation), outcome) {
                (Some(State::InForce | State::Expired), ReservationOutcome::Settled(settled)) => {
                    return self.settle(*reservation, *hits, *settled);
                }
                (Some(State::Settled(first)), _) if first.charged == *hits => ReservationOutcome::Settled(first),
                (Some(State::Settled(_)), _) => ReservationOutcome::OtherRequest,
                (Some(State::Released), _) => ReservationOutcome::Ended,
                (Some(_), _) => return unexpected(command, outcome),
                (None, _) => ReservationOutcome::Unknown,
            },
            ReservationCommand::ReturnLease { reservation, used } => match (self.state(*reservation), outcome) {
                (Some(_), ReservationOutcome::Settled(settled)) => {
                    self.settle(*reservation, *used, *settled)?;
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
                    self.replace_hits(*reservation, 0, |_| true);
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

    fn live(&self, id: ReservationId) -> Option<ReservationOutcome> {
        let live = self.reservations.get(&id).filter(|reservation| reservation.state == State::InForce);
        live.map(|reservation| ReservationOutcome::Live { left_ns: reservation.end - self.now })
    }

    fn attempt(&mut self, attempt: &Attempt, outcome: &ReservationOutcome) -> Checked {
        let Attempt { revision: _, charges, partial, key, reserve, owner } = attempt;
        if let Some((key, first)) = key.and_then(|key| Some((key, self.answers.get(&key.id)?))) {
            return self.check_repetition(first, key.fingerprint, outcome);
        }
        let ReservationOutcome::Attempted(answer) = outcome else { return unexpected(attempt, outcome) };
        let (asked, is_admitted) = (charges.first().map_or(0, |charge| charge.hits), answer.decision.admitted);
        self.is_partial = *partial && asked > 0;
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
            let longest = if charges.iter().all(|charge| charge.counters.is_empty()) { MINUTE } else { u64::MAX };
            let timeout = slots.map(|line| line.view.terms.window).fold(longest, u64::min);
            let expected = is_admitted.then_some((request.id, reserve.ttl_ns.min(timeout)));
            ensure(answer.reservation == expected, "a reservation has a wrong time", || format!("{answer:?}"))?;
            if let Some((id, ttl)) = expected {
                let reservation = self.reservation(counters, request.slots, ttl);
                self.reservations.insert(id, Reservation { timeout, owner: owner.clone(), ..reservation });
            }
        }
        if let Some(key) = key.filter(|_| is_admitted && (hits != 0 || charges.is_empty())) {
            let states = self.lines(&charges).into_iter().zip(&answer.decision.limits);
            let limits = states.filter(|(line, _)| line.is_enforced).map(|(_, state)| *state).collect();
            let reservation = answer.reservation.map(|(id, _)| id);
            let first = FirstAnswer { fingerprint: key.fingerprint, at: self.now, hits, reservation, limits };
            self.answers.insert(key.id, first);
        }
        Ok(())
    }

    /// Checks that a partial request got everything that was left.
    fn check_no_more_fits(&self, charges: &[Charge], answer: &Attempted) -> Checked {
        let lines = self.lines(charges);
        let is_full = |(line, state): (&Line, &LimitState)| {
            let times = lines.iter().filter(|other| other.key == line.key).count() as u64;
            let more = times * (answer.hits.unsigned_abs() + 1);
            let is_slots = line.view.terms.algorithm == Algorithm::Concurrency;
            line.is_enforced && if is_slots { state.exceeded } else { self.used(line, 0).1 + more > line.view.capacity }
        };
        ensure(lines.iter().zip(&answer.decision.limits).any(is_full), "a partial request gets too little", || {
            format!("{answer:?}")
        })
    }

    fn check_repetition(&self, first: &FirstAnswer, fingerprint: u128, outcome: &ReservationOutcome) -> Checked {
        let left = |id| {
            if let Some(ReservationOutcome::Live { left_ns }) = self.live(id) { Some((id, left_ns)) } else { None }
        };
        let reservation = first.reservation.and_then(left);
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
            let key = line.key;
            let (policy, hits) = (&self.policies[&line.key.0], line.charge.hits.unsigned_abs());
            if line.view.terms.algorithm == Algorithm::Concurrency {
                taken.push((line.key.1, slots * times, line.view.terms.window));
            } else {
                let overrides = policy.overrides.iter().map(|over| (over.matches.clone(), over.is_exempt())).collect();
                parts.push(Part {
                    views: self.views(key.0, &line.name),
                    line,
                    times,
                    hits,
                    added: added / times,
                    on_expiry: policy.options.on_expiry,
                    is_refundable: true,
                    overrides,
                    was_shared: self.counters.get(&key).is_some_and(|counter| !counter.is_exact()),
                    changes: self.changes.get(&key.0).copied().unwrap_or(0),
                });
            }
        }
        let (charged_at, renewed_at, end, state) = (self.now, self.now, self.now + ttl, State::InForce);
        Reservation {
            charged_at,
            renewed_at,
            end,
            timeout: 0,
            owner: None,
            parts,
            slots: taken,
            state,
            is_lease: false,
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
        let counters = self.decided(&charges, Some(request).filter(|_| hits > 0), &leased.decision)?;
        if hits > 0 {
            let mut reservation = self.reservation(counters, 0, leased.ttl_ns);
            reservation.parts.iter_mut().for_each(|part| part.on_expiry = OnExpiry::Keep);
            self.reservations.insert(lease.reservation, Reservation { is_lease: true, ..reservation });
        }
        Ok(())
    }

    fn settle(&mut self, id: ReservationId, used: u64, settled: Settled) -> Checked {
        let parts = || self.reservations[&id].parts.iter();
        let unused =
            parts().filter(|part| part.is_refundable).map(|part| part.hits.saturating_sub(used)).max().unwrap_or(0);
        let beyond = parts().map(|part| used.saturating_sub(part.hits)).max().unwrap_or(0);
        let is_possible = settled.charged == used && settled.refunded <= unused && settled.overdrawn <= beyond;
        ensure(is_possible, "a settlement reports wrong hits", || format!("{settled:?} for {used}"))?;
        self.replace_hits(id, used, |_| true);
        let reservation = self.reservations.get_mut(&id).unwrap();
        (reservation.state, reservation.end) = (State::Settled(settled), reservation.end.min(self.now));
        Ok(())
    }

    fn replace_hits(&mut self, id: ReservationId, used: u64, of: impl Fn(&Part) -> bool) {
        let mut reservation = self.reservations.remove(&id).unwrap();
        for part in reservation.parts.iter_mut().filter(|part| of(part)) {
            self.replace_hits_of(part, (id, reservation.charged_at), used);
            (part.hits, part.added) = (0, 0);
        }
        self.reservations.insert(id, reservation);
    }

    fn replace_hits_of(&mut self, part: &Part, (id, at): (ReservationId, u64), used: u64) {
        let &Part { ref line, times, hits, added, .. } = part;
        let mut all = self.views(line.key.0, &line.name);
        // A limit with another name or algorithm has other counters.
        all.retain(|view| view.terms.algorithm == line.view.terms.algorithm);
        let Some(policy) = self.policies.get(&line.key.0).filter(|_| !all.is_empty()) else { return };
        let is_changed = self.changes.get(&line.key.0).is_some_and(|changes| *changes > part.changes);
        if line.period.is_some() {
            let unused = if part.is_refundable { hits.saturating_sub(used) } else { 0 };
            self.give_back_to_window(line.key, id, unused * times, is_changed);
            return self.charge_more_to_window(line, used.saturating_sub(hits) * times, all[0].terms);
        }
        let overridden = line.charge.resolved.overridden;
        let is_same = policy.overrides.iter().map(|it| (it.matches.clone(), it.is_exempt())).eq(part.overrides.clone());
        let limits = self.limits(policy, overridden).filter(|_| is_same || matches!(overridden, Overridden::Object(_)));
        let own = limits.into_iter().flatten().find(|limit| limit.name == line.name);
        let own = own.map(|limit| View::of_object(policy, &limit, None));
        let is_unsure = self.may_have_other_terms(line.key.0, &all, at);
        let views = match own.filter(|_| !is_unsure) {
            Some(own) => vec![own],
            None if is_unsure => [&all[..], &[line.view]].concat(),
            None => all.clone(),
        };
        let objects = self.objects.values().map(|it| &it.definition).filter(|it| it.policy_name() == policy.name);
        let mut values = objects.flat_map(|it| &it.limits).filter(|it| it.name == line.name);
        let has_other_values = values.any(|it| it.limit.or(it.burst).is_some());
        let counter = self.counters.entry(line.key).or_insert_with(|| Counter::new(&line.name));
        if is_unsure {
            counter.change_terms(self.now, &all);
        }
        if used < hits && part.is_refundable {
            let charge = OpenCharge { id, at, terms: line.view.terms, hits: (added * times, hits * times) };
            counter.give_back(self.now, views[0], &charge, used * times);
        }
        if used > hits {
            if is_unsure && line.view.terms.is_bucket() {
                counter.refill_unsurely(self.now, &[line.view, own.unwrap_or(line.view)]);
            }
            let is_changed = is_changed || is_unsure;
            let others = if is_changed || part.was_shared || counter.may_hide_use(views[0].terms) {
                [&all[..], &part.views].concat()
            } else {
                views.clone()
            };
            counter.charge_more(self.now, (&views, &others), is_changed, (used - hits) * times);
            if is_unsure && line.view.terms.is_bucket() && !has_other_values {
                counter.may_forgive(&all);
            }
        }
    }

    /// Ends a reservation, and returns whether it was in force.
    fn end(&mut self, id: ReservationId, state: State) -> bool {
        let live = self.reservations.get_mut(&id).filter(|reservation| reservation.state == State::InForce);
        live.map(|reservation| (reservation.state, reservation.end) = (state, reservation.end.min(self.now))).is_some()
    }

    fn renew(&mut self, id: ReservationId, ttl: u64) {
        if let Some(live) = self.reservations.get_mut(&id).filter(|reservation| reservation.state == State::InForce) {
            (live.renewed_at, live.end) = (self.now, live.end.max(self.now + ttl.min(live.timeout)));
        }
    }

    /// Renews the reservations of an owner, or releases them without a `ttl`. Returns how long each is in force.
    pub(super) fn change_owned(&mut self, owner: &Arc<str>, ttl: Option<u64>) -> Vec<u64> {
        let live =
            self.reservations.iter().filter(|(_, it)| it.state == State::InForce && it.owner.as_ref() == Some(owner));
        let ids: Vec<ReservationId> = live.map(|(id, _)| *id).collect();
        let mut left = Vec::new();
        for id in ids {
            self.renew(id, ttl.unwrap_or(0));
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
        for (_, id) in due {
            self.replace_hits(id, 0, |part| part.on_expiry == OnExpiry::Refund);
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
        self.answers.retain(|_, first| is_kept(first));
    }

    /// Until when clients rely on their slots.
    pub(super) fn last_slot_promise(&self) -> u64 {
        let holders = self.reservations.values().filter(|it| it.state == State::InForce && !it.slots.is_empty());
        holders.map(|reservation| reservation.end).max().unwrap_or(0)
    }

    /// Leases count as used, and reservations end without a refund.
    pub(super) fn restore_reservations(&mut self) {
        self.reservations.retain(|_, reservation| !reservation.is_lease);
        for part in self.reservations.values_mut().flat_map(|reservation| &mut reservation.parts) {
            (part.is_refundable, part.on_expiry) = (false, OnExpiry::Keep);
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
        // A policy that was deleted and created again has the same counter ids.
        let parts = parts.filter(|(.., part)| part.line.key.1 == key.1 && part.hits > 0);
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

    /// After a refund or a reset, the expired leases of its counters count as used.
    pub(super) fn forget_leases<'a>(&mut self, charges: impl IntoIterator<Item = &'a Charge>) {
        for counter in charges.into_iter().flat_map(|charge| &charge.counters) {
            self.reservations.retain(|_, it| !(it.is_lease && it.state == State::Expired && it.has(*counter)));
        }
    }
}

impl Reservation {
    fn has(&self, counter: CounterId) -> bool {
        self.parts.iter().any(|part| part.line.key.1 == counter)
    }
}
