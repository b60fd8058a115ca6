//! Random operations on a few keys.

use quorate_limits::{Date, ExpiryChange, ExpiryCondition, KeyOperation, Keyspace};

use super::Generator;
use crate::SECOND;

impl Generator {
    /// Operations with dates are around `today`, if there is one.
    pub fn key_operation(&mut self, keyspace: &Keyspace, today: Option<Date>) -> KeyOperation {
        let key = keyspace.key(self.one_of(&[&b"a"[..], b"a", b""]));
        let number = self.one_of(&[1, 1, 2, 0, -1, 40, i64::MAX, i64::MIN]);
        let ttl_ms = self.one_of(&[1, 30, 2000, 2000, 10_000, 60_000, 1 << 62]);
        let only = ExpiryCondition {
            has_expiry: self.one_of(&[None, None, Some(false), Some(true)]),
            change: self.one_of(&[None, None, Some(ExpiryChange::Later), Some(ExpiryChange::Earlier)]),
        };
        let all = [
            KeyOperation::Add { key, by: number },
            KeyOperation::Get(key),
            KeyOperation::Set {
                key,
                value: number,
                only_new: self.happens(50),
                ttl_ms: self.happens(50).then_some(ttl_ms),
            },
            KeyOperation::Delete(key),
            KeyOperation::Expire { key, ttl_ms: ttl_ms.cast_signed() * self.one_of(&[1, 1, 1, 1, 0, -1]), only },
            KeyOperation::Ttl(key),
            KeyOperation::Throttle {
                key: if self.happens(80) { keyspace.key(b"throttle") } else { key },
                limit: self.one_of(&[0, 1, 3, 3, 10]),
                interval_ns: self.one_of(&[SECOND / 3, 2 * SECOND, 60 * SECOND]),
                quantity: self.one_of(&[1, 1, 1, 2, 0, -1, 11]),
            },
            KeyOperation::Count,
            KeyOperation::Flush,
        ];
        let today_ms = today.map_or(0, |date| (date.0 / 1_000_000).cast_signed());
        let dated = all.into_iter().filter(|_| today.is_some()).filter_map(|operation| match operation {
            KeyOperation::Set { key, value, only_new, ttl_ms } => {
                Some(KeyOperation::SetUntil { key, value, only_new, date_ms: today_ms + ttl_ms?.cast_signed() })
            }
            KeyOperation::Expire { key, ttl_ms, only } => {
                Some(KeyOperation::ExpireAt { key, date_ms: today_ms + ttl_ms, only })
            }
            KeyOperation::Ttl(key) => Some(KeyOperation::ExpireTime(key)),
            _ => None,
        });
        let all: Vec<_> = all.into_iter().chain(dated).collect();
        self.weighted(&all, |operation| match operation {
            KeyOperation::SetUntil { .. } | KeyOperation::ExpireAt { .. } | KeyOperation::ExpireTime(_) => 5,
            KeyOperation::Add { .. } | KeyOperation::Throttle { .. } | KeyOperation::Expire { .. } => 8,
            KeyOperation::Get(_) | KeyOperation::Set { .. } | KeyOperation::Ttl(_) => 4,
            KeyOperation::Delete(_) | KeyOperation::Count | KeyOperation::Flush => 1,
        })
    }
}
