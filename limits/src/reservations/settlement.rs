//! Replaces the hits of a reservation by those that were used.
//!
//! Where a change of the policy has left something open, the answer is the safe one: a refund is not made, and further hits
//! are charged so that they count by every override.

use super::{Ledger, legacy};
use crate::log::outcome::Settled;
use crate::policy::quota_override::Overridden;
use crate::policy::{Algorithm, Limit};
use crate::tables::algorithm::calendar_window::OpenWindow;
use crate::tables::algorithm::{self, CounterValue, sliding_bins};
use crate::tables::reservation_table::{Reservation, ReservedCharge};
use crate::tables::views;

impl Ledger<'_> {
    pub(super) fn replace_hits(&mut self, reservation: &Reservation, hits: u64) -> Settled {
        let mut settled = Settled { charged: hits, refunded: 0, overdrawn: 0 };
        for charge in reservation.charges.iter().filter(|charge| charge.algorithm != Algorithm::Concurrency) {
            let (mut refunded, mut overdrawn, times) = (0, 0, u64::from(charge.times));
            let more = hits.saturating_sub(reservation.covered(charge));
            if more > 0 {
                overdrawn = self.overdraw(reservation, charge, charge.total(more)).unwrap_or(0).div_ceil(times);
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
    fn overdraw(&mut self, reservation: &Reservation, charge: &ReservedCharge, hits: u64) -> Option<u64> {
        if self.is_legacy() {
            return legacy::overdraw(self.state, charge, hits);
        }
        let (now, state) = (self.state.now, &*self.state);
        let row = state.table.row(charge.policy)?;
        let (known, own) = (charge.limit_in(&state.table, &state.overrides), charge.own_limit());
        let mut variants = known.as_ref().map_or_else(|| row.variants(&charge.limit, charge.algorithm), |it| vec![it]);
        if known.is_none() && !variants.is_empty() && matches!(charge.overridden, Overridden::Object(_)) {
            variants.push(&own);
        }
        let (limit, before) = (views::slowest(&variants)?, state.counters.get(charge.counter, charge.policy));
        let mut used = algorithm::used(before.as_ref(), now, &limit);
        let (mut after, added) = if let Some(window) = self.open_window(&limit, before.as_ref()) {
            used = algorithm::used(window.counter.as_ref(), now, &window.limit);
            (window.stored(&algorithm::overdraw(window.counter.as_ref(), now, &window.limit, hits).0), hits)
        } else if let Some(before) = before.as_ref().filter(|it| self.may_have_other_terms(reservation, charge, it)) {
            if charge.algorithm == Algorithm::TokenBucket {
                (algorithm::add_unrefilled(before, now, hits), hits)
            } else {
                variants = row.variants(&charge.limit, charge.algorithm);
                algorithm::overdraw(Some(before), now, &views::slowest(&variants)?, hits)
            }
        } else {
            let sharing =
                if charge.is_of_view() { [].as_slice().into() } else { state.decision_context(now).views(row, &limit) };
            views::overdraw(before.as_ref(), now, (&limit, &sharing), hits)
        };
        for variant in &variants {
            algorithm::keep_open(&mut after, now, variant);
        }
        let state = &mut *self.state;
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

    fn open_window(&self, limit: &Limit, counter: Option<&CounterValue>) -> Option<OpenWindow> {
        OpenWindow::of(counter, limit, None, (self.state.now, &self.state.date))
    }

    /// Whether requests may have charged a counter by other terms since a reservation, because overrides were written. Apply
    /// cannot tell whom they match.
    fn may_have_other_terms(&self, reservation: &Reservation, charge: &ReservedCharge, counter: &CounterValue) -> bool {
        let may_differ = || match charge.algorithm {
            Algorithm::TokenBucket => counter.words.0[0] > reservation.charged_at.0,
            _ => (self.state.table.row(charge.policy))
                .is_some_and(|row| !row.inline_views(&charge.own_limit()).is_empty()),
        };
        !charge.is_of_view()
            && self.state.overrides.has_changed_terms(charge.policy, reservation.charged_at)
            && may_differ()
    }

    /// Gives back all but `used` hits of a charge, and returns how many still counted. `None` if that is not known.
    pub(super) fn give_back(&mut self, reservation: &Reservation, charge: &ReservedCharge, used: u64) -> Option<u64> {
        let (now, charged_at) = (self.state.now, reservation.charged_at);
        let limit = charge.limit_in(&self.state.table, &self.state.overrides)?;
        let mut before = self.state.counters.get(charge.counter, charge.policy)?;
        if self.is_legacy() {
            before = legacy::refundable(self.state, charge, &limit, &before)?;
        } else {
            // The window may have grown since, but the shorter one has dropped the hits by now.
            let is_dropped = charge.algorithm == Algorithm::SlidingWindow && now >= charged_at.after(charge.window_ns);
            if is_dropped
                || charge.revision < self.state.table.row(charge.policy)?.traceable_since
                || self.may_have_other_terms(reservation, charge, &before)
            {
                return None;
            }
        }
        let others = if reservation.is_lease { charge.used_before.saturating_add(charge.total(used)) } else { 0 };
        let give_back = |counter: &CounterValue, limit: &Limit| {
            algorithm::give_back(counter, now, limit, charge.total(charge.hits - used), others, charged_at)
        };
        let (after, refunded) = match self.open_window(&limit, Some(&before)) {
            None => give_back(&before, &limit),
            Some(window) => {
                let own = window.counter.as_ref().filter(|_| window.end() == Some(charge.window_ns))?;
                let (after, refunded) = give_back(own, &window.limit);
                (window.stored(&after), refunded)
            }
        };
        if refunded > 0 {
            self.state.counters.put(charge.counter, charge.policy, charge.algorithm, after);
        }
        Some(refunded)
    }
}
