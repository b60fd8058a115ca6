//! What a key stores in the three words of a counter.

use crate::base::date::ClusterDate;
use crate::base::time::ClusterTime;
use crate::tables::algorithm::CounterWords;

const MILLISECOND: u64 = 1_000_000;
/// How long a key without an expiry is kept after its last change. Nothing lists keys, so nobody could find a forgotten one.
const UNCHANGED_MS: u64 = 366 * 86_400_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyEntry {
    /// The time from which the key is gone. In milliseconds, because 64 bits of nanoseconds cannot hold every expiry that
    /// Redis accepts.
    pub end_ms: u64,
    pub expiry: Expiry,
    pub value: KeyValue,
}

/// How a caller has chosen the end of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// Not at all. The end is a cluster time.
    None,
    /// As a duration. The end is a cluster time.
    After,
    /// The end is a date, so an outage does not delay it.
    At,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyValue {
    Integer(i64),
    /// The time at which the bucket is full again: GCRA's theoretical arrival time.
    Throttle(ClusterTime),
}

/// The present by both clocks of the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyClock {
    pub now: ClusterTime,
    /// 0 until the cluster has a date. An unconfirmed one is good enough: it can only lack the time of an outage, which
    /// lets a key live until the confirmation.
    date_ns: u64,
}

impl KeyClock {
    pub fn new(now: ClusterTime, date: &ClusterDate) -> Self {
        Self { now, date_ns: date.estimate(now).map_or(0, |date| date.0) }
    }

    /// The present in nanoseconds, by the clock that measures this kind of expiry.
    fn nanos(self, expiry: Expiry) -> u64 {
        if expiry == Expiry::At { self.date_ns } else { self.now.0 }
    }

    /// Rounds up, so that no key expires early.
    pub(super) fn millis(self, expiry: Expiry) -> u64 {
        self.nanos(expiry).div_ceil(MILLISECOND)
    }
}

impl KeyEntry {
    /// An integer that is written now.
    pub fn integer(value: i64, clock: KeyClock, ttl_ms: Option<u64>) -> Self {
        let expiry = if ttl_ms.is_some() { Expiry::After } else { Expiry::None };
        let end_ms = clock.millis(expiry).saturating_add(ttl_ms.unwrap_or(UNCHANGED_MS));
        Self { end_ms, expiry, value: KeyValue::Integer(value) }
    }

    pub fn throttle(full_at: ClusterTime) -> Self {
        Self { end_ms: full_at.0.div_ceil(MILLISECOND), expiry: Expiry::After, value: KeyValue::Throttle(full_at) }
    }

    /// A value that expires at a date. `None` if that has passed.
    pub fn until(value: KeyValue, date_ms: i64, clock: KeyClock) -> Option<Self> {
        Some(Self { end_ms: date_ms.try_into().ok()?, expiry: Expiry::At, value }).filter(|it| !it.has_ended(clock))
    }

    pub fn has_ended(&self, clock: KeyClock) -> bool {
        clock.nanos(self.expiry) / MILLISECOND >= self.end_ms
    }

    /// `None` without an expiry.
    pub fn ttl_ms(&self, clock: KeyClock) -> Option<u64> {
        (self.expiry != Expiry::None).then(|| self.end_ms.saturating_sub(clock.millis(self.expiry)))
    }

    /// The date of the expiry, rounded up. `None` without one.
    pub fn date_ms(&self, clock: KeyClock) -> Option<u64> {
        let end_ns = u128::from(self.end_ms) * u128::from(MILLISECOND);
        let date_ns = (end_ns + u128::from(clock.date_ns)).saturating_sub(clock.nanos(self.expiry).into());
        (self.expiry != Expiry::None).then(|| date_ns.div_ceil(MILLISECOND.into()).try_into().unwrap_or(u64::MAX))
    }
}

const HAS_EXPIRY: u64 = 1;
const IS_THROTTLE: u64 = 2;
const ENDS_AT_DATE: u64 = 4;

impl From<CounterWords> for KeyEntry {
    fn from(CounterWords([end_ms, word, flags]): CounterWords) -> Self {
        let value = match flags & IS_THROTTLE {
            0 => KeyValue::Integer(word.cast_signed()),
            _ => KeyValue::Throttle(ClusterTime(word)),
        };
        let expiry = match flags & (HAS_EXPIRY | ENDS_AT_DATE) {
            0 => Expiry::None,
            HAS_EXPIRY => Expiry::After,
            _ => Expiry::At,
        };
        Self { end_ms, expiry, value }
    }
}

impl From<KeyEntry> for CounterWords {
    fn from(KeyEntry { end_ms, expiry, value }: KeyEntry) -> Self {
        let (word, of_value) = match value {
            KeyValue::Integer(integer) => (integer.cast_unsigned(), 0),
            KeyValue::Throttle(full_at) => (full_at.0, IS_THROTTLE),
        };
        let of_expiry = match expiry {
            Expiry::None => 0,
            Expiry::After => HAS_EXPIRY,
            Expiry::At => HAS_EXPIRY | ENDS_AT_DATE,
        };
        Self([end_ms, word, of_value | of_expiry])
    }
}
