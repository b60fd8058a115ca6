//! Drops what has expired, a bounded amount with each batch.

use std::sync::Arc;

use super::StateMachine;
use crate::accounts::kept_adjustment;
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::keys::{KeyClock, KeyEntry};
use crate::log::command::CounterId;
use crate::policy::Algorithm;
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountClock, StoredAdjustment};
use crate::tables::algorithm::calendar_window;
use crate::tables::counters::{Counter, CounterKind};
use crate::tables::override_table::OverrideTable;
use crate::tables::policy_table::PolicyRow;
use crate::tables::{blocks, variants};

/// Each batch checks this many counters for expiry, whatever it contains.
pub(super) const SWEEP_BATCH: u64 = 256;
/// It checks this many more for each counter that it creates. So there are at most about an eighth as many expired
/// counters as live ones.
const SWEEP_CREATED: u64 = 8;
/// An empty batch checks this many instead of [`SWEEP_BATCH`], because the node has nothing else to do.
const SWEEP_TICK: u64 = 4096;
/// After a counter did not fit, the sweep is faster by this many counters for each batch, until it has visited every
/// counter once.
const SWEEP_FAST: u64 = 16_384;
/// An old adjustment stays while its account lists its period. Reading that account is slow, so a batch that is not empty does so
/// for only one in this many.
const OLD_ADJUSTMENT_TURNS: u64 = 16;

impl StateMachine {
    /// Drops expired counters, staged sets, withdrawals and ids of reports. `tick` is whether the batch was empty, and `created`
    /// the number of counters that it created. Nodes pass [`SWEEP_BATCH`] as `batch_steps`.
    pub(super) fn sweep(&mut self, tick: bool, created: u64, batch_steps: u64) {
        if tick && self.state.level.has_statements() {
            self.drop_empty_books();
        }
        let state = &mut self.state;
        state.withdrawals.sweep(state.now);
        if !state.report_ids.is_empty() {
            state.report_ids.sweep(state.now, state.account_clock().today.seconds(), state.free_counters());
        }
        if tick && !state.staging.is_empty() {
            Arc::make_mut(&mut state.staging).expire(state.now);
        }
        let fast_steps = state.fast_sweep_steps.min(SWEEP_FAST);
        state.fast_sweep_steps -= fast_steps;
        let steps = if tick { SWEEP_TICK } else { batch_steps } + created.saturating_mul(SWEEP_CREATED) + fast_steps;
        let ReplicatedState { now, level, date, table, overrides, counters, keyspaces, register, reservations, .. } =
            state;
        let today = date.estimate(*now).unwrap_or_default();
        let peaks = &register.peaks;
        let open = &reservations.charges.open;
        let account_clock = AccountClock { now: *now, level: *level, today, peaks, open };
        // Most counters belong to the same policy as the one before.
        let mut last = None;
        let clock = KeyClock::new(*now, date);
        let mut old_adjustments = Vec::new();
        counters.sweep(steps, |shard, counter| {
            if counter.kind() == CounterKind::Key {
                return KeyEntry::from(counter.words()).has_ended(clock)
                    || !keyspaces.ids().contains(&counter.policy());
            }
            if last.is_none_or(|(policy, _)| policy != counter.policy()) {
                last = Some((counter.policy(), table.row(counter.policy())));
            }
            let Some((_, Some(row))) = last else { return true };
            let window_has_expired = || {
                let is_own = |limit: &_| counter.label().may_be_of(limit, None);
                let varies = |limit: &_| overrides.varies_calendar(row, limit);
                calendar_window::has_expired(counter.words(), &row.policy.limits, is_own, varies, (*now, date, *level))
            };
            match counter.algorithm() {
                Some(Algorithm::CalendarWindow) => window_has_expired(),
                None if counter.kind() == CounterKind::Adjustment => {
                    let is_old = StoredAdjustment::is_old(counter.words(), *now);
                    let stays_with_period = StoredAdjustment::stays_with_period(counter.words());
                    if is_old && stays_with_period && (tick || has_turn(counter.id, *now)) {
                        old_adjustments.push((counter.policy(), counter.id));
                    }
                    is_old && !stays_with_period
                }
                None if counter.kind() == CounterKind::Block => blocks::has_ended(counter.words(), *now),
                // Without its book an account is a calendar window again.
                None if counter.kind() == CounterKind::Account => {
                    !Account::surely_stays(counter.words(), &row.books, account_clock)
                        && Account::read(counter.id, &shard.value(counter), &row.books, account_clock).is_none()
                        && window_has_expired()
                        && !Account::is_corrupt(&shard.value(counter))
                }
                Some(algorithm) if !level.has_variants() => {
                    has_outlived_policy((counter, algorithm), (row, overrides), *now, *level)
                }
                _ => variants::has_expired(shard, counter, row, *now),
            }
        });
        for (policy, entry) in old_adjustments {
            if kept_adjustment(state, policy, entry).is_none() {
                state.counters.remove(entry, policy);
            }
        }
    }
}

/// See [`OLD_ADJUSTMENT_TURNS`]. The turn passes on with each second.
fn has_turn(entry: CounterId, now: ClusterTime) -> bool {
    (u64::from(entry.0[15]) + now.since(ClusterTime(0)).as_secs()).is_multiple_of(OLD_ADJUSTMENT_TURNS)
}

/// The rule without [`Level::has_variants`]: a counter lives as long as by the slowest of its policy's limits and overrides.
fn has_outlived_policy(
    (counter, algorithm): (&Counter, Algorithm),
    (row, overrides): (&PolicyRow, &OverrideTable),
    now: ClusterTime,
    level: Level,
) -> bool {
    let is_in_debt = level.keeps_use_beyond_burst() && row.may_be_in_debt(counter);
    let life_ns = row.life_ns(algorithm).saturating_mul(1 + u64::from(is_in_debt));
    let age_ns = now.0.saturating_sub(counter.words().0[0]);
    age_ns >= if counter.has_bins() { life_ns / 2 } else { life_ns }
        && (algorithm != Algorithm::TokenBucket || overrides.is_empty() || age_ns >= overrides.bucket_life_ns(row))
}
