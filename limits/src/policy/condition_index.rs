//! An index over conditions: finds the sets of [`KeyMatch`]es that may hold for a descriptor.
//!
//! Every set is stored under one of its conditions, the one whose values it shares with the fewest others. A lookup returns
//! each set whose stored condition holds, once. The caller then checks the rest of the set.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashTable;
use siphasher::sip128::SipHasher13;

use crate::base::level::{LATEST, Level};
use crate::base::short_text::same;
use crate::base::step_count;
use crate::policy::addresses::{ClientAddress, Network};
use crate::policy::conditions::KeyValue;
use crate::policy::{KeyMatch, ValueMatch};

/// Up to this many keys of a [`Lookup`] are compared one by one, which is faster than hashing one.
const COMPARED_MAX: usize = 8;

/// A map from texts. Its keys come from policies, so its hash needs no random seed.
#[derive(Debug, Default)]
struct Lookup<V> {
    entries: Vec<(String, V)>,
    /// The position of each entry.
    positions: HashTable<usize>,
}

impl<V: Default> Lookup<V> {
    fn get(&self, key: &str) -> Option<&V> {
        if self.entries.len() > COMPARED_MAX {
            return self.position(key).map(|at| &self.entries[at].1);
        }
        self.entries.iter().find(|(other, _)| same(other, key)).map(|(_, value)| value)
    }

    fn position(&self, key: &str) -> Option<usize> {
        self.positions.find(hash(key), |at| self.entries[*at].0 == key).copied()
    }

    fn get_or_default(&mut self, key: &str) -> &mut V {
        let at = self.position(key).unwrap_or_else(|| {
            let Self { entries, positions } = self;
            entries.push((key.to_owned(), V::default()));
            *positions.insert_unique(hash(key), entries.len() - 1, |at| hash(&entries[*at].0)).get()
        });
        &mut self.entries[at].1
    }
}

fn hash(key: &str) -> u64 {
    SipHasher13::new().hash(key.as_bytes()).h1
}

/// Texts in the order of their lengths, so that a value needs one lookup for each length that occurs.
#[derive(Debug, Default)]
struct ByLength(Vec<(usize, Lookup<Vec<u32>>)>);

impl ByLength {
    fn of(&mut self, length: usize) -> &mut Lookup<Vec<u32>> {
        let at = self.0.partition_point(|(other, _)| *other < length);
        if self.0.get(at).is_none_or(|(other, _)| *other != length) {
            self.0.insert(at, (length, Lookup::default()));
        }
        &mut self.0[at].1
    }

    fn up_to(&self, max: usize) -> impl Iterator<Item = &(usize, Lookup<Vec<u32>>)> {
        self.0.iter().take_while(move |(length, _)| *length <= max)
    }
}

/// Sets of conditions, each identified by a number.
#[derive(Debug, Default)]
pub(crate) struct ConditionIndex {
    /// Sets that have no condition, or only negations and templates.
    always: Vec<u32>,
    keys: Lookup<KeyIndex>,
}

#[derive(Debug, Default)]
struct KeyIndex {
    exact: Lookup<Vec<u32>>,
    prefixes: ByLength,
    suffixes: ByLength,
    /// By whether they are IPv6, and by their bits.
    networks: BTreeMap<(bool, u8), BTreeMap<Network, Vec<u32>>>,
    any: Vec<u32>,
}

impl KeyIndex {
    /// Stores a set so that no value finds it twice.
    fn add(&mut self, number: u32, value: &ValueMatch) {
        let add_to = |texts: &mut Lookup<Vec<u32>>, text: &str| texts.get_or_default(text).push(number);
        match value {
            ValueMatch::Exact(text) => add_to(&mut self.exact, text),
            ValueMatch::In(texts) => BTreeSet::from_iter(texts).into_iter().for_each(|it| add_to(&mut self.exact, it)),
            ValueMatch::Prefix(text) => add_to(self.prefixes.of(text.len()), text),
            ValueMatch::Suffix(text) => add_to(self.suffixes.of(text.len()), text),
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
            ValueMatch::Any | ValueMatch::Not(_) | ValueMatch::Template(_) => self.any.push(number),
        }
    }

    fn candidates(&self, value: &str, found: &mut impl FnMut(u32)) {
        let mut all = |sets: Option<&Vec<u32>>| sets.map_or(&[][..], Vec::as_slice).iter().for_each(|it| found(*it));
        all(Some(&self.any));
        all(self.exact.get(value));
        for (length, prefixes) in self.prefixes.up_to(value.len()) {
            all(value.get(..*length).and_then(|start| prefixes.get(start)));
        }
        for (length, suffixes) in self.suffixes.up_to(value.len()) {
            all(value.get(value.len() - length..).and_then(|end| suffixes.get(end)));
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
                Some((key, value)) => index.keys.get_or_default(key).add(number, value),
                None => index.always.push(number),
            }
        }
        index
    }

    /// Calls `found` with each set that may hold, in no particular order.
    pub fn candidates(&self, entries: &[KeyValue], mut found: impl FnMut(u32)) {
        let mut found = |number| {
            step_count::add();
            found(number);
        };
        self.always.iter().copied().for_each(&mut found);
        if self.keys.entries.is_empty() {
            return;
        }
        for (position, (key, value)) in entries.iter().enumerate() {
            let Some(index) = self.keys.get(key) else { continue };
            if !entries[..position].iter().any(|(earlier, _)| earlier == key) {
                index.candidates(value, &mut found);
            }
        }
    }
}

/// A condition by which a set can be found: the key, and how its value matches.
type IndexKey<'a> = (&'a str, &'a ValueMatch);

fn index_keys<'a>(conditions: &'a [KeyMatch], present: &'a [String]) -> impl Iterator<Item = IndexKey<'a>> {
    let positive =
        conditions.iter().filter(|condition| !matches!(condition.value, ValueMatch::Not(_) | ValueMatch::Template(_)));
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
