//! Compares two limits that count the same requests.

use quorate_limits::{Algorithm, Limit, Period};

use crate::duration::Duration;

const HOUR_NS: u64 = 3600 * 1_000_000_000;

/// Whether `tight` denies before `wide` is used up, whenever the hits arrive. With `same_requests`, `tight` counts no
/// other hits than `wide`, so equal fixed windows start together.
pub(super) fn is_tighter(tight: &Limit, wide: &Limit, same_requests: bool) -> bool {
    // Use can pass a soft limit, and grants raise a balance.
    let is_bound = |limit: &Limit| !limit.soft && limit.algorithm != Algorithm::Balance;
    if tight.unit != wide.unit || !is_bound(tight) || !is_bound(wide) {
        return false;
    }
    let same_windows = tight.algorithm == wide.algorithm
        && tight.window_ns == wide.window_ns
        && tight.calendar == wide.calendar
        && (same_requests || wide.calendar.is_some());
    let most = match (tight.algorithm, wide.algorithm) {
        (Algorithm::Concurrency, Algorithm::Concurrency) => tight.limit.into(),
        (Algorithm::Concurrency, _) | (_, Algorithm::Concurrency) => return false,
        (_, Algorithm::TokenBucket) if is_faster(tight, wide) => return false,
        // A bucket that refills at least as fast only has to absorb the largest burst.
        (Algorithm::TokenBucket, Algorithm::TokenBucket) => tight.burst.into(),
        (_, Algorithm::TokenBucket) => admitted_within(tight, 1),
        _ if same_windows => tight.limit.into(),
        _ => admitted_within(tight, longest_window_ns(wide)),
    };
    most < u128::from(wide.capacity())
}

fn is_faster(one: &Limit, other: &Limit) -> bool {
    // February is shorter than the nominal month.
    let is_monthly = one.calendar.as_ref().is_some_and(|calendar| calendar.period == Period::Month);
    let window_ns = if is_monthly { 28 * 24 * HOUR_NS } else { one.window_ns };
    u128::from(one.limit) * u128::from(other.window_ns) > u128::from(other.limit) * u128::from(window_ns)
}

/// An upper bound of the hits that a limit admits in any span of this length.
fn admitted_within(limit: &Limit, span_ns: u64) -> u128 {
    let hits = u128::from(limit.limit);
    let span = u128::from(span_ns);
    let window = u128::from(limit.window_ns.max(1));
    match limit.algorithm {
        Algorithm::TokenBucket => u128::from(limit.burst) + (hits * span).div_ceil(window),
        Algorithm::SlidingWindow => hits * span.div_ceil(window),
        // The span may begin at the end of a window.
        Algorithm::FixedWindow => hits * (span.div_ceil(window) + 1),
        // Some periods are also shorter than their nominal length.
        Algorithm::CalendarWindow => hits * (span.div_ceil(window) + 2),
        Algorithm::Concurrency | Algorithm::Balance => u128::MAX,
    }
}

/// Months and years may have a day more than their nominal length, and daylight saving adds up to two hours.
fn longest_window_ns(limit: &Limit) -> u64 {
    limit.window_ns
        + match limit.calendar.as_ref().map(|calendar| calendar.period) {
            None | Some(Period::Minute) => 0,
            Some(Period::Hour | Period::Day | Period::Week) => 2 * HOUR_NS,
            Some(Period::Month | Period::Year) => 26 * HOUR_NS,
        }
}

pub(super) fn describe(limit: &Limit) -> String {
    let hits = limit.limit;
    let window = Duration::from_nanos(limit.window_ns).unwrap_or(Duration::MAX);
    let hits = limit.unit.as_ref().map_or_else(|| hits.to_string(), |unit| format!("{hits} {unit}"));
    match (&limit.calendar, limit.algorithm) {
        (Some(calendar), _) => format!("{hits} per {}", format!("{:?}", calendar.period).to_lowercase()),
        (None, Algorithm::Concurrency) => format!("{hits} slots"),
        (None, Algorithm::TokenBucket) => format!("{hits} per {window} with a burst of {}", limit.burst),
        (None, _) => format!("{hits} per {window}"),
    }
}
