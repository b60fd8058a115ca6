//! When a `CronJob` starts its Jobs. Pure. It follows Kubernetes' parser, `robfig/cron` 3.0.1, because cron libraries
//! differ from that in the numbers of weekdays, in steps, and in how the two kinds of days combine.

use jiff::tz::TimeZone;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
/// Kubernetes searches as far.
const SEARCHED: SignedDuration = SignedDuration::from_hours(5 * 366 * 24);

#[derive(Debug)]
pub(super) enum Schedule {
    Every(SignedDuration),
    /// Minute, hour, day of the month, month and day of the week.
    Fields([Field; 5], TimeZone),
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Field {
    /// One bit for each value.
    values: u64,
    is_wildcard: bool,
}

impl Schedule {
    /// `None` if Kubernetes rejects it.
    pub fn parse(text: &str, zone: TimeZone) -> Option<Self> {
        if let Some(duration) = text.strip_prefix("@every ") {
            return Some(Self::Every(SignedDuration::from_secs((milliseconds(duration)? / 1000).max(1))));
        }
        let text = match text {
            "@yearly" | "@annually" => "0 0 1 1 *",
            "@monthly" => "0 0 1 * *",
            "@weekly" => "0 0 * * 0",
            "@daily" | "@midnight" => "0 0 * * *",
            "@hourly" => "0 * * * *",
            fields => fields,
        };
        let [minute, hour, day, month, weekday] = text.split_whitespace().collect::<Vec<_>>().try_into().ok()?;
        let fields = [
            Field::parse(minute, 0, 59, &[])?,
            Field::parse(hour, 0, 23, &[])?,
            Field::parse(day, 1, 31, &[])?,
            Field::parse(month, 1, 12, &MONTHS)?,
            Field::parse(weekday, 0, 6, &WEEKDAYS)?,
        ];
        Some(Self::Fields(fields, zone))
    }

    /// The first start after `time`; `None` if there is none, as on February 30. A local time that the clocks skip is
    /// left out, and one that they repeat counts twice.
    pub fn next(&self, time: Timestamp) -> Option<Timestamp> {
        let ([minute, hour, day, month, weekday], zone) = match self {
            Self::Every(interval) => return time.checked_add(*interval).ok(),
            Self::Fields(fields, zone) => (fields, zone),
        };
        let end = time.checked_add(SEARCHED).ok()?;
        let mut next = Timestamp::from_second((time.as_second().div_euclid(60) + 1) * 60).ok()?;
        while next < end {
            let local = zone.to_datetime(jiff::Timestamp::from_second(next.as_second()).ok()?);
            let days = [day.has(local.day()), weekday.has(local.weekday().to_sunday_zero_offset())];
            let is_day = if day.is_wildcard || weekday.is_wildcard { days == [true; 2] } else { days.contains(&true) };
            let is_hour = is_day && month.has(local.month()) && hour.has(local.hour());
            if is_hour && minute.has(local.minute()) {
                return Some(next);
            }
            let minutes = if is_hour { 1 } else { 60 - local.minute() };
            next = next.checked_add(SignedDuration::from_mins(minutes.into())).ok()?;
        }
        None
    }
}

impl Field {
    /// `names` begin with the name of `min`.
    fn parse(text: &str, min: usize, max: usize, names: &[&str]) -> Option<Self> {
        let value = |text: &str| {
            let by_name = names.iter().position(|name| name.eq_ignore_ascii_case(text)).map(|at| min + at);
            by_name.or_else(|| text.parse().ok()).filter(|value| (min..=max).contains(value))
        };
        let mut field = Self::default();
        for item in text.split(',').filter(|item| !item.is_empty()) {
            let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
            let (first, last) = range.split_once('-').map_or((range, None), |(first, last)| (first, Some(last)));
            let is_wildcard = matches!(first, "*" | "?");
            let (first, last) = match last {
                _ if is_wildcard => (min, max),
                Some(last) => (value(first)?, value(last)?),
                None if step.is_some() => (value(first)?, max),
                None => (value(first)?, value(first)?),
            };
            let step: usize = step.map_or(Some(1), |step| step.parse().ok())?;
            if step == 0 || first > last {
                return None;
            }
            field.values = (first..=last).step_by(step).fold(field.values, |values, value| values | (1 << value));
            field.is_wildcard |= is_wildcard && step == 1;
        }
        Some(field)
    }

    fn has(self, value: i8) -> bool {
        (self.values >> value) & 1 == 1
    }
}

/// A duration of Go, with the units that the CRD admits.
fn milliseconds(mut text: &str) -> Option<i64> {
    if text == "0" {
        return Some(0);
    }
    let mut sum = None;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
        let units = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000)];
        let (rest, unit) = units.into_iter().find_map(|(name, unit)| Some((rest.strip_prefix(name)?, unit)))?;
        sum = Some(number.parse::<i64>().ok()?.checked_mul(unit)?.checked_add(sum.unwrap_or(0))?);
        text = rest;
    }
    sum
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZoneDatabase;

    use super::*;

    /// The results are those of `robfig/cron`.
    #[test]
    fn next_start_is_that_of_kubernetes() {
        for line in include_str!("cron.tsv").lines() {
            let [schedule, zone, after, expected] = line.split('\t').collect::<Vec<_>>().try_into().unwrap();
            let parsed = Schedule::parse(schedule, TimeZoneDatabase::bundled().get(zone).unwrap());
            let next = parsed.map(|parsed| parsed.next(after.parse().unwrap()).map(|next| next.to_string()));
            assert_eq!(next.as_ref().map_or("invalid", |next| next.as_deref().unwrap_or("never")), expected, "{line}");
        }
    }
}
