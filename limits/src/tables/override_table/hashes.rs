//! The overrides under each hash of the [index](super::index). One key for each hash is found faster than a range of pairs.

use std::sync::Arc;

use imbl::OrdMap;

use crate::policy::quota_override::OverrideId;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct IdsByHash {
    /// Most hashes have one override, which needs no allocation. No hash is in both maps.
    single: OrdMap<u64, OverrideId>,
    several: OrdMap<u64, Arc<[OverrideId]>>,
    /// The number of pairs of a hash and an id.
    len: u64,
}

impl IdsByHash {
    pub fn len(&self) -> u64 {
        self.len
    }

    /// In ascending order.
    pub fn get(&self, hash: u64) -> &[OverrideId] {
        match self.single.get(&hash) {
            Some(id) => std::slice::from_ref(id),
            None => self.several.get(&hash).map_or(&[][..], |ids| ids),
        }
    }

    /// Adds an id under a hash unless it is there, or removes it.
    pub fn set(&mut self, hash: u64, id: OverrideId, is_member: bool) {
        let mut ids = self.get(hash).to_vec();
        let before = ids.len();
        match ids.binary_search(&id) {
            Err(at) if is_member => ids.insert(at, id),
            Ok(at) if !is_member => _ = ids.remove(at),
            _ => return,
        }
        self.len = self.len + ids.len() as u64 - before as u64;
        match before {
            0 => {}
            1 => _ = self.single.remove(&hash),
            _ => _ = self.several.remove(&hash),
        }
        match ids[..] {
            [] => {}
            [id] => _ = self.single.insert(hash, id),
            _ => _ = self.several.insert(hash, ids.into()),
        }
    }
}
