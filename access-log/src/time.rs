//! The times of logs, as microseconds since 1970.

use std::time::Duration;

use jiff::Timestamp;
use jiff::fmt::temporal::DateTimeParser;

/// The year 2200, where the clock of a replay ends. Unix milliseconds are beyond it, so they never pass as seconds.
const END_MICROS: u64 = 7_258_118_400_000_000;

/// `10/Oct/2026:13:55:36 -0700`
pub fn common(text: &[u8]) -> Option<u64> {
    micros(Timestamp::strptime("%d/%b/%Y:%H:%M:%S%.f %z", text).ok()?.as_nanosecond())
}

pub fn rfc_3339(text: &[u8]) -> Option<u64> {
    micros(DateTimeParser::new().parse_timestamp(text).ok()?.as_nanosecond())
}

pub fn unix_seconds(text: &[u8]) -> Option<u64> {
    let seconds = str::from_utf8(text).ok()?.parse().ok()?;
    micros(Duration::try_from_secs_f64(seconds).ok()?.as_nanos())
}

/// Rounds, because floating point misses a decimal fraction in either direction.
fn micros(nanos: impl TryInto<u64>) -> Option<u64> {
    let micros = nanos.try_into().ok()?.saturating_add(500) / 1000;
    (micros < END_MICROS).then_some(micros)
}
