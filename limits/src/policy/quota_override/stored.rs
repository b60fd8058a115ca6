//! The encoding of an override object. What a later feature level has added takes a value that was invalid before.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{LimitValues, QuotaOverride};
use crate::base::date::Date;
use crate::policy::{KeyMatch, PolicyName};

/// The conditions are the last field, so that the others can be read without decoding them.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredQuotaOverride {
    name: PolicyName,
    policy: String,
    expiry: StoredExpiry,
    limits: Vec<LimitValues>,
    matches: Vec<KeyMatch>,
}

/// The first two variants are the `Option<Date>` of releases without priorities.
#[derive(Serialize, Deserialize)]
enum StoredExpiry {
    Never,
    At(Date),
    WithPriority(Option<Date>, i32),
}

impl StoredExpiry {
    fn split(self) -> (Option<Date>, i32) {
        match self {
            Self::Never => (None, 0),
            Self::At(date) => (Some(date), 0),
            Self::WithPriority(date, priority) => (date, priority),
        }
    }
}

/// The fields of an encoded override in front of its limits: its three names, and its expiry.
type StoredHead<'a> = ([&'a [u8]; 3], StoredExpiry);

/// Reads only these two fields of an encoded override.
pub(crate) fn expiry_and_priority(encoded: &[u8]) -> (Option<Date>, i32) {
    postcard::from_bytes::<StoredHead<'_>>(encoded).map_or((None, 0), |(_, expiry)| expiry.split())
}

/// Where an encoded override has its limits. Its conditions follow them. `None` for damaged bytes.
pub(crate) fn limits_range(encoded: &[u8]) -> Option<Range<usize>> {
    let (_, limits) = postcard::take_from_bytes::<StoredHead<'_>>(encoded).ok()?;
    let (_, conditions) = postcard::take_from_bytes::<Vec<LimitValues>>(limits).ok()?;
    Some(encoded.len() - limits.len()..encoded.len() - conditions.len())
}

impl From<QuotaOverride> for StoredQuotaOverride {
    fn from(QuotaOverride { name, policy, expires_at, priority, limits, matches }: QuotaOverride) -> Self {
        let expiry = match priority {
            0 => expires_at.map_or(StoredExpiry::Never, StoredExpiry::At),
            _ => StoredExpiry::WithPriority(expires_at, priority),
        };
        Self { name, policy, expiry, limits, matches }
    }
}

impl From<StoredQuotaOverride> for QuotaOverride {
    fn from(StoredQuotaOverride { name, policy, expiry, limits, matches }: StoredQuotaOverride) -> Self {
        let (expires_at, priority) = expiry.split();
        Self { name, policy, expires_at, priority, limits, matches }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredLimitValues {
    name: String,
    limit: Option<u64>,
    burst: Option<u64>,
    time_zone: Option<Arc<str>>,
    start: StoredStart,
}

/// The first two variants are the `Option<u8>` of releases without soft limits.
#[derive(Serialize, Deserialize)]
enum StoredStart {
    Same,
    On(u8),
    WithSoft(Option<u8>, bool),
}

impl From<LimitValues> for StoredLimitValues {
    fn from(LimitValues { name, limit, burst, time_zone, starts_on, soft }: LimitValues) -> Self {
        let start = match soft {
            None => starts_on.map_or(StoredStart::Same, StoredStart::On),
            Some(soft) => StoredStart::WithSoft(starts_on, soft),
        };
        Self { name, limit, burst, time_zone, start }
    }
}

impl From<StoredLimitValues> for LimitValues {
    fn from(StoredLimitValues { name, limit, burst, time_zone, start }: StoredLimitValues) -> Self {
        let (starts_on, soft) = match start {
            StoredStart::Same => (None, None),
            StoredStart::On(day) => (Some(day), None),
            StoredStart::WithSoft(day, soft) => (day, Some(soft)),
        };
        Self { name, limit, burst, time_zone, starts_on, soft }
    }
}
