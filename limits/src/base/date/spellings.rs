//! Reads a time as databases, billing systems and programming languages write it.

use jiff::Timestamp;
use jiff::fmt::rfc2822;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZoneDatabase;

use super::Date;

impl Date {
    /// Like [`parse`](Self::parse), for every spelling that has one meaning. A time without an offset has many.
    pub fn parse_any(text: &str) -> Option<Self> {
        let text = text.trim();
        let by_jiff = || {
            // Fails if the offset contradicts the zone in brackets.
            let zoned = || DateTimeParser::new().parse_zoned_datetime_with(&TimeZoneDatabase::bundled(), text);
            let zoned = zoned().ok().filter(|_| Self::parse(text.split('[').next().unwrap_or_default()).is_some());
            // It would read every unknown zone as UTC.
            let has_offset = text.ends_with(" GMT") || text.ends_with(|last: char| last.is_ascii_digit());
            zoned.or_else(|| rfc2822::parse(text).ok().filter(|_| has_offset))
        };
        Self::parse(text)
            .or_else(|| unix_time(text))
            .or_else(|| with_spaced_offset(text))
            .or_else(|| by_jiff().map(|zoned| rounded_up(zoned.timestamp())))
    }
}

fn rounded_up(time: Timestamp) -> Date {
    Date::from_seconds((time.as_second() + i64::from(time.subsec_nanosecond() > 0)).try_into().unwrap_or(0))
}

/// From 2001 to 2286, the number of digits shows the unit. Other numbers may be dates, durations, or 0 for "never".
fn unix_time(text: &str) -> Option<Date> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if whole.starts_with('0') || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let (seconds, rest) = whole.split_at_checked(10).filter(|(_, rest)| matches!(rest.len(), 0 | 3 | 6 | 9))?;
    let has_more = rest.bytes().chain(fraction.bytes()).any(|digit| digit != b'0');
    Some(Date::from_seconds(seconds.parse::<u64>().ok()? + u64::from(has_more)))
}

/// `2027-01-31 00:00:00 UTC`, `… +0100`, and Go's `… +0100 CET`. Other names of zones are ambiguous.
fn with_spaced_offset(text: &str) -> Option<Date> {
    let is_offset = |word: &str| word.starts_with(['+', '-']);
    let (local, offset) = match text.rsplit_once(' ')? {
        (local, offset) if is_offset(offset) => (local, offset),
        (rest, zone) => match rest.rsplit_once(' ') {
            Some((local, offset)) if is_offset(offset) && zone.bytes().all(|it| it.is_ascii_uppercase()) => {
                (local, offset)
            }
            _ => (rest, matches!(zone, "UTC" | "GMT" | "Z").then_some("Z")?),
        },
    };
    Date::parse(&format!("{local}{offset}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_with_one_meaning_is_that_time() {
        for text in [
            "2031-03-11T12:53:20Z",
            "1931000000",
            "1930999999.25",
            "1931000000000",
            "1930999999000001",
            "1931000000000000000",
            "2031-03-11 12:53:20+00",
            "2031-03-11 12:53:20 UTC",
            "2031-03-11 07:53:20.000 -05:00",
            "2031-03-11 13:53:20 +0100 CET",
            "2031-03-11T13:53:20+01:00[Europe/Paris]",
            "Tue, 11 Mar 2031 12:53:20 GMT",
            "Tue, 11 Mar 2031 13:53:20 +0100",
            "2031-03-11T12:53:20Z\r",
        ] {
            assert_eq!(Date::parse_any(text), Some(Date::from_seconds(1_931_000_000)), "{text}");
        }
    }

    #[test]
    fn spelling_with_several_meanings_is_refused() {
        for text in [
            "",
            "0",
            "86400",
            "20310311",
            "203103111253",
            "20310311125320",
            "-1931000000",
            "2031-03-11",
            "2031-03-11 UTC",
            "2031-03-11 12:53:20",
            "2031-03-11 12:53:20 IST",
            "2031-03-11T12:53:20+01:00[Asia/Tokyo]",
            "2031-10-26T02:30:00[Europe/Paris]",
            "Tue, 11 Mar 2031 13:53:20 CET",
        ] {
            assert_eq!(Date::parse_any(text), None, "{text}");
        }
    }
}
