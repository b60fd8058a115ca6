//! An index over conditions: finds the sets of [`KeyMatch`]es that may hold for a descriptor.
//!
//! Every set is stored under one of its conditions, the one that it shares with the fewest others. A lookup returns
//! each set whose stored condition holds, once. The caller then checks the rest of the set.

use std::collections::BTreeMap;
use std::hash::BuildHasherDefault;

use siphasher::sip128::SipHasher13;

use crate::policy::{KeyMatch, ValueMatch};

/// A hash map that is never iterated, so its order has no effect. Its keys come from policies, so it needs no random
/// seed.
type Lookup<V> = hashbrown::HashMap<String, V, BuildHasherDefault<SipHasher13>>;

/// The value of the first entry with this key; later entries with the same key are ignored everywhere.
pub(crate) fn value_of<'a>(entries: &'a [(String, String)], key: &str) -> Option<&'a str> {
    entries.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
}

pub(crate) fn all_hold(conditions: &[KeyMatch], entries: &[(String, String)]) -> bool {
    conditions.iter().all(|condition| holds(condition, value_of(entries, &condition.key)))
}

/// Whether a condition holds for the value of its key.
pub(crate) fn holds(condition: &KeyMatch, value: Option<&str>) -> bool {
    value.is_some_and(|value| match &condition.value {
        ValueMatch::Exact(text) => value == text,
        ValueMatch::Prefix(text) => value.starts_with(text),
        ValueMatch::Any => true,
    })
}

/// Sets of conditions, each identified by a number.
#[derive(Debug, Default)]
pub(crate) struct ConditionIndex {
    /// Sets without a condition.
    always: Vec<u32>,
    keys: Lookup<KeyIndex>,
}

#[derive(Debug, Default)]
struct KeyIndex {
    exact: Lookup<Vec<u32>>,
    /// By length, so that a value needs one lookup for each length that occurs.
    prefixes: BTreeMap<usize, Lookup<Vec<u32>>>,
    any: Vec<u32>,
}

impl ConditionIndex {
    /// Indexes every set of conditions; `present` are further keys that must exist.
    pub fn build<'a>(sets: impl Iterator<Item = (u32, &'a [KeyMatch], &'a [String])> + Clone) -> Self {
        let mut shared: BTreeMap<IndexKey<'_>, usize> = BTreeMap::new();
        for (_, conditions, present) in sets.clone() {
            for key in index_keys(conditions, present) {
                *shared.entry(key).or_default() += 1;
            }
        }
        let mut index = Self::default();
        for (number, conditions, present) in sets {
            let rarest = index_keys(conditions, present).min_by_key(|key| (shared.get(key), key.1));
            index.sets_at(rarest).push(number);
        }
        index
    }

    fn sets_at(&mut self, key: Option<IndexKey<'_>>) -> &mut Vec<u32> {
        let Some((key, value)) = key else { return &mut self.always };
        let key = self.keys.entry_ref(key).or_default();
        match value {
            ValueMatch::Exact(text) => key.exact.entry_ref(text.as_str()).or_default(),
            ValueMatch::Prefix(text) => {
                key.prefixes.entry(text.len()).or_default().entry_ref(text.as_str()).or_default()
            }
            ValueMatch::Any => &mut key.any,
        }
    }

    /// Calls `found` with each set that may hold, in no particular order.
    pub fn candidates(&self, entries: &[(String, String)], mut found: impl FnMut(u32)) {
        self.always.iter().copied().for_each(&mut found);
        for (position, (key, value)) in entries.iter().enumerate() {
            let Some(index) = self.keys.get(key) else { continue };
            if entries[..position].iter().any(|(earlier, _)| earlier == key) {
                continue;
            }
            index.any.iter().copied().for_each(&mut found);
            index.exact.get(value).into_iter().flatten().copied().for_each(&mut found);
            for (length, prefixes) in index.prefixes.range(..=value.len()) {
                let sets = value.get(..*length).and_then(|start| prefixes.get(start));
                sets.into_iter().flatten().copied().for_each(&mut found);
            }
        }
    }
}

/// A condition by which a set can be found: the key, and how its value matches.
type IndexKey<'a> = (&'a str, &'a ValueMatch);

fn index_keys<'a>(conditions: &'a [KeyMatch], present: &'a [String]) -> impl Iterator<Item = IndexKey<'a>> {
    let conditions = conditions.iter().map(|condition| (condition.key.as_str(), &condition.value));
    conditions.chain(present.iter().map(|key| (key.as_str(), &ValueMatch::Any)))
}
