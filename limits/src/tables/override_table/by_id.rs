//! The entries by their ids. Ids are consecutive, so pages of them keep the map small enough for the processor's cache.

use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;

use imbl::GenericHashMap;
use imbl::shared_ptr::DefaultSharedPtr;

use super::entry::{OverrideEntry, PreparedEntry};
use crate::policy::quota_override::OverrideId;

const PAGE_IDS: u64 = u64::BITS as u64;

/// A hash trie and not a B-tree, because a decision looks up its override several times.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct EntriesById(GenericHashMap<u64, Page, BuildHasherDefault<PageHasher>, DefaultSharedPtr>);

/// No client chooses the number of a page, so a multiplication is enough. Different numbers get different hashes.
#[derive(Default)]
struct PageHasher(u64);

impl Hasher for PageHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Page {
    /// A bit for each id that has an entry.
    present: u64,
    entries: Arc<[PreparedEntry]>,
}

impl Page {
    /// The bit of an id, and the position that its entry has or would have.
    fn place(&self, id: OverrideId) -> (u64, usize) {
        let bit = 1_u64 << (id.0 % PAGE_IDS);
        // Most pages are full, and counting bits takes longer than the rest of a lookup.
        let position =
            if self.present == u64::MAX { bit.trailing_zeros() } else { (self.present & (bit - 1)).count_ones() };
        (bit, position as usize)
    }
}

impl EntriesById {
    pub fn get(&self, id: OverrideId) -> Option<&OverrideEntry> {
        Some(&self.prepared(id)?.entry)
    }

    pub fn prepared(&self, id: OverrideId) -> Option<&PreparedEntry> {
        let page = self.0.get(&(id.0 / PAGE_IDS))?;
        let (bit, position) = page.place(id);
        page.entries.get(position).filter(|_| page.present & bit != 0)
    }

    /// Inserts or replaces the entry of an id, or removes it.
    pub fn set(&mut self, id: OverrideId, entry: Option<&PreparedEntry>) {
        let page = self.0.get(&(id.0 / PAGE_IDS)).cloned().unwrap_or_default();
        let (bit, position) = page.place(id);
        let before = &page.entries[..position];
        let after = &page.entries[position + usize::from(page.present & bit != 0)..];
        let present = if entry.is_some() { page.present | bit } else { page.present & !bit };
        let entries = before.iter().chain(entry).chain(after).cloned().collect();
        _ = if present == 0 {
            self.0.remove(&(id.0 / PAGE_IDS))
        } else {
            self.0.insert(id.0 / PAGE_IDS, Page { present, entries })
        };
    }

    /// In the order of their ids, as snapshots have them.
    pub fn iter(&self) -> impl Iterator<Item = &OverrideEntry> {
        let mut pages: Vec<_> = self.0.iter().collect();
        pages.sort_unstable_by_key(|(number, _)| **number);
        pages.into_iter().flat_map(|(_, page)| page.entries.iter()).map(|prepared| &prepared.entry)
    }
}
