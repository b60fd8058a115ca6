//! Drops what has expired, a bounded amount with each batch.

use std::sync::Arc;

use super::StateMachine;
use crate::keys::KeyEntry;
use crate::policy::Algorithm;
use crate::state::ReplicatedState;
use crate::tables::algorithm::calendar_window;

/// Each batch checks this many counters for expiry, whatever it contains.
const SWEEP_BATCH: u64 = 256;
/// It checks this many more for each counter that it creates. So there are at most about an eighth as many expired
/// counters as live ones.
const SWEEP_CREATED: u64 = 8;
/// An empty batch checks this many instead of [`SWEEP_BATCH`], because the node has nothing else to do.
const SWEEP_TICK: u64 = 4096;
/// After a counter did not fit, the sweep is faster by this many counters for each batch, until it has visited every
/// counter once.
const SWEEP_FAST: u64 = 16_384;

impl StateMachine {
    /// Drops expired counters and staged sets. `tick` is whether the batch was empty, and `created` the number of
    /// counters that it created.
    pub(super) fn sweep(&mut self, tick: bool, created: u64) {
        let state = &mut self.state;
        if tick && !state.staging.is_empty() {
            Arc::make_mut(&mut state.staging).expire(state.now);
        }
        let fast_steps = state.fast_sweep_steps.min(SWEEP_FAST);
        state.fast_sweep_steps -= fast_steps;
        let steps = if tick { SWEEP_TICK } else { SWEEP_BATCH } + created.saturating_mul(SWEEP_CREATED) + fast_steps;
        let has_debts = state.level.keeps_use_beyond_burst();
        let ReplicatedState { now, date, table, overrides, counters, keyspaces, .. } = state;
        counters.sweep(*now, steps, |policy, counter| {
            let Some(algorithm) = counter.algorithm() else {
                let is_kept = !KeyEntry::from(counter.words()).has_ended(*now) && keyspaces.ids().contains(&policy);
                return is_kept.then_some(u64::MAX);
            };
            let row = table.row(policy)?;
            if algorithm == Algorithm::CalendarWindow {
                let has_expired = calendar_window::has_expired(counter.words(), row.longest_period()?, *now, date);
                return (!has_expired).then_some(u64::MAX);
            }
            let life_ns =
                row.life_ns(algorithm).saturating_mul(1 + u64::from(has_debts && row.may_be_in_debt(counter)));
            let may_live_longer = algorithm == Algorithm::TokenBucket
                && !overrides.is_empty()
                && now.0.saturating_sub(counter.words().0[0]) >= life_ns;
            Some(if may_live_longer { life_ns.max(overrides.bucket_life_ns(row)) } else { life_ns })
        });
    }
}
