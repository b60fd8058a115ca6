//! A sorted set of small values that takes little more memory than they do. An `imbl::OrdSet` takes about twice as much.

use std::sync::Arc;

use imbl::OrdMap;
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const LEAF_MAX: usize = 256;
/// A smaller leaf joins the one before it.
const LEAF_MIN: usize = LEAF_MAX / 4;
/// A leaf grows and shrinks by this many values.
const LEAF_STEP: usize = 16;

/// Clones share all leaves that neither of them changes.
#[derive(Clone, Debug, Default)]
pub(super) struct SortedSet<T: Ord + Copy> {
    /// Each leaf has the values from its key up to the next key. None is empty.
    leaves: OrdMap<T, Arc<Vec<T>>>,
    len: usize,
}

impl<T: Ord + Copy> SortedSet<T> {
    /// `values` must be ascending and distinct.
    pub fn from_sorted(values: &[T]) -> Self {
        let leaves = values.chunks(LEAF_MAX - 2 * LEAF_STEP).map(|leaf| (leaf[0], Arc::new(leaf.to_vec())));
        Self { leaves: leaves.collect(), len: values.len() }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn first(&self) -> Option<T> {
        self.leaves.get_min()?.1.first().copied()
    }

    pub fn iter(&self) -> impl Iterator<Item = T> {
        self.leaves.values().flat_map(|leaf| leaf.iter().copied())
    }

    /// The values from this one on.
    pub fn starting_at(&self, first: T) -> impl Iterator<Item = T> {
        let leaves = self.leaves.range(self.key_of(first).unwrap_or(first)..);
        leaves.flat_map(move |(_, leaf)| leaf[leaf.partition_point(|value| *value < first)..].iter().copied())
    }

    /// The key of the leaf in which a value belongs. `None` if it is below all keys.
    fn key_of(&self, value: T) -> Option<T> {
        self.leaves.get_prev(&value).map(|(key, _)| *key)
    }

    /// Returns whether the value is new.
    pub fn insert(&mut self, value: T) -> bool {
        let key = self.key_of(value).unwrap_or_else(|| {
            let first = self.leaves.get_min().map(|(key, _)| *key).and_then(|key| self.leaves.remove(&key));
            self.leaves.insert(value, first.unwrap_or_default());
            value
        });
        let Some(leaf) = self.leaves.get_mut(&key) else { return false };
        let Err(position) = leaf.binary_search(&value) else { return false };
        let leaf = Arc::make_mut(leaf);
        if leaf.len() == leaf.capacity() {
            leaf.reserve_exact(LEAF_STEP);
        }
        leaf.insert(position, value);
        self.len += 1;
        if leaf.len() > LEAF_MAX {
            self.split(key);
        }
        true
    }

    fn split(&mut self, key: T) {
        let Some(leaf) = self.leaves.get_mut(&key).map(Arc::make_mut) else { return };
        let upper = leaf.split_off(leaf.len() / 2);
        leaf.shrink_to_fit();
        self.leaves.insert(upper[0], Arc::new(upper));
    }

    pub fn remove(&mut self, value: T) {
        let Some(key) = self.key_of(value) else { return };
        let Some(leaf) = self.leaves.get_mut(&key) else { return };
        let Ok(position) = leaf.binary_search(&value) else { return };
        let leaf = Arc::make_mut(leaf);
        leaf.remove(position);
        self.len -= 1;
        if leaf.capacity() > leaf.len() + 2 * LEAF_STEP {
            leaf.shrink_to(leaf.len() + LEAF_STEP);
        }
        if leaf.is_empty() {
            self.leaves.remove(&key);
        } else if leaf.len() < LEAF_MIN {
            self.join_previous(key);
        }
    }

    fn join_previous(&mut self, key: T) {
        let Some(previous) = self.leaves.range(..key).next_back().map(|(previous, _)| *previous) else { return };
        let values = self.leaves.remove(&key).unwrap_or_default();
        let Some(leaf) = self.leaves.get_mut(&previous).map(Arc::make_mut) else { return };
        leaf.reserve_exact(values.len());
        leaf.extend_from_slice(&values);
        if leaf.len() > LEAF_MAX {
            self.split(previous);
        }
    }
}

/// The division into leaves depends on the order of the changes, and is no part of the state.
impl<T: Ord + Copy> PartialEq for SortedSet<T> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<T: Ord + Copy + Serialize> Serialize for SortedSet<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut sequence = serializer.serialize_seq(Some(self.len))?;
        self.iter().try_for_each(|value| sequence.serialize_element(&value))?;
        sequence.end()
    }
}

impl<'de, T: Ord + Copy + Deserialize<'de>> Deserialize<'de> for SortedSet<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let values = Vec::<T>::deserialize(deserializer)?;
        if !values.is_sorted_by(|one, next| one < next) {
            return Err(serde::de::Error::custom("values out of order"));
        }
        Ok(Self::from_sorted(&values))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::codec;

    #[test]
    fn set_agrees_with_a_tree_while_it_grows_and_shrinks() {
        let scattered = |number: u64| number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        let (mut set, mut tree) = (SortedSet::default(), BTreeSet::new());
        let compare = |set: &SortedSet<u64>, tree: &BTreeSet<u64>, from: u64| {
            assert_eq!((set.len(), set.first()), (tree.len(), tree.first().copied()));
            assert!(set.starting_at(from).take(3).eq(tree.range(from..).take(3).copied()));
        };
        for value in (1..3000).chain(1..50).map(scattered) {
            assert_eq!(set.insert(value), tree.insert(value));
            compare(&set, &tree, value / 2);
        }
        let (copy, bytes) = (set.clone(), codec::encode(&tree));
        for (value, step) in (1..3001).map(scattered).zip(0..) {
            set.remove(value);
            tree.remove(&value);
            compare(&set, &tree, value);
            if step % 100 == 0 {
                assert!(set.leaves.values().skip(1).all(|leaf| (LEAF_MIN..=LEAF_MAX).contains(&leaf.len())));
            }
        }
        assert!(set.leaves.is_empty());
        assert_eq!(codec::encode(&copy), bytes, "a clone keeps its values");
        assert_eq!(codec::decode::<SortedSet<u64>>(&bytes, "set"), Ok(copy));
        assert!(codec::decode::<SortedSet<u64>>(&codec::encode(&vec![2_u64, 1]), "set").is_err());
    }
}
