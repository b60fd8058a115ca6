//! Brings commands to the leader and their outcomes back: the [`Outbox`] collects them into parts, and the [`Courier`]
//! numbers each part within a session and sends it until it is answered.

mod courier;
mod outbox;
mod session;
mod unexpected;

pub use courier::Courier;
pub use outbox::{Outbox, Outcomes, Purpose};
