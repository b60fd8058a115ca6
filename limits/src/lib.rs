//! Rate limits: policies, the algorithms that count, and the replicated state machine that decides.
//!
//! This crate is pure. It does no I/O, starts no tasks, reads no clock and generates no random numbers. Time arrives
//! with every batch ([`ClusterTime`]). Applying the same batches in the same order always gives the same bytes
//! ([`StateMachine::freeze`]). The crate knows nothing of networks, consensus or Kubernetes.
//!
//! A request takes three steps: [`Rules::match_request`] finds the policies that apply and identifies the counters, a
//! [`Command`] carries these through the log, and [`StateMachine::apply`] decides.

#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]
#![deny(clippy::float_arithmetic)]

mod algorithm;
mod attempt;
#[cfg(feature = "testing")]
pub mod bugs;
mod client_names;
mod codec;
mod command;
mod condition_index;
mod counters;
mod decide;
mod domain_memory;
pub mod encoded;
pub mod feature_level;
mod holds;
mod key_positions;
pub mod leases;
mod leasing;
mod locks;
mod machine;
mod matcher;
mod members;
mod outcome;
mod policy;
mod policy_table;
mod recall;
mod request;
mod reservation;
pub mod sessions;
mod settings;
mod slot_queues;
mod slots;
mod small_vec;
mod snapshot;
mod staging;
mod state;
mod step_count;
#[cfg(test)]
mod testing;
mod time;

pub use client_names::{
    CLIENT_NAME_BYTES_MAX, CLIENT_NAMES_MAX, ClientNameCommand, ClientNameId, ClientNameOutcome, ClientNames,
};
pub use codec::{CodecError, TooLarge};
pub use command::{
    Attempt, Batch, Charge, Command, CounterId, HoldCommand, HoldId, Lease, Part, PolicyChange, RequestKey, Reserve,
    Run, Sequence, SessionId,
};
pub use encoded::{EncodedBatch, EncodedCommands, EncodedPart, PartPacker, decode_outcomes, encode_outcomes};
pub use holds::{HOLDS_BYTES_MAX, LiveHold};
pub use locks::{
    Acquire, Acquired, HolderStatus, LISTED_MAX, LOCK_WAITERS_MAX, LOCKS_BYTES_MAX, LockCommand, LockEvent, LockName,
    LockOutcome, LockQuery, LockStatus, OWNER_LOCKS_MAX, OwnerStatus, PERMITS_MAX, UNCONFIRMED_NS, Wait,
};
pub use machine::StateMachine;
pub use matcher::{Matched, Miss, Rules};
pub use members::{DecommissionOutcome, Members};
pub use outcome::{
    Attempted, Decision, HoldOutcome, Leased, LimitState, Outcome, PartOutcome, PolicyConflict, PolicyOutcome, Settled,
};
pub use policy::{
    Algorithm, Consistency, Enforcement, KeyMatch, Limit, OnExpiry, OnUnavailable, Overdraft, Override, Owner, Policy,
    PolicyId, PolicyName, PolicyOptions, ValueMatch,
};
pub use request::{Descriptor, GivenLimit, Request};
pub use settings::Settings;
pub use slots::SLOTS_MAX;
pub use smallvec::SmallVec;
pub use snapshot::{Decoder, Frozen, SnapshotError};
pub use staging::{SetId, StagedOutcome, StagingCommand};
pub use time::ClusterTime;
