//! The end of a window and the calendar that gave it, in one word. From the lowest bit: the end in seconds since 1970 (35
//! bits), the period (3), its first day (5), a hash of the time zone (19), and two flags.
//!
//! A word from before [`ISOLATION`](crate::base::level::ISOLATION) has no calendar.

use super::legacy::UNPLACED;
use crate::policy::calendar::{Bounds, Calendar, Period};

const END_MASK: u64 = (1 << PERIOD_SHIFT) - 1;
const PERIOD_SHIFT: u32 = 35;
const DAY_SHIFT: u32 = 38;
const ZONE_SHIFT: u32 = 43;
const ZONE_MASK: u64 = (1 << 19) - 1;
const ESTIMATED: u64 = 1 << 62;

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct StoredEnd(pub u64);

impl StoredEnd {
    pub fn new(end: u64, Calendar { period, time_zone, starts_on }: &Calendar) -> Self {
        let period = *period as u64 + 1;
        let day = u64::from(*starts_on & 31);
        Self(end.min(END_MASK) | period << PERIOD_SHIFT | day << DAY_SHIFT | zone_hash(time_zone) << ZONE_SHIFT)
    }

    pub fn seconds(self) -> u64 {
        self.0 & END_MASK
    }

    pub fn with_seconds(self, end: u64) -> Self {
        Self(self.0 & !END_MASK | end.min(END_MASK))
    }

    pub fn starts_on(self) -> u8 {
        (self.0 >> DAY_SHIFT & 31).try_into().unwrap_or(1)
    }

    pub fn period(self) -> Option<Period> {
        let periods = [Period::Minute, Period::Hour, Period::Day, Period::Week, Period::Month, Period::Year];
        periods.into_iter().find(|period| *period as u64 + 1 == self.0 >> PERIOD_SHIFT & 7)
    }

    pub fn is_by(self, calendar: &Calendar) -> bool {
        self == Self::new(self.seconds(), calendar)
    }

    /// Whether a change of the clocks may have moved the true end.
    pub fn is_estimated(self) -> bool {
        self.0 & ESTIMATED != 0
    }

    /// Whether it is no end, but a date within the period. Only older feature levels write that.
    pub fn is_unplaced(self) -> bool {
        self.0 & UNPLACED != 0
    }

    /// The period that contains a date, and its end, by the same calendar and the same offset from UTC as this end.
    pub fn period_at(self, seconds: u64, present: &Calendar) -> (Bounds, Self) {
        let known = if self.period().is_some() { self } else { Self::new(self.seconds(), present) };
        let bounds = present.period.bounds_in_step_with(self.seconds(), known.starts_on(), seconds);
        let is_exact = present.period == Period::Minute
            || known.0 >> ZONE_SHIFT & ZONE_MASK == zone_hash("UTC")
            || bounds.end == self.seconds();
        (bounds, Self(known.with_seconds(bounds.end).0 | if is_exact { 0 } else { ESTIMATED }))
    }
}

/// FNV-1a.
fn zone_hash(name: &str) -> u64 {
    let hash = name.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    u64::from(hash >> 13)
}
