//! A window starts with its first hit and admits `limit` hits until it ends.
//!
//! Words of the counter: start of the window, hits used, and a third that is always 0.

use super::{CounterValue, CounterWords, Evaluation};
use crate::policy::Limit;

/// The first hit after the end of a window starts the next window and counts in it.
#[inline]
pub fn evaluate(counter: Option<CounterWords>, now: u64, limit: &Limit, hits: i64) -> Evaluation {
    let live = live(counter, now, limit);
    let (start, used) = live.unwrap_or((now, 0));
    let size = hits.unsigned_abs();
    let reset_ns = |used| if used == 0 { 0 } else { limit.window_ns - now.saturating_sub(start) };

    if hits > 0 && used.saturating_add(size) > limit.limit {
        let retry_ns = if size > limit.limit { u64::MAX } else { reset_ns(used) };
        return Evaluation::exceeded(limit.limit.saturating_sub(used), reset_ns(used), retry_ns);
    }
    let after = if hits < 0 { used.saturating_sub(size) } else { used.saturating_add(size) };
    let is_charged = hits > 0 || (hits < 0 && live.is_some());
    let charged = is_charged.then(|| CounterValue::of_words([start, after, 0]));
    Evaluation::admitted(charged, limit.limit.saturating_sub(after), reset_ns(after))
}

/// The start of the current window, and the hits used in it.
fn live(counter: Option<CounterWords>, now: u64, limit: &Limit) -> Option<(u64, u64)> {
    let window = counter.map(|CounterWords([start, used, _])| (start, used));
    window.filter(|(start, _)| now.saturating_sub(*start) < limit.window_ns)
}

pub fn used(counter: Option<CounterWords>, now: u64, limit: &Limit) -> u64 {
    live(counter, now, limit).map_or(0, |(_, used)| used)
}

pub fn overdraw(counter: Option<CounterWords>, now: u64, limit: &Limit, hits: u64) -> CounterValue {
    let (start, used) = live(counter, now, limit).unwrap_or((now, 0));
    CounterValue::of_words([start, used.saturating_add(hits), 0])
}

/// A charge belongs to the window that had begun when it was made.
pub fn give_back(counter: CounterWords, now: u64, limit: &Limit, hits: u64, charged_at: u64) -> (CounterValue, u64) {
    #[cfg(feature = "testing")]
    let charged_at = if crate::bugs::REFUND_INTO_NEXT_WINDOW.get() { now } else { charged_at };
    let window = live(Some(counter), now, limit).filter(|(start, _)| *start <= charged_at);
    let Some((start, used)) = window else { return (CounterValue::of_words(counter.0), 0) };
    let hits = hits.min(used);
    (CounterValue::of_words([start, used - hits, 0]), hits)
}
