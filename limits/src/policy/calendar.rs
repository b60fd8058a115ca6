//! The periods of a `CalendarWindow`. Apply never computes them, because two releases may have different time zone
//! databases: the node that matches a request does, and the command carries the result.

use std::sync::{Arc, LazyLock};

use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{Span, Timestamp, civil};
use serde::{Deserialize, Serialize};

use crate::base::date::Date;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Never the host's database, so that all nodes of one release agree.
static ZONES: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Period {
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

impl Period {
    /// Its usual length, as Envoy's units have it: a month is 30 days, and a year 365.
    pub fn nominal_ns(self) -> u64 {
        Date::from_seconds(match self {
            Self::Month => 30 * DAY,
            Self::Year => 365 * DAY,
            _ => self.longest_seconds(),
        })
        .0
    }

    /// Its greatest length if the clocks do not change.
    pub(crate) fn longest_seconds(self) -> u64 {
        match self {
            Self::Minute => MINUTE,
            Self::Hour => HOUR,
            Self::Day => DAY,
            Self::Week => 7 * DAY,
            Self::Month => 31 * DAY,
            Self::Year => 366 * DAY,
        }
    }

    /// The highest [`Calendar::starts_on`]; `None` if its start cannot be chosen.
    pub fn starts_on_max(self) -> Option<u8> {
        match self {
            Self::Week => Some(7),
            Self::Month => Some(31),
            Self::Minute | Self::Hour | Self::Day | Self::Year => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Calendar {
    /// Part of the counter's identity.
    pub period: Period,
    /// An IANA name. A node that does not know it, because a newer release has accepted it, uses UTC.
    pub time_zone: Arc<str>,
    /// The first day of a week (1 is Monday) or of a month; a shorter month uses its last day. 1 for other periods.
    pub starts_on: u8,
}

/// One period, in seconds since 1970. It contains `start`, but not `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub start: u64,
    pub end: u64,
}

impl Bounds {
    pub fn contains(self, date: Date) -> bool {
        (self.start..self.end).contains(&date.seconds())
    }
}

/// The name of a time zone as the built-in database spells it; `None` if it has no such zone.
pub fn time_zone_name(name: &str) -> Option<String> {
    Some(ZONES.get(name).ok()?.iana_name()?.to_owned())
}

impl Calendar {
    /// The period that contains a date.
    pub fn bounds(&self, date: Date) -> Bounds {
        let (now, zone) = (date.timestamp(), || ZONES.get(&self.time_zone).unwrap_or(TimeZone::UTC));
        let local = match self.period {
            Period::Minute => None,
            Period::Hour => hour(&zone(), now),
            Period::Day | Period::Week | Period::Month | Period::Year => self.days(&zone(), now),
        };
        let Some((start, end)) = local else {
            let start = date.seconds() - date.seconds() % MINUTE;
            return Bounds { start, end: start + MINUTE };
        };
        let seconds = |at: Timestamp| at.as_second().max(0).unsigned_abs();
        Bounds { start: seconds(start), end: seconds(end) }
    }

    /// A period of whole days. `None` only beyond the year 9999.
    fn days(&self, zone: &TimeZone, now: Timestamp) -> Option<(Timestamp, Timestamp)> {
        let today = zone.to_datetime(now).date();
        let start = |later: i32| first_instant(zone, self.first_day(today, later)?);
        // The period may have begun in the month before. And a clock that is set back across midnight shows yesterday again.
        let own = start(0)?;
        if now < own {
            return Some((start(-1)?, own));
        }
        let next = start(1)?;
        Some(if now < next { (own, next) } else { (next, start(2)?) })
    }

    /// The first day of the period that begins in the week, month or year of `day`, or so many periods `later`.
    fn first_day(&self, day: civil::Date, later: i32) -> Option<civil::Date> {
        let starts_on = self.starts_on.clamp(1, self.period.starts_on_max().unwrap_or(1)).cast_signed();
        match self.period {
            Period::Minute | Period::Hour | Period::Day => day.checked_add(Span::new().days(later)),
            Period::Week => {
                let days = i32::from(starts_on - day.weekday().to_monday_one_offset()) + 7 * later;
                day.checked_add(Span::new().days(days))
            }
            Period::Month => {
                let month = day.first_of_month().checked_add(Span::new().months(later)).ok()?;
                month.with().day(starts_on.min(month.days_in_month())).build()
            }
            Period::Year => day.first_of_year().checked_add(Span::new().years(later)),
        }
        .ok()
    }
}

/// Midnight, the first one if it repeats, or the instant at which the clock skips it.
fn first_instant(zone: &TimeZone, day: civil::Date) -> Option<Timestamp> {
    let midnight = zone.to_ambiguous_timestamp(day.into());
    let earlier = midnight.earlier().ok()?;
    let is_skipped = midnight.is_ambiguous() && zone.to_datetime(earlier).date() < day;
    if is_skipped { Some(zone.following(earlier).next()?.timestamp()) } else { Some(earlier) }
}

/// An hour begins whenever the local clock shows a full hour, or skips one.
fn hour(zone: &TimeZone, now: Timestamp) -> Option<(Timestamp, Timestamp)> {
    // No hour lasts two.
    let mut start = Timestamp::from_second(now.as_second() - 2 * HOUR.cast_signed()).ok()?;
    loop {
        let end = next_hour(zone, start)?;
        if now < end {
            return Some((start, end));
        }
        start = end;
    }
}

fn next_hour(zone: &TimeZone, after: Timestamp) -> Option<Timestamp> {
    let hour = HOUR.cast_signed();
    let local = |at: Timestamp| at.as_second() + i64::from(zone.to_offset(at).seconds());
    let left = hour - local(after).rem_euclid(hour);
    let full = Timestamp::from_second(after.as_second() + left).ok()?;
    let Some(change) = zone.following(after).next().map(|it| it.timestamp()).filter(|change| *change <= full) else {
        return Some(full);
    };
    let begins_hour = local(change).rem_euclid(hour) == 0 || local(change) >= local(after) + left;
    if begins_hour { Some(change) } else { next_hour(zone, change) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_follow_billing_days_and_changes_of_the_clock() {
        for (period, zone, starts_on, now, start, end) in [
            (Period::Minute, "UTC", 1, "2027-01-31T10:20:30Z", "2027-01-31T10:20:00Z", "2027-01-31T10:21:00Z"),
            (Period::Hour, "Asia/Kathmandu", 1, "2027-01-31T10:00:00Z", "2027-01-31T09:15:00Z", "2027-01-31T10:15:00Z"),
            (Period::Day, "Europe/Berlin", 1, "2027-03-28T12:00:00Z", "2027-03-27T23:00:00Z", "2027-03-28T22:00:00Z"),
            (Period::Day, "America/Havana", 1, "2024-03-10T05:00:00Z", "2024-03-10T05:00:00Z", "2024-03-11T04:00:00Z"),
            (Period::Week, "UTC", 7, "2027-01-30T23:59:59Z", "2027-01-24T00:00:00Z", "2027-01-31T00:00:00Z"),
            (Period::Month, "UTC", 31, "2028-03-30T00:00:00Z", "2028-02-29T00:00:00Z", "2028-03-31T00:00:00Z"),
            (Period::Year, "Asia/Tokyo", 1, "2027-12-31T15:00:00Z", "2027-12-31T15:00:00Z", "2028-12-31T15:00:00Z"),
        ] {
            let bounds = Calendar { period, time_zone: zone.into(), starts_on }.bounds(Date::parse(now).unwrap());
            let found = [bounds.start, bounds.end].map(|it| Date::from_seconds(it).to_string());
            assert_eq!(found, [start, end], "{period:?} in {zone}");
        }
    }

    #[test]
    fn first_and_last_date_have_a_period_in_any_zone() {
        for period in [Period::Minute, Period::Hour, Period::Day, Period::Week, Period::Month, Period::Year] {
            for (zone, date) in [("Pacific/Kiritimati", 0), ("Africa/Monrovia", 0), ("Mars/Olympus", u64::MAX)] {
                let bounds = Calendar { period, time_zone: zone.into(), starts_on: 255 }.bounds(Date(date));
                assert!(bounds.contains(Date(date)), "{period:?} in {zone}: {bounds:?}");
            }
        }
    }

    #[test]
    fn zones_are_found_in_any_case() {
        assert_eq!(time_zone_name("europe/berlin").as_deref(), Some("Europe/Berlin"));
        assert_eq!(time_zone_name("utc").as_deref(), Some("UTC"));
        assert_eq!(["Europe/Berlim", "Etc/Unknown", ""].map(time_zone_name), [None, None, None]);
    }
}
