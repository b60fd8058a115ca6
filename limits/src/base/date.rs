//! The date of a cluster: cluster time plus an offset from the log. Calendar windows, expiries and restores read it.

mod set_backs;
mod spellings;

use std::fmt;
use std::num::NonZeroU32;

use jiff::fmt::temporal::Pieces;
use jiff::{Timestamp, civil};
use serde::{Deserialize, Serialize};

use self::set_backs::SetBacks;
use crate::base::level::Level;
use crate::base::time::ClusterTime;

const SECOND_NS: u64 = 1_000_000_000;

/// An instant in nanoseconds since 1970, without leap seconds. The last one is in the year 2554.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Date(pub u64);

impl Date {
    /// Saturates at the last whole second.
    pub fn from_seconds(seconds: u64) -> Self {
        Self(seconds.min(u64::MAX / SECOND_NS) * SECOND_NS)
    }

    /// Whole seconds since 1970, rounded down.
    pub fn seconds(self) -> u64 {
        self.0 / SECOND_NS
    }

    /// Parses RFC 3339, which requires an offset. Rounds up to a second, and saturates at both ends.
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_rounded(text, true)
    }

    fn parse_rounded(text: &str, rounds_up: bool) -> Option<Self> {
        // A `Timestamp` cannot hold the last day of 9999, which people write for "never".
        let pieces = Pieces::parse(text).ok().filter(|pieces| pieces.time_zone_annotation().is_none())?;
        let local = pieces.date().to_datetime(pieces.time()?).duration_since(civil::date(1970, 1, 1).into());
        let seconds = local.as_secs() + i64::from(rounds_up && local.subsec_nanos() > 0);
        let seconds = seconds - i64::from(pieces.to_numeric_offset()?.seconds());
        Some(Self::from_seconds(seconds.try_into().unwrap_or(0)))
    }

    /// The offset that gives this date at `time`, in nanoseconds. Saturates at 292 years.
    pub fn offset_from(self, time: ClusterTime) -> i64 {
        self.0.checked_signed_diff(time.0).unwrap_or(if self.0 < time.0 { i64::MIN } else { i64::MAX })
    }

    pub(crate) fn timestamp(self) -> Timestamp {
        Timestamp::from_second(self.seconds().cast_signed()).unwrap_or(Timestamp::MAX)
    }
}

/// RFC 3339 in UTC, in whole seconds.
impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.timestamp().fmt(f)
    }
}

/// What the log has said about the date.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterDate {
    /// The date minus cluster time, in nanoseconds. `None` until a majority of the voters has agreed on one.
    pub offset_ns: Option<i64>,
    /// Whether the present leader has heard the clocks of a majority. Before that the date may lack the time of an outage.
    pub is_confirmed: bool,
    /// Whether a majority agreed when the leader last wrote about it.
    pub clocks_agree: bool,
    pub(crate) set_backs: SetBacks,
}

impl ClusterDate {
    /// The date at `now`, if it is confirmed.
    pub fn at(&self, now: ClusterTime) -> Option<Date> {
        self.estimate(now).filter(|_| self.is_confirmed)
    }

    /// The date at `now`, even if it is not confirmed.
    pub fn estimate(&self, now: ClusterTime) -> Option<Date> {
        self.offset_ns.map(|offset_ns| Date(now.0.saturating_add_signed(offset_ns)))
    }

    /// The cluster time at which a confirmed date reaches `date`.
    pub(crate) fn time_of(&self, date: Date) -> Option<ClusterTime> {
        let offset_ns = self.offset_ns.filter(|_| self.is_confirmed)?;
        Some(ClusterTime(date.0.saturating_sub_signed(offset_ns)))
    }

    /// Whether a new leader has yet to confirm a date that the cluster had before.
    pub(crate) fn is_doubted(&self) -> bool {
        self.offset_ns.is_some() && !self.is_confirmed
    }

    /// The first moment `since` a time at which the date went back to before this second, unless it has returned. The result
    /// is that moment by the present offset.
    pub(crate) fn went_back_before(&self, seconds: u64, since: ClusterTime) -> Option<Date> {
        if matches!(self.set_backs, SetBacks::Never) {
            return None;
        }
        let mut steps = self.set_backs.results(self.offset_ns?);
        let (at, _) = steps
            .find(|(at, offset_ns)| *at >= since && at.0.saturating_add_signed(*offset_ns) / SECOND_NS < seconds)?;
        self.estimate(at)
    }

    /// Applies [`Part::SetDate`](crate::Part::SetDate).
    pub(crate) fn set(&mut self, offset_ns: Option<i64>, now: ClusterTime, level: Level) {
        let before = self.estimate(now);
        let before_ns = self.offset_ns;
        (self.offset_ns, self.is_confirmed, self.clocks_agree) =
            (offset_ns.or(self.offset_ns), true, offset_ns.is_some());
        if level.keeps_calendar_ends() {
            if let Some((before_ns, after_ns)) = before_ns.zip(offset_ns) {
                self.set_backs.note(now, before_ns, after_ns);
            }
        } else if let Some(after) = self.estimate(now).filter(|after| Some(*after) < before) {
            self.set_backs = SetBacks::Last(now, after);
        }
    }
}

/// When something was spent, by the sender of a report or an adjustment. It has whole seconds, so that it takes no room in a
/// descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SpentAt(NonZeroU32);

impl SpentAt {
    /// Like [`Date::parse`], but it rounds down, so that the last moment of a period stays in it.
    pub fn parse(text: &str) -> Option<Self> {
        Date::parse_rounded(text, false).map(Self::of)
    }

    /// Dates after the year 2105 are all the same.
    pub fn of(date: Date) -> Self {
        let seconds = date.seconds().try_into().unwrap_or(u32::MAX);
        Self(NonZeroU32::new(seconds).unwrap_or(NonZeroU32::MIN))
    }

    pub fn seconds(self) -> u64 {
        self.0.get().into()
    }

    pub fn date(self) -> Date {
        Date::from_seconds(self.seconds())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_read_with_their_offset_and_written_in_utc() {
        for (text, written) in [
            ("2027-01-31T00:00:00Z", Some("2027-01-31T00:00:00Z")),
            ("2027-01-31T00:00:00+05:45", Some("2027-01-30T18:15:00Z")),
            ("2027-01-31T00:00:00.001Z", Some("2027-01-31T00:00:01Z")),
            ("1900-01-01T00:00:00Z", Some("1970-01-01T00:00:00Z")),
            ("9999-12-31T23:59:59Z", Some("2554-07-21T23:34:33Z")),
            ("2027-01-31T00:00:00", None),
            ("2027-01-31", None),
            ("2027-02-29T00:00:00Z", None),
            ("2027-01-31T00:00:00+01:00[Asia/Tokyo]", None),
        ] {
            assert_eq!(Date::parse(text).map(|date| date.to_string()).as_deref(), written, "{text}");
        }
    }
}
