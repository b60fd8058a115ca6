//! What a charge has besides its hits. Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).

use compact_str::CompactString;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::date::SpentAt;
use crate::base::small_vec;
use crate::policy::calendar::{Bounds, Calendar};
use crate::policy::long_value;

/// Only a charge with costs, a report or an account has one, so that other policies pay nothing for these.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spending {
    /// If the request names any cost: one for each limit of the policy, in its order, and 0 for a limit without a unit.
    #[serde(with = "small_vec")]
    pub costs: SmallVec<u64, 4>,
    /// Whether it was spent already, so that no limit denies it.
    pub is_report: bool,
    /// Empty unless the policy has accounts.
    pub client: ClientValues,
    /// `None` unless the policy has accounts or had them, and below [`INVOICES`](crate::base::level::INVOICES).
    /// [`Resolved`](crate::Resolved) stores it separately.
    #[serde(skip)]
    pub terms: Option<ChargeTerms>,
}

/// What the accounts of a charge need to know about its request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChargeTerms {
    /// Those of its own descriptor. `None` if they are too long.
    pub keys: Option<AccountKeys>,
    /// Of the charges that share accounts, the *lead* is the one whose override has the highest precedence. It gives them their
    /// plan, periods and keys. This is its position among the request's charges; `None` for the lead itself.
    pub lead: Option<u32>,
    /// Whether an earlier charge brings the request's costs to these accounts, or those of its settlement.
    pub repeats_costs: bool,
    /// Empty unless apply has asked for [`OtherCalendars`](crate::OtherCalendars).
    pub other_periods: Box<[(Calendar, Bounds)]>,
    /// Only for a report or an adjustment.
    pub time: Option<SpentAt>,
    /// The keys of a report that overrides tested at its time, and do not test now. No account remembers them. Needs
    /// [`EVERYDAY`](crate::base::level::EVERYDAY); [`Resolved`](crate::Resolved) stores it separately.
    #[serde(skip)]
    pub past_keys: Option<Box<AccountKeys>>,
}

/// The keys that a policy's overrides test, with their values, sorted by key. They choose the plan of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountKeys(CompactString);

impl AccountKeys {
    /// Maximum size of all keys and values together.
    pub const BYTES_MAX: usize = 256;

    /// Takes the first value of each key. `None` if they exceed [`Self::BYTES_MAX`].
    pub fn of<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<Self> {
        let mut entries: SmallVec<_, 4> = entries.into_iter().collect();
        entries.sort_by_key(|(key, _)| *key);
        entries.dedup_by_key(|(key, _)| *key);
        let bytes: usize = entries.iter().map(|(key, value)| key.len() + value.len()).sum();
        (bytes <= Self::BYTES_MAX).then(|| Self(joined(entries.iter().flat_map(|&(key, value)| [key, value]))))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut texts = split(&self.0);
        std::iter::from_fn(move || texts.next().zip(texts.next()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Their encoded size.
    pub(crate) fn bytes(&self) -> usize {
        self.0.len()
    }

    /// These keys, and those of `older` that they lack. `None` if that is too long.
    pub(crate) fn merged_with(&self, older: &Self) -> Option<Self> {
        if self.is_empty() || self == older { Some(older.clone()) } else { Self::of(self.iter().chain(older.iter())) }
    }
}

/// The values of a client's `countBy` keys, each behind its length and a colon. Every node decodes them for each
/// charge, so the usual ones take no allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientValues(CompactString);

impl ClientValues {
    pub fn of(values: &[impl AsRef<str>]) -> Self {
        Self(joined(values.iter().map(AsRef::as_ref)))
    }

    /// As they are counted and shown.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.matched().map(long_value::counted)
    }

    /// As conditions match them: a [long value](long_value) has its end, from [`INVOICES`](crate::base::level::INVOICES) on.
    pub(crate) fn matched(&self) -> impl Iterator<Item = &str> {
        split(&self.0)
    }

    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

/// Each text behind its length and a colon. None may have more than 999 bytes.
fn joined<'a>(texts: impl Iterator<Item = &'a str>) -> CompactString {
    let mut all = CompactString::default();
    for text in texts {
        let digit = |power: usize| char::from(b"0123456789"[text.len() / power % 10]);
        if text.len() >= 100 {
            all.push(digit(100));
        }
        if text.len() >= 10 {
            all.push(digit(10));
        }
        all.push(digit(1));
        all.push(':');
        all.push_str(text);
    }
    all
}

/// The reverse of [`joined`].
fn split(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (length, after) = rest.split_once(':')?;
        let text;
        (text, rest) = after.split_at_checked(length.parse().ok()?)?;
        Some(text)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::long_value::COUNTED_BYTES_MAX;

    #[test]
    fn values_of_any_content_come_back() {
        let ten = "x".repeat(10);
        let hundred = "é".repeat(50);
        let longest = ":".repeat(COUNTED_BYTES_MAX);
        let values = ["", "3:abc", "\0", &ten, &hundred, &longest, ""];
        assert_eq!(ClientValues::of(&values).iter().collect::<Vec<_>>(), values);
    }

    #[test]
    fn keys_are_sorted_bounded_and_have_their_first_values() {
        let keys = AccountKeys::of([("plan", "pro"), ("area", ""), ("plan", "free")]).unwrap();
        assert_eq!(keys.iter().collect::<Vec<_>>(), [("area", ""), ("plan", "pro")]);
        let merged = AccountKeys::of([("plan", "max"), ("bot", "1:")]).unwrap().merged_with(&keys).unwrap();
        assert_eq!(merged.iter().collect::<Vec<_>>(), [("area", ""), ("bot", "1:"), ("plan", "max")]);
        let value = "x".repeat(AccountKeys::BYTES_MAX - 1);
        let longest = AccountKeys::of([("k", value.as_str())]).unwrap();
        assert_eq!((AccountKeys::of([("kk", value.as_str())]), longest.merged_with(&keys)), (None, None));
    }
}
