//! Commands for keys: counters whose name and lifetime the caller defines, as in Redis.

use serde::{Deserialize, Serialize};

use crate::log::counter_id::CounterId;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyCommand {
    /// A keyed hash of the domain's name and the database; see [`Keyspace`](crate::Keyspace).
    pub domain: u64,
    pub operation: KeyOperation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyOperation {
    /// Returns the sum. A missing key counts as 0, and an existing one keeps its expiry.
    Add {
        key: CounterId,
        by: i64,
    },
    Get(CounterId),
    /// Replaces value, type and expiry. With `only_new`, an existing key stays unchanged.
    Set {
        key: CounterId,
        value: i64,
        only_new: bool,
        ttl_ms: Option<u64>,
    },
    Delete(CounterId),
    /// A `ttl_ms` of 0 or less deletes the key, if the condition holds.
    Expire {
        key: CounterId,
        ttl_ms: i64,
        only: ExpiryCondition,
    },
    /// Returns the milliseconds until the key expires.
    Ttl(CounterId),
    /// Takes `quantity` from a bucket of `limit` that gains one every `interval_ns` (GCRA). A negative one gives back.
    Throttle {
        key: CounterId,
        limit: u64,
        interval_ns: u64,
        quantity: i64,
    },
    /// Returns the number of the database's keys, including expired ones that are still in memory.
    Count,
    /// Deletes all keys of the database.
    Flush,
    /// [`Set`](Self::Set) with an expiry at a date, in milliseconds since 1970. The key follows corrections of the cluster's date.
    SetUntil {
        key: CounterId,
        value: i64,
        only_new: bool,
        date_ms: i64,
    },
    /// [`Expire`](Self::Expire) at such a date.
    ExpireAt {
        key: CounterId,
        date_ms: i64,
        only: ExpiryCondition,
    },
    /// Returns the date at which the key expires.
    ExpireTime(CounterId),
}

impl KeyOperation {
    pub fn key(&self) -> Option<CounterId> {
        match *self {
            Self::Add { key, .. }
            | Self::Get(key)
            | Self::Set { key, .. }
            | Self::Delete(key)
            | Self::Expire { key, .. }
            | Self::Ttl(key)
            | Self::SetUntil { key, .. }
            | Self::ExpireAt { key, .. }
            | Self::ExpireTime(key)
            | Self::Throttle { key, .. } => Some(key),
            Self::Count | Self::Flush => None,
        }
    }

    /// Whether the cluster must have had a date, confirmed or not.
    pub fn needs_date(&self) -> bool {
        matches!(self, Self::SetUntil { .. } | Self::ExpireAt { .. } | Self::ExpireTime(_))
    }
}

/// When an expiry is changed; always by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryCondition {
    /// Whether the key must have an expiry already (`XX`), or must have none (`NX`).
    pub has_expiry: Option<bool>,
    pub change: Option<ExpiryChange>,
}

/// How the new expiry must compare with the present one. Having none counts as later than any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExpiryChange {
    Later,
    Earlier,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyReply {
    Value(i64),
    /// The key does not exist.
    Missing,
    /// The key exists and has no expiry.
    NoExpiry,
    /// Whether the key was set, deleted, or got the expiry.
    Done(bool),
    Throttled(Throttled),
    /// The sum does not fit into 64 bits. Nothing changed, as for the following replies.
    Overflow,
    /// The key is a throttle and the operation is for integers, or the reverse.
    WrongType,
    /// The key is new, and the domain's keys have used up their share of the counters.
    Full,
    /// Some members do not support the operation yet, or it needs a date and the cluster has never had one.
    NotYet,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Throttled {
    pub is_limited: bool,
    pub remaining: u64,
    /// The time until the same quantity is admitted; `None` if it was admitted, or never will be.
    pub retry_ns: Option<u64>,
    /// The time until the bucket is full again.
    pub reset_ns: u64,
}
