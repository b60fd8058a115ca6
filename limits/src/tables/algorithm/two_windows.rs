//! The sliding windows below feature level 2. From there on `sliding_bins` replaces them. A counter has two
//! windows: hits of the current one count in full, hits of the previous one by the share that the sliding window still
//! covers.
//!
//! Words of the counter: start of the current window, hits used in it, hits used in the previous window. The first
//! window starts with its first hit. Windows follow each other without a gap until one passes unused. The next hit then
//! starts a new first window.
//!
//! # Measure and error
//!
//! At a fraction f of the current window, `used = current + ⌈previous × (1 − f)⌉`. A charge is admitted when
//! `used + hits ≤ limit`. The share is rounded up, so this measure never exceeds the limit, not even by a fraction of a
//! hit.
//!
//! The measure assumes that the hits of the previous window were evenly spread. If all of them came at its end, the
//! true count of the last window's length is higher by at most `f × previous`. If all came at its start, it is lower by
//! at most `(1 − f) × previous`, plus less than one hit of rounding. Since `previous ≤ limit`, the error is always
//! below the limit, and no span of a window's length ever sees twice the limit. For evenly spread use the only error is
//! the rounding.

use super::{CounterValue, CounterWords, Evaluation, saturate};
use crate::policy::Limit;

#[derive(Clone, Copy)]
pub(super) struct Windows {
    pub start: u64,
    pub current: u64,
    pub previous: u64,
    /// Time since the start of the current window; less than the window's length.
    elapsed: u64,
    window: u64,
}

impl Windows {
    /// The windows at `now`; `None` when the sliding window covers neither any more.
    pub fn at(CounterWords([start, current, previous]): CounterWords, now: u64, window: u64) -> Option<Self> {
        let elapsed = now.saturating_sub(start);
        if elapsed < window {
            return Some(Self { start, current, previous, elapsed, window });
        }
        let elapsed = elapsed - window;
        (elapsed < window).then(|| Self { start: start + window, current: 0, previous: current, elapsed, window })
    }

    fn used(&self) -> u64 {
        let share = u128::from(self.previous) * u128::from(self.window - self.elapsed);
        self.current.saturating_add(saturate(share.div_ceil(u128::from(self.window))))
    }

    /// Time until no hit counts any more.
    fn reset_ns(&self) -> u64 {
        let left = self.window - self.elapsed;
        match (self.current, self.previous) {
            (0, 0) => 0,
            (0, _) => left,
            _ => left.saturating_add(self.window),
        }
    }

    /// Time until `hits` fit. They are at most the limit and do not fit now.
    fn retry_ns(&self, hits: u64, limit: u64) -> u64 {
        let room = limit - hits;
        if let Some(room) = room.checked_sub(self.current) {
            return time_to_shrink(self.previous, room, self.window) - self.elapsed;
        }
        (self.window - self.elapsed).saturating_add(time_to_shrink(self.current, room, self.window))
    }
}

/// The time from the start of a window until the share of the `previous` one has shrunk to `room`.
fn time_to_shrink(previous: u64, room: u64, window: u64) -> u64 {
    if previous <= room {
        return 0;
    }
    let covered = u128::from(room) * u128::from(window) / u128::from(previous);
    window - saturate(covered)
}

pub fn evaluate(counter: Option<CounterWords>, now: u64, limit: &Limit, hits: i64) -> Evaluation {
    let window = limit.window_ns.max(1);
    let live = counter.and_then(|counter| Windows::at(counter, now, window));
    let mut windows = live.unwrap_or(Windows { start: now, current: 0, previous: 0, elapsed: 0, window });
    let used = windows.used();
    let size = hits.unsigned_abs();

    if hits > 0 && used.saturating_add(size) > limit.limit {
        let retry_ns = if size > limit.limit { u64::MAX } else { windows.retry_ns(size, limit.limit) };
        return Evaluation::exceeded(limit.limit.saturating_sub(used), windows.reset_ns(), retry_ns);
    }
    if hits < 0 {
        let rest = size.saturating_sub(windows.current);
        windows.current = windows.current.saturating_sub(size);
        windows.previous = windows.previous.saturating_sub(rest);
    } else {
        windows.current = windows.current.saturating_add(size);
    }
    let is_charged = hits > 0 || (hits < 0 && live.is_some());
    let charged = is_charged.then(|| CounterValue::of_words([windows.start, windows.current, windows.previous]));
    Evaluation::admitted(charged, limit.limit.saturating_sub(windows.used()), windows.reset_ns())
}
