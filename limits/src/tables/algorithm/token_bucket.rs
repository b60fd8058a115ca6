//! A bucket of `burst` hits that refills continuously at `limit` hits per window: the generic cell rate algorithm
//! (GCRA).
//!
//! Words of the counter: the instant of its last charge, the hits used then, and how much of the next hit had already
//! refilled, in units of 1/`window_ns` of a hit. The use is exactly `hits − refilled / window_ns`. Nothing is ever
//! rounded, however often the bucket is read. (When a policy changes the window's length, the units of the hit that was
//! refilling are kept, so at most that one hit is wrong by a fraction.)
//!
//! A limit of 0 refills nothing and denies everything.

use super::{CounterValue, CounterWords, Evaluation, saturate};
use crate::policy::Limit;

#[derive(Clone, Copy)]
pub(super) struct Bucket {
    used: u64,
    /// Less than the window's length; 0 when nothing is used.
    refilled: u64,
}

/// The bucket's capacity in hits.
pub(super) fn capacity(limit: &Limit) -> u64 {
    if limit.limit == 0 { 0 } else { limit.burst }
}

/// The most use that counts: an empty bucket that owes its burst.
fn used_max(limit: &Limit) -> u64 {
    limit.burst.saturating_mul(2)
}

/// See [`super::life_ns`]: the time in which an empty bucket refills.
pub(super) fn life_ns(limit: &Limit) -> u64 {
    if limit.limit == 0 { limit.window_ns } else { Bucket { used: limit.burst, refilled: 0 }.refill_ns(0, limit) }
}

impl Bucket {
    fn at(counter: Option<CounterWords>, now: u64, limit: &Limit) -> Self {
        counter.map_or(Self { used: 0, refilled: 0 }, |counter| Self::at_most(counter, now, limit, used_max(limit)))
    }

    /// The use at `now`: the stored use, at most `max`, less what has refilled since.
    pub(super) fn at_most(CounterWords([at, used, refilled]): CounterWords, now: u64, limit: &Limit, max: u64) -> Self {
        let window = limit.window_ns.max(1);
        let used_then = used.min(max);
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

    pub(super) fn to_value(self, at: u64) -> CounterValue {
        CounterValue::of_words([at, self.used, self.refilled])
    }

    fn units(self, limit: &Limit) -> u128 {
        units(self.used, limit) - u128::from(self.refilled)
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

/// Hits in units of 1/`window_ns` of a hit, because a single hit refills little between two requests.
pub fn units(hits: u64, limit: &Limit) -> u128 {
    u128::from(hits) * u128::from(limit.window_ns.max(1))
}

pub fn evaluate(counter: Option<CounterWords>, now: u64, limit: &Limit, hits: i64) -> Evaluation {
    let capacity = capacity(limit);
    let size = hits.unsigned_abs();
    let mut bucket = Bucket::at(counter, now, limit);
    if hits > 0 && bucket.used.saturating_add(size) > capacity {
        let retry_ns = if size > capacity { u64::MAX } else { bucket.refill_ns(capacity - size, limit) };
        return Evaluation::exceeded(capacity.saturating_sub(bucket.used), reset_ns(bucket, limit), retry_ns);
    }
    let mut charged = None;
    if hits > 0 {
        bucket.used = bucket.used.saturating_add(size);
        charged = Some(bucket.to_value(now));
    } else if let Some(counter) = counter.filter(|_| hits < 0 && bucket.used > 0) {
        let refunded = refund(counter, now, limit, size, 0);
        (bucket, charged) = (Bucket::at(Some(refunded.words), now, limit), Some(refunded));
    }
    Evaluation::admitted(charged, capacity.saturating_sub(bucket.used), reset_ns(bucket, limit))
}

/// Time until the bucket is full again; 0 for a bucket without capacity.
fn reset_ns(bucket: Bucket, limit: &Limit) -> u64 {
    if capacity(limit) == 0 { 0 } else { bucket.refill_ns(0, limit) }
}

pub fn used(counter: Option<CounterWords>, now: u64, limit: &Limit) -> u64 {
    Bucket::at(counter, now, limit).used
}

/// The time from a counter's instant until it has refilled. One that refills nothing is kept for a window.
pub fn left_ns(counter @ CounterWords([at, used, _]): CounterWords, limit: &Limit) -> u64 {
    if limit.limit == 0 && used > 0 {
        limit.window_ns
    } else {
        Bucket::at(Some(counter), at, limit).refill_ns(0, limit)
    }
}

/// Keeps use beyond what this limit can owe, because the next limit may be larger.
pub fn aged(counter: CounterWords, now: u64, limit: &Limit) -> CounterValue {
    Bucket::at_most(counter, now, limit, u64::MAX).to_value(now)
}

pub fn hides_use(CounterWords([_, used, _]): CounterWords, limit: &Limit) -> bool {
    used > used_max(limit)
}

pub fn is_refilling(counter: CounterWords, now: u64, limit: &Limit) -> bool {
    Bucket::at(Some(counter), now, limit).refilled > 0
}

/// Returns the counter and the whole hits that it added: a bucket owes at most its burst.
pub fn overdraw(counter: Option<CounterWords>, now: u64, limit: &Limit, hits: u64) -> (CounterValue, u64) {
    let Bucket { used, refilled } = Bucket::at(counter, now, limit);
    let added = hits.min(used_max(limit) - used);
    (Bucket { used: used + added, refilled: if added < hits { 0 } else { refilled } }.to_value(now), added)
}

pub fn refund(counter: CounterWords, now: u64, limit: &Limit, hits: u64, kept: u64) -> CounterValue {
    let free = Bucket::at(Some(counter), now, limit).units(limit).saturating_sub(units(kept, limit));
    subtract(counter, limit, units(hits, limit).min(free))
}

pub fn reset(counter: CounterWords, now: u64, limit: &Limit, kept: u64) -> CounterValue {
    refund(Bucket::at(Some(counter), now, limit).to_value(now).words, now, limit, u64::MAX, kept)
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
    let refilled = u128::from(now.saturating_sub(charged_at)) * u128::from(limit.limit);
    let unrefilled = units(hits, limit).saturating_sub(refilled.saturating_sub(units(others, limit)));
    give_back_units(counter, now, limit, unrefilled)
}

/// Gives back the [`units`] of a charge that have not refilled.
pub fn give_back_units(counter: CounterWords, now: u64, limit: &Limit, unrefilled: u128) -> (CounterValue, u64) {
    let given_back = unrefilled.min(Bucket::at(Some(counter), now, limit).units(limit));
    (subtract(counter, limit, given_back), saturate(given_back.div_ceil(units(1, limit))))
}

/// Subtracts from the stored use as of its instant. So neither the limit's burst nor its rate leaves a trace in the counter,
/// which a larger or slower limit may read next.
fn subtract(counter @ CounterWords([at, ..]): CounterWords, limit: &Limit, taken: u128) -> CounterValue {
    let rest = Bucket::at_most(counter, at, limit, u64::MAX).units(limit) - taken;
    let used = saturate(rest.div_ceil(units(1, limit)));
    Bucket { used, refilled: saturate(units(used, limit) - rest) }.to_value(at)
}
