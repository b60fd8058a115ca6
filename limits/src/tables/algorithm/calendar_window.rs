//! A fixed window whose end is a date. This module finds the window that is open; [`fixed_window`](super::fixed_window) counts
//! in it.
//!
//! Words of the counter: the cluster time at which the window was opened, the hits used, and its [`WindowEnd`].

use super::{CounterValue, CounterWords};
use crate::base::date::{ClusterDate, Date};
use crate::base::time::ClusterTime;
use crate::log::outcome::LimitState;
use crate::policy::calendar::{Bounds, Period};
use crate::policy::{Algorithm, Limit};

/// An ended counter is kept this long, so that a date that is corrected by less finds it again.
const KEPT_SECONDS: u64 = 60;
/// Marks an [`WindowEnd::OfPeriodAt`].
const UNPLACED: u64 = 1 << 63;

/// When a window ends, in seconds since 1970.
#[derive(Clone, Copy)]
enum WindowEnd {
    At(u64),
    /// With the period that contains this date. Only a request knows when that is; a settlement does not.
    OfPeriodAt(u64),
}

impl WindowEnd {
    /// A window that was opened by a date that was far ahead ends with the period in which the date was corrected. This is
    /// computed at each read, because a client that is denied writes nothing.
    fn of(CounterWords([opened, _, word]): CounterWords, date: &ClusterDate, period: Period) -> Self {
        let stored = if word & UNPLACED == 0 { Self::At(word) } else { Self::OfPeriodAt(word & !UNPLACED) };
        let Some((_, corrected)) = date.set_back.filter(|(at, _)| opened <= at.0) else { return stored };
        match stored {
            Self::At(end) if end <= corrected.seconds() + 2 * period.longest_seconds() => stored,
            Self::At(at) | Self::OfPeriodAt(at) => Self::OfPeriodAt(at.min(corrected.seconds())),
        }
    }

    /// No later than this. A change of the clocks can lengthen a period, but never double it.
    fn latest(self, period: Period) -> u64 {
        match self {
            Self::At(end) => end,
            Self::OfPeriodAt(at) => at + 2 * period.longest_seconds(),
        }
    }
}

/// The open window of a counter, as a `FixedWindow` that ends at the same time.
pub struct OpenWindow {
    /// `None` if the last window has ended.
    pub counter: Option<CounterValue>,
    pub limit: Limit,
    end: WindowEnd,
    now: ClusterTime,
    left_ns: u64,
}

impl OpenWindow {
    /// `bounds` are those of the period that contains the date, if they are known. `None` for a limit without a calendar.
    pub fn of(
        counter: Option<&CounterValue>,
        limit: &Limit,
        bounds: Option<Bounds>,
        (now, date): (ClusterTime, &ClusterDate),
    ) -> Option<Self> {
        let period = limit.calendar.as_ref()?.period;
        let today = date.estimate(now).unwrap_or_default();
        let next = bounds.map_or(WindowEnd::OfPeriodAt(today.seconds()), |bounds| WindowEnd::At(bounds.end));
        let open = counter.and_then(|counter| match (WindowEnd::of(counter.words, date, period), bounds) {
            (WindowEnd::OfPeriodAt(at), Some(bounds)) => (at >= bounds.start).then_some((counter, next)),
            (end, _) if end.latest(period) <= today.seconds() => None,
            (end @ WindowEnd::At(_), _) => Some((counter, end)),
            // It is not known whether a period has ended in between, so the earlier hits count on.
            (WindowEnd::OfPeriodAt(_), None) => Some((counter, next)),
        });
        let end = open.map_or(next, |(_, end)| end);
        let left_ns = Date::from_seconds(end.latest(period)).0.saturating_sub(today.0).max(1);
        let age_ns = open.map_or(0, |(counter, _)| now.0.saturating_sub(counter.words.0[0]));
        let limit = Limit {
            name: String::new(),
            algorithm: Algorithm::FixedWindow,
            window_ns: age_ns.saturating_add(left_ns),
            calendar: None,
            ..*limit
        };
        Some(Self { counter: open.map(|(counter, _)| counter.clone()), limit, end, now, left_ns })
    }

    /// Its end in seconds since 1970, if that is known.
    pub fn end(&self) -> Option<u64> {
        if let WindowEnd::At(end) = self.end { Some(end) } else { None }
    }

    /// The counter to store, for one that `fixed_window` has returned.
    pub fn stored(&self, counter: &CounterValue) -> CounterValue {
        let [opened, used, _] = counter.words.0;
        CounterValue::of_words(match self.end {
            WindowEnd::At(end) => [opened, used, end & !UNPLACED],
            WindowEnd::OfPeriodAt(at) => [self.now.0, used, at | UNPLACED],
        })
    }

    /// The state to report, for one that `fixed_window` has returned. This window has an end even if nothing is used.
    pub fn reported(&self, state: LimitState) -> LimitState {
        LimitState { reset_ns: self.left_ns, ..state }.ending_at(self.end().unwrap_or_default())
    }
}

/// The end of the window that a request has just charged, in seconds since 1970.
pub fn end_of(counter: &CounterValue) -> u64 {
    counter.words.0[2]
}

/// Whether a counter can be dropped. `period` is at least as long as its own.
pub fn has_expired(counter: CounterWords, period: Period, now: ClusterTime, date: &ClusterDate) -> bool {
    let kept_until = WindowEnd::of(counter, date, period).latest(period).saturating_add(KEPT_SECONDS);
    date.at(now).is_some_and(|today| today.seconds() >= kept_until)
}
