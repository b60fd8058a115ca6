//! Takes, recalls and ends [leases](crate::policy::leases).
//!
//! A lease is a reservation that a node makes for itself. It charges at most half of the remaining quota. The node
//! settles it with the hits that it used; a lease that is not returned counts as used.

use std::sync::Arc;

use smallvec::SmallVec;

use super::Ledger;
use crate::base::time::ClusterTime;
use crate::decide::enforced;
use crate::log::command::{Charge, Lease, ReservationId, Reserve};
use crate::log::outcome::{Decision, Leased, Outcome, ReservationOutcome, Total};
use crate::policy::costs::Costs;
use crate::policy::leases::{LEASE_NS_MAX, LEASE_NS_MIN, lease_ns};
use crate::policy::{Algorithm, OnExpiry};
use crate::tables::algorithm;
use crate::tables::reservation_table::{Reservation, ReservedCharge};

impl Ledger<'_> {
    /// Charges hits for a node: at most its share of half of what is left, so that something remains for the others.
    /// Many clients may share a counter, each with its own lease. All leases together get at most half too.
    pub fn lease(&mut self, lease: &Lease) -> Outcome {
        let Lease { reservation, revision, charges } = lease;
        let with = |hits: i64| -> SmallVec<Charge, 1> {
            charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect()
        };
        let context = self.state.decision_context(self.state.now);
        let outcome = context.decide(*revision, &with(0), self.writes);
        let Outcome::Decided(unused) = outcome else { return outcome };
        let nodes = self.state.members.present().len().max(1) as u64;
        let wanted = charges.iter().map(|charge| charge.hits).min().unwrap_or(0);
        let shares = enforced(&context, charges, &unused).map(|(_, counter, state)| {
            let half = (state.remaining / nodes)
                .min(state.remaining.saturating_sub(self.state.reservations.charges.leased(counter)))
                / 2;
            let times = charges.iter().filter(|charge| charge.counters.contains(&counter)).count().max(1);
            i64::try_from(half / times as u64).unwrap_or(i64::MAX)
        });
        let share = shares.min().unwrap_or(0);
        // Accounts outlive the field `accounts`, and nobody may be billed for a lost lease.
        let has_account = unused.limits.iter().any(|state| matches!(state.total, Total::OfAccount { .. }));
        let hits = if has_account || self.full(reservation.0, false).is_some() { 0 } else { wanted.min(share) };
        let charged = with(hits);
        let outcome = if hits > 0 { context.decide(*revision, &charged, self.writes) } else { Outcome::Rematch };
        let leased = match outcome {
            Outcome::Decided(decision) if decision.admitted => {
                self.shortest_lease_ns(&charged, &decision).map(|ttl_ns| (decision, ttl_ns))
            }
            _ => None,
        };
        let Some((decision, ttl_ns)) = leased else {
            self.writes.clear();
            return Outcome::Reservation(ReservationOutcome::Leased(Leased { decision: unused, hits: 0, ttl_ns: 0 }));
        };
        let mut reserved =
            self.reserved_charges(&charged, Reserve { reservation: *reservation, ttl_ns, slots: 1, wait_ns: 0 });
        for charge in &mut reserved {
            // If its node does not return it, all of it may have been used.
            charge.on_expiry = OnExpiry::Keep;
            if charge.algorithm != Algorithm::FixedWindow || !self.state.level.has_variants() {
                charge.used_before = self.used_for_certain(charge).unwrap_or(0);
            }
        }
        self.charge(&charged, Ok(&decision));
        let lease = Reservation { is_lease: true, ..self.reservation(reserved, hits, ttl_ns, ttl_ns) };
        self.state.reservations.begin(*reservation, lease);
        Outcome::Reservation(ReservationOutcome::Leased(Leased { decision, hits: hits.unsigned_abs(), ttl_ns }))
    }

    /// The hits of a counter that are in use and not in a reservation or lease, of which some may be given back.
    fn used_for_certain(&self, charge: &ReservedCharge) -> Option<u64> {
        let now = self.state.now;
        let index = &self.state.reservations.charges;
        let (mut value, limit) =
            match self.state.decision_context(now).site((charge.counter, charge.policy), &charge.own_limit()) {
                Some(site) => {
                    let own = super::variants::applied(charge);
                    (site.load(&own, now).value(&own.limit)?.clone(), charge.own_limit())
                }
                None => (
                    self.state.counters.get(charge.counter, charge.policy)?,
                    charge.limit_in(&self.state.table, &self.state.overrides)?,
                ),
            };
        if !self.state.level.keeps_use_beyond_burst() {
            value = algorithm::legacy::viewed(&value, now, &limit);
        }
        let open = index.leased(charge.counter) + index.kept(charge.counter, ClusterTime(0));
        let refilling = self.state.level.discounts_refilling_hit() && algorithm::is_refilling(&value, now, &limit);
        Some(algorithm::used(Some(&value), now, &limit).saturating_sub(open + u64::from(refilling)))
    }

    /// How long a node may use hits that were charged now. `decision` has the state after the charge.
    fn shortest_lease_ns(&self, charges: &[Charge], decision: &Decision) -> Option<u64> {
        let mut states = decision.limits.iter();
        let mut shortest = LEASE_NS_MAX;
        for charge in charges {
            let row = self.state.table.row(charge.policy).filter(|row| row.policy.is_leased())?;
            let limits = self.state.overrides.stated_limits(row, charge.resolved.overridden)?;
            for (limit, state) in limits.iter().zip(states.by_ref()) {
                let has_end = matches!(limit.algorithm, Algorithm::FixedWindow | Algorithm::CalendarWindow);
                let window_ns = if has_end { state.reset_ns } else { u64::MAX };
                shortest = shortest.min(lease_ns(limit)?).min(window_ns);
            }
        }
        (shortest >= LEASE_NS_MIN).then_some(shortest)
    }

    pub fn return_lease(&mut self, reservation: ReservationId, used: u64) -> ReservationOutcome {
        let Some(lease) =
            self.state.reservations.get(reservation).filter(|reservation| reservation.is_lease).map(Arc::clone)
        else {
            return ReservationOutcome::Unknown;
        };
        let settled = self.replace_amounts(&lease, used, &Costs::default()).hits;
        self.state.reservations.forget(reservation);
        ReservationOutcome::Settled(settled)
    }
}

#[cfg(test)]
mod tests;
