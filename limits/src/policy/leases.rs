//! Quota that a node gets in advance, for policies with `consistency: Leased`.
//!
//! A lease charges hits for one node. The node then admits requests from it without the log, and returns what it did not
//! use. Every hit was charged before it is used, so no failure can admit more than the limit.
//!
//! A hit is used up to [`lease_ns`] after it was charged. So that no span of time sees more than the limit either, these
//! policies count more strictly by that time.

use crate::policy::{Algorithm, Limit};

// All nodes must count alike, so a change of these numbers needs a feature level.

/// The longest time for which a node may use a lease: 1 s.
pub const LEASE_NS_MAX: u64 = 1_000_000_000;
/// A lease of less time would cost more than it saves.
pub(crate) const LEASE_NS_MIN: u64 = 50_000_000;
/// Windows that have no fixed end count at most this part longer.
const WINDOW_PART: u64 = 20;

/// How long a node may use hits of this limit after they were charged. `None` if the cluster must decide every request.
pub fn lease_ns(limit: &Limit) -> Option<u64> {
    let longest = match limit.algorithm {
        // Its leases end with the window.
        Algorithm::FixedWindow | Algorithm::CalendarWindow => limit.window_ns,
        Algorithm::SlidingWindow | Algorithm::TokenBucket => limit.window_ns / WINDOW_PART,
        Algorithm::Concurrency | Algorithm::Balance => 0,
    };
    let ns = longest.min(LEASE_NS_MAX);
    let is_large_enough = limit.algorithm != Algorithm::TokenBucket || refilled(limit, ns) <= limit.burst / 2;
    (ns >= LEASE_NS_MIN && is_large_enough).then_some(ns)
}

/// The hits that refill in a bucket within this time, rounded up.
fn refilled(limit: &Limit, ns: u64) -> u64 {
    let hits = (u128::from(limit.limit) * u128::from(ns)).div_ceil(u128::from(limit.window_ns.max(1)));
    u64::try_from(hits).unwrap_or(u64::MAX)
}

/// A limit as a policy with leases counts it. In a sliding window each hit counts longer by the time of a lease, because
/// it may have been used that much later. A bucket is smaller by what refills in this time: it would otherwise admit
/// these hits in addition to a full bucket that was charged before.
pub fn counted(limit: &Limit) -> Limit {
    #[cfg(feature = "testing")]
    if crate::bugs::LEASES_NOT_COUNTED.get() {
        return limit.clone();
    }
    let mut counted = limit.clone();
    if let Some(ns) = lease_ns(limit) {
        match limit.algorithm {
            Algorithm::SlidingWindow => counted.window_ns += ns,
            #[cfg(feature = "testing")]
            Algorithm::TokenBucket if crate::bugs::REFILL_NOT_COUNTED.get() => {}
            Algorithm::TokenBucket => counted.burst -= refilled(limit, ns),
            Algorithm::FixedWindow | Algorithm::CalendarWindow | Algorithm::Concurrency | Algorithm::Balance => {}
        }
    }
    counted
}
