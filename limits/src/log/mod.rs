//! The content of the log and its results: commands, outcomes, their encoding, and the sessions that make a part count once.

pub mod accounts;
pub mod bindings;
mod charge;
pub mod command;
mod counter_id;
pub mod decoding;
pub mod encoded;
pub mod keys;
pub mod nonce;
pub mod other_calendars;
pub mod outcome;
pub mod overrides;
pub mod part_outcome;
pub mod resolved;
pub mod sessions;
pub mod spending;
