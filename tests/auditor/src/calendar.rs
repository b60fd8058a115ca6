//! Dates, as seconds since 1970, and the periods of a calendar.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, civil};

pub type Date = i64;

pub const MINUTE: i64 = 60;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;
/// The end of a balance.
pub const NEVER: Date = i64::MAX;

pub fn parse(text: &str) -> Date {
    text.parse::<Timestamp>().unwrap().as_second()
}

/// In RFC 3339.
pub fn format(date: Date) -> String {
    Timestamp::from_second(date).unwrap().to_string()
}

/// The next date at which a day can end in the time zones of the scripts.
pub fn half_hour_end(date: Date) -> Date {
    (date / (HOUR / 2) + 1) * (HOUR / 2)
}

/// When days and billing months begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cycle {
    pub zone: &'static str,
    pub starts_on: i8,
}

impl Cycle {
    pub const UTC: Self = Self { zone: "UTC", starts_on: 1 };

    pub fn day_end(self, date: Date) -> Date {
        let (zone, day) = self.locate(date);
        midnight(&zone, day.tomorrow().unwrap())
    }

    /// The start of the month that is `months` after the one that contains `date`.
    pub fn month_start(self, date: Date, months: i64) -> Date {
        let (zone, day) = self.locate(date);
        let months = months - i64::from(day.day() < self.starts_on.min(day.days_in_month()));
        let month = day.first_of_month() + months.months();
        midnight(&zone, civil::date(month.year(), month.month(), self.starts_on.min(month.days_in_month())))
    }

    pub fn month_end(self, date: Date) -> Date {
        self.month_start(date, 1)
    }

    fn locate(self, date: Date) -> (TimeZone, civil::Date) {
        let zone = TimeZone::get(self.zone).unwrap();
        let day = zone.to_datetime(Timestamp::from_second(date).unwrap()).date();
        (zone, day)
    }
}

fn midnight(zone: &TimeZone, day: civil::Date) -> Date {
    zone.to_timestamp(day.into()).unwrap().as_second()
}
