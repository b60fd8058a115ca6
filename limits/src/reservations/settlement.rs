//! Reservations after they were made: settled, renewed, released, or ended by time.

use std::sync::Arc;

use crate::base::time::ClusterTime;
use crate::decide::Writes;
use crate::log::command::{Charge, CounterId, ReservationCommand, ReservationId};
use crate::log::outcome::{Outcome, ReservationOutcome, Settled};
use crate::policy::{Algorithm, Enforcement, Limit};
use crate::state::ReplicatedState;
use crate::tables::algorithm;
use crate::tables::reservation_table::{Ending, Reservation, ReservedCharge};

impl ReplicatedState {
    /// Applies a command that a node sent.
    pub fn apply_hold(
        &mut self,
        node: u64,
        command: &ReservationCommand,
        writes: &mut Writes,
        recalled: &mut Vec<CounterId>,
    ) -> Outcome {
        Outcome::Reservation(match command {
            ReservationCommand::Attempt(attempt) => return self.attempt(node, attempt, writes, recalled),
            ReservationCommand::Settle { reservation, hits } => self.settle(*reservation, *hits),
            ReservationCommand::Renew { reservation, ttl_ns } => self.renew(*reservation, *ttl_ns),
            ReservationCommand::Release(reservation) => ReservationOutcome::Released(self.release(*reservation)),
            ReservationCommand::GiveUp { reservation, place } => {
                self.slot_queues.give_up(*reservation, *place, true, self.now);
                // A request with an id may be repeated, and then gets the reservation.
                let is_unknown = *place == reservation.0
                    && matches!(self.find_hold(*reservation, self.now), ReservationOutcome::Live { .. });
                if is_unknown {
                    self.settle(*reservation, 0);
                }
                ReservationOutcome::Released(is_unknown)
            }
            ReservationCommand::Find(reservation) => self.live_hold(*reservation, self.now),
            ReservationCommand::Lease(lease) => return self.lease(lease, writes),
            ReservationCommand::ReturnLease { reservation, used } => self.return_lease(*reservation, *used),
        })
    }

    fn renew(&mut self, id: ReservationId, ttl_ns: u64) -> ReservationOutcome {
        match self.find_hold(id, self.now) {
            // Owners renew many at a time.
            live @ ReservationOutcome::Live { left_ns } if left_ns >= ttl_ns => live,
            ReservationOutcome::Live { .. } => {
                let ttl_ns = self.renewable_ns(id, ttl_ns);
                self.reservations.renew(id, ClusterTime(self.now.0.saturating_add(ttl_ns)), self.now);
                self.find_hold(id, self.now)
            }
            other => other,
        }
    }

    /// Returns whether the reservation was in force until now.
    fn release(&mut self, id: ReservationId) -> bool {
        let is_live = matches!(self.find_hold(id, self.now), ReservationOutcome::Live { .. });
        if is_live {
            self.end_hold(id, Ending::Released);
        }
        is_live
    }

    /// Renews all reservations of an owner in the domain of `any`.
    pub fn renew_owned(&mut self, any: ReservationId, owner: &Arc<str>, ttl_ns: u64) {
        for id in self.reservations.owned(any, owner).collect::<Vec<_>>() {
            self.renew(id, ttl_ns);
        }
    }

    pub fn release_owned(&mut self, any: ReservationId, owner: &Arc<str>) {
        for id in self.reservations.owned(any, owner).collect::<Vec<_>>() {
            self.release(id);
        }
    }

    /// How long a reservation is still in force; unknown if it is not.
    pub fn live_hold(&self, id: ReservationId, now: ClusterTime) -> ReservationOutcome {
        match self.find_hold(id, now) {
            ReservationOutcome::Ended => ReservationOutcome::Unknown,
            other => other,
        }
    }

    fn find_hold(&self, id: ReservationId, now: ClusterTime) -> ReservationOutcome {
        match self.reservations.get(id) {
            None => ReservationOutcome::Unknown,
            Some(reservation) if reservation.is_live(now) => {
                ReservationOutcome::Live { left_ns: reservation.end.0 - now.0 }
            }
            Some(_) => ReservationOutcome::Ended,
        }
    }

    /// How long a reservation may last from now on, at most `ttl_ns`. Its limits on slots may have changed.
    fn renewable_ns(&self, reservation: ReservationId, ttl_ns: u64) -> u64 {
        let charges = self.reservations.get(reservation).into_iter().flat_map(|reservation| &reservation.charges);
        // A policy that was deleted and created again counts the same slots.
        let is_enforced = |charge: &&ReservedCharge| {
            self.table.row(charge.policy).is_none_or(|row| row.policy.enforcement == Enforcement::Enforce)
        };
        let slots = charges.filter(|charge| charge.algorithm == Algorithm::Concurrency).filter(is_enforced);
        let longest = slots.map(|charge| self.limit_of(charge).map_or(charge.window_ns, |limit| limit.window_ns));
        longest.fold(ttl_ns, u64::min)
    }

    /// The limit that counts in the counter of a reservation now. `None` if the policy was changed so that this is open:
    /// with a wrong window, the counter would lose what others have used. The reservation then stays charged as it is.
    pub fn limit_of(&self, charge: &ReservedCharge) -> Option<&Limit> {
        let row = self.table.row(charge.policy)?;
        let find = |limits: &'_ [Limit]| limits.iter().position(|limit| *limit.name == *charge.limit);
        if row.counting == charge.counting {
            let limits = row.limits(charge.overridden)?;
            return limits.get(find(limits)?);
        }
        // It does not matter which override applies if all of them count in the same way. Their limits are in one order.
        let limits = row.limits(None)?;
        let position = find(limits)?;
        let first = limits.get(position).filter(|limit| limit.algorithm == charge.algorithm)?;
        let overrides = (0..).map_while(|index| row.limits(Some(index)));
        let mut all = overrides.filter_map(|limits| limits.get(position));
        let is_bucket = first.algorithm == Algorithm::TokenBucket;
        let counts_alike = |other: &Limit| {
            other.window_ns == first.window_ns
                && (!is_bucket || (other.limit, other.burst) == (first.limit, first.burst))
        };
        all.all(counts_alike).then_some(first)
    }

    fn settle(&mut self, id: ReservationId, hits: u64) -> ReservationOutcome {
        let Some(reservation) = self.reservations.get(id).map(Arc::clone) else { return ReservationOutcome::Unknown };
        match reservation.ending {
            Some(Ending::Settled(settled)) if settled.charged == hits => return ReservationOutcome::Settled(settled),
            Some(Ending::Settled(_)) => return ReservationOutcome::OtherRequest,
            Some(Ending::Released) => return ReservationOutcome::Ended,
            None => {}
        }
        let settled = self.replace_hits(&reservation, hits);
        self.end_hold(id, Ending::Settled(settled));
        ReservationOutcome::Settled(settled)
    }

    /// Replaces the hits that a reservation has charged by those that were used.
    pub fn replace_hits(&mut self, reservation: &Reservation, hits: u64) -> Settled {
        let mut settled = Settled { charged: hits, refunded: 0, overdrawn: 0 };
        for charge in reservation.charges.iter().filter(|charge| charge.algorithm != Algorithm::Concurrency) {
            if hits > charge.hits {
                let over = self.overdraw(charge, charge.total(hits - charge.hits));
                settled.overdrawn = settled.overdrawn.max(over.div_ceil(u64::from(charge.times)));
            } else {
                let others =
                    if reservation.is_lease { charge.used_before.saturating_add(charge.total(hits)) } else { 0 };
                let refunded = self.give_back(charge, charge.total(charge.hits - hits), others, reservation.charged_at);
                settled.refunded = settled.refunded.max(refunded / u64::from(charge.times));
            }
        }
        settled
    }

    /// Charges more hits to a counter, and returns how many of them are beyond its limit.
    fn overdraw(&mut self, charge: &ReservedCharge, hits: u64) -> u64 {
        let Some(limit) = self.limit_of(charge) else { return 0 };
        let before = self.counters.get(charge.counter, charge.policy);
        let used = algorithm::used(before.as_ref(), self.now, limit).saturating_add(hits);
        let after = algorithm::overdraw(before.as_ref(), self.now, limit, hits);
        self.counters.put(charge.counter, charge.policy, charge.algorithm, after);
        used.saturating_sub(charge.capacity).min(hits)
    }

    /// Gives back hits of a charge that was made at `charged_at`, and returns how many still counted.
    fn give_back(&mut self, charge: &ReservedCharge, hits: u64, others: u64, charged_at: ClusterTime) -> u64 {
        let Some(limit) = self.limit_of(charge) else { return 0 };
        if charge.algorithm == Algorithm::TokenBucket && self.may_be_lowered(charge, limit) {
            return 0;
        }
        let Some(before) = self.counters.get(charge.counter, charge.policy) else { return 0 };
        let (after, refunded) = algorithm::give_back(&before, self.now, limit, hits, others, charged_at);
        if refunded > 0 {
            self.counters.put(charge.counter, charge.policy, charge.algorithm, after);
        }
        refunded
    }

    /// Whether a bucket may have become smaller or slower since a charge. Then it is unknown how much of the charge still
    /// counts, and hits of others could be given back in its place.
    fn may_be_lowered(&self, charge: &ReservedCharge, limit: &Limit) -> bool {
        let is_slower = u128::from(limit.limit) * u128::from(charge.window_ns)
            < u128::from(charge.rate) * u128::from(limit.window_ns);
        match self.table.row(charge.policy).map(|row| row.revision.saturating_sub(charge.revision)) {
            Some(0) => false,
            Some(1) => is_slower || algorithm::capacity(limit) < charge.capacity,
            // It may have been raised in between.
            _ => true,
        }
    }

    /// Ends a reservation before its time. Others may wait for its slots.
    fn end_hold(&mut self, id: ReservationId, ending: Ending) {
        let slots = self.reservations.get(id).into_iter().flat_map(|reservation| &reservation.charges);
        let slots = slots.filter(|charge| charge.algorithm == Algorithm::Concurrency);
        for charge in slots {
            self.slot_queues.freed(charge.counter, self.now);
        }
        self.reservations.end(id, ending, self.now);
    }

    /// Forgets old reservations, and gives back the hits of those that have just ended, where policies say so.
    pub fn refund_ended_holds(&mut self) {
        for id in self.reservations.advance(self.now) {
            let Some(reservation) = self.reservations.get(id).map(Arc::clone) else { continue };
            for charge in reservation.charges.iter().filter(|charge| charge.is_refunded_at_end()) {
                self.give_back(charge, charge.total(charge.hits), 0, reservation.charged_at);
            }
            self.reservations.refunded(id);
        }
    }

    /// Resets the counters of a request, except for what reservations keep of them.
    pub fn reset(&mut self, charges: &[Charge]) {
        for charge in charges {
            let limits = self.table.row(charge.policy).and_then(|row| row.limits(charge.overridden));
            for (limit, id) in limits.unwrap_or_default().iter().zip(&charge.counters) {
                self.reservations.forget_leases(*id);
                let Some(value) = self.counters.get(*id, charge.policy) else { continue };
                match self.reservations.kept(*id, algorithm::counts_since(&value, self.now, limit)) {
                    0 => self.counters.remove(*id, charge.policy),
                    kept => {
                        let rest = algorithm::leave(&value, self.now, limit, kept);
                        self.counters.put(*id, charge.policy, limit.algorithm, rest);
                    }
                }
            }
        }
    }
}
