//! Writes decisions and resets to the counters.

use std::sync::Arc;

use super::Ledger;
use crate::accounts::{follow_up, write_denial};
use crate::base::key_positions::KeyPositions;
use crate::base::time::ClusterTime;
use crate::decide::{AccountTarget, Decided, Purpose, applied};
use crate::log::command::{Charge, CounterId, Reserve};
use crate::log::outcome::{Decision, Outcome, Total};
use crate::policy::{Algorithm, Limit};
use crate::tables::accounts::Account;
use crate::tables::algorithm::{self, calendar_window};
use crate::tables::reservation_table::{Reservation, ReservedCharge, ReservedSpending, Summary, legacy};
use crate::tables::variants::Variants;

/// How many different times reservations in one window are counted under.
const KEPT_SLICES: u64 = 32;
/// For how long after the end of an account's period a reservation in it can be kept in force: 24 h.
const RENEWABLE_SECONDS: u64 = 24 * 3600;

impl Ledger<'_> {
    pub fn decide(&mut self, revision: u64, charges: &[Charge], decision: &mut Decision) -> Decided {
        let context = self.state.decision_context(self.state.now);
        let decided = context.decide_or_recall((revision, charges), (self.writes, self.recalled), decision);
        self.charge(charges, decided.as_ref().map(|()| &*decision).map_err(|other| &**other));
        self.announce_thresholds();
        if decision.limits.iter().any(|state| state.exceeded) && decided.is_ok() {
            self.start_blocks(charges, decision, false);
            if !decision.admitted {
                write_denial(self.state, charges, decision, false);
            }
        }
        decided
    }

    /// Writes the events of the last decision, and whatever else follows from its writes to accounts. It must follow the
    /// reservation, because what is reserved is not used.
    pub(super) fn announce_thresholds(&mut self) {
        if !self.writes.accounts.follow_ups.is_empty() {
            for (policy, id, task) in self.writes.accounts.follow_ups.drain(..) {
                follow_up(self.state, policy, id, task);
            }
        }
    }

    /// Writes what a decision charges.
    pub(super) fn charge(&mut self, charges: &[Charge], outcome: Result<&Decision, &Outcome>) {
        let state = &mut *self.state;
        self.writes.take(&mut state.counters);
        state.register.opened += u64::from(std::mem::take(&mut self.writes.accounts.has_new));
        if matches!(outcome, Err(Outcome::CountersFull(_))) || self.writes.squeezed {
            state.fast_sweep_steps = state.counters.round_steps();
        }
        if outcome.is_ok_and(|decision| decision.admitted) {
            let refunded = charges.iter().filter(|charge| charge.hits < 0).flat_map(|charge| &charge.counters);
            refunded.for_each(|counter| state.reservations.forget_leases(*counter));
        }
    }

    /// Ends the blocks of a request and resets its counters, except for what reservations keep of them. Accounts are skipped; the outcome then has
    /// the state of all limits, and says which these are.
    pub fn reset(&mut self, revision: u64, charges: &[Charge]) -> Outcome {
        let table = Arc::clone(&self.state.table);
        let context = self.state.decision_context(self.state.now);
        if let Some(outcome) = context.outdated(revision, charges) {
            return outcome;
        }
        if context.recall(charges.iter(), self.recalled) {
            return Outcome::Recalled(Decision::default());
        }
        let mut has_skipped = false;
        for (charge, row) in charges.iter().filter_map(|charge| Some((charge, table.row(charge.policy)?))) {
            let unlimited = Charge { given: None, ..charge.clone() };
            let limits = self.state.decision_context(self.state.now).limits_of(row, &unlimited);
            let limits: Vec<_> = limits.map(|(limit, id)| (limit.into_owned(), id)).collect();
            for (limit, id) in limits {
                let context = self.state.decision_context(self.state.now);
                if context.open_account(AccountTarget { row, charge, limit: &limit, id }, Purpose::Ask).is_some() {
                    has_skipped = true;
                    continue;
                }
                self.state.reservations.forget_leases(id);
                self.state.counters.remove(id.of_block(), charge.policy);
                self.reset_counter(id, charge, &limit);
                for view in &*self.state.decision_context(self.state.now).views(row, &limit) {
                    self.reset_counter(id.of_view(view), charge, view);
                }
            }
        }
        if !has_skipped {
            return Outcome::Reset;
        }
        let mut limits = self.state.decision_context(self.state.now).states(charges);
        for state in &mut limits {
            if let Total::OfAccount { is_skipped, .. } = &mut state.total {
                *is_skipped = true;
            }
        }
        Outcome::Decided(Decision { admitted: true, limits })
    }

    fn reset_counter(&mut self, id: CounterId, charge: &Charge, limit: &Limit) {
        let now = self.state.now;
        let policy = charge.policy;
        let algorithm = limit.algorithm;
        if self.change_variants((id, policy), limit, &applied(charge, limit), Variants::reset).is_some() {
            return;
        }
        let label = self.state.decision_context(now).label(limit);
        let stored = self.state.counters.get(id, policy);
        let window = self.state.decision_context(now).open_window(charge, limit, stored.as_ref());
        let (value, limit) = window.as_ref().map_or((&stored, limit), |window| (&window.counter, &window.limit));
        let Some(value) = value else { return self.state.counters.remove(id, policy) };
        let rest = match self.state.decision_context(now).kept((id, policy), algorithm::counts_since(value, now, limit))
        {
            0 => return self.state.counters.remove(id, policy),
            kept if self.state.level.refunds_keep_reserved_hits() => algorithm::reset(value, now, limit, kept),
            kept => algorithm::legacy::refund(value, now, limit, u64::MAX, kept),
        };
        let rest = window.map(|window| window.stored(&rest)).unwrap_or(rest);
        self.state.counters.put_labelled(id, policy, (algorithm, label), rest);
    }

    /// The counters that the present writes charge, each once. Also those that get 0, which a settlement may raise.
    pub(super) fn reserved_charges(&self, charges: &[Charge], reserve: Reserve) -> Vec<ReservedCharge> {
        let context = self.state.decision_context(self.state.now);
        let mut positions = KeyPositions::default();
        let mut reserved = Vec::<ReservedCharge>::new();
        for (charge, row) in charges.iter().filter_map(|charge| Some((charge, self.state.table.row(charge.policy)?))) {
            for (at, (limit, id)) in context.limits_of(row, charge).enumerate() {
                // The reservation lies whole in the allowance.
                if row.policy.overflow_at(at).is_some_and(|overflow| overflow.is_credit(at)) {
                    continue;
                }
                let amount = charge.amount(&limit, at).unsigned_abs();
                let account = self
                    .writes
                    .charged(id)
                    .and_then(|value| Account::read(id, value, &row.books, context.account_clock()))
                    .map(|(account, _)| account);
                let period = account.as_ref().map(Account::newest_id);
                if period.is_some() && charge.repeats_cost(&limit) {
                    continue;
                }
                let is_open = amount == 0
                    && self.state.level.has_accounts()
                    && (period.is_some() || !self.writes.dropped.contains(&charge.policy));
                let cost = limit.unit.clone().map(|unit| (unit, amount));
                let spending =
                    (cost.is_some() || period.is_some()).then(|| Arc::new(ReservedSpending { cost, period }));
                let views = context.views(row, &limit);
                let views = views.iter().map(|view| (view, id.of_view(view), ReservedCharge::VIEW));
                for (limit, counter, overridden) in
                    std::iter::once((&*limit, id, charge.resolved.overridden)).chain(views)
                {
                    let Some(added) = self.writes.added(counter).or(is_open.then_some(0)) else { continue };
                    if let Some(known) = reserved.get_mut(positions.get_or_insert(counter)) {
                        known.times += 1;
                        continue;
                    }
                    let end = limit.calendar.as_ref().and_then(|_| match self.writes.charged(counter) {
                        _ if let Some(account) = &account => Some(account.newest().end()),
                        Some(value) => Some(calendar_window::end_of(value)),
                        None => context
                            .open_window(charge, limit, context.counters.get(counter, charge.policy).as_ref())
                            .map(|it| it.end_word()),
                    });
                    reserved.push(ReservedCharge {
                        policy: charge.policy,
                        counting: row.counting,
                        overridden,
                        limit: limit.name.as_str().into(),
                        algorithm: limit.algorithm,
                        window_ns: end.unwrap_or(limit.window_ns),
                        capacity: algorithm::capacity(limit),
                        rate: limit.limit,
                        revision: self.state.table.revision(),
                        counter,
                        hits: added,
                        times: 1,
                        used_before: account.as_ref().map_or(0, |account| account.newest().stint().into()),
                        kept_at: self.kept_at(limit, added, reserve.ttl_ns),
                        on_expiry: row.policy.options.on_expiry,
                        spending: spending.clone(),
                    });
                }
            }
        }
        for charge in &mut reserved {
            charge.hits /= u64::from(charge.times);
            charge.used_before = self.window_age_ns(charge).unwrap_or(charge.used_before);
        }
        reserved
    }

    /// See [`ReservedCharge::kept_at`].
    fn kept_at(&self, limit: &Limit, hits: u64, ttl_ns: u64) -> ClusterTime {
        let now = self.state.now;
        let at = match limit.algorithm {
            Algorithm::Concurrency if self.state.level.has_reservation_summaries() => return ClusterTime::NEVER,
            Algorithm::Concurrency => return legacy::slots_free_at(now, now.after(ttl_ns)),
            // More than the burst takes longer to refill than other charges count.
            Algorithm::TokenBucket if hits > limit.burst && self.state.level.keeps_use_beyond_burst() => {
                now.after(algorithm::life_ns(limit))
            }
            _ => now,
        };
        ClusterTime(at.0.checked_next_multiple_of((limit.window_ns / KEPT_SLICES).max(1)).unwrap_or(u64::MAX))
    }

    /// A reservation that begins now, and that a renewal extends by at most `timeout_ns`.
    pub(super) fn reservation(
        &self,
        charges: Vec<ReservedCharge>,
        hits: i64,
        ttl_ns: u64,
        timeout_ns: u64,
    ) -> Reservation {
        let now = self.state.now;
        let summary = self
            .state
            .level
            .has_reservation_summaries()
            .then(|| Summary::of(&charges, hits.unsigned_abs(), now, timeout_ns));
        #[cfg(feature = "testing")]
        let summary = summary.map(|summary| match summary.slots_ns {
            Some(_) if crate::bugs::SLOTS_FREED_EARLY.get() => Summary { slots_ns: Some(ttl_ns / 2), ..summary },
            _ => summary,
        });
        let of_periods = charges.iter().filter(|it| it.period().is_some() && it.algorithm == Algorithm::CalendarWindow);
        let first_end = of_periods.map(|charge| calendar_window::end_seconds(charge.window_ns)).min();
        let deadline = first_end.map(|end| self.state.account_clock().time_of(end + RENEWABLE_SECONDS));
        let end = now.after(ttl_ns);
        let charges = charges.into();
        Reservation {
            end,
            charged_at: now,
            charges,
            ending: None,
            request: None,
            owner: None,
            is_lease: false,
            summary,
            deadline,
        }
    }
}
