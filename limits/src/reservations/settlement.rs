//! Replaces the hits and costs of a reservation by those that were used.
//!
//! Where a change of the policy has left something open, the answer is the safe one: a refund is not made, and further hits
//! are charged so that they count by every override.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Ledger, legacy};
use crate::accounts;
use crate::log::outcome::{Settled, SettledCosts};
use crate::policy::costs::Costs;
use crate::policy::{Algorithm, Enforcement, Limit};
use crate::tables::accounts::Difference;
use crate::tables::algorithm::calendar_window::OpenWindow;
use crate::tables::algorithm::{self, CounterValue, sliding_bins};
use crate::tables::reservation_table::{Reservation, ReservedCharge};
use crate::tables::views;

impl Ledger<'_> {
    pub(super) fn replace_amounts(&mut self, reservation: &Reservation, hits: u64, costs: &Costs) -> SettledCosts {
        let untouched = |charged| Settled { charged, refunded: 0, overdrawn: 0 };
        let mut of_hits = untouched(hits);
        let mut of_units = BTreeMap::new();
        for charge in reservation.charges.iter().filter(|charge| charge.algorithm != Algorithm::Concurrency) {
            let settled = match charge.cost() {
                None => &mut of_hits,
                Some((unit, reserved)) => {
                    of_units.entry(Arc::clone(unit)).or_insert(untouched(costs.get(unit).unwrap_or(reserved)))
                }
            };
            let hits = settled.charged;
            let mut refunded = 0;
            let mut overdrawn = 0;
            let times = u64::from(charge.times);
            let more = hits.saturating_sub(reservation.covered(charge));
            if more > 0 {
                overdrawn = self.overdraw(reservation, charge, charge.total(more)).unwrap_or(0).div_ceil(times);
            } else if hits < charge.hits && !reservation.is_refunded(charge) {
                refunded = self.give_back(reservation, charge, hits).unwrap_or(0) / times;
            }
            let row = self.state.table.row(charge.policy).filter(|_| self.state.level.hides_shadow_settlements());
            if !charge.is_of_view() && row.is_none_or(|row| row.policy.enforcement == Enforcement::Enforce) {
                (settled.refunded, settled.overdrawn) =
                    (settled.refunded.max(refunded), settled.overdrawn.max(overdrawn));
            }
        }
        let unused =
            costs.iter().filter(|(unit, _)| !of_units.contains_key(*unit)).map(|(unit, _)| unit.to_owned()).collect();
        SettledCosts { hits: of_hits, costs: of_units.into_iter().collect(), unused }
    }

    /// Changes the account of a charge. `None` if its counter is none.
    fn settle_account(
        &mut self,
        reservation: &Reservation,
        charge: &ReservedCharge,
        difference: Difference,
    ) -> Option<u64> {
        match charge.period() {
            Some(_) => Some(accounts::settle(self.state, &reservation.charges, charge, difference).unwrap_or(0)),
            None if charge.algorithm == Algorithm::CalendarWindow => {
                accounts::settle_earlier(self.state, charge, reservation.charged_at, difference)
            }
            None => None,
        }
    }

    /// Charges more hits to a counter, and returns how many of them are beyond its limit. `None` if the limit is gone.
    fn overdraw(&mut self, reservation: &Reservation, charge: &ReservedCharge, hits: u64) -> Option<u64> {
        if let Some(overdrawn) = self.settle_account(reservation, charge, Difference::More(hits)) {
            return Some(overdrawn);
        }
        if self.has_other_unit(charge) {
            return None;
        }
        if self.has_variants(charge) {
            return if charge.is_of_view() { None } else { self.overdraw_variants(reservation, charge, hits) };
        }
        if !self.state.level.settles_by_any_override() {
            return legacy::overdraw(self.state, charge, hits);
        }
        let now = self.state.now;
        let row = self.state.table.row(charge.policy)?;
        let before = self.state.counters.get(charge.counter, charge.policy);
        let possible = self.possible_limits(reservation, charge, before.as_ref())?;
        let mut limit = views::slowest(&possible.iter().collect())?;
        if charge.algorithm == Algorithm::SlidingWindow {
            // The limit sets the precision, and that of the client's override may be far below the policy's.
            limit.limit = limit.limit.min(charge.capacity);
        }
        let today = (now, &self.state.date, self.state.level);
        let window = OpenWindow::of_settlement(before.as_ref(), &limit, charge.window_ns, today);
        let (counter, limit) = window.as_ref().map_or((&before, &limit), |window| (&window.counter, &window.limit));
        let used = algorithm::used(counter.as_ref(), now, limit);
        let has_views = window.is_none() && !charge.is_of_view();
        let sharing = if has_views { self.state.decision_context(now).views(row, limit) } else { Cow::default() };
        let (after, added) = views::overdraw(counter.as_ref(), now, (limit, &sharing), hits);
        let mut after = window.as_ref().map(|window| window.stored(&after)).unwrap_or(after);
        for limit in &possible {
            algorithm::keep_open(&mut after, now, limit);
        }
        // These hits cannot be refused, so a counter is created even without room. But none grows then.
        let room = self.state.decision_context(now).room(charge.policy);
        if charge.algorithm == Algorithm::SlidingWindow {
            sliding_bins::squeeze(&mut after, before.map_or(0, |before| before.weight()) + room);
        }
        // A bucket without a burst can owe nothing, and sees none of the stored use. One that a larger view has filled takes
        // no more hits, but must not look refilled to smaller views.
        if added > 0 || used > 0 || (has_views && algorithm::used(Some(&after), now, limit) > 0) {
            self.put(charge, after);
        }
        if let Some(end) = window.as_ref().and_then(OpenWindow::end).filter(|_| used == 0 && added > 0) {
            accounts::note_unnamed(self.state, charge, end);
        }
        Some(used.saturating_add(hits).saturating_sub(charge.capacity).min(hits))
    }

    /// Whether the limit with the name of a charge's limit is another one now.
    fn has_other_unit(&self, charge: &ReservedCharge) -> bool {
        let mut limits = self.state.table.row(charge.policy).into_iter().flat_map(|row| &row.policy.limits);
        limits.any(|limit| *limit.name == *charge.limit && limit.unit.as_ref() != charge.cost().map(|(unit, _)| unit))
    }

    fn has_variants(&self, charge: &ReservedCharge) -> bool {
        self.state.level.has_variants() && charge.algorithm != Algorithm::CalendarWindow
    }

    fn put(&mut self, charge: &ReservedCharge, value: CounterValue) {
        let label = self.state.decision_context(self.state.now).label(&charge.own_limit());
        self.state.counters.put_labelled(charge.counter, charge.policy, (charge.algorithm, label), value);
    }

    /// The limits of which one counts in the counter of a charge now.
    fn possible_limits(
        &self,
        reservation: &Reservation,
        charge: &ReservedCharge,
        counter: Option<&CounterValue>,
    ) -> Option<Vec<Limit>> {
        let row = self.state.table.row(charge.policy)?;
        let all = || row.variants(&charge.limit, charge.algorithm).into_iter().cloned().collect::<Vec<_>>();
        let known = charge.limit_in(&self.state.table, &self.state.overrides);
        let mut possible = known.map_or_else(all, |limit| vec![limit]);
        if possible.is_empty() || !self.may_have_other_override(reservation, charge) {
            return Some(possible);
        }
        if charge.algorithm != Algorithm::TokenBucket {
            return Some(all());
        }
        // Objects are too many to list. Any burst may apply, and any rate once the client has sent another request.
        let own = charge.own_limit();
        let limit = if counter.is_some_and(|counter| is_charged_since(counter, reservation)) { 0 } else { own.limit };
        possible.push(Limit { limit, burst: Limit::LIMIT_MAX, ..own });
        Some(possible)
    }

    /// Whether the client of a reservation may have come under other terms since, because overrides were written. Apply cannot
    /// tell whom they match.
    fn may_have_other_override(&self, reservation: &Reservation, charge: &ReservedCharge) -> bool {
        let has_several = || {
            let row = self.state.table.row(charge.policy);
            charge.algorithm == Algorithm::TokenBucket
                || row.is_some_and(|row| !row.inline_views(&charge.own_limit()).is_empty())
        };
        !charge.is_of_view()
            && self.state.overrides.has_changed_terms(charge.policy, reservation.charged_at)
            && has_several()
    }

    /// Whether a counter without variants may have lost the hits of a charge: a faster bucket may have refilled them, and later
    /// ones have taken their place.
    fn is_untraceable(&self, reservation: &Reservation, charge: &ReservedCharge, counter: &CounterValue) -> bool {
        self.may_have_other_override(reservation, charge)
            && (charge.algorithm != Algorithm::TokenBucket || is_charged_since(counter, reservation))
    }

    /// Gives back all but `used` hits of a charge, and returns how many still counted. `None` if that is not known.
    pub(super) fn give_back(&mut self, reservation: &Reservation, charge: &ReservedCharge, used: u64) -> Option<u64> {
        if let Some(refunded) =
            self.settle_account(reservation, charge, Difference::Less(charge.total(charge.hits - used)))
        {
            return Some(refunded);
        }
        if self.has_other_unit(charge) {
            return None;
        }
        if self.has_variants(charge) {
            // Before variants, a counter did not record which overrides had charged it.
            let inherited = self.state.table.row(charge.policy)?.edits.inherited;
            let is_lost = charge.is_of_view()
                || (inherited.is_some_and(|inherited| reservation.charged_at <= inherited.at)
                    && self.is_untraceable(
                        reservation,
                        charge,
                        &self.state.counters.get(charge.counter, charge.policy)?,
                    ));
            return if is_lost { None } else { self.give_back_variants(reservation, charge, used) };
        }
        let now = self.state.now;
        let charged_at = reservation.charged_at;
        let limit = charge.limit_in(&self.state.table, &self.state.overrides)?;
        let mut before = self.state.counters.get(charge.counter, charge.policy)?;
        if self.state.level.traces_refunds() {
            // The window may have grown since, but the shorter one has dropped the hits by now.
            let is_dropped = charge.algorithm == Algorithm::SlidingWindow && now >= charged_at.after(charge.window_ns);
            let is_untraceable = self.is_untraceable(reservation, charge, &before);
            if is_dropped || charge.revision < self.state.table.row(charge.policy)?.traceable_since || is_untraceable {
                return None;
            }
        } else {
            before = legacy::refundable(self.state, charge, &limit, &before)?;
        }
        let others = if reservation.is_lease { charge.used_before.saturating_add(charge.total(used)) } else { 0 };
        let give_back = |counter: &CounterValue, limit: &Limit| {
            algorithm::give_back(counter, now, limit, charge.total(charge.hits - used), others, charged_at)
        };
        let today = (now, &self.state.date, self.state.level);
        let (after, refunded) = match OpenWindow::of_refund(&before, &limit, charge.window_ns, today) {
            None => give_back(&before, &limit),
            Some(window) => {
                let (after, refunded) = give_back(window.counter.as_ref()?, &window.limit);
                (window.stored(&after), refunded)
            }
        };
        if refunded > 0 {
            self.put(charge, after);
        }
        Some(refunded)
    }
}

/// Whether a bucket was charged again after a reservation.
fn is_charged_since(bucket: &CounterValue, reservation: &Reservation) -> bool {
    bucket.words.0[0] > reservation.charged_at.0
}
