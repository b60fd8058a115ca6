//! Conditions on the entries of a descriptor, and how specific they are.

mod encoded;

use std::collections::BTreeSet;

use compact_str::CompactString;
use serde::{Deserialize, Deserializer, Serialize};

use crate::base::level::{LATEST, Level};
use crate::base::short_text::same;
use crate::policy::addresses::{ClientAddress, Network};
use crate::policy::path_template::{PathMatch, PathTemplate};

/// All but the first three need [`CLIENT_QUOTAS`](crate::base::level::CLIENT_QUOTAS).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ValueMatch {
    Exact(String),
    Prefix(String),
    /// The key is present, with any value.
    Any,
    In(Vec<String>),
    Suffix(String),
    /// The value is an address in one of these networks.
    Cidr(Vec<Network>),
    /// The other condition does not hold, or the key is absent. Never contains another `Not`.
    Not(#[serde(deserialize_with = "negated")] Box<ValueMatch>),
    /// Never negated, and in no override: it matches generously, which would let requests escape a limit.
    Template(PathTemplate),
}

/// Decodes no `Not`, so that no bytes can nest it until the stack overflows.
#[derive(Deserialize)]
#[serde(remote = "ValueMatch")]
enum PositiveMatch {
    Exact(String),
    Prefix(String),
    Any,
    In(Vec<String>),
    Suffix(String),
    Cidr(Vec<Network>),
}

fn negated<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<ValueMatch>, D::Error> {
    PositiveMatch::deserialize(deserializer).map(Box::new)
}

impl ValueMatch {
    /// The same condition in one spelling: lists are sorted, and a list of one value is `Exact`.
    pub(crate) fn normalized(&self) -> Self {
        fn sorted<T: Clone + Ord>(list: &[T]) -> Vec<T> {
            list.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect()
        }
        match self {
            Self::In(texts) => match sorted(texts).as_slice() {
                [only] => Self::Exact(only.clone()),
                texts => Self::In(texts.to_vec()),
            },
            Self::Cidr(networks) => Self::Cidr(sorted(networks)),
            Self::Not(other) => Self::Not(Box::new(other.normalized())),
            Self::Exact(_) | Self::Prefix(_) | Self::Any | Self::Suffix(_) | Self::Template(_) => self.clone(),
        }
    }

    fn holds(&self, value: Option<&str>, level: Level) -> bool {
        let Some(value) = value else { return matches!(self, Self::Not(_)) };
        match self {
            Self::Exact(text) => same(value, text),
            Self::Prefix(text) => value.get(..text.len()).is_some_and(|start| same(start, text)),
            Self::Any => true,
            Self::In(texts) => texts.iter().any(|text| value == text),
            Self::Suffix(text) => value.ends_with(text),
            Self::Cidr(networks) => smallest_network(networks, value, level).is_some(),
            Self::Not(other) => !other.holds(Some(value), level),
            Self::Template(template) => template.matching(value.as_bytes()) != PathMatch::Never,
        }
    }
}

/// The bits of the smallest of these networks that contains the address in a value.
fn smallest_network(networks: &[Network], value: &str, level: Level) -> Option<u8> {
    let address = ClientAddress::parse(value, level)?;
    networks.iter().filter_map(|network| address.bits_in(network)).max()
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyMatch {
    pub key: String,
    pub value: ValueMatch,
}

impl KeyMatch {
    /// Whether it holds for the value of its key at the latest feature level; `None` if the descriptor lacks that key.
    pub fn holds(&self, value: Option<&str>) -> bool {
        self.holds_at(value, Level(LATEST))
    }

    pub(crate) fn holds_at(&self, value: Option<&str>, level: Level) -> bool {
        self.value.holds(value, level)
    }

    pub fn template(&self) -> Option<&PathTemplate> {
        if let ValueMatch::Template(template) = &self.value { Some(template) } else { None }
    }

    /// Whether it reads its value as an address.
    pub(crate) fn is_on_address(&self) -> bool {
        let positive = if let ValueMatch::Not(other) = &self.value { other } else { &self.value };
        matches!(positive, ValueMatch::Cidr(_))
    }

    /// Whether a member below [`CLIENT_QUOTAS`](crate::base::level::CLIENT_QUOTAS) can read it.
    pub(crate) fn is_basic(&self) -> bool {
        matches!(self.value, ValueMatch::Exact(_) | ValueMatch::Prefix(_) | ValueMatch::Any)
    }
}

/// An entry of a descriptor. Texts of up to 24 bytes need no allocation.
pub type KeyValue = (CompactString, CompactString);

/// The value of the first entry with this key; later entries with the same key are ignored everywhere.
#[inline(always)]
pub(crate) fn value_of<'a>(entries: &'a [(impl AsRef<str>, impl AsRef<str>)], key: &str) -> Option<&'a str> {
    entries.iter().find(|(name, _)| same(name.as_ref(), key)).map(|(_, value)| value.as_ref())
}

/// It leaves out templates, which need the whole path.
pub(crate) fn all_hold(conditions: &[KeyMatch], entries: &[KeyValue], level: Level) -> bool {
    conditions
        .iter()
        .all(|condition| condition.template().is_some() || condition.holds_at(value_of(entries, &condition.key), level))
}

/// Decides between overrides: the greater one applies. Its fields are compared in order, and negations add to none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Specificity {
    priority: i32,
    /// The number of `Exact` and `In` conditions.
    exact: usize,
    /// Of prefixes and suffixes.
    bytes: usize,
    /// Of the networks that contain the descriptor's addresses.
    bits: usize,
    conditions: usize,
}

impl Specificity {
    /// `None` unless all conditions hold.
    pub fn of(conditions: &[KeyMatch], priority: i32, entries: &[KeyValue], level: Level) -> Option<Self> {
        let mut rank = Self { priority, ..Self::default() };
        for condition in conditions {
            let value = value_of(entries, &condition.key);
            let bits = match &condition.value {
                ValueMatch::Cidr(networks) => smallest_network(networks, value?, level)?,
                _ => condition.holds_at(value, level).then_some(0)?,
            };
            rank.add(&condition.value, bits);
        }
        Some(rank)
    }

    /// The least and the greatest for any descriptor that fulfils the conditions.
    fn bounds(conditions: &[KeyMatch]) -> [Self; 2] {
        let [mut least, mut greatest] = [Self::default(); 2];
        for KeyMatch { value, .. } in conditions {
            let networks = if let ValueMatch::Cidr(networks) = value { networks.as_slice() } else { &[] };
            least.add(value, networks.iter().map(Network::bits).min().unwrap_or(0));
            greatest.add(value, networks.iter().map(Network::bits).max().unwrap_or(0));
        }
        [least, greatest]
    }

    fn add(&mut self, condition: &ValueMatch, bits: u8) {
        match condition {
            ValueMatch::Cidr(_) => self.bits += usize::from(bits),
            ValueMatch::Exact(_) | ValueMatch::In(_) => self.exact += 1,
            ValueMatch::Prefix(text) | ValueMatch::Suffix(text) => self.bytes += text.len(),
            ValueMatch::Any | ValueMatch::Template(_) => {}
            ValueMatch::Not(_) => return,
        }
        self.conditions += 1;
    }
}

/// Whether an override with the conditions `first` wins against one with `second` and the same priority for all descriptors that fulfil both, if it
/// wins a tie. `None` if it wins for none.
pub fn outranks(first: &[KeyMatch], second: &[KeyMatch]) -> Option<bool> {
    let [least, greatest] = Specificity::bounds(first);
    let [other_least, other_greatest] = Specificity::bounds(second);
    (greatest >= other_least).then_some(least >= other_greatest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::codec;

    #[test]
    fn nested_negation_is_not_decoded() {
        let once = ValueMatch::Not(Box::new(ValueMatch::Cidr(vec!["fd00::/8".parse().unwrap()])));
        assert_eq!(codec::decode(&codec::encode(&once), "condition"), Ok(once.clone()));
        let twice = codec::encode(&ValueMatch::Not(Box::new(once)));
        assert!(codec::decode::<ValueMatch>(&twice, "condition").is_err());
    }
}
