//! Reservations below [`EXACT_COMBINATIONS`](crate::base::level::EXACT_COMBINATIONS). Only for replaying such logs.
//!
//! Each slot is indexed by the time at which it becomes free, so a renewal changes every charge.

use super::ReservationTable;
use super::idempotency::IdempotencyRecord;
use super::record::{Reservation, Summary};
use crate::base::time::ClusterTime;
use crate::log::command::ReservationId;
use crate::policy::Algorithm;

pub const BYTES_MAX: u64 = 128 << 20;
const RECORD_BYTES: u64 = 260;
/// Maximum number of records that are due, and about that of counters that get hits back, in one entry.
const DUE_MAX: usize = 4096;
const REFUNDED_MAX: usize = 2048;

pub fn reservation_bytes(reservation: &Reservation) -> u64 {
    RECORD_BYTES
        + reservation.owner.as_ref().map_or(0, |owner| owner.len() as u64)
        + reservation.charges.len() as u64 * 180
}

pub fn record_bytes(record: &IdempotencyRecord) -> u64 {
    RECORD_BYTES + record.attempted.limits.len() as u64 * 32
}

/// When the slots of a reservation become free that is made or renewed now: up to a 32nd of its time after its end.
pub fn slots_free_at(now: ClusterTime, end: ClusterTime) -> ClusterTime {
    let slice = (end.0.saturating_sub(now.0) / 64).max(1).next_power_of_two();
    ClusterTime(end.0.checked_next_multiple_of(slice).unwrap_or(u64::MAX))
}

/// Lets a reservation end at this time, if that is later than before.
pub fn renew(table: &mut ReservationTable, id: ReservationId, end: ClusterTime, now: ClusterTime) {
    if table.get(id).is_some_and(|reservation| end > reservation.end) {
        table.change_charges(id, |reservation, charges| {
            reservation.end = end;
            let slots = charges.iter_mut().filter(|charge| charge.algorithm == Algorithm::Concurrency);
            slots.for_each(|charge| charge.kept_at = slots_free_at(now, end));
        });
    }
}

/// Forgets what is due. Returns the reservations whose hits must be given back, some of which may be forgotten by then.
pub fn advance(table: &mut ReservationTable, now: ClusterTime) -> Vec<ReservationId> {
    let mut refunds = Vec::new();
    let mut refunded = 0;
    for _ in 0..DUE_MAX {
        let due = table.due.get_min().copied().filter(|(due, _)| *due <= now);
        let expiry =
            table.expiries.get_min().copied().filter(|(at, _)| *at <= now && due.is_none_or(|(due, _)| *at < due));
        match (expiry, due) {
            (Some((_, id)), _) if refunded < REFUNDED_MAX => {
                table.expiries.remove_min();
                refunded += table.get(id).map_or(0, |reservation| reservation.charges.len());
                refunds.push(id);
            }
            (None, Some((_, subject))) => _ = table.forget_subject(subject, |_| ()),
            _ => break,
        }
    }
    refunds
}

/// Converts all reservations when the cluster leaves this level. Their `holdTimeout`s count from now.
pub fn upgrade(table: &mut ReservationTable, now: ClusterTime) {
    for id in table.reservations.keys().copied().collect::<Vec<_>>() {
        table.change_charges(id, |reservation, charges| {
            let slots = charges.iter_mut().filter(|charge| charge.algorithm == Algorithm::Concurrency);
            slots.for_each(|charge| charge.kept_at = ClusterTime::NEVER);
            let summary = Summary::of(charges, 0, now, u64::MAX);
            reservation.summary = Some(Summary { timeout_ns: summary.slots_ns.unwrap_or(u64::MAX), ..summary });
        });
    }
}
