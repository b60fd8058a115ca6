//! The entries by their ids. Ids are consecutive, so pages of them keep the tree small enough for the processor's cache.

use std::sync::Arc;

use imbl::OrdMap;

use super::entry::OverrideEntry;
use crate::policy::quota_override::OverrideId;

const PAGE_IDS: u64 = u32::BITS as u64;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct EntriesById(OrdMap<u64, Page>);

#[derive(Clone, Debug, Default, PartialEq)]
struct Page {
    /// A bit for each id that has an entry.
    present: u32,
    entries: Arc<[OverrideEntry]>,
}

impl Page {
    /// The bit of an id, and the position that its entry has or would have.
    fn place(&self, id: OverrideId) -> (u32, usize) {
        let bit = 1 << (id.0 % PAGE_IDS);
        (bit, (self.present & (bit - 1)).count_ones() as usize)
    }
}

impl EntriesById {
    pub fn get(&self, id: OverrideId) -> Option<&OverrideEntry> {
        let page = self.0.get(&(id.0 / PAGE_IDS))?;
        let (bit, position) = page.place(id);
        page.entries.get(position).filter(|_| page.present & bit != 0)
    }

    /// Inserts or replaces the entry of an id, or removes it.
    pub fn set(&mut self, id: OverrideId, entry: Option<&OverrideEntry>) {
        let page = self.0.get(&(id.0 / PAGE_IDS)).cloned().unwrap_or_default();
        let (bit, position) = page.place(id);
        let (before, after) =
            (&page.entries[..position], &page.entries[position + usize::from(page.present & bit != 0)..]);
        let present = if entry.is_some() { page.present | bit } else { page.present & !bit };
        let entries = before.iter().chain(entry).chain(after).cloned().collect();
        _ = if present == 0 {
            self.0.remove(&(id.0 / PAGE_IDS))
        } else {
            self.0.insert(id.0 / PAGE_IDS, Page { present, entries })
        };
    }

    pub fn iter(&self) -> impl Iterator<Item = &OverrideEntry> {
        self.0.values().flat_map(|page| page.entries.iter())
    }
}
