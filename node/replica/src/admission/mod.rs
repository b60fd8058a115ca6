//! Turns requests into decisions.
//!
//! A node collects the commands of its requests into parts, sends them to the leader (which may be itself)
//! and returns the outcomes. The leader packs parts into log entries. A part without an answer is sent again under the
//! same sequence number, so it counts once. This module does not know HTTP or gRPC.

mod accounts;
mod bindings;
mod buckets;
mod decide;
mod keys;
mod known_denials;
mod leases;
mod limiter;
mod locks;
mod outage;
mod override_change;
mod pipeline;
mod policy_change;
mod set_change;
mod time_slice;
mod usage;
mod verdict;
mod wait;

use std::time::Duration;

pub use decide::{
    AdjustRequest, AttemptOptions, AttemptResult, AttemptVerdict, CombinedCheck, LimitName, PolicySelector,
    ReportVerdict, Reservation, ResetLimits, ResetRefusal,
};
pub use limiter::Limiter;
pub use pipeline::Courier;
pub use set_change::SetRefusal;
pub use time_slice::TimeSlice;
pub use verdict::{Consistency, LimitReport, Unavailable, UnavailableReason, Verdict};

/// The maximum size of the commands of one request, or of one batch of requests, in bytes: 1 MiB, about 60,000
/// counters. A log entry holds four times as much, but this limits how long one request delays all others, and how long
/// its answer is.
pub const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The maximum number of large parts of one node that are in flight: one travels while the other is applied.
pub const LARGE_PARTS_IN_FLIGHT_MAX: usize = 2;

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}
