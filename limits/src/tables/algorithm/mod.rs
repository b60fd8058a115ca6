//! The algorithms, as pure functions from a counter, the time, a limit and hits to the charged counter and the limit's
//! state.
//!
//! A counter stores what was *used*, never what is left, and a limit is a view on that. So after a change of a limit,
//! window or burst, the existing use is measured against the new values as if they had applied since the last charge.
//! All arithmetic uses integers. Products use 128
//! bits, which hold the product of any two `u64`.
//!
//! `Concurrency` has no counters; see [`slots`](crate::decide::slots). Here it behaves as if they were never used. A
//! `CalendarWindow` is passed as its [`OpenWindow`](calendar_window::OpenWindow). A `Balance` is always an
//! [account](super::accounts), and does not get here.

pub mod calendar_window;
mod fixed_window;
pub mod legacy;
pub mod sliding_bins;
pub mod token_bucket;
mod two_windows;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;
use crate::log::outcome::LimitState;
use crate::policy::{Algorithm, Limit};

/// The words of a counter. The first is an instant of cluster time in nanoseconds, from which the counter's life is
/// measured ([`life_ns`]). The algorithm defines the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CounterWords(pub [u64; 3]);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CounterValue {
    pub words: CounterWords,
    pub layout: CounterLayout,
}

/// How to interpret a counter's words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterLayout {
    /// As its algorithm defines them; for a sliding window, as [`two_windows`] does.
    Words,
    /// As [`sliding_bins`] defines them, with the older bins, if there are any.
    Bins(Option<Arc<[u8]>>),
    /// As [`variants`](super::variants) defines them, with the encoded variants. No algorithm reads such a counter.
    Variants(Arc<[u8]>),
    /// As an [`Account`](super::accounts::Account) defines them, with its extension, which begins with its weight.
    Account(Arc<[u8]>),
    /// As a [`StoredAdjustment`](super::accounts::StoredAdjustment) defines them, with its extension.
    Adjustment(Arc<[u8]>),
}

/// Bytes per unit of weight: about the size of a counter without bins.
const WEIGHT_BYTES: u64 = 80;
/// Memory that older bins take in addition to their bytes: id, references, position on a page.
const OLDER_BYTES: u64 = 72;

/// The [weight](CounterValue::weight) of a counter whose extension has this size.
pub fn extension_weight(bytes: usize) -> u64 {
    1 + (OLDER_BYTES + bytes as u64).div_ceil(WEIGHT_BYTES)
}

impl CounterValue {
    fn of_words(words: [u64; 3]) -> Self {
        Self { words: CounterWords(words), layout: CounterLayout::Words }
    }

    /// How much of `counters_max` it uses: 1, plus 1 for each 80 bytes of older bins, rounded up.
    pub fn weight(&self) -> u64 {
        match &self.layout {
            CounterLayout::Bins(Some(bytes)) | CounterLayout::Adjustment(bytes) => extension_weight(bytes.len()),
            CounterLayout::Account(bytes) => postcard::take_from_bytes(bytes).map_or(1, |(weight, _)| weight),
            // Rounded to the nearest, so that the usual counter with one override counts as two.
            CounterLayout::Variants(bytes) => 1 + (OLDER_BYTES + bytes.len() as u64 + WEIGHT_BYTES / 2) / WEIGHT_BYTES,
            CounterLayout::Words | CounterLayout::Bins(None) => 1,
        }
    }
}

impl CounterLayout {
    pub fn into_extension(self) -> Option<Arc<[u8]>> {
        match self {
            Self::Words => None,
            Self::Bins(bytes) => bytes,
            Self::Variants(bytes) | Self::Account(bytes) | Self::Adjustment(bytes) => Some(bytes),
        }
    }

    /// What a counter stores beside its words.
    pub fn extension(&self) -> Option<&Arc<[u8]>> {
        match self {
            Self::Words | Self::Bins(None) => None,
            Self::Bins(Some(bytes)) | Self::Variants(bytes) | Self::Account(bytes) | Self::Adjustment(bytes) => {
                Some(bytes)
            }
        }
    }
}

/// The result of a charge, before it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evaluation {
    /// The counter after the charge; `None` when nothing changes (a denial, 0 hits, or nothing to refund).
    pub charged: Option<CounterValue>,
    /// The state of the limit after the charge. When it is exceeded, the state without the charge.
    pub limit_state: LimitState,
}

impl Evaluation {
    fn admitted(charged: Option<CounterValue>, remaining: u64, reset_ns: u64) -> Self {
        Self { charged, limit_state: LimitState { remaining, reset_ns, ..LimitState::default() } }
    }

    fn exceeded(remaining: u64, reset_ns: u64, retry_ns: u64) -> Self {
        Self {
            charged: None,
            limit_state: LimitState { remaining, reset_ns, retry_ns, exceeded: true, ..LimitState::default() },
        }
    }
}

/// Evaluates `hits` on a counter. `None` is a counter that was never used.
///
/// 0 hits only read the limit, and negative hits are a refund. Neither is ever denied. A refund never takes the use
/// below zero, and has no effect on a counter that was never used or has expired.
#[inline(always)]
pub fn evaluate(counter: Option<&CounterValue>, now: ClusterTime, limit: &Limit, hits: i64) -> Evaluation {
    let words = counter.map(|value| value.words);
    match limit.algorithm {
        Algorithm::FixedWindow | Algorithm::CalendarWindow => fixed_window::evaluate(words, now.0, limit, hits),
        Algorithm::SlidingWindow => sliding_bins::evaluate(counter, now.0, limit, hits),
        Algorithm::TokenBucket => token_bucket::evaluate(words, now.0, limit, hits),
        Algorithm::Concurrency | Algorithm::Balance => Evaluation::admitted(None, limit.limit, 0),
    }
}

/// The most hits that a limit admits at once.
pub fn capacity(limit: &Limit) -> u64 {
    if limit.algorithm == Algorithm::TokenBucket { token_bucket::capacity(limit) } else { limit.limit }
}

/// The hits that count now.
pub fn used(counter: Option<&CounterValue>, now: ClusterTime, limit: &Limit) -> u64 {
    let words = counter.map(|value| value.words);
    match limit.algorithm {
        Algorithm::FixedWindow | Algorithm::CalendarWindow => fixed_window::used(words, now.0, limit),
        Algorithm::SlidingWindow => sliding_bins::used(counter, now.0, limit),
        Algorithm::TokenBucket => token_bucket::used(words, now.0, limit),
        Algorithm::Concurrency | Algorithm::Balance => 0,
    }
}

/// A counter without hits that begins now.
pub fn unused(limit: &Limit, now: ClusterTime) -> CounterValue {
    let has_bins = limit.algorithm == Algorithm::SlidingWindow;
    let layout = if has_bins { CounterLayout::Bins(None) } else { CounterLayout::Words };
    CounterValue { words: CounterWords([now.0, 0, 0]), layout }
}

/// From when a counter is equivalent to one that was never used, unless it is charged again.
pub fn end(counter: &CounterValue, limit: &Limit) -> ClusterTime {
    end_of_words(counter.words, matches!(counter.layout, CounterLayout::Bins(_)), limit)
}

/// Like [`end`], which does not depend on older bins.
pub fn end_of_words(words @ CounterWords([at, hits, _]): CounterWords, has_bins: bool, limit: &Limit) -> ClusterTime {
    ClusterTime(at).after(match limit.algorithm {
        Algorithm::TokenBucket => token_bucket::left_ns(words, limit),
        Algorithm::SlidingWindow if has_bins && hits == 0 => 0,
        Algorithm::SlidingWindow if has_bins => limit.window_ns,
        _ => life_ns(limit),
    })
}

/// A counter without the hits that no longer count at `now`. Another limit can go on from there.
pub fn aged(counter: &CounterValue, now: ClusterTime, limit: &Limit) -> CounterValue {
    match (limit.algorithm, &counter.layout) {
        (Algorithm::TokenBucket, _) => token_bucket::aged(counter.words, now.0, limit),
        (Algorithm::SlidingWindow, CounterLayout::Bins(_)) => sliding_bins::leave(counter, now.0, limit, u64::MAX),
        _ => counter.clone(),
    }
}

/// Whether a counter stores more use than this limit can see.
pub fn hides_use(counter: &CounterValue, limit: &Limit) -> bool {
    limit.algorithm == Algorithm::TokenBucket && token_bucket::hides_use(counter.words, limit)
}

/// Whether one of the [`used`] hits has partly refilled.
pub fn is_refilling(counter: &CounterValue, now: ClusterTime, limit: &Limit) -> bool {
    limit.algorithm == Algorithm::TokenBucket && token_bucket::is_refilling(counter.words, now.0, limit)
}

/// Charges before this time no longer count in a counter.
pub fn counts_since(counter: &CounterValue, now: ClusterTime, limit: &Limit) -> ClusterTime {
    match limit.algorithm {
        Algorithm::FixedWindow | Algorithm::CalendarWindow => ClusterTime(counter.words.0[0]),
        Algorithm::SlidingWindow => ClusterTime((now.0 + 1).saturating_sub(limit.window_ns)),
        Algorithm::TokenBucket => ClusterTime((now.0 + 1).saturating_sub(token_bucket::life_ns(limit))),
        Algorithm::Concurrency | Algorithm::Balance => now,
    }
}

/// Gives back up to `hits`, the oldest first, but leaves `kept`.
pub fn refund(counter: &CounterValue, now: ClusterTime, limit: &Limit, hits: u64, kept: u64) -> CounterValue {
    let used = used(Some(counter), now, limit);
    let taken = hits.min(used.saturating_sub(kept));
    match limit.algorithm {
        Algorithm::FixedWindow | Algorithm::CalendarWindow => {
            fixed_window::give_back(counter.words, now.0, limit, taken, now.0).0
        }
        Algorithm::SlidingWindow => sliding_bins::leave(counter, now.0, limit, used - taken),
        Algorithm::TokenBucket => token_bucket::refund(counter.words, now.0, limit, hits, kept),
        Algorithm::Concurrency | Algorithm::Balance => counter.clone(),
    }
}

/// Leaves only `kept` hits, also of use that this limit does not see.
pub fn reset(counter: &CounterValue, now: ClusterTime, limit: &Limit, kept: u64) -> CounterValue {
    match limit.algorithm {
        Algorithm::TokenBucket => token_bucket::reset(counter.words, now.0, limit, kept),
        _ => refund(counter, now, limit, u64::MAX, kept),
    }
}

/// Charges `hits` even beyond the limit. Returns the counter, and how many of them it has added.
pub fn overdraw(counter: Option<&CounterValue>, now: ClusterTime, limit: &Limit, hits: u64) -> (CounterValue, u64) {
    let words = counter.map(|value| value.words);
    match limit.algorithm {
        Algorithm::FixedWindow | Algorithm::CalendarWindow => (fixed_window::overdraw(words, now.0, limit, hits), hits),
        Algorithm::SlidingWindow => (sliding_bins::overdraw(counter, now.0, limit, hits), hits),
        Algorithm::TokenBucket => token_bucket::overdraw(words, now.0, limit, hits),
        Algorithm::Concurrency | Algorithm::Balance => (CounterValue::of_words([now.0, 0, 0]), 0),
    }
}

/// Lets a fixed window begin now, with its hits, if it has ended by this limit. A longer one still sees these hits.
pub fn keep_open(counter: &mut CounterValue, now: ClusterTime, limit: &Limit) {
    let start = &mut counter.words.0[0];
    if limit.algorithm == Algorithm::FixedWindow && now.0.saturating_sub(*start) >= limit.window_ns {
        *start = now.0;
    }
}

/// Gives back `hits` of a charge that was made at `charged_at`, as far as they still count. Returns the counter and how
/// many hits these are. Never gives back what has refilled or belongs to another window. `others` are hits that were in
/// use beside the charge for certain; 0 if that is not known.
pub fn give_back(
    counter: &CounterValue,
    now: ClusterTime,
    limit: &Limit,
    hits: u64,
    others: u64,
    charged_at: ClusterTime,
) -> (CounterValue, u64) {
    let words = counter.words;
    let charged_at = charged_at.0;
    match limit.algorithm {
        Algorithm::FixedWindow | Algorithm::CalendarWindow => {
            fixed_window::give_back(words, now.0, limit, hits, charged_at)
        }
        Algorithm::SlidingWindow => sliding_bins::give_back(counter, now.0, limit, hits, charged_at),
        Algorithm::TokenBucket => token_bucket::give_back(words, now.0, limit, (hits, others), charged_at),
        Algorithm::Concurrency | Algorithm::Balance => (counter.clone(), 0),
    }
}

/// How long after the instant in its first word any counter of this limit has expired, in nanoseconds. An expired
/// counter is equivalent to one that was never used. A counter in bins expires after half of this time, and a bucket
/// in debt after twice this time.
pub fn life_ns(limit: &Limit) -> u64 {
    match limit.algorithm {
        Algorithm::FixedWindow | Algorithm::CalendarWindow => limit.window_ns,
        Algorithm::SlidingWindow => limit.window_ns.saturating_mul(2),
        Algorithm::TokenBucket => token_bucket::life_ns(limit),
        Algorithm::Concurrency | Algorithm::Balance => 0,
    }
}

fn saturate(value: u128) -> u64 {
    u64::try_from(value).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
