//! Evaluates conditions without decoding them, because decoding allocates each key and each value.

use serde::Deserialize;

use super::{KeyValue, Specificity};
use crate::base::codec;
use crate::base::level::Level;
use crate::policy::addresses::{ClientAddress, Network};

/// How the variants of [`ValueMatch`](super::ValueMatch) are encoded.
const EXACT: u8 = 0;
const PREFIX: u8 = 1;
const ANY: u8 = 2;
const IN: u8 = 3;
const SUFFIX: u8 = 4;
const CIDR: u8 = 5;
const NOT: u8 = 6;

impl Specificity {
    /// Like [`Specificity::of`], for bytes that begin with an encoded list of conditions.
    pub fn of_encoded(conditions: &[u8], priority: i32, entries: &[KeyValue], level: Level) -> Option<Self> {
        let mut rank = Self { priority, ..Self::default() };
        let mut reader = ConditionReader(conditions);
        for _ in 0..reader.take::<usize>()? {
            let key = reader.take::<&[u8]>()?;
            let value = entries.iter().find(|(name, _)| name.as_bytes() == key).map(|(_, value)| value.as_str());
            match reader.take()? {
                NOT => {
                    let variant = reader.take()?;
                    (!reader.holds(variant, value, level, &mut Self::default())?).then_some(())?;
                }
                variant => reader.holds(variant, value, level, &mut rank)?.then_some(())?,
            }
        }
        Some(rank)
    }
}

/// The bytes that are not read yet. Its methods return `None` for damaged ones.
struct ConditionReader<'a>(&'a [u8]);

impl<'a> ConditionReader<'a> {
    fn take<T: Deserialize<'a>>(&mut self) -> Option<T> {
        codec::take(&mut self.0).ok()
    }

    /// Reads what follows the variant of a condition that is no negation, and adds the condition to `rank`.
    fn holds(&mut self, variant: u8, value: Option<&str>, level: Level, rank: &mut Specificity) -> Option<bool> {
        let bytes = value.map(str::as_bytes);
        rank.conditions += 1;
        match variant {
            ANY => Some(value.is_some()),
            EXACT | IN => {
                rank.exact += 1;
                let count: usize = if variant == IN { self.take()? } else { 1 };
                (0..count).try_fold(false, |is_found, _| Some(is_found | (Some(self.take::<&[u8]>()?) == bytes)))
            }
            PREFIX | SUFFIX => {
                let text = self.take::<&[u8]>()?;
                rank.bytes += text.len();
                Some(bytes.is_some_and(|it| if variant == PREFIX { it.starts_with(text) } else { it.ends_with(text) }))
            }
            CIDR => {
                let address = value.and_then(|value| ClientAddress::parse(value, level));
                let mut bits = None;
                for _ in 0..self.take::<usize>()? {
                    let network = self.take::<Network>()?;
                    bits = bits.max(address.as_ref().and_then(|address| address.bits_in(&network)));
                }
                rank.bits += usize::from(bits.unwrap_or(0));
                Some(bits.is_some())
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::level::LATEST;
    use crate::{KeyMatch, ValueMatch};

    #[test]
    fn encoded_conditions_rank_like_decoded_ones() {
        let positive = [
            ValueMatch::Exact("a".to_owned()),
            ValueMatch::Prefix("10".to_owned()),
            ValueMatch::Any,
            ValueMatch::In(vec!["b".repeat(200), "a".to_owned(), String::new()]),
            ValueMatch::Suffix("0.1".to_owned()),
            ValueMatch::Cidr(["10.0.0.0/8", "10.0.0.0/24", "fd00::/8"].map(|it| it.parse().unwrap()).to_vec()),
        ];
        let all: Vec<_> = positive.into_iter().flat_map(|it| [ValueMatch::Not(Box::new(it.clone())), it]).collect();
        let values = ["a", "", "0.10", "10.0.0.1", "10.1.0.2", "fd00::1"];
        let level = Level(LATEST);
        for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            let matches =
                [("x", one), ("y", other)].map(|(key, it)| KeyMatch { key: key.to_owned(), value: it.clone() });
            let encoded = codec::encode(&matches.to_vec());
            for (x, y, key) in values.iter().flat_map(|x| values.iter().flat_map(move |y| [(x, y, "x"), (x, y, "z")])) {
                let entries = [(key.into(), (*x).into()), ("y".into(), (*y).into())];
                let expected = Specificity::of(&matches, -3, &entries, level);
                assert_eq!(Specificity::of_encoded(&encoded, -3, &entries, level), expected, "{matches:?} {entries:?}");
            }
        }
    }
}
