//! What a key stores in the three words of a counter.

use crate::base::time::ClusterTime;
use crate::tables::algorithm::CounterWords;

const MILLISECOND: u64 = 1_000_000;
/// How long a key without an expiry is kept after its last change. Nothing lists keys, so nobody could find a forgotten one.
const UNCHANGED_MS: u64 = 366 * 86_400_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyEntry {
    /// The cluster time from which the key is gone. In milliseconds, because 64 bits of nanoseconds cannot hold every expiry
    /// that Redis accepts.
    pub end_ms: u64,
    /// Whether a caller has chosen `end_ms`.
    pub has_expiry: bool,
    pub value: KeyValue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyValue {
    Integer(i64),
    /// The time at which the bucket is full again: GCRA's theoretical arrival time.
    Throttle(ClusterTime),
}

/// Rounds up, so that no key expires early.
pub(super) fn millis(time: ClusterTime) -> u64 {
    time.0.div_ceil(MILLISECOND)
}

impl KeyEntry {
    /// An integer that is written now.
    pub fn integer(value: i64, now: ClusterTime, ttl_ms: Option<u64>) -> Self {
        let end_ms = millis(now).saturating_add(ttl_ms.unwrap_or(UNCHANGED_MS));
        Self { end_ms, has_expiry: ttl_ms.is_some(), value: KeyValue::Integer(value) }
    }

    pub fn throttle(full_at: ClusterTime) -> Self {
        Self { end_ms: millis(full_at), has_expiry: true, value: KeyValue::Throttle(full_at) }
    }

    pub fn has_ended(&self, now: ClusterTime) -> bool {
        now.0 / MILLISECOND >= self.end_ms
    }

    /// `None` without an expiry.
    pub fn ttl_ms(&self, now: ClusterTime) -> Option<u64> {
        self.has_expiry.then(|| self.end_ms.saturating_sub(millis(now)))
    }
}

const HAS_EXPIRY: u64 = 1;
const IS_THROTTLE: u64 = 2;

impl From<CounterWords> for KeyEntry {
    fn from(CounterWords([end_ms, word, flags]): CounterWords) -> Self {
        let value = match flags & IS_THROTTLE {
            0 => KeyValue::Integer(word.cast_signed()),
            _ => KeyValue::Throttle(ClusterTime(word)),
        };
        Self { end_ms, has_expiry: flags & HAS_EXPIRY != 0, value }
    }
}

impl From<KeyEntry> for CounterWords {
    fn from(KeyEntry { end_ms, has_expiry, value }: KeyEntry) -> Self {
        let (word, flags) = match value {
            KeyValue::Integer(integer) => (integer.cast_unsigned(), 0),
            KeyValue::Throttle(full_at) => (full_at.0, IS_THROTTLE),
        };
        Self([end_ms, word, flags | if has_expiry { HAS_EXPIRY } else { 0 }])
    }
}
