//! Requests that wait at this node: for a lock, for slots, or until a limit has refilled.
//!
//! A request for slots has a place in a replicated queue, and the state notifies its node when they are free. A request
//! for a rate limit queues only on its own node (`turns`). Both then repeat their attempt (`decide/waiting.rs`).

mod turns;
mod waiters;
mod waiting_client;

pub use turns::{Queue, QueuePosition, Turns};
pub use waiters::Waiters;
pub use waiting_client::{Awaited, WaitingClient, keep_waiting, submit};
