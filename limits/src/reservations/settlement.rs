//! Replaces the hits of a reservation by those that were used.
//!
//! Where a change of the policy has left something open, the answer is the safe one: a refund is not made, and further hits
//! are charged so that they count by every override.

use super::{Ledger, legacy};
use crate::log::outcome::Settled;
use crate::policy::Algorithm;
use crate::tables::algorithm::{self, sliding_bins};
use crate::tables::reservation_table::{Reservation, ReservedCharge};
use crate::tables::views;

impl Ledger<'_> {
    pub(super) fn replace_hits(&mut self, reservation: &Reservation, hits: u64) -> Settled {
        let mut settled = Settled { charged: hits, refunded: 0, overdrawn: 0 };
        for charge in reservation.charges.iter().filter(|charge| charge.algorithm != Algorithm::Concurrency) {
            let (mut refunded, mut overdrawn, times) = (0, 0, u64::from(charge.times));
            let more = hits.saturating_sub(reservation.covered(charge));
            if more > 0 {
                overdrawn = self.overdraw(charge, charge.total(more)).unwrap_or(0).div_ceil(times);
            } else if hits < charge.hits {
                refunded = self.give_back(reservation, charge, hits).unwrap_or(0) / times;
            }
            if !charge.is_of_view() {
                (settled.refunded, settled.overdrawn) =
                    (settled.refunded.max(refunded), settled.overdrawn.max(overdrawn));
            }
        }
        settled
    }

    /// Charges more hits to a counter, and returns how many of them are beyond its limit. `None` if the limit is gone.
    fn overdraw(&mut self, charge: &ReservedCharge, hits: u64) -> Option<u64> {
        if self.is_legacy() {
            return legacy::overdraw(self.state, charge, hits);
        }
        let (now, state) = (self.state.now, &mut *self.state);
        let known = charge.limit_in(&state.table);
        let variants = match &known {
            Some(limit) => vec![limit],
            None => state.table.row(charge.policy)?.variants(&charge.limit, charge.algorithm),
        };
        let (limit, before) = (views::slowest(&variants)?, state.counters.get(charge.counter, charge.policy));
        let used = algorithm::used(before.as_ref(), now, &limit);
        let sharing = if charge.is_of_view() { &[] } else { state.table.row(charge.policy)?.views(&limit) };
        let (mut after, added) = views::overdraw(before.as_ref(), now, (&limit, sharing), hits);
        for variant in &variants {
            algorithm::keep_open(&mut after, now, variant);
        }
        // These hits cannot be refused, so a counter is created even without room. But none grows then.
        let room = state.decision_context(now).room(charge.policy);
        if charge.algorithm == Algorithm::SlidingWindow {
            sliding_bins::squeeze(&mut after, before.map_or(0, |before| before.weight()) + room);
        }
        // A bucket without a burst can owe nothing, and sees none of the stored use.
        if added > 0 || used > 0 {
            state.counters.put(charge.counter, charge.policy, charge.algorithm, after);
        }
        Some(used.saturating_add(hits).saturating_sub(charge.capacity).min(hits))
    }

    /// Gives back all but `used` hits of a charge, and returns how many still counted. `None` if that is not known.
    pub(super) fn give_back(&mut self, reservation: &Reservation, charge: &ReservedCharge, used: u64) -> Option<u64> {
        let (now, charged_at) = (self.state.now, reservation.charged_at);
        let limit = charge.limit_in(&self.state.table)?;
        let mut before = self.state.counters.get(charge.counter, charge.policy)?;
        if self.is_legacy() {
            before = legacy::refundable(self.state, charge, &limit, &before)?;
        } else {
            // The window may have grown since, but the shorter one has dropped the hits by now.
            let is_dropped = charge.algorithm == Algorithm::SlidingWindow && now >= charged_at.after(charge.window_ns);
            if is_dropped || charge.revision < self.state.table.row(charge.policy)?.traceable_since {
                return None;
            }
        }
        let others = if reservation.is_lease { charge.used_before.saturating_add(charge.total(used)) } else { 0 };
        let (after, refunded) =
            algorithm::give_back(&before, now, &limit, charge.total(charge.hits - used), others, charged_at);
        if refunded > 0 {
            self.state.counters.put(charge.counter, charge.policy, charge.algorithm, after);
        }
        Some(refunded)
    }
}
