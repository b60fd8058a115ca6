//! Settlements and renewals below [`EXACT_COMBINATIONS`](crate::base::level::EXACT_COMBINATIONS). Only for replaying such
//! logs.

use crate::log::command::ReservationId;
use crate::policy::{Algorithm, Enforcement, Limit};
use crate::state::ReplicatedState;
use crate::tables::algorithm::{self, CounterValue};
use crate::tables::reservation_table::{ReservedCharge, legacy};

/// Charges nothing if it is not known which override applies.
pub fn overdraw(state: &mut ReplicatedState, charge: &ReservedCharge, hits: u64) -> Option<u64> {
    let now = state.now;
    let limit = charge.limit_in(&state.table, &state.overrides)?;
    let before =
        state.counters.get(charge.counter, charge.policy).map(|value| algorithm::legacy::viewed(&value, now, &limit));
    let used = algorithm::used(before.as_ref(), now, &limit).saturating_add(hits);
    let after = algorithm::legacy::overdraw(before.as_ref(), now, &limit, hits);
    state.counters.put(charge.counter, charge.policy, charge.algorithm, after);
    Some(used.saturating_sub(charge.capacity).min(hits))
}

/// The counter from which a refund is taken; `None` for a bucket that may have become smaller or slower since the charge.
pub fn refundable(
    state: &ReplicatedState,
    charge: &ReservedCharge,
    limit: &Limit,
    value: &CounterValue,
) -> Option<CounterValue> {
    let before = Limit { limit: charge.rate, window_ns: charge.window_ns, ..limit.clone() };
    let may_be_lowered = match state.table.row(charge.policy)?.revision.saturating_sub(charge.revision) {
        0 => false,
        1 => limit.is_slower_than(&before) || algorithm::capacity(limit) < charge.capacity,
        _ => true,
    };
    (charge.algorithm != Algorithm::TokenBucket || !may_be_lowered)
        .then(|| algorithm::legacy::viewed(value, state.now, limit))
}

/// The present `holdTimeout`s of enforced policies bound the renewal.
pub fn renew(state: &mut ReplicatedState, id: ReservationId, ttl_ns: u64) {
    if state.reservations.left_ns(id, state.now).is_none_or(|left_ns| left_ns >= ttl_ns) {
        return;
    }
    let charges = state.reservations.get(id).into_iter().flat_map(|reservation| reservation.charges.iter());
    let is_enforced = |charge: &&ReservedCharge| {
        state.table.row(charge.policy).is_none_or(|row| row.policy.enforcement == Enforcement::Enforce)
    };
    let slots = charges.filter(|charge| charge.algorithm == Algorithm::Concurrency).filter(is_enforced);
    let timeouts = slots.map(|charge| {
        charge.limit_in(&state.table, &state.overrides).map_or(charge.window_ns, |limit| limit.window_ns)
    });
    let end = state.now.after(timeouts.fold(ttl_ns, u64::min));
    legacy::renew(&mut state.reservations, id, end, state.now);
}
