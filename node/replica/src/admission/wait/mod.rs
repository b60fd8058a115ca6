//! Requests that wait at this node: for a lock, for slots, or until a limit has refilled.

mod turns;
mod waiters;
mod waiting_client;

pub use turns::{QueuePosition, Turns};
pub use waiters::Waiters;
pub use waiting_client::{Awaited, WaitingClient, keep_waiting, submit};
