//! What a charge has besides its hits. Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).

use compact_str::CompactString;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::small_vec;

/// Only a charge with costs, a report or an account has one, so that other policies pay nothing for these.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spending {
    /// If the request names any cost: one for each limit of the policy, in its order, and 0 for a limit without a unit.
    #[serde(with = "small_vec")]
    pub costs: SmallVec<[u64; 4]>,
    /// Whether it was spent already, so that no limit denies it.
    pub is_report: bool,
    /// Empty unless the policy has accounts.
    pub client: ClientValues,
}

/// The values of a client's `countBy` keys, each behind its length and a colon. Every node decodes them for each
/// charge, so the usual ones take no allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientValues(CompactString);

impl ClientValues {
    pub fn of(values: &[impl AsRef<str>]) -> Self {
        let mut text = CompactString::default();
        for value in values.iter().map(AsRef::as_ref) {
            let digits = [100, 10, 1].into_iter().skip_while(|power| *power > value.len().max(1));
            text.extend(digits.map(|power| char::from(b"0123456789"[value.len() / power % 10])));
            text.push(':');
            text.push_str(value);
        }
        Self(text)
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        let mut rest = self.0.as_str();
        std::iter::from_fn(move || {
            let (length, after) = rest.split_once(':')?;
            let value;
            (value, rest) = after.split_at_checked(length.parse().ok()?)?;
            Some(value)
        })
    }

    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::long_value::COUNTED_BYTES_MAX;

    #[test]
    fn values_of_any_content_come_back() {
        let (ten, hundred, longest) = ("x".repeat(10), "é".repeat(50), ":".repeat(COUNTED_BYTES_MAX));
        let values = ["", "3:abc", "\0", &ten, &hundred, &longest, ""];
        assert_eq!(ClientValues::of(&values).iter().collect::<Vec<_>>(), values);
    }
}
