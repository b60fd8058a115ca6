//! An index over conditions: finds the sets of [`KeyMatch`]es that may hold for a descriptor.
//!
//! Every set is stored under one of its conditions, the one whose values it shares with the fewest others. A lookup returns
//! each set whose stored condition holds, once. The caller then checks the rest of the set.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasherDefault;

use siphasher::sip128::SipHasher13;

use crate::base::level::{LATEST, Level};
use crate::base::step_count;
use crate::policy::addresses::{ClientAddress, Network};
use crate::policy::{KeyMatch, ValueMatch};

/// Up to this many keys of a [`Lookup`] are compared one by one, which is faster than hashing one.
const COMPARED_MAX: usize = 8;

/// A hash map whose order has no effect. Its keys come from policies, so it needs no random seed.
type Lookup<V> = hashbrown::HashMap<String, V, BuildHasherDefault<SipHasher13>>;

#[inline]
fn find<'a, V>(lookup: &'a Lookup<V>, key: &str) -> Option<&'a V> {
    if lookup.len() > COMPARED_MAX {
        return lookup.get(key);
    }
    lookup.iter().find(|(other, _)| *other == key).map(|(_, value)| value)
}

/// Sets of conditions, each identified by a number.
#[derive(Debug, Default)]
pub(crate) struct ConditionIndex {
    /// Sets that have no condition, or only negations.
    always: Vec<u32>,
    keys: Lookup<KeyIndex>,
}

#[derive(Debug, Default)]
struct KeyIndex {
    exact: Lookup<Vec<u32>>,
    /// By length, so that a value needs one lookup for each length that occurs.
    prefixes: BTreeMap<usize, Lookup<Vec<u32>>>,
    suffixes: BTreeMap<usize, Lookup<Vec<u32>>>,
    /// By whether they are IPv6, and by their bits.
    networks: BTreeMap<(bool, u8), BTreeMap<Network, Vec<u32>>>,
    any: Vec<u32>,
}

impl KeyIndex {
    /// Stores a set so that no value finds it twice.
    fn add(&mut self, number: u32, value: &ValueMatch) {
        let add_to = |texts: &mut Lookup<Vec<u32>>, text: &str| texts.entry_ref(text).or_default().push(number);
        match value {
            ValueMatch::Exact(text) => add_to(&mut self.exact, text),
            ValueMatch::In(texts) => BTreeSet::from_iter(texts).into_iter().for_each(|it| add_to(&mut self.exact, it)),
            ValueMatch::Prefix(text) => add_to(self.prefixes.entry(text.len()).or_default(), text),
            ValueMatch::Suffix(text) => add_to(self.suffixes.entry(text.len()).or_default(), text),
            ValueMatch::Cidr(networks) => {
                let mut networks = networks.clone();
                networks.sort_unstable();
                // A network follows those that cover it.
                networks.dedup_by(|inner, outer| outer.covers(inner));
                for network in networks {
                    let same_size = self.networks.entry((network.is_ipv6(), network.bits())).or_default();
                    same_size.entry(network).or_default().push(number);
                }
            }
            ValueMatch::Any | ValueMatch::Not(_) => self.any.push(number),
        }
    }

    fn candidates(&self, value: &str, found: &mut impl FnMut(u32)) {
        let mut all = |sets: Option<&Vec<u32>>| sets.into_iter().flatten().copied().for_each(&mut *found);
        all(Some(&self.any));
        all(find(&self.exact, value));
        if self.prefixes.is_empty() && self.suffixes.is_empty() && self.networks.is_empty() {
            return;
        }
        for (length, prefixes) in self.prefixes.range(..=value.len()) {
            all(value.get(..*length).and_then(|start| find(prefixes, start)));
        }
        for (length, suffixes) in self.suffixes.range(..=value.len()) {
            all(value.get(value.len() - length..).and_then(|end| find(suffixes, end)));
        }
        if !self.networks.is_empty() {
            self.candidates_by_address(value, found);
        }
    }

    /// The latest level finds all that a lower one does.
    fn candidates_by_address(&self, value: &str, found: &mut impl FnMut(u32)) {
        match ClientAddress::parse(value, Level(LATEST)) {
            Some(ClientAddress { network, translated: None }) => self.covering(network).for_each(found),
            // A set may list both forms.
            Some(ClientAddress { network, translated: Some(other) }) => {
                self.covering(network).chain(self.covering(other)).collect::<BTreeSet<_>>().into_iter().for_each(found);
            }
            None => {}
        }
    }

    fn covering(&self, inner: Network) -> impl Iterator<Item = u32> {
        let sizes = self.networks.range((inner.is_ipv6(), 0)..=(inner.is_ipv6(), inner.bits()));
        sizes
            .filter_map(move |((_, bits), networks)| networks.get(&Network::of(inner.first(), *bits)))
            .flatten()
            .copied()
    }
}

impl ConditionIndex {
    /// Indexes every set of conditions; `present` are further keys that must exist.
    pub fn build<'a>(sets: impl Iterator<Item = (u32, &'a [KeyMatch], &'a [String])> + Clone) -> Self {
        // Lists are counted value by value: two of them may overlap, or differ only in their order.
        let mut shared: BTreeMap<(&str, Alternative<'_>), usize> = BTreeMap::new();
        for (_, conditions, present) in sets.clone() {
            for (key, value) in index_keys(conditions, present) {
                for alternative in alternatives(value) {
                    *shared.entry((key, alternative)).or_default() += 1;
                }
            }
        }
        let rank = |&(key, value): &IndexKey<'a>| {
            let all = alternatives(value);
            let most = all.iter().filter_map(|alternative| shared.get(&(key, *alternative)).copied()).max();
            (most, value == &ValueMatch::Any, all, key)
        };
        let mut index = Self::default();
        for (number, conditions, present) in sets {
            match index_keys(conditions, present).min_by_key(rank) {
                Some((key, value)) => index.keys.entry_ref(key).or_default().add(number, value),
                None => index.always.push(number),
            }
        }
        index
    }

    /// Calls `found` with each set that may hold, in no particular order.
    pub fn candidates(&self, entries: &[(String, String)], mut found: impl FnMut(u32)) {
        let mut found = |number| {
            step_count::add();
            found(number);
        };
        self.always.iter().copied().for_each(&mut found);
        if self.keys.is_empty() {
            return;
        }
        for (position, (key, value)) in entries.iter().enumerate() {
            let Some(index) = find(&self.keys, key) else { continue };
            if !entries[..position].iter().any(|(earlier, _)| earlier == key) {
                index.candidates(value, &mut found);
            }
        }
    }
}

/// A condition by which a set can be found: the key, and how its value matches.
type IndexKey<'a> = (&'a str, &'a ValueMatch);

fn index_keys<'a>(conditions: &'a [KeyMatch], present: &'a [String]) -> impl Iterator<Item = IndexKey<'a>> {
    let positive = conditions.iter().filter(|condition| !matches!(condition.value, ValueMatch::Not(_)));
    let conditions = positive.map(|condition| (condition.key.as_str(), &condition.value));
    conditions.chain(present.iter().map(|key| (key.as_str(), &ValueMatch::Any)))
}

/// One way in which a condition can hold.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Alternative<'a> {
    Exact(&'a str),
    Other(&'a ValueMatch),
    Network(&'a Network),
}

/// Sorted, and each once.
fn alternatives(value: &ValueMatch) -> Vec<Alternative<'_>> {
    let mut all = match value {
        ValueMatch::Exact(text) => vec![Alternative::Exact(text)],
        ValueMatch::In(texts) => texts.iter().map(|text| Alternative::Exact(text)).collect(),
        ValueMatch::Cidr(networks) => networks.iter().map(Alternative::Network).collect(),
        other => vec![Alternative::Other(other)],
    };
    all.sort_unstable();
    all.dedup();
    all
}
