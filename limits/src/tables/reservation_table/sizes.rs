//! The memory that records count for, with their entries in all indexes. A test compares it with the allocator's figures.

use super::idempotency::IdempotencyRecord;
use super::legacy;
use super::record::{Ending, Reservation, ReservedCharge};
use crate::log::outcome::LimitLabel;
use crate::policy::costs::Costs;

/// Maximum memory of all reservations and idempotency records, in bytes. Those of one domain may take half of it.
pub const RESERVATIONS_BYTES_MAX: u64 = 256 << 20;

const RECORD_BYTES: u64 = 400;
/// For each counter of a reservation, without the limit's name.
const CHARGE_BYTES: u64 = 380;
/// For each unit of a charge or of a settlement, with its name; and for a charge of an account.
const SPENDING_BYTES: u64 = 96 + Costs::UNIT_BYTES_MAX as u64;
/// For a reservation's owner, without its name.
const OWNER_BYTES: u64 = 400;

pub fn of_reservation(reservation: &Reservation) -> u64 {
    if reservation.summary.is_none() {
        return legacy::reservation_bytes(reservation);
    }
    let owner = reservation.owner.as_ref().map_or(0, |owner| OWNER_BYTES + owner.len() as u64);
    let of_charge = |charge: &ReservedCharge| {
        CHARGE_BYTES + charge.limit.len() as u64 + charge.spending.as_ref().map_or(0, |_| SPENDING_BYTES)
    };
    let units = match &reservation.ending {
        Some(Ending::SettledCosts(settled, _)) => 1 + settled.costs.len() + settled.unused.len(),
        _ => 0,
    };
    RECORD_BYTES + owner + reservation.charges.iter().map(of_charge).sum::<u64>() + units as u64 * SPENDING_BYTES
}

pub fn of_record(record: &IdempotencyRecord) -> u64 {
    match &record.labels {
        Some(labels) => RECORD_BYTES + labels.iter().map(LimitLabel::bytes).sum::<u64>(),
        None => legacy::record_bytes(record),
    }
}
