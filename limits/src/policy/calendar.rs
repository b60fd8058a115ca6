//! The periods of a `CalendarWindow`. Apply never looks up a time zone, because two releases may have different
//! databases: the node that matches a request does, and the command carries the result.

use std::sync::{Arc, LazyLock};

use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{Span, Timestamp, civil};
use serde::{Deserialize, Serialize};

use crate::base::date::Date;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// How far clocks are ahead of UTC at most, and behind it.
const AHEAD_MAX: u64 = 14 * HOUR;
const BEHIND_MAX: u64 = 12 * HOUR;
/// A midnight alone does not tell +14:00 from -10:00. Zones up to this offset are taken to be ahead of UTC. No zone's
/// daylight saving time crosses it.
const DATE_LINE: u64 = 13 * HOUR + 50 * MINUTE;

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

    /// The latest time at which the period with this end ends in any time zone. In seconds since 1970, as below.
    pub(crate) fn last_end_like(self, end: u64) -> u64 {
        let last = |length: u64, ahead: u64| end + (length - 1 - (end + ahead) % length);
        match self {
            Self::Minute => end,
            Self::Hour => last(HOUR, HOUR / 2 - 1),
            Self::Day => last(DAY, DATE_LINE),
            Self::Week | Self::Month | Self::Year => end + AHEAD_MAX + BEHIND_MAX,
        }
    }

    /// Whether these are the ends of the same hour, day or longer period in two time zones.
    pub(crate) fn ends_alike(self, one: u64, other: u64) -> bool {
        one.max(other) <= self.last_end_like(one.min(other))
    }

    /// The period that contains `date` in a time zone where one ends at `known`, if its clocks have not changed in between.
    pub(crate) fn bounds_in_step_with(self, known: u64, starts_on: u8, date: u64) -> Bounds {
        if !matches!(self, Self::Month | Self::Year) {
            let length = self.longest_seconds();
            let end = date + length - (date + length - known % length) % length;
            return Bounds { start: end.saturating_sub(length), end };
        }
        let calendar = Calendar { period: self, time_zone: Arc::default(), starts_on };
        let bounds = |ahead: i64, at: u64| {
            let local = Date::from_seconds(at.saturating_add_signed(ahead)).timestamp();
            let seconds = |at: Timestamp| (at.as_second() - ahead).max(0).unsigned_abs();
            let days = calendar.days(&TimeZone::UTC, local);
            days.map_or(Bounds { start: at, end: at + 1 }, |(start, end)| Bounds {
                start: seconds(start),
                end: seconds(end),
            })
        };
        // Of the two offsets that make it a midnight, at most one makes it the first day.
        let behind = -(known % DAY).cast_signed();
        let ahead = behind + DAY.cast_signed();
        bounds(if bounds(ahead, known).start == known { ahead } else { behind }, date)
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
        let now = date.timestamp();
        let zone = || ZONES.get(&self.time_zone).unwrap_or(TimeZone::UTC);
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
    fn later_periods_follow_from_one_end_without_the_zone() {
        let first = Date::parse("2027-01-20T12:00:00Z").unwrap();
        let later = Date::parse("2028-03-01T05:00:00Z").unwrap();
        for period in [Period::Minute, Period::Hour, Period::Day, Period::Week, Period::Month, Period::Year] {
            for zone in ["UTC", "Asia/Kathmandu", "Pacific/Kiritimati", "Pacific/Honolulu", "Pacific/Pago_Pago"] {
                for starts_on in [1, 7, 31] {
                    let calendar = Calendar { period, time_zone: zone.into(), starts_on };
                    let found = period.bounds_in_step_with(calendar.bounds(first).end, starts_on, later.seconds());
                    assert_eq!(found, calendar.bounds(later), "{calendar:?}");
                }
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
