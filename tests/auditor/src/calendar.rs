//! Dates in UTC, as seconds since 1970.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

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

pub fn day_end(date: Date) -> Date {
    (date / DAY + 1) * DAY
}

/// The start of the month that is `months` after the one that contains `date`.
pub fn month_start(date: Date, months: i64) -> Date {
    let day = Timestamp::from_second(date).unwrap().to_zoned(TimeZone::UTC).date();
    (day.first_of_month() + months.months()).to_zoned(TimeZone::UTC).unwrap().timestamp().as_second()
}

pub fn month_end(date: Date) -> Date {
    month_start(date, 1)
}
