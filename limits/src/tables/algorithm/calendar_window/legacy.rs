//! Calendar windows below [`ISOLATION`](crate::base::level::ISOLATION). Only for replaying such logs.
//!
//! The last date that went back replaces the end of a window for good, and a settlement does not know when a period ends.

use super::{KEPT_SECONDS, OpenWindow};
use crate::base::date::ClusterDate;
use crate::base::time::ClusterTime;
use crate::policy::Limit;
use crate::policy::calendar::{Bounds, Period};
use crate::tables::algorithm::{CounterValue, CounterWords};

/// Marks a [`WindowEnd::OfPeriodAt`].
pub const UNPLACED: u64 = 1 << 63;

/// When a window ends, in seconds since 1970.
#[derive(Clone, Copy)]
enum WindowEnd {
    At(u64),
    /// With the period that contains this date.
    OfPeriodAt(u64),
}

impl WindowEnd {
    fn of(CounterWords([opened, _, word]): CounterWords, date: &ClusterDate, period: Period) -> Self {
        let stored = if word & UNPLACED == 0 { Self::At(word) } else { Self::OfPeriodAt(word & !UNPLACED) };
        let Some((_, corrected)) = date.set_backs.legacy().filter(|(at, _)| opened <= at.0) else { return stored };
        match stored {
            Self::At(end) if end <= corrected.seconds() + 2 * period.longest_seconds() => stored,
            Self::At(at) | Self::OfPeriodAt(at) => Self::OfPeriodAt(at.min(corrected.seconds())),
        }
    }

    fn latest(self, period: Period) -> u64 {
        match self {
            Self::At(end) => end,
            Self::OfPeriodAt(at) => at + 2 * period.longest_seconds(),
        }
    }
}

pub fn open_window(
    counter: Option<&CounterValue>,
    (limit, period): (&Limit, Period),
    bounds: Option<Bounds>,
    (now, date): (ClusterTime, &ClusterDate),
) -> OpenWindow {
    let today = date.estimate(now).unwrap_or_default();
    let next = bounds.map_or(WindowEnd::OfPeriodAt(today.seconds()), |bounds| WindowEnd::At(bounds.end));
    let open = counter.and_then(|counter| match (WindowEnd::of(counter.words, date, period), bounds) {
        (WindowEnd::OfPeriodAt(at), Some(bounds)) => (at >= bounds.start).then_some((counter, next)),
        (end, _) if end.latest(period) <= today.seconds() => None,
        (end @ WindowEnd::At(_), _) => Some((counter, end)),
        (WindowEnd::OfPeriodAt(_), None) => Some((counter, next)),
    });
    let end = open.map_or(next, |(_, end)| end);
    let window = OpenWindow::new(open.map(|(counter, _)| counter), limit, end.latest(period), (now, today));
    match end {
        WindowEnd::At(end) => OpenWindow { word: end & !UNPLACED, ..window },
        WindowEnd::OfPeriodAt(at) => OpenWindow { end: None, word: at | UNPLACED, reopened: Some(now), ..window },
    }
}

pub fn has_expired(counter: CounterWords, period: Period, now: ClusterTime, date: &ClusterDate) -> bool {
    let kept_until = WindowEnd::of(counter, date, period).latest(period).saturating_add(KEPT_SECONDS);
    date.at(now).is_some_and(|today| today.seconds() >= kept_until)
}
