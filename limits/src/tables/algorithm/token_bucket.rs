//! A bucket of `burst` hits that refills continuously at `limit` hits per window: the generic cell rate algorithm
//! (GCRA).
//!
//! Words of the counter: the instant of its last change, the hits used then, and how much of the next hit had already
//! refilled, in units of 1/`window_ns` of a hit. The use is exactly `hits − refilled / window_ns`. Nothing is ever
//! rounded, however often the bucket is read. (When a policy changes the window's length, the units of the hit that was
//! refilling are kept, so at most that one hit is wrong by a fraction.)
//!
//! A limit of 0 refills nothing and denies everything.

use super::{CounterValue, CounterWords, Evaluation, saturate};
use crate::policy::Limit;

#[derive(Clone, Copy)]
struct Bucket {
    used: u64,
    /// Less than the window's length; 0 when nothing is used.
    refilled: u64,
}

/// The bucket's capacity in hits.
pub(super) fn capacity(limit: &Limit) -> u64 {
    if limit.limit == 0 { 0 } else { limit.burst }
}

/// See [`super::life_ns`]: the time in which an empty bucket refills.
pub(super) fn life_ns(limit: &Limit) -> u64 {
    if limit.limit == 0 { limit.window_ns } else { Bucket { used: limit.burst, refilled: 0 }.refill_ns(0, limit) }
}

impl Bucket {
    /// The use at `now`: the stored use, at most the burst, less what has refilled since.
    fn at(CounterWords([at, used, refilled]): CounterWords, now: u64, limit: &Limit) -> Self {
        let window = limit.window_ns.max(1);
        let used_then = used.min(limit.burst);
        let refilled = if used_then < used { 0 } else { refilled.min(window - 1) };
        let elapsed = now.saturating_sub(at);
        let units = u128::from(elapsed) * u128::from(limit.limit) + u128::from(refilled);
        let hits = saturate(units / u128::from(window));
        if hits >= used_then {
            return Self { used: 0, refilled: 0 };
        }
        // Less than the window, so it fits.
        Self { used: used_then - hits, refilled: saturate(units % u128::from(window)) }
    }

    /// Time until at most `target` hits are used; `u64::MAX` when nothing refills.
    fn refill_ns(self, target: u64, limit: &Limit) -> u64 {
        let over = self.used.saturating_sub(target);
        if over == 0 {
            return 0;
        }
        let units = u128::from(over) * u128::from(limit.window_ns) - u128::from(self.refilled.min(limit.window_ns));
        if limit.limit == 0 { u64::MAX } else { saturate(units.div_ceil(u128::from(limit.limit))) }
    }
}

pub fn evaluate(counter: Option<CounterWords>, now: u64, limit: &Limit, hits: i64) -> Evaluation {
    let capacity = capacity(limit);
    let mut bucket = counter.map_or(Bucket { used: 0, refilled: 0 }, |counter| Bucket::at(counter, now, limit));
    let in_use = bucket.used > 0;
    let size = hits.unsigned_abs();

    if hits > 0 && bucket.used.saturating_add(size) > capacity {
        let retry_ns = if size > capacity { u64::MAX } else { bucket.refill_ns(capacity - size, limit) };
        return Evaluation::exceeded(capacity.saturating_sub(bucket.used), reset_ns(bucket, limit), retry_ns);
    }
    if hits < 0 {
        bucket.used = bucket.used.saturating_sub(size);
        bucket.refilled = if bucket.used == 0 { 0 } else { bucket.refilled };
    } else {
        bucket.used = bucket.used.saturating_add(size);
    }
    let is_charged = hits > 0 || (hits < 0 && in_use);
    let charged = is_charged.then(|| CounterValue::of_words([now, bucket.used, bucket.refilled]));
    Evaluation::admitted(charged, capacity.saturating_sub(bucket.used), reset_ns(bucket, limit))
}

/// Time until the bucket is full again; 0 for a bucket without capacity.
fn reset_ns(bucket: Bucket, limit: &Limit) -> u64 {
    if capacity(limit) == 0 { 0 } else { bucket.refill_ns(0, limit) }
}

pub fn used(counter: Option<CounterWords>, now: u64, limit: &Limit) -> u64 {
    counter.map_or(0, |counter| Bucket::at(counter, now, limit).used)
}

/// A bucket owes at most its burst.
pub fn overdraw(counter: Option<CounterWords>, now: u64, limit: &Limit, hits: u64) -> CounterValue {
    let bucket = counter.map_or(Bucket { used: 0, refilled: 0 }, |counter| Bucket::at(counter, now, limit));
    CounterValue::of_words([now, bucket.used.saturating_add(hits), bucket.refilled])
}

/// What has refilled since the charge is available already, except for `others`: hits that were in use too, and refilled
/// first. Returns the hits that are given back, rounded up.
pub fn give_back(
    counter: CounterWords,
    now: u64,
    limit: &Limit,
    (hits, others): (u64, u64),
    charged_at: u64,
) -> (CounterValue, u64) {
    let Bucket { used, refilled } = Bucket::at(counter, now, limit);
    // In units of 1/`window` of a hit, because a single hit refills little between two requests.
    let window = u128::from(limit.window_ns.max(1));
    let refilled_since = u128::from(now.saturating_sub(charged_at)) * u128::from(limit.limit);
    let refilled_since = refilled_since.saturating_sub(u128::from(others) * window);
    let in_use = u128::from(used) * window - u128::from(refilled);
    let given_back = (u128::from(hits) * window).saturating_sub(refilled_since).min(in_use);
    let rest = in_use - given_back;
    let used = rest.div_ceil(window);
    let words = [now, saturate(used), saturate(used * window - rest)];
    (CounterValue::of_words(words), saturate(given_back.div_ceil(window)))
}
