//! Adds to an index or removes from it with the same call, so that the two cannot disagree.

use imbl::{OrdMap, OrdSet};

pub fn set_member<K: Ord + Clone>(set: &mut OrdSet<K>, key: K, is_member: bool) {
    _ = if is_member { set.insert(key) } else { set.remove(&key) };
}

/// A sum of 0 takes no memory.
pub fn change_sum<K: Ord + Clone>(sums: &mut OrdMap<K, u64>, key: K, amount: u64, is_added: bool) {
    let before = sums.get(&key).copied().unwrap_or(0);
    match if is_added { before.saturating_add(amount) } else { before.saturating_sub(amount) } {
        0 => sums.remove(&key),
        after => sums.insert(key, after),
    };
}
