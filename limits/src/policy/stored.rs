//! The encoding of limits and options. What a later feature level has added takes a value that was invalid before, so
//! everything else keeps the bytes of the first release.

use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::ser::SerializeTuple as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::policy::calendar::Calendar;
use crate::policy::{Algorithm, Consistency, Limit, OnExpiry, Overdraft, PolicyOptions};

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
}

impl From<Limit> for StoredLimit {
    fn from(Limit { name, algorithm, limit, window_ns, burst, calendar }: Limit) -> Self {
        let algorithm = match algorithm {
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
        let (algorithm, calendar) = match algorithm {
            StoredAlgorithm::FixedWindow => (Algorithm::FixedWindow, None),
            StoredAlgorithm::SlidingWindow => (Algorithm::SlidingWindow, None),
            StoredAlgorithm::TokenBucket => (Algorithm::TokenBucket, None),
            StoredAlgorithm::Concurrency => (Algorithm::Concurrency, None),
            StoredAlgorithm::CalendarWindow(None) => return Err("a calendar window has no period"),
            StoredAlgorithm::CalendarWindow(calendar) => (Algorithm::CalendarWindow, calendar),
        };
        Ok(Self { name, algorithm, limit, window_ns, burst, calendar })
    }
}

/// The bits of the byte that holds the options.
const FALLBACK: u8 = 1;
const OVERDRAFT: u8 = 2;
const REFUND: u8 = 4;
const LEASED: u8 = 8;
/// The addresses follow the byte.
const ADDRESSES: u8 = 16;
/// The time for which use is kept comes last.
const KEEPS_USE: u8 = 32;

impl Serialize for PolicyOptions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { fallback, overdraft, on_expiry, consistency, addresses, keep_use_ns } = self;
        let bits = [
            (FALLBACK, *fallback),
            (OVERDRAFT, *overdraft == Overdraft::Allow),
            (REFUND, *on_expiry == OnExpiry::Refund),
            (LEASED, *consistency == Consistency::Leased),
            (ADDRESSES, !addresses.is_empty()),
            (KEEPS_USE, keep_use_ns.is_some()),
        ];
        let byte: u8 = bits.into_iter().filter_map(|(bit, is_set)| is_set.then_some(bit)).sum();
        let length = 1 + usize::from(!addresses.is_empty()) + usize::from(keep_use_ns.is_some());
        let mut fields = serializer.serialize_tuple(length)?;
        fields.serialize_element(&byte)?;
        if !addresses.is_empty() {
            fields.serialize_element(addresses)?;
        }
        if let Some(keep_use_ns) = keep_use_ns {
            fields.serialize_element(keep_use_ns)?;
        }
        fields.end()
    }
}

impl<'de> Deserialize<'de> for PolicyOptions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(3, OptionsVisitor)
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
        let byte = fields.next_element::<u8>()?.filter(|byte| *byte < 2 * KEEPS_USE).ok_or_else(unknown)?;
        let is_set = |bit: u8| byte & bit != 0;
        Ok(PolicyOptions {
            fallback: is_set(FALLBACK),
            overdraft: if is_set(OVERDRAFT) { Overdraft::Allow } else { Overdraft::Deny },
            on_expiry: if is_set(REFUND) { OnExpiry::Refund } else { OnExpiry::Keep },
            consistency: if is_set(LEASED) { Consistency::Leased } else { Consistency::Exact },
            addresses: if is_set(ADDRESSES) { fields.next_element()?.ok_or_else(unknown)? } else { Vec::new() },
            keep_use_ns: if is_set(KEEPS_USE) { Some(fields.next_element()?.ok_or_else(unknown)?) } else { None },
        })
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
