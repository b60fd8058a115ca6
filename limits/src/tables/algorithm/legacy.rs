//! How counters change below [`EXACT_COMBINATIONS`](crate::base::level::EXACT_COMBINATIONS). Only for replaying such logs.
//!
//! A bucket forgets all use beyond its burst whenever it is read, and every change writes that back.

use super::token_bucket::{self, Bucket};
use super::{CounterValue, CounterWords, Evaluation, two_windows};
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::policy::{Algorithm, Limit};

/// The counter as the limit sees it now.
pub fn viewed(counter: &CounterValue, now: ClusterTime, limit: &Limit) -> CounterValue {
    match limit.algorithm {
        Algorithm::TokenBucket => Bucket::at_most(counter.words, now.0, limit, limit.burst).to_value(now.0),
        _ => counter.clone(),
    }
}

pub fn evaluate(
    counter: Option<&CounterValue>,
    now: ClusterTime,
    limit: &Limit,
    hits: i64,
    level: Level,
) -> Evaluation {
    if limit.algorithm == Algorithm::SlidingWindow && !level.has_sliding_bins() {
        return two_windows::evaluate(counter.map(|value| value.words), now.0, limit, hits);
    }
    super::evaluate(counter.map(|value| viewed(value, now, limit)).as_ref(), now, limit, hits)
}

pub fn overdraw(counter: Option<&CounterValue>, now: ClusterTime, limit: &Limit, hits: u64) -> CounterValue {
    if limit.algorithm != Algorithm::TokenBucket {
        return super::overdraw(counter, now, limit, hits).0;
    }
    let CounterWords([_, used, refilled]) =
        counter.map_or(CounterWords([0; 3]), |value| viewed(value, now, limit).words);
    CounterValue::of_words([now.0, used.saturating_add(hits), refilled])
}

/// Leaves the part of a hit that a bucket has refilled, even if the use then falls below `kept`.
pub fn refund(counter: &CounterValue, now: ClusterTime, limit: &Limit, hits: u64, kept: u64) -> CounterValue {
    let viewed = viewed(counter, now, limit);
    if limit.algorithm != Algorithm::TokenBucket {
        return super::refund(&viewed, now, limit, hits, kept);
    }
    let free = token_bucket::used(Some(viewed.words), now.0, limit).saturating_sub(kept);
    token_bucket::refund(viewed.words, now.0, limit, hits.min(free), 0)
}
