//! Takes, recalls and ends [leases](crate::policy::leases).

use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::time::ClusterTime;
use crate::decide::{Writes, enforced};
use crate::log::command::{Charge, Lease, ReservationId, Reserve};
use crate::log::outcome::{Decision, Leased, Outcome, ReservationOutcome};
use crate::policy::leases::{LEASE_NS_MAX, LEASE_NS_MIN, lease_ns};
use crate::policy::{Algorithm, OnExpiry};
use crate::state::ReplicatedState;
use crate::tables::algorithm;
use crate::tables::reservation_table::{Reservation, ReservedCharge};

impl ReplicatedState {
    /// Charges hits for a node: at most its share of half of what is left, so that something remains for the others.
    /// Many clients may share a counter, each with its own lease. All leases together get at most half too.
    pub fn lease(&mut self, lease: &Lease, writes: &mut Writes) -> Outcome {
        let Lease { reservation, revision, charges } = lease;
        let with = |hits: i64| -> SmallVec<[Charge; 1]> {
            charges.iter().map(|charge| Charge { hits, ..charge.clone() }).collect()
        };
        let context = self.decision_context(self.now);
        let outcome = context.decide(*revision, &with(0), writes);
        let Outcome::Decided(unused) = outcome else { return outcome };
        let nodes = self.members.present().len().max(1) as u64;
        let wanted = charges.iter().map(|charge| charge.hits).min().unwrap_or(0);
        let shares = enforced(&context, charges, &unused).map(|(_, counter, state)| {
            let half =
                (state.remaining / nodes).min(state.remaining.saturating_sub(self.reservations.leased(counter))) / 2;
            let times = charges.iter().filter(|charge| charge.counters.contains(&counter)).count().max(1);
            i64::try_from(half / times as u64).unwrap_or(i64::MAX)
        });
        let share = shares.min().unwrap_or(0);
        let hits = if self.reservations.is_half_full(reservation.0) { 0 } else { wanted.min(share) };
        let charged = with(hits);
        let outcome = if hits > 0 { context.decide(*revision, &charged, writes) } else { Outcome::Rematch };
        let leased = match outcome {
            Outcome::Decided(decision) if decision.admitted => {
                self.shortest_lease_ns(&charged, &decision).map(|ttl_ns| (decision, ttl_ns))
            }
            _ => None,
        };
        let Some((decision, ttl_ns)) = leased else {
            writes.clear();
            return Outcome::Reservation(ReservationOutcome::Leased(Leased { decision: unused, hits: 0, ttl_ns: 0 }));
        };
        let mut held = self.reserved_charges(
            &charged,
            Reserve { reservation: *reservation, ttl_ns, slots: 1, wait_ns: 0 },
            writes,
        );
        for charge in &mut held {
            // If its node does not return it, all of it may have been used.
            charge.on_expiry = OnExpiry::Keep;
            charge.used_before = self.used_for_certain(charge);
        }
        let outcome = Outcome::Decided(decision.clone());
        self.charge(&charged, &outcome, writes);
        let (end, charged_at) = (ClusterTime(self.now.0.saturating_add(ttl_ns)), self.now);
        let (ending, request, owner) = (None, None, None);
        self.reservations.begin(
            *reservation,
            Reservation { end, charged_at, charges: held, ending, request, owner, is_lease: true },
        );
        Outcome::Reservation(ReservationOutcome::Leased(Leased { decision, hits: hits.unsigned_abs(), ttl_ns }))
    }

    /// The hits of a counter that are in use and not in a reservation or lease, of which some may be given back.
    fn used_for_certain(&self, charge: &ReservedCharge) -> u64 {
        let value = self.counters.get(charge.counter, charge.policy);
        let Some((limit, value)) = self.limit_of(charge).zip(value) else { return 0 };
        let open = self.reservations.leased(charge.counter) + self.reservations.kept(charge.counter, ClusterTime(0));
        algorithm::used(Some(&value), self.now, limit).saturating_sub(open)
    }

    /// How long a node may use hits that were charged now. `decision` has the state after the charge.
    fn shortest_lease_ns(&self, charges: &[Charge], decision: &Decision) -> Option<u64> {
        let mut states = decision.limits.iter();
        let mut shortest = LEASE_NS_MAX;
        for charge in charges {
            let row = self.table.row(charge.policy).filter(|row| row.policy.is_leased())?;
            for (limit, state) in row.stated_limits(charge.overridden)?.iter().zip(states.by_ref()) {
                let window_ns = if limit.algorithm == Algorithm::FixedWindow { state.reset_ns } else { u64::MAX };
                shortest = shortest.min(lease_ns(limit)?).min(window_ns);
            }
        }
        (shortest >= LEASE_NS_MIN).then_some(shortest)
    }

    pub fn return_lease(&mut self, reservation: ReservationId, used: u64) -> ReservationOutcome {
        let Some(lease) = self.reservations.get(reservation).filter(|reservation| reservation.is_lease).map(Arc::clone)
        else {
            return ReservationOutcome::Unknown;
        };
        let settled = self.replace_hits(&lease, used);
        self.reservations.forget(reservation);
        ReservationOutcome::Settled(settled)
    }
}

#[cfg(test)]
mod tests;
