//! The records of one shard: a hash table in the order of their ids. A segment of it is copied only when it changes
//! while a frozen copy still uses it.
//!
//! Ids are hashes, so they are evenly distributed: an id's place among all ids is its home in the table. A record is at
//! its home or behind it, with no gap between, so that the records stay in order. This is linear probing, without a
//! wrap at the end. How full the table is depends on how the shard grew, and is never visible.

use std::sync::Arc;

use crate::log::command::CounterId;

pub(crate) trait Record: Clone {
    fn id(&self) -> CounterId;
}

/// Number of records in a segment. With counters, a segment and its two reference counts take 511 bytes, which nearly
/// fill an allocator's block of 512.
const SEGMENT: usize = 11;

type Segment<T> = Arc<[Option<T>; SEGMENT]>;

/// A place in a table, whose memory has not been read yet.
pub(crate) struct Home<'a, T> {
    segment: &'a Segment<T>,
    at: usize,
}

impl<T> Home<'_, T> {
    /// Reads the memory that a change of the record most likely needs: its segment's count of references, and the places from
    /// its home on. No branch depends on what is read, so the processor continues while it waits for it.
    #[inline]
    pub fn touch(&self) -> usize {
        let read = |after: usize| usize::from(self.segment[(self.at + after).min(SEGMENT - 1)].is_some());
        Arc::strong_count(self.segment) + read(0) + read(1) + read(2) + read(3)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct SortedTable<T> {
    homes: usize,
    len: usize,
    /// Enough for all homes, and for records that are behind the last one.
    segments: Vec<Segment<T>>,
}

impl<T> Default for SortedTable<T> {
    fn default() -> Self {
        Self { homes: 0, len: 0, segments: Vec::new() }
    }
}

impl<T: Record> FromIterator<T> for SortedTable<T> {
    /// A table of records that are in order. Inserted one by one, they would crowd at its beginning.
    fn from_iter<I: IntoIterator<Item = T>>(records: I) -> Self {
        let records: Vec<T> = records.into_iter().collect();
        let mut table = Self::default();
        table.fill(records.len(), records.into_iter());
        table
    }
}

impl<T: Record> SortedTable<T> {
    pub fn get(&self, id: CounterId) -> Option<&T> {
        self.at(self.find(id).ok()?)
    }

    /// Where a search for this record begins.
    pub fn home_of(&self, id: CounterId) -> Option<Home<'_, T>> {
        let home = self.home(id);
        Some(Home { segment: self.segments.get(home / SEGMENT)?, at: home % SEGMENT })
    }

    /// Inserts a record, or replaces and returns the one with its id.
    pub fn put(&mut self, record: T) -> Option<T> {
        let id = record.id();
        let mut place = match self.find(id) {
            Ok(place) => return self.at_mut(place).replace(record),
            Err(place) => place,
        };
        if (self.len + 1) * 8 > self.homes * 7 {
            self.resize();
            place = self.find(id).unwrap_or_else(|place| place);
        }
        // Moves the records behind it by one, up to the next gap.
        let mut moved = Some(record);
        while moved.is_some() {
            std::mem::swap(self.at_mut(place), &mut moved);
            place += 1;
        }
        self.len += 1;
        None
    }

    pub fn remove(&mut self, id: CounterId) -> Option<T> {
        let mut place = self.find(id).ok()?;
        let removed = self.at_mut(place).take();
        // Closes the gap with those records behind it that are not at their home.
        while self.at(place + 1).is_some_and(|next| self.home(next.id()) <= place) {
            *self.at_mut(place) = self.at_mut(place + 1).take();
            place += 1;
        }
        self.len -= 1;
        removed
    }

    /// Whether most of the table is free. It is not resized when it loses a record: while a sweep drops records in their
    /// order, those that are left would crowd at its end.
    pub fn is_sparse(&self) -> bool {
        self.homes > 3 * homes_for(self.len)
    }

    /// The records from an id on, in order.
    pub fn from(&self, id: CounterId) -> impl Iterator<Item = &T> {
        let segments = self.segments.get(self.home(id) / SEGMENT..).unwrap_or_default();
        segments.iter().flat_map(|segment| segment.iter().flatten()).skip_while(move |record| record.id() < id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.segments.iter().flat_map(|segment| segment.iter().flatten())
    }

    /// The records of a segment. In order the segments contain all records, sorted by id.
    pub fn segment(&self, number: usize) -> Option<impl Iterator<Item = &T>> {
        self.segments.get(number).map(|segment| segment.iter().flatten())
    }

    /// How far the farthest record is from its home.
    #[cfg(test)]
    pub fn farthest(&self) -> usize {
        let places =
            (0..self.segments.len() * SEGMENT).filter_map(|place| Some(place - self.home(self.at(place)?.id())));
        places.max().unwrap_or(0)
    }

    /// The place of a record, or the one where it belongs.
    fn find(&self, id: CounterId) -> Result<usize, usize> {
        let (mut place, wanted) = (self.home(id), u128::from_be_bytes(id.0));
        loop {
            match self.at(place).map(|record| u128::from_be_bytes(record.id().0)) {
                Some(found) if found < wanted => place += 1,
                Some(found) if found == wanted => return Ok(place),
                _ => return Err(place),
            }
        }
    }

    fn home(&self, CounterId(id): CounterId) -> usize {
        // The bytes after that of the shard, as a fraction.
        let fraction = u64::from(u32::from_be_bytes([id[1], id[2], id[3], id[4]]));
        usize::try_from((fraction * self.homes as u64) >> 32).unwrap_or(usize::MAX)
    }

    fn at(&self, place: usize) -> Option<&T> {
        self.segments.get(place / SEGMENT)?[place % SEGMENT].as_ref()
    }

    fn at_mut(&mut self, place: usize) -> &mut Option<T> {
        if self.segments.len() <= place / SEGMENT {
            self.reach(place);
        }
        &mut Arc::make_mut(&mut self.segments[place / SEGMENT])[place % SEGMENT]
    }

    /// Adds segments until the table has this place.
    #[cold]
    fn reach(&mut self, place: usize) {
        while self.segments.len() <= place / SEGMENT {
            self.segments.push(Arc::new([const { None }; SEGMENT]));
        }
    }

    /// Makes the table as large as its records need.
    pub fn resize(&mut self) {
        let before = std::mem::take(&mut self.segments);
        self.fill(self.len, before.into_iter().flat_map(Arc::unwrap_or_clone).flatten());
    }

    /// Fills a table without segments with this many records.
    fn fill(&mut self, len: usize, records: impl Iterator<Item = T>) {
        (self.len, self.homes) = (len, homes_for(len));
        self.segments.reserve_exact(self.homes / SEGMENT + 2);
        let mut next = 0;
        for record in records {
            let place = self.home(record.id()).max(next);
            *self.at_mut(place) = Some(record);
            next = place + 1;
        }
        self.reach(self.homes - 1);
    }
}

/// The table grows when 7 of 8 homes would be in use. Then it gets room for an eighth more records, and for a few.
fn homes_for(records: usize) -> usize {
    (records + records / 8 + 8) * 8 / 7
}
