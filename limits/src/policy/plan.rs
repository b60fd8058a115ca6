//! A policy's limits under one override, compiled so that a decision only borrows them. A plan is derived from the state, and
//! is no part of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::calendar::{Bounds, Calendar};
use super::quota_override::{self, LimitValues};
use super::{Consistency, Limit, Policy, leases};
use crate::base::date::Date;

/// The bits of [`CachedCalendar::last`] for a period's length in seconds: up to 388 days. The start has the others.
const LENGTH_BITS: u32 = 25;

#[derive(Debug, PartialEq)]
pub(crate) struct Plan {
    policy: Arc<Policy>,
    source: LimitSource,
    /// `None` if the limits are counted as they are stated.
    counted: Option<Box<[Limit]>>,
    /// One for each calendar limit, in the policy's order.
    calendars: Box<[CachedCalendar]>,
}

/// Where the stated limits are. Those in the policy are not copied, because it may have thousands.
#[derive(Debug, PartialEq)]
enum LimitSource {
    Policy,
    /// With the index in [`Policy::overrides`].
    Inline(usize),
    Object(Box<[Limit]>),
}

impl Plan {
    /// The plan without an override, and then that of each inline override.
    pub fn all_of(policy: &Arc<Policy>) -> Arc<[Self]> {
        let sources = std::iter::once(LimitSource::Policy).chain((0..policy.overrides.len()).map(LimitSource::Inline));
        sources.map(|source| Self::new(policy, source)).collect()
    }

    /// The plan with the values of a [`QuotaOverride`](crate::QuotaOverride). `None` if they do not fit the policy.
    pub fn with_values(policy: &Arc<Policy>, values: &[LimitValues]) -> Option<Self> {
        Some(Self::new(policy, LimitSource::Object(quota_override::applied(values, policy).ok()?.into())))
    }

    fn new(policy: &Arc<Policy>, source: LimitSource) -> Self {
        let plan = Self { policy: Arc::clone(policy), source, counted: None, calendars: Box::default() };
        let is_leased = policy.options.consistency == Consistency::Leased;
        let counted = is_leased.then(|| plan.stated().iter().map(leases::counted).collect());
        let calendars = plan.stated().iter().filter_map(|limit| limit.calendar.clone());
        let calendars = calendars.map(|calendar| CachedCalendar { calendar, last: AtomicU64::new(0) }).collect();
        Self { counted, calendars, ..plan }
    }

    /// The limits as the policy or the override states them; none for an exemption.
    pub fn stated(&self) -> &[Limit] {
        match &self.source {
            LimitSource::Policy => &self.policy.limits,
            LimitSource::Inline(index) => self.policy.overrides.get(*index).map_or(&[], |inline| &inline.limits),
            LimitSource::Object(limits) => limits,
        }
    }

    /// The same limits as they are [counted](leases::counted).
    pub fn counted(&self) -> &[Limit] {
        self.counted.as_deref().unwrap_or_else(|| self.stated())
    }

    /// The period of each calendar limit that contains a date.
    pub fn periods(&self, date: Date) -> Box<[Bounds]> {
        self.calendars.iter().map(|calendar| calendar.bounds(date)).collect()
    }
}

/// Remembers the last period, because computing one takes longer than the rest of matching.
#[derive(Debug)]
struct CachedCalendar {
    calendar: Calendar,
    /// Its start and its length in one word, so that no thread reads half of a period.
    last: AtomicU64,
}

impl CachedCalendar {
    /// Like [`Calendar::bounds`]. Periods do not overlap, so one that contains the date is the right one.
    fn bounds(&self, date: Date) -> Bounds {
        let last = self.last.load(Ordering::Relaxed);
        let start = last >> LENGTH_BITS;
        let length = last % (1 << LENGTH_BITS);
        let last = Bounds { start, end: start + length };
        if last.contains(date) {
            return last;
        }
        let bounds = self.calendar.bounds(date);
        if let Some(length) = bounds.end.checked_sub(bounds.start).filter(|length| *length < 1 << LENGTH_BITS) {
            self.last.store(bounds.start << LENGTH_BITS | length, Ordering::Relaxed);
        }
        bounds
    }
}

impl PartialEq for CachedCalendar {
    fn eq(&self, other: &Self) -> bool {
        self.calendar == other.calendar
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Period;

    #[test]
    fn remembered_period_is_the_computed_one_as_dates_go_on_and_back() {
        // Clocks skip a day, go back across midnight, go back by half an hour, and stay.
        let changes = [
            ("Pacific/Apia", "2011-12-30T10:00:00Z"),
            ("America/St_Johns", "2006-10-29T02:31:00Z"),
            ("Australia/Lord_Howe", "2027-04-03T15:00:00Z"),
            ("UTC", "2029-01-01T00:00:00Z"),
            ("UTC", "2554-01-01T00:00:00Z"),
        ];
        for period in [Period::Minute, Period::Hour, Period::Day, Period::Week, Period::Month, Period::Year] {
            for (zone, change) in changes {
                let calendar = Calendar { period, time_zone: zone.into(), starts_on: 1 };
                let cached = CachedCalendar { calendar: calendar.clone(), last: AtomicU64::new(0) };
                let change = Date::parse(change).unwrap().seconds();
                let minutes = (change - 7200..change + 7200).step_by(60).flat_map(|at| [at - 1, at]);
                let seconds: Vec<_> = minutes.collect();
                for date in seconds.iter().chain(seconds.iter().rev()).map(|at| Date::from_seconds(*at)) {
                    assert_eq!(cached.bounds(date), calendar.bounds(date), "{calendar:?} at {date}");
                }
            }
        }
    }
}
