//! Reservations, leases and requests with an idempotency key, as operations on the state.

pub mod attempt;
mod leasing;
mod settlement;
