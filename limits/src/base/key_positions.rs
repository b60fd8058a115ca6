//! Gives distinct keys consecutive positions, in the order in which they first occur.

use std::hash::Hash;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::base::step_count;

/// Up to this many keys are compared one by one, which is faster and takes no memory.
const COMPARED_MAX: usize = 16;

/// The position of each distinct key, from 0. Takes linear time for any number of keys. The map is never iterated, so
/// its order has no effect. No client can choose keys that collide, because they are ids that the cluster makes.
#[derive(Debug)]
pub(crate) struct KeyPositions<K> {
    keys: Vec<K>,
    /// All of `keys` once there are more than `COMPARED_MAX`, otherwise empty.
    map: HashMap<K, usize, FixedState>,
}

impl<K> Default for KeyPositions<K> {
    fn default() -> Self {
        Self { keys: Vec::new(), map: HashMap::default() }
    }
}

impl<K: Copy + Eq + Hash> KeyPositions<K> {
    pub fn get(&self, key: K) -> Option<usize> {
        if self.keys.len() > COMPARED_MAX {
            step_count::add();
            return self.map.get(&key).copied();
        }
        self.keys.iter().position(|known| {
            step_count::add();
            *known == key
        })
    }

    /// The position of a key. A new key gets the next one.
    pub fn get_or_insert(&mut self, key: K) -> usize {
        if let Some(position) = self.get(key) {
            return position;
        }
        let next = self.keys.len();
        self.keys.push(key);
        if self.keys.len() > COMPARED_MAX {
            let first = if self.map.is_empty() { 0 } else { next };
            self.map.extend((first..).zip(&self.keys[first..]).map(|(position, key)| (*key, position)));
        }
        next
    }

    pub fn clear(&mut self) {
        self.keys.clear();
        if !self.map.is_empty() {
            self.map.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_any_number_of_keys_keeps_its_position() {
        let mut positions = KeyPositions::default();
        for count in [0, 1, COMPARED_MAX, COMPARED_MAX + 1, 1000] {
            positions.clear();
            for round in 0..2 {
                for key in 0..count {
                    assert_eq!(positions.get(key), (round > 0).then_some(key), "{key} of {count}");
                    assert_eq!(positions.get_or_insert(key), key, "{key} of {count}");
                }
            }
            assert_eq!(positions.get(count), None);
        }
    }
}
