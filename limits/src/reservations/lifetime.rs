//! Reservations after they were made: renewed, settled, released, or ended by time.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Ledger, legacy};
use crate::accounts::{ReservationEnd, use_forgotten};
use crate::base::codec;
use crate::log::command::ReservationId;
use crate::log::outcome::ReservationOutcome;
use crate::policy::Algorithm;
use crate::policy::costs::Costs;
use crate::policy::quota_override::digest;
use crate::tables::reservation_table::{self, Ending, OwnerKey, ReservedCharge, Summary};

/// About how many records and counters expire or are forgotten while one entry is applied. The next entry continues.
const EXPIRED_MAX: usize = 2048;

impl Ledger<'_> {
    pub fn renew(&mut self, id: ReservationId, ttl_ns: u64) -> ReservationOutcome {
        let now = self.state.now;
        if !self.state.level.renews_in_constant_time() {
            legacy::renew(self.state, id, ttl_ns);
        } else if self.is_live(id) && self.state.reservations.get(id).is_some_and(|it| !it.is_lease) {
            self.state.reservations.renew(id, now, ttl_ns);
        }
        match self.state.reservations.left_ns(id, now) {
            Some(left_ns) => ReservationOutcome::Live { left_ns },
            None if self.state.reservations.get(id).is_some() => ReservationOutcome::Ended,
            None => ReservationOutcome::Unknown,
        }
    }

    pub fn renew_owned(&mut self, owner: &OwnerKey, ttl_ns: u64) {
        if !self.state.level.renews_in_constant_time() {
            return self.owned(owner).into_iter().for_each(|id| legacy::renew(self.state, id, ttl_ns));
        }
        self.state.reservations.renew_owned(owner, self.state.now, self.state.now.after(ttl_ns));
    }

    pub fn release_owned(&mut self, owner: &OwnerKey) {
        self.owned(owner).into_iter().for_each(|id| _ = self.release(id));
    }

    fn owned(&self, owner: &OwnerKey) -> Vec<ReservationId> {
        self.state.reservations.owners.open(owner).map(|(_, id)| id).collect()
    }

    fn is_live(&self, id: ReservationId) -> bool {
        self.state.reservations.left_ns(id, self.state.now).is_some()
    }

    pub fn release(&mut self, id: ReservationId) -> ReservationOutcome {
        let is_live = self.is_live(id);
        if is_live && let Some(reservation) = self.state.reservations.get(id) {
            let in_accounts = ReservationEnd::begin(self.state, &reservation.charges);
            self.end(id, Ending::Released, in_accounts);
        }
        ReservationOutcome::Released(is_live)
    }

    /// See [`ReservationCommand::GiveUp`](crate::ReservationCommand::GiveUp).
    pub fn give_up(&mut self, id: ReservationId, place: u128) -> ReservationOutcome {
        self.state.slot_queues.give_up(id, place, true, self.state.now);
        // A request with an id may be repeated, and then gets the reservation.
        let is_unclaimed = place == id.0 && self.is_live(id);
        if is_unclaimed {
            let charges = self.state.reservations.get(id).into_iter().flat_map(|it| it.charges.iter());
            let units: BTreeSet<&str> = charges.filter_map(|charge| Some(&**charge.cost()?.0)).collect();
            self.settle(id, Some(0), &units.into_iter().map(|unit| (unit, 0)).collect());
        }
        ReservationOutcome::Released(is_unclaimed)
    }

    /// What it does not name stays as it was reserved.
    pub fn settle(&mut self, id: ReservationId, hits: Option<u64>, costs: &Costs) -> ReservationOutcome {
        let Some(reservation) = self.state.reservations.get(id).map(Arc::clone) else {
            return ReservationOutcome::Unknown;
        };
        let hits = hits.unwrap_or_else(|| reservation.summary.map_or(0, |summary| summary.hits));
        let named = || digest(&codec::encode(&(hits, costs)));
        match &reservation.ending {
            Some(Ending::Settled(settled)) if settled.charged == hits && costs.is_empty() => {
                ReservationOutcome::Settled(*settled)
            }
            Some(Ending::SettledCosts(settled, first)) if *first == named() => {
                ReservationOutcome::SettledCosts(Arc::clone(settled))
            }
            Some(Ending::Settled(_) | Ending::SettledCosts(..)) => ReservationOutcome::OtherRequest,
            Some(Ending::Released) => ReservationOutcome::Ended,
            None => {
                let in_accounts = ReservationEnd::begin(self.state, &reservation.charges);
                let settled = self.replace_amounts(&reservation, hits, costs);
                if settled.costs.is_empty() && costs.is_empty() {
                    self.end(id, Ending::Settled(settled.hits), in_accounts);
                    return ReservationOutcome::Settled(settled.hits);
                }
                let settled = Arc::new(settled);
                self.end(id, Ending::SettledCosts(Arc::clone(&settled), named()), in_accounts);
                ReservationOutcome::SettledCosts(settled)
            }
        }
    }

    /// Ends a reservation before its time. Others may wait for its slots.
    fn end(&mut self, id: ReservationId, ending: Ending, in_accounts: ReservationEnd) {
        let now = self.state.now;
        let is_charged = ending.uses_quota();
        let mut had_quota = false;
        let is_settled = !matches!(ending, Ending::Released);
        in_accounts.finish(self.state, is_settled, |state| {
            state.reservations.change_charges(id, |reservation, charges| {
                reservation.ending = Some(ending);
                reservation.end = reservation.end.min(now);
                for charge in charges.drain(..) {
                    if charge.algorithm == Algorithm::Concurrency {
                        state.slot_queues.freed(charge.counter, now);
                    } else {
                        had_quota = true;
                    }
                }
            });
        });
        let uses_quota = had_quota && is_charged;
        if !uses_quota && self.state.level.limits_records_without_quota() && self.full(id.0, false).is_some() {
            self.forget_early(id, had_quota);
        }
    }

    /// Frees the slots of reservations whose time has ended, gives their hits back where policies say so, and forgets old ones.
    pub fn expire(&mut self) {
        let now = self.state.now;
        let mut budget = EXPIRED_MAX;
        if !self.state.level.has_reservation_summaries() {
            let expired = reservation_table::legacy::advance(&mut self.state.reservations, now);
            return expired.into_iter().for_each(|id| self.expire_one(id));
        }
        let mut forgotten = Vec::new();
        while let Some(id) = self.state.reservations.next_expired(now, &mut budget, |reservation| {
            forgotten.extend(reservation.charges_to_accounts());
        }) {
            self.expire_one(id);
        }
        use_forgotten(self.state, &forgotten);
    }

    fn expire_one(&mut self, id: ReservationId) {
        let Some(reservation) = self.state.reservations.get(id).map(Arc::clone) else { return };
        let now = self.state.now;
        let has_expired = reservation.end <= now;
        let is_refunded = |charge: &ReservedCharge| has_expired && charge.is_refunded_at_end();
        // What stays charged, so that a late settlement need not charge it again.
        let mut left = Vec::new();
        for charge in reservation.charges.iter().filter(|charge| is_refunded(charge)) {
            let refunded = self.give_back(&reservation, charge, 0).unwrap_or(0).div_ceil(charge.times.into());
            left.push(if self.state.level.recharges_only_refunds() { charge.hits.saturating_sub(refunded) } else { 0 });
        }
        let state = &mut *self.state;
        state.reservations.change_charges(id, |reservation, charges| {
            charges.iter_mut().filter(|charge| is_refunded(charge)).zip(left).for_each(|(it, left)| it.hits = left);
            let Some(Summary { hits, renewed_at, timeout_ns, .. }) = reservation.summary else { return };
            let is_freed = |charge: &ReservedCharge| {
                #[cfg(feature = "testing")]
                let has_expired = has_expired || crate::bugs::SLOTS_FREED_EARLY.get();
                charge.takes_slots() && (has_expired || renewed_at.after(charge.window_ns) <= now)
            };
            for charge in charges.iter_mut().filter(|charge| is_freed(charge)) {
                charge.hits = 0;
                state.slot_queues.freed(charge.counter, now);
            }
            reservation.summary = Some(Summary { has_expired, ..Summary::of(charges, hits, renewed_at, timeout_ns) });
        });
    }
}
