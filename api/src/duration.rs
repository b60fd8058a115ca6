//! Durations such as `90s`, `1h30m`, `500ms`, `7d` and `2w`. They are written in the form of the Gateway API (GEP-2257),
//! which has no days and weeks, and which all released versions read.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize, Serializer};

const NANOS_PER_MILLI: u64 = 1_000_000;
/// Each unit with its length in milliseconds.
const UNITS: [(&str, u64); 4] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
/// `99999h59m59s999ms`, the longest duration in canonical form.
const MILLIS_MAX: u64 = 100_000 * UNITS[0].1 - 1;
/// Units that are only read. A day always has 24 hours.
const LONG_UNITS: [(&str, u64); 2] = [("w", 7 * DAY_MILLIS), ("d", DAY_MILLIS)];
const DAY_MILLIS: u64 = 24 * UNITS[0].1;
/// The API server needs a bound to estimate the cost of rules.
const TEXT_CHARS_MAX: usize = 40;

/// A span of time: whole milliseconds, from `0s` to `99999h59m59s999ms`.
///
/// Parsed from `^([0-9]+(w|d|h|m|s|ms))+$`. Written in canonical form: units from large to small, each at most
/// once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Duration {
    nanos: u64,
}

impl Duration {
    pub const MAX: Self = Self { nanos: MILLIS_MAX * NANOS_PER_MILLI };

    /// Converts nanoseconds, rounded up to the next millisecond; `None` beyond `99999h59m59s999ms`.
    pub fn from_nanos(nanos: u64) -> Option<Self> {
        Self::from_millis(nanos.div_ceil(NANOS_PER_MILLI))
    }

    pub fn from_seconds(seconds: u16) -> Self {
        Self { nanos: u64::from(seconds) * 1_000 * NANOS_PER_MILLI }
    }

    pub fn as_nanos(self) -> u64 {
        self.nanos
    }

    /// A CEL rule for the API server: the duration in `text` is from `min` to `max`, both of which CEL can parse. CEL knows
    /// no days and weeks, so a text that mixes them with other units passes if `max` is more than a day.
    pub fn rule(text: &str, min: &str, max: &str) -> String {
        let millis = |text: &str| text.parse::<Self>().map_or(0, |duration| duration.nanos / NANOS_PER_MILLI);
        let long = LONG_UNITS.map(|(unit, length)| {
            let count = format!("int({text}.replace('{unit}', ''))");
            let least = millis(min).div_ceil(length);
            let most = millis(max) / length;
            format!("{text}.matches('^[0-9]+{unit}$') ? {count} >= {least} && {count} <= {most} : ")
        });
        format!(
            "{}{text}.matches('[dw]') ? {} : duration({text}) >= duration('{min}') && duration({text}) <= duration('{max}')",
            long.concat(),
            millis(max) > DAY_MILLIS
        )
    }

    /// A CEL rule for the API server: the duration in `text` is at least that in `other`. It passes if either mixes days or
    /// weeks with other units.
    pub(crate) fn at_least_rule(text: &str, other: &str) -> String {
        let is_mixed = |text: &str| format!("{text}.matches('[dw].|[hms].*[dw]')");
        let seconds = |text: &str| {
            let long = LONG_UNITS.map(|(unit, millis)| {
                format!("{text}.endsWith('{unit}') ? int({text}.replace('{unit}', '')) * {} : ", millis / 1_000)
            });
            format!("({}duration({text}).getSeconds())", long.concat())
        };
        let in_seconds =
            format!("{} || {} || {} >= {}", is_mixed(text), is_mixed(other), seconds(text), seconds(other));
        format!(
            "{text}.matches('[dw]') || {other}.matches('[dw]') ? {in_seconds} : duration({text}) >= duration({other})"
        )
    }

    fn from_millis(millis: u64) -> Option<Self> {
        (millis <= MILLIS_MAX).then(|| Self { nanos: millis * NANOS_PER_MILLI })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDuration {
    #[error("{0:?} is not a duration; write it like 90s, 1h30m or 500ms")]
    Form(String),
    /// It matches the format, but is longer than [`Duration::MAX`].
    #[error("{0:?} is too long; the longest duration is 99999h59m59s999ms")]
    TooLong(String),
}

impl FromStr for Duration {
    type Err = InvalidDuration;

    fn from_str(text: &str) -> Result<Self, InvalidDuration> {
        let form = || InvalidDuration::Form(text.chars().take(64).collect());
        let mut rest = text;
        let mut millis = 0_u64;
        if !(1..=TEXT_CHARS_MAX).contains(&text.len()) {
            return Err(form());
        }
        while !rest.is_empty() {
            let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
            if digits == 0 {
                return Err(form());
            }
            let (number, after) = rest.split_at(digits);
            // From the last unit, because `ms` must be tried before `m`.
            let (unit, after) = LONG_UNITS
                .into_iter()
                .chain(UNITS)
                .rev()
                .find_map(|(unit, millis)| after.strip_prefix(unit).map(|after| (millis, after)))
                .ok_or_else(form)?;
            millis = millis.saturating_add(number.parse().unwrap_or(u64::MAX).saturating_mul(unit));
            rest = after;
        }
        Self::from_millis(millis).ok_or_else(|| InvalidDuration::TooLong(text.to_owned()))
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.nanos == 0 {
            return f.write_str("0s");
        }
        let mut millis = self.nanos / NANOS_PER_MILLI;
        for (unit, length) in UNITS {
            if millis >= length {
                write!(f, "{}{unit}", millis / length)?;
                millis %= length;
            }
        }
        Ok(())
    }
}

impl Serialize for Duration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Duration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(DurationVisitor)
    }
}

struct DurationVisitor;

/// A bare number is the most likely mistake, so it gets the same message as any other invalid text.
impl Visitor<'_> for DurationVisitor {
    type Value = Duration;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a duration like 90s, 1h30m or 500ms")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Duration, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Duration, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Duration, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Duration, E> {
        self.visit_str(&number.to_string())
    }
}

impl JsonSchema for Duration {
    fn schema_name() -> Cow<'static, str> {
        "Duration".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "maxLength": TEXT_CHARS_MAX, "pattern": "^([0-9]+(w|d|h|m|s|ms))+$" })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn duration_is_parsed_and_displayed_in_canonical_form() {
        for (text, nanos, canonical) in [
            ("90s", 90_000_000_000, "1m30s"),
            ("1h30m", 5_400_000_000_000, "1h30m"),
            ("500ms", 500_000_000, "500ms"),
            ("0h", 0, "0s"),
            ("0s", 0, "0s"),
            ("00001s", 1_000_000_000, "1s"),
            ("24h", 86_400_000_000_000, "24h"),
            ("1ms1s1m1h", 3_661_001_000_000, "1h1m1s1ms"),
            ("1d", 86_400_000_000_000, "24h"),
            ("1w1d1h1m1s1ms", 694_861_001_000_000, "193h1m1s1ms"),
            ("604800s", 604_800_000_000_000, "168h"),
            ("120000ms", 120_000_000_000, "2m"),
            ("1s1s", 2_000_000_000, "2s"),
            ("99999h59m59s999ms", 359_999_999_999_000_000, "99999h59m59s999ms"),
        ] {
            let duration: Duration = text.parse().unwrap();
            assert_eq!((duration.as_nanos(), duration.to_string()), (nanos, canonical.to_owned()), "{text}");
        }
    }

    #[test]
    fn invalid_duration_is_refused() {
        for text in ["", "60", "s", "1.5s", "-1s", "1s ", " 1s", "1 s", "1S", "1µs", "1us", "١s"] {
            assert_eq!(text.parse::<Duration>(), Err(InvalidDuration::Form(text.to_owned())));
        }
        assert_eq!(
            "60".parse::<Duration>().unwrap_err().to_string(),
            r#""60" is not a duration; write it like 90s, 1h30m or 500ms"#
        );
        assert_eq!(
            "99999h60m".parse::<Duration>().unwrap_err().to_string(),
            r#""99999h60m" is too long; the longest duration is 99999h59m59s999ms"#
        );
    }

    #[test]
    fn number_beyond_every_integer_is_too_long() {
        let text = format!("{}w1w", "9".repeat(30));
        assert_eq!(text.parse::<Duration>(), Err(InvalidDuration::TooLong(text)));
    }

    #[test]
    fn number_without_a_unit_is_refused() {
        for number in ["60", "-60"] {
            let error = serde_json::from_str::<Duration>(number).unwrap_err().to_string();
            assert!(error.starts_with(&format!("{number:?} is not a duration; write it like")), "{error}");
        }
    }

    #[test]
    fn nanoseconds_round_up_to_milliseconds() {
        assert_eq!(Duration::from_nanos(1).unwrap().to_string(), "1ms");
        assert_eq!(Duration::from_nanos(1_000_001).unwrap().to_string(), "2ms");
        assert_eq!(Duration::from_nanos(u64::MAX), None);
    }

    proptest! {
        #[test]
        fn displayed_duration_is_parsed_to_the_same_value(millis in 0..=MILLIS_MAX) {
            let duration = Duration::from_millis(millis).unwrap();
            let shown = duration.to_string();
            prop_assert_eq!(shown.parse::<Duration>(), Ok(duration));
            let json = serde_json::to_string(&duration).unwrap();
            prop_assert_eq!(serde_json::from_str::<Duration>(&json).unwrap(), duration);
        }

        #[test]
        fn canonical_form_is_parsed_to_the_same_duration(text in "([0-9]{1,4}(h|m|s|ms)){1,4}") {
            let duration: Duration = text.parse().unwrap();
            prop_assert_eq!(duration.to_string().parse::<Duration>(), Ok(duration));
        }

        #[test]
        fn any_text_parses_or_is_refused_without_panic(text in ".{0,24}") {
            let _ = text.parse::<Duration>();
        }
    }
}
