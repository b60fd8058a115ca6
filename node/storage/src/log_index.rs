//! Where the entries of the log are in its files, and the newest of them in memory.

use std::collections::VecDeque;
use std::ops::Range;

use super::Record;

/// The bounds of the cache. So replication reads the disk only for a follower that is far behind.
const CACHE_BYTES_MAX: usize = 16 << 20;
const CACHE_ENTRIES_MAX: usize = 8000;

/// The bytes of a record in the whole log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub offset: u64,
    pub length: usize,
}

pub(super) enum Found<'a> {
    Cached(&'a Record),
    OnDisk { index: u64, place: Place },
}

#[derive(Debug, Default)]
pub(super) struct LogIndex {
    /// The index of the first place.
    first: u64,
    places: VecDeque<Place>,
    /// The entries of the last places.
    cache: VecDeque<Record>,
    cached_bytes: usize,
}

impl LogIndex {
    pub fn first(&self) -> Option<u64> {
        (!self.places.is_empty()).then_some(self.first)
    }

    /// The entry must follow the last one.
    pub fn push(&mut self, record: Record, place: Place) {
        if self.places.is_empty() {
            self.first = record.id.index;
        }
        self.places.push_back(place);
        self.cached_bytes += record.payload.len();
        self.cache.push_back(record);
    }

    /// Removes the entries from this index on.
    pub fn truncate(&mut self, index: u64) {
        self.places.truncate(self.position(index));
        while let Some(record) = self.cache.pop_back_if(|record| record.id.index >= index) {
            self.cached_bytes -= record.payload.len();
        }
    }

    /// Removes the entries before this index.
    pub fn purge(&mut self, index: u64) {
        self.places.drain(..self.position(index));
        self.first = self.first.max(index);
        while self.cache.len() > self.places.len() {
            self.uncache_oldest();
        }
    }

    /// Bounds the cache, but keeps the entries that begin at or after the offset `written`, because no file has them yet.
    pub fn evict(&mut self, written: u64) {
        while (self.cache.len() > CACHE_ENTRIES_MAX || self.cached_bytes > CACHE_BYTES_MAX)
            && self.places.get(self.uncached()).is_some_and(|place| place.offset < written)
        {
            self.uncache_oldest();
        }
    }

    /// Omits the entries that do not exist.
    pub fn find(&self, range: Range<u64>) -> impl Iterator<Item = Found<'_>> {
        (self.position(range.start)..self.position(range.end)).map(|at| match at.checked_sub(self.uncached()) {
            Some(cached) => Found::Cached(&self.cache[cached]),
            None => Found::OnDisk { index: self.first + at as u64, place: self.places[at] },
        })
    }

    /// The number of places before this index.
    fn position(&self, index: u64) -> usize {
        usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX).min(self.places.len())
    }

    fn uncached(&self) -> usize {
        self.places.len() - self.cache.len()
    }

    fn uncache_oldest(&mut self) {
        self.cached_bytes -= self.cache.pop_front().map_or(0, |record| record.payload.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LogId;

    #[test]
    fn cache_is_bounded_but_keeps_what_is_not_written() {
        for (payload_bytes, entries, kept) in [(1, 9000, CACHE_ENTRIES_MAX), (4 << 20, 10, 4)] {
            let mut index = LogIndex::default();
            let payload = bytes::Bytes::from(vec![7; payload_bytes]);
            for at in 0..entries {
                let record = Record { id: LogId { term: 1, index: at }, payload: payload.clone() };
                index.push(record, Place { offset: at, length: 1 });
            }
            for (written, expected) in [(2, usize::try_from(entries).unwrap() - 2), (entries, kept)] {
                index.evict(written);
                assert_eq!(index.find(0..u64::MAX).filter(|it| matches!(it, Found::Cached(_))).count(), expected);
            }
        }
    }
}
