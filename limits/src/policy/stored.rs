//! The encoding of limits, inline overrides and options. What a later feature level has added takes a value that was invalid before, so
//! everything else keeps the bytes of the first release.

use std::fmt;
use std::sync::Arc;

use serde::de::{self, SeqAccess, Visitor};
use serde::ser::SerializeTuple as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::policy::calendar::Calendar;
use crate::policy::{
    Algorithm, Consistency, KeyMatch, Limit, OnExpiry, Overdraft, Override, PolicyOptions, ValueMatch,
};

#[derive(Serialize, Deserialize)]
pub(super) struct StoredLimit {
    name: String,
    algorithm: StoredAlgorithm,
    limit: u64,
    window_ns: u64,
    burst: u64,
}

#[derive(Serialize, Deserialize)]
enum StoredAlgorithm {
    FixedWindow,
    SlidingWindow,
    TokenBucket,
    Concurrency,
    CalendarWindow(Option<Calendar>),
    /// A limit with a unit, a soft one, or a `Balance`.
    Extended {
        algorithm: Algorithm,
        calendar: Option<Calendar>,
        unit: Option<Arc<str>>,
        soft: bool,
    },
    Blocking {
        algorithm: Algorithm,
        block_ns: u64,
    },
}

impl From<Limit> for StoredLimit {
    fn from(Limit { name, algorithm, limit, window_ns, burst, calendar, unit, soft, block_ns }: Limit) -> Self {
        let algorithm = match algorithm {
            _ if block_ns > 0 => StoredAlgorithm::Blocking { algorithm, block_ns },
            _ if unit.is_some() || soft => StoredAlgorithm::Extended { algorithm, calendar, unit, soft },
            Algorithm::Balance => StoredAlgorithm::Extended { algorithm, calendar, unit, soft },
            Algorithm::FixedWindow => StoredAlgorithm::FixedWindow,
            Algorithm::SlidingWindow => StoredAlgorithm::SlidingWindow,
            Algorithm::TokenBucket => StoredAlgorithm::TokenBucket,
            Algorithm::Concurrency => StoredAlgorithm::Concurrency,
            Algorithm::CalendarWindow => StoredAlgorithm::CalendarWindow(calendar),
        };
        Self { name, algorithm, limit, window_ns, burst }
    }
}

impl TryFrom<StoredLimit> for Limit {
    type Error = &'static str;

    fn try_from(StoredLimit { name, algorithm, limit, window_ns, burst }: StoredLimit) -> Result<Self, Self::Error> {
        let block_ns = if let StoredAlgorithm::Blocking { block_ns, .. } = algorithm { block_ns } else { 0 };
        let (algorithm, calendar, unit, soft) = match algorithm {
            StoredAlgorithm::Blocking { algorithm, .. } => (algorithm, None, None, false),
            StoredAlgorithm::FixedWindow => (Algorithm::FixedWindow, None, None, false),
            StoredAlgorithm::SlidingWindow => (Algorithm::SlidingWindow, None, None, false),
            StoredAlgorithm::TokenBucket => (Algorithm::TokenBucket, None, None, false),
            StoredAlgorithm::Concurrency => (Algorithm::Concurrency, None, None, false),
            StoredAlgorithm::CalendarWindow(calendar) => (Algorithm::CalendarWindow, calendar, None, false),
            StoredAlgorithm::Extended { algorithm, calendar, unit, soft } => (algorithm, calendar, unit, soft),
        };
        if calendar.is_some() != (algorithm == Algorithm::CalendarWindow) {
            return Err("a calendar window has no period, or another limit has one");
        }
        Ok(Self { name, algorithm, limit, window_ns, burst, calendar, unit, soft, block_ns })
    }
}

/// A priority is a last condition on the empty key, which no policy may have.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredOverride {
    matches: Vec<KeyMatch>,
    limits: Vec<Limit>,
}

impl From<Override> for StoredOverride {
    fn from(Override { mut matches, limits, priority }: Override) -> Self {
        matches.extend(
            (priority != 0).then(|| KeyMatch { key: String::new(), value: ValueMatch::Exact(priority.to_string()) }),
        );
        Self { matches, limits }
    }
}

impl From<StoredOverride> for Override {
    fn from(StoredOverride { mut matches, limits }: StoredOverride) -> Self {
        let priority = match matches.last() {
            Some(KeyMatch { key, value: ValueMatch::Exact(number) }) if key.is_empty() => number.parse().unwrap_or(0),
            _ => 0,
        };
        matches.pop_if(|_| priority != 0);
        Self { matches, limits, priority }
    }
}

/// The bits of the byte that holds the options.
const FALLBACK: u8 = 1;
const OVERDRAFT: u8 = 2;
const REFUND: u8 = 4;
const LEASED: u8 = 8;
/// The addresses follow the byte.
const ADDRESSES: u8 = 16;
/// The time for which use is kept comes next.
const KEEPS_USE: u8 = 32;
/// Then the options of accounts.
const HAS_ACCOUNTS: u8 = 64;
/// Their grace and their overflows come last.
const GRACE_OR_OVERFLOW: u8 = 128;

impl Serialize for PolicyOptions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { fallback, overdraft, on_expiry, consistency, addresses, keep_use_ns, accounts } = self;
        let extended = accounts.as_ref().filter(|it| it.has_grace_or_overflow());
        let bits = [
            (FALLBACK, *fallback),
            (OVERDRAFT, *overdraft == Overdraft::Allow),
            (REFUND, *on_expiry == OnExpiry::Refund),
            (LEASED, *consistency == Consistency::Leased),
            (ADDRESSES, !addresses.is_empty()),
            (KEEPS_USE, keep_use_ns.is_some()),
            (HAS_ACCOUNTS, accounts.is_some()),
            (GRACE_OR_OVERFLOW, extended.is_some()),
        ];
        let byte: u8 = bits.into_iter().filter_map(|(bit, is_set)| is_set.then_some(bit)).sum();
        let length = 1 + (byte & (ADDRESSES | KEEPS_USE | HAS_ACCOUNTS | GRACE_OR_OVERFLOW)).count_ones() as usize;
        let mut fields = serializer.serialize_tuple(length)?;
        fields.serialize_element(&byte)?;
        if !addresses.is_empty() {
            fields.serialize_element(addresses)?;
        }
        if let Some(keep_use_ns) = keep_use_ns {
            fields.serialize_element(keep_use_ns)?;
        }
        if let Some(accounts) = accounts {
            fields.serialize_element(accounts)?;
        }
        if let Some(accounts) = extended {
            fields.serialize_element(&(accounts.grace_seconds, &accounts.overflows))?;
        }
        fields.end()
    }
}

impl<'de> Deserialize<'de> for PolicyOptions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(5, OptionsVisitor)
    }
}

struct OptionsVisitor;

impl<'de> Visitor<'de> for OptionsVisitor {
    type Value = PolicyOptions;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the options of a policy")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<PolicyOptions, A::Error> {
        let unknown = || de::Error::custom("a policy has options that this release does not know");
        let byte = fields.next_element::<u8>()?.ok_or_else(unknown)?;
        let is_set = |bit: u8| byte & bit != 0;
        let mut options = PolicyOptions {
            fallback: is_set(FALLBACK),
            overdraft: if is_set(OVERDRAFT) { Overdraft::Allow } else { Overdraft::Deny },
            on_expiry: if is_set(REFUND) { OnExpiry::Refund } else { OnExpiry::Keep },
            consistency: if is_set(LEASED) { Consistency::Leased } else { Consistency::Exact },
            addresses: if is_set(ADDRESSES) { fields.next_element()?.ok_or_else(unknown)? } else { Vec::new() },
            keep_use_ns: if is_set(KEEPS_USE) { Some(fields.next_element()?.ok_or_else(unknown)?) } else { None },
            accounts: if is_set(HAS_ACCOUNTS) { Some(fields.next_element()?.ok_or_else(unknown)?) } else { None },
        };
        if is_set(GRACE_OR_OVERFLOW) {
            let accounts = options.accounts.as_mut().ok_or_else(unknown)?;
            (accounts.grace_seconds, accounts.overflows) = fields.next_element()?.ok_or_else(unknown)?;
        }
        Ok(options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::codec;
    use crate::policy::addresses::AddressKey;

    #[test]
    fn options_have_the_byte_of_the_first_release() {
        for fallback in [false, true] {
            let options = PolicyOptions { fallback, ..PolicyOptions::default() };
            assert_eq!(codec::encode(&options), codec::encode(&fallback));
        }
        for byte in 0..=u8::MAX {
            let decoded = codec::decode::<PolicyOptions>(&[byte], "options");
            assert_eq!(decoded.map(|it| codec::encode(&it)).ok(), (byte < 16).then(|| vec![byte]));
        }
    }

    #[test]
    fn addresses_and_kept_use_follow_the_byte() {
        let addresses = vec![AddressKey { key: "a".to_owned(), ipv4_prefix: 24, ipv6_prefix: 64 }];
        let options = PolicyOptions { fallback: true, addresses, ..PolicyOptions::default() };
        assert_eq!(codec::encode(&options), [17, 1, 1, b'a', 24, 64]);
        assert_eq!(codec::decode(&codec::encode(&options), "options"), Ok(options.clone()));
        let keeping = PolicyOptions { keep_use_ns: Some(5), ..options };
        assert_eq!(codec::encode(&keeping), [49, 1, 1, b'a', 24, 64, 5]);
        assert_eq!(codec::decode(&codec::encode(&keeping), "options"), Ok(keeping));
    }
}
