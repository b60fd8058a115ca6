//! Rate limits: policies, the algorithms that count, and the replicated state machine that decides.
//!
//! This crate is pure. It does no I/O, starts no tasks, reads no clock and generates no random numbers. Time arrives
//! with every batch ([`ClusterTime`]). Applying the same batches in the same order always gives the same bytes
//! ([`StateMachine::freeze`]). The crate knows nothing of networks, consensus or Kubernetes.
//!
//! A request takes three steps: [`Rules::match_request`] finds the policies that apply and identifies the counters, a
//! [`Command`] carries these through the log, and [`StateMachine::apply`] decides.
#![expect(
    clippy::inline_always,
    reason = "a decision stalls the processor wherever it copies what a call has just written"
)]
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]
#![deny(clippy::float_arithmetic)]

// Layers: a module uses only those listed below its own line. A test checks this.
//   machine  # applies batches, the only way to change the state; writes and reads snapshots; restores
//   keys reservations
//     # counters that the caller defines; reserves, settles, renews and leases; requests with an idempotency key;
//     # reports
//   accounts
//     # adjusts and settles accounts, stores their plans, writes their events; reads periods, statements and
//     # adjustments
//   state  # everything that the log determines
//   decide  # evaluates a request, and lists the changes that it would make
//   tables
//     # counters and their algorithms, accounts and events, statements, ids of reports, policies, overrides and the
//     # matcher, reservations, queues for slots, keyspaces
//   log  # commands, outcomes, their encoding, and sessions
//   client_names locks members policy
//     # names of the bucket API; locks; current, leaving and former members; a valid policy, an override and a request
//   base  # time and date, codec, settings, feature levels, the memory share of each domain
//   bugs  # only for tests: deliberate bugs

mod accounts;
mod base;
#[cfg(feature = "testing")]
pub mod bugs;
mod client_names;
mod decide;
mod keys;
mod locks;
mod log;
mod machine;
mod members;
mod policy;
mod reservations;
mod state;
mod tables;
#[cfg(test)]
mod testing;

/// Which requests of a gateway go to a domain, and where their keys and costs come from.
pub mod binding {
    pub use crate::log::bindings::{BindingChange, BindingOutcome, BindingRefusal};
    pub use crate::policy::binding::{Binding, BindingCost, BindingKey, BindingRef, CostSource, KeySource};
    pub use crate::policy::model_usage::{Measure, ModelUsage, Tokens, Weights};
    pub use crate::tables::binding_table::{BindingLookup, BindingTable, StoredBinding};
}

pub use accounts::{
    AccountPage, AccountPosition, AdjustmentPage, Cause, Completeness, EventPage, Lost, Pending, PeriodSpan,
};
pub use base::codec::{CodecError, TooLarge};
pub use base::date::{ClusterDate, Date, SpentAt};
pub use base::level::{self as feature_level, Level};
pub use base::settings::Settings;
pub use base::time::ClusterTime;
pub use client_names::{
    CLIENT_NAME_BYTES_MAX, CLIENT_NAMES_MAX, ClientNameCommand, ClientNameId, ClientNameOutcome, ClientNames,
};
pub use compact_str::CompactString;
pub use decide::slots::SLOTS_MAX;
pub use locks::{
    Acquire, Acquired, HolderStatus, LISTED_MAX, LOCK_WAITERS_MAX, LOCKS_BYTES_MAX, LockCommand, LockEvent, LockName,
    LockOutcome, LockQuery, LockStatus, OWNER_LOCKS_MAX, OwnerStatus, PERMITS_MAX, UNCONFIRMED_NS, Wait,
};
pub use log::accounts::{
    AccountChange, AccountCommand, AccountOutcome, AccountPeriod, Adjust, AdjustRefusal, Adjustment, Booked, Event,
    EventCursor, Figures, GivenBack, PeriodTerms, TOTAL_MAX, Trace,
};
pub use log::command::{
    Attempt, AttemptKind, Batch, Charge, Command, CounterId, Lease, Part, PolicyChange, RequestKey, ReservationCommand,
    ReservationId, Reserve, Run, Sequence, SessionId,
};
pub use log::encoded::{
    EncodedBatch, EncodedCommands, EncodedPart, KEY_OPERATIONS_MAX, PartPacker, decode_outcomes, decode_part_outcome,
    encode_outcomes,
};
pub use log::keys::{ExpiryChange, ExpiryCondition, KeyCommand, KeyOperation, KeyReply, Throttled};
pub use log::nonce::{Nonce, SentNonce};
pub use log::other_calendars::OtherCalendars;
pub use log::outcome::{
    Attempted, CountersMax, Decision, Leased, LimitLabel, LimitState, Outcome, OverflowRole, PlanForgotten,
    PolicyConflict, PolicyOutcome, Repeated, ReservationOutcome, Settled, SettledCosts, Total,
};
pub use log::overrides::{OverrideChange, OverrideOutcome, OverrideRefusal};
pub use log::part_outcome::{EncodedOutcomes, PartOutcome};
pub use log::resolved::Resolved;
pub use log::spending::{AccountKeys, ChargeTerms, ClientValues, Spending};
pub use log::{encoded, sessions};
pub use machine::StateMachine;
pub use machine::accounts::{AccountMemory, ReportIdMemory};
pub use machine::long_work::LongWork;
pub use machine::restore::{PAUSE_MIN_NS, Restore};
pub use machine::restored_holders::{DATE_ERROR_NS, age_ns};
pub use machine::snapshot::{Decoder, Frozen, SnapshotError};
pub use members::{DecommissionOutcome, Members};
pub use policy::accounts::{AccountOptions, Overflow};
pub use policy::addresses::{AddressKey, ClientAddress, Network};
pub use policy::calendar::{Bounds, Calendar, Period};
pub use policy::conditions::{KeyValue, outranks};
pub use policy::costs::Costs;
pub use policy::long_value;
pub use policy::path_template::{PATH_BYTES_MAX, PathTemplate, TemplateError};
pub use policy::quota_override::{LimitValues, Misfit, Overridden, OverrideId, QuotaOverride};
pub use policy::request::{Descriptor, GivenLimit, Request, WholePaths};
pub use policy::staging::{SetId, StagedOutcome, StagingCommand};
pub use policy::{
    Algorithm, Consistency, Enforcement, KeyMatch, Limit, OnExpiry, OnUnavailable, Overdraft, Override, Owner, Policy,
    PolicyId, PolicyName, PolicyOptions, ValueMatch,
};
pub use policy::{calendar, leases};
pub use smallvec::SmallVec;
pub use tables::accounts::{EVENTS_BYTES_MAX, NAMESPACE_EVENTS_BYTES_MAX};
pub use tables::keyspaces::Keyspace;
pub use tables::matcher::{AppliedOverride, Matched, Miss, Rules};
pub use tables::override_table::{Digest, OverrideFilter, OverrideTable, StoredOverride};
pub use tables::reservation_table::{LiveReservation, RESERVATIONS_BYTES_MAX};
