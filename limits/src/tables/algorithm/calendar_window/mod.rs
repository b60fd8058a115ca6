//! A fixed window whose end is a date. This module finds the window that is open; [`fixed_window`](super::fixed_window) counts
//! in it.
//!
//! Words of the counter: the cluster time at which the window was opened, the hits used, and its [`StoredEnd`]. What a window
//! means for a request is computed at each read, because a client that is denied writes nothing.

mod legacy;
mod stored_end;

use self::stored_end::StoredEnd;
use super::{CounterValue, CounterWords};
use crate::base::date::{ClusterDate, Date};
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::log::outcome::LimitState;
use crate::policy::calendar::{Bounds, Calendar, Period};
use crate::policy::{Algorithm, Limit};

/// An ended counter is kept this long, so that a date that is corrected by less finds it again.
const KEPT_SECONDS: u64 = 60;

/// The time, and what gives it a date.
pub type Today<'a> = (ClusterTime, &'a ClusterDate, Level);

/// The open window of a counter, as a `FixedWindow` that ends at the same time.
pub struct OpenWindow {
    /// `None` if the last window has ended.
    pub counter: Option<CounterValue>,
    pub limit: Limit,
    /// In seconds since 1970, if it is known.
    end: Option<u64>,
    left_ns: u64,
    /// The third word to store.
    word: u64,
    /// Replaces the first word, at older feature levels.
    reopened: Option<ClusterTime>,
}

impl OpenWindow {
    /// The window for a request. `bounds` are those of the period that contains the date. Without a confirmed date it is an
    /// empty one, which must not be stored. `None` for a limit without a calendar.
    pub fn of(
        counter: Option<&CounterValue>,
        limit: &Limit,
        bounds: Option<Bounds>,
        (now, date, level): Today<'_>,
    ) -> Option<Self> {
        let calendar = limit.calendar.as_ref()?;
        if !level.keeps_calendar_ends() {
            return Some(legacy::open_window(counter, (limit, calendar.period), bounds, (now, date)));
        }
        let Some(bounds) = bounds.filter(|_| date.at(now).is_some()) else {
            return Some(Self { end: None, ..Self::new(None, limit, 0, (now, Date(0))) });
        };
        Some(Self::by_estimate(counter, (limit, calendar), bounds, (now, date)))
    }

    /// The same even if the date is not confirmed.
    pub fn by_estimate(
        counter: Option<&CounterValue>,
        (limit, calendar): (&Limit, &Calendar),
        bounds: Bounds,
        today: (ClusterTime, &ClusterDate),
    ) -> Self {
        Self::in_period(counter, (limit, calendar.period), (bounds, StoredEnd::new(bounds.end, calendar)), today)
    }

    /// The window for further hits of a settlement. It has no request that knows the present period, so that follows from the
    /// [end](end_of) that was `reserved`.
    pub fn of_settlement(
        counter: Option<&CounterValue>,
        limit: &Limit,
        reserved: u64,
        (now, date, level): Today<'_>,
    ) -> Option<Self> {
        let calendar = limit.calendar.as_ref()?;
        if !level.keeps_calendar_ends() {
            return Some(legacy::open_window(counter, (limit, calendar.period), None, (now, date)));
        }
        // If the limit has another period now, nobody reads this counter. It is kept in case the old one returns.
        let reserved = StoredEnd(reserved);
        let today = date.estimate(now).unwrap_or_default().seconds();
        let calendar = Calendar { period: reserved.period().unwrap_or(calendar.period), ..calendar.clone() };
        Some(Self::in_period(counter, (limit, calendar.period), reserved.period_at(today, &calendar), (now, date)))
    }

    /// The window whose [end](end_of) was `reserved`, for a refund; it has no counter once that has passed. If the date has
    /// gone back, the stored end decides, because the date may return.
    pub fn of_refund(
        counter: &CounterValue,
        limit: &Limit,
        reserved: u64,
        (now, date, level): Today<'_>,
    ) -> Option<Self> {
        let period = limit.calendar.as_ref()?.period;
        if !level.keeps_calendar_ends() {
            let mut window = legacy::open_window(Some(counter), (limit, period), None, (now, date));
            window.counter = window.counter.filter(|_| window.end == Some(reserved));
            return Some(window);
        }
        let stored = StoredEnd(end_of(counter));
        let today = date.estimate(now).unwrap_or_default();
        // Other calendars may have moved the end, even several times.
        let end = stored.seconds();
        let reserved = StoredEnd(reserved).seconds();
        let is_near = period.ends_alike(end, reserved) || end.abs_diff(reserved) < period.longest_seconds() / 2;
        let is_own = is_near && today.seconds() < end;
        Some(Self { word: stored.0, ..Self::new(is_own.then_some(counter), limit, stored.seconds(), (now, today)) })
    }

    /// `next` is the end of `bounds`, the present period.
    fn in_period(
        counter: Option<&CounterValue>,
        (limit, period): (&Limit, Period),
        (bounds, next): (Bounds, StoredEnd),
        (now, date): (ClusterTime, &ClusterDate),
    ) -> Self {
        let today = date.estimate(now).unwrap_or_default();
        let open = counter.and_then(|counter| {
            let stored = StoredEnd(counter.words.0[2]);
            // The stored end stays, because the date may return.
            if let Some(corrected) = corrected_date(counter.words, period, date) {
                return (corrected >= bounds.start).then_some((counter, bounds.end, stored));
            }
            let end = end_in(stored, period, (bounds, next))?;
            (today.seconds() < end.seconds()).then_some((counter, end.seconds(), end))
        });
        let (end, stored) = open.map_or((bounds.end, next), |(_, end, stored)| (end, stored));
        Self { word: stored.0, ..Self::new(open.map(|(counter, ..)| counter), limit, end, (now, today)) }
    }

    fn new(counter: Option<&CounterValue>, limit: &Limit, end: u64, (now, today): (ClusterTime, Date)) -> Self {
        let left_ns = Date::from_seconds(end).0.saturating_sub(today.0).max(1);
        let age_ns = counter.map_or(0, |counter| now.0.saturating_sub(counter.words.0[0]));
        let limit = Limit {
            name: String::new(),
            algorithm: Algorithm::FixedWindow,
            window_ns: age_ns.saturating_add(left_ns),
            calendar: None,
            unit: None,
            ..*limit
        };
        Self { counter: counter.cloned(), limit, end: Some(end), left_ns, word: end, reopened: None }
    }

    /// In seconds since 1970, if it is known.
    pub fn end(&self) -> Option<u64> {
        self.end
    }

    /// What [`end_of`] returns for the counter to store.
    pub fn end_word(&self) -> u64 {
        self.word
    }

    /// The counter to store, for one that `fixed_window` has returned.
    pub fn stored(&self, counter: &CounterValue) -> CounterValue {
        let [opened, used, _] = counter.words.0;
        CounterValue::of_words([self.reopened.map_or(opened, |at| at.0), used, self.word])
    }

    /// The state to report, for one that `fixed_window` has returned. This window has an end even if nothing is used.
    pub fn reported(&self, state: LimitState) -> LimitState {
        LimitState { reset_ns: self.left_ns, ..state }.ending_at(self.end.unwrap_or_default())
    }
}

/// The end of a stored window for somebody whose period has these bounds, and ends with `next`. `None` if that is before them.
fn end_in(stored: StoredEnd, period: Period, (bounds, next): (Bounds, StoredEnd)) -> Option<StoredEnd> {
    let end = stored.seconds();
    if stored.is_unplaced() {
        return (end >= bounds.start).then_some(next);
    }
    if end <= bounds.start || (stored.is_estimated() && end != bounds.end && period.ends_alike(end, bounds.start)) {
        return None;
    }
    // If the same period ends later in this time zone, the time in between must not get a quota of its own.
    let is_moved = (end < bounds.end || stored.is_estimated()) && period.ends_alike(end, bounds.end);
    Some(if is_moved { next } else { stored })
}

/// For a window that has lain more than two periods ahead since the date went back: when that happened, by the present date.
/// It ends with the period that contains this. A change of the clocks can lengthen a period, but never double it.
fn corrected_date(CounterWords([opened, _, end]): CounterWords, period: Period, date: &ClusterDate) -> Option<u64> {
    let near = StoredEnd(end).seconds().saturating_sub(2 * period.longest_seconds());
    date.went_back_before(near, ClusterTime(opened)).map(Date::seconds)
}

/// For a window that does not end at its stored end: a date in the period with which it ends.
pub fn date_within(counter: CounterWords, period: Period, date: &ClusterDate) -> Option<u64> {
    let stored = StoredEnd(counter.0[2]);
    corrected_date(counter, period, date).or(stored.is_unplaced().then_some(stored.seconds()))
}

/// The end of the window that a request has just charged, as a reservation stores it.
pub fn end_of(counter: &CounterValue) -> u64 {
    counter.words.0[2]
}

/// The third word of a counter whose window ends at this second, by this calendar.
pub fn end_word(end: u64, calendar: &Calendar) -> u64 {
    StoredEnd::new(end, calendar).0
}

/// The end in a counter's third word, in seconds since 1970.
pub fn end_seconds(end_word: u64) -> u64 {
    StoredEnd(end_word).seconds()
}

/// When the period after that of a counter's third word ends at the latest, if the clocks do not change.
pub fn next_end(end_word: u64) -> u64 {
    StoredEnd(end_word).seconds() + StoredEnd(end_word).period().map_or(0, Period::longest_seconds)
}

/// A counter's third word with another end, by the same calendar.
pub fn with_end(end_word: u64, end: u64) -> u64 {
    StoredEnd(end_word).with_seconds(end).0
}

/// [`Calendar::starts_on`] in a counter's third word.
pub fn starts_on(end_word: u64) -> u8 {
    StoredEnd(end_word).starts_on()
}

/// The period that contains a date, by the calendar and the offset from UTC of a counter's third word.
pub fn period_like(end_word: u64, calendar: &Calendar, date: Date) -> Bounds {
    StoredEnd(end_word).period_at(date.seconds(), calendar).0
}

/// Whether a counter can be dropped. `limits` are those of its policy. `is_own` tells whether the counter may belong to one of
/// them, and `varies` whether an override gives it another calendar.
pub fn has_expired(
    counter: CounterWords,
    limits: &[Limit],
    is_own: impl Fn(&Limit) -> bool,
    varies: impl Fn(&Limit) -> bool,
    (now, date, level): Today<'_>,
) -> bool {
    let calendars = || limits.iter().filter_map(|limit| Some((limit, limit.calendar.as_ref()?)));
    let stored = StoredEnd(counter.0[2]);
    let longest = || calendars().map(|(_, calendar)| calendar.period).max();
    if !level.keeps_calendar_ends() {
        return longest().is_none_or(|longest| legacy::has_expired(counter, longest, now, date));
    }
    // The window of a removed limit ends as planned, in case the limit comes back.
    let Some(period) = stored.period().or_else(longest) else { return true };
    let Some(today) = date.at(now) else { return false };
    let has_passed = |end: u64| today.seconds() >= end + KEPT_SECONDS;
    // Late enough for the stored end too, in case the date returns.
    if let Some(within) = date_within(counter, period, date) {
        return has_passed(period.last_end_like(within + 2 * period.longest_seconds()));
    }
    let may_move = |(limit, calendar): (&Limit, &Calendar)| {
        is_own(limit)
            && stored.period().is_none_or(|period| period == calendar.period)
            && (!stored.is_by(calendar) || varies(limit))
    };
    has_passed(stored.seconds()) && (has_passed(period.last_end_like(stored.seconds())) || !calendars().any(may_move))
}
