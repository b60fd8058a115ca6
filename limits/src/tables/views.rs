//! Only for logs of feature level 3; [variants](super::variants) replace views.
//!
//! The *views* of a limit: the different [terms](Limit::terms) that it has with and without overrides.
//!
//! A charge removes from a counter what no longer counts by the request's own view. If another view reads the same
//! counter, that could be hits that still count there. So where one client can come with several views, each view that it
//! uses has a counter of its own next to the shared one, and a request must fit into both.
//!
//! The views of `QuotaOverride`s are too many to list. Their counters get only the hits of their own requests.

use super::algorithm::{self, CounterValue};
use crate::base::time::ClusterTime;
use crate::policy::{Algorithm, Limit, Policy};

/// One limit of a policy, without an override and then with each.
pub type Variants<'a> = Vec<&'a Limit>;

/// Whether an inline override may apply to only some requests of a counter. One that depends only on what the policy counts by
/// applies to all of them, or to none.
pub fn splits_counters(policy: &Policy) -> bool {
    policy.overrides.iter().flat_map(|over| &over.matches).any(|condition| !policy.counts_each_value(&condition.key))
}

/// The distinct views of a limit if it has several; otherwise none.
pub fn distinct(variants: &Variants<'_>) -> Vec<Limit> {
    let mut views = variants.clone();
    // Of equal terms the smallest limit stays, because a sliding window is only as precise as its limit asks for.
    views.sort_by_key(|view| (view.terms(), view.limit));
    views.dedup_by_key(|view| view.terms());
    let has_several = views.len() > 1 && views[0].algorithm != Algorithm::Concurrency;
    if has_several { views.into_iter().cloned().collect() } else { Vec::new() }
}

pub fn are_alike(variants: &Variants<'_>) -> bool {
    variants.windows(2).all(|pair| pair[0].terms() == pair[1].terms())
}

/// A limit by which a hit counts at least as long as by any of these.
pub fn slowest(variants: &Variants<'_>) -> Option<Limit> {
    let burst = variants.iter().map(|limit| limit.burst).max()?;
    let slowest = variants.iter().copied().reduce(|one, other| {
        let is_bucket = one.algorithm == Algorithm::TokenBucket;
        if (is_bucket && other.is_slower_than(one)) || (!is_bucket && other.window_ns > one.window_ns) {
            other
        } else {
            one
        }
    })?;
    Some(Limit { burst, ..slowest.clone() })
}

/// Charges hits to a shared counter even beyond `limit`, like [`algorithm::overdraw`]. A small bucket sees only as much use as it
/// can owe. If more is stored, writing its result would erase that, so the largest of the `views` takes the hits instead.
pub fn overdraw(
    counter: Option<&CounterValue>,
    now: ClusterTime,
    (limit, views): (&Limit, &[Limit]),
    hits: u64,
) -> (CounterValue, u64) {
    let hides_use = counter.is_some_and(|counter| algorithm::hides_use(counter, limit));
    let widest = views.iter().filter(|_| hides_use).max_by_key(|view| view.burst);
    let sees_more = |view: &&Limit| algorithm::used(counter, now, view) > algorithm::used(counter, now, limit);
    algorithm::overdraw(counter, now, widest.filter(sees_more).unwrap_or(limit), hits)
}

/// Whether a charge's own terms and the present ones still show how much of it counts after a change of its limit. They do
/// not if a window was shorter in between, or a bucket faster or smaller.
pub fn stays_traceable(before: &Variants<'_>, after: &Variants<'_>, has_same_overrides: bool) -> bool {
    let stays = |before: &Limit, after: &Limit| match before.algorithm {
        Algorithm::FixedWindow | Algorithm::SlidingWindow => after.window_ns >= before.window_ns,
        Algorithm::TokenBucket => !after.is_slower_than(before) && after.burst >= before.burst,
        Algorithm::Concurrency | Algorithm::CalendarWindow | Algorithm::Balance => true,
    };
    match after.first() {
        None => false,
        Some(_) if has_same_overrides => before.iter().zip(after).all(|(before, after)| stays(before, after)),
        Some(only) => are_alike(after) && before.iter().all(|before| stays(before, only)),
    }
}
