//! Every change of counters and reservations: decisions, resets, reservations, leases and requests with an idempotency key.
//!
//! `attempt` returns the stored answer if the request's `id` is known. Otherwise it decides, charges, and records in
//! the `ReservationTable` what it added to each counter. `lifetime` renews a reservation without touching a counter.
//! `settlement` refunds or charges the difference. If nobody settles, the leader writes an entry at the expiry.
//! `reporting` is `attempt` for a report, whose `id` an account remembers for much longer.
//! `delayed` refuses the copies of a request that arrive too late.

mod attempt;
mod blocking;
mod charging;
mod delayed;
mod leasing;
mod legacy;
mod lifetime;
mod reporting;
mod settlement;
#[cfg(test)]
pub mod tests;
mod variants;

use crate::decide::Writes;
use crate::log::command::CounterId;
use crate::log::outcome::ReservationOutcome;
use crate::state::ReplicatedState;
use crate::tables::reservation_table::{self, RESERVATIONS_BYTES_MAX};

/// The state while a command changes it.
pub(crate) struct Ledger<'a> {
    pub state: &'a mut ReplicatedState,
    /// Empty between decisions, and kept only to reuse its memory.
    pub writes: &'a mut Writes,
    /// The counters whose leases must be returned, because a request waits for them.
    pub recalled: &'a mut Vec<CounterId>,
}

impl Ledger<'_> {
    /// The refusal of a record with this id for which there is no memory. What `uses_quota` may take all of it, anything else
    /// only half: no client can fill it for the others without using its own quota.
    fn full(&self, id: u128, uses_quota: bool) -> Option<ReservationOutcome> {
        let bytes_max = if self.state.level.has_larger_reservation_memory() {
            RESERVATIONS_BYTES_MAX
        } else {
            reservation_table::legacy::BYTES_MAX
        };
        self.state.reservations.full(id, if uses_quota { bytes_max } else { bytes_max / 2 })
    }
}
