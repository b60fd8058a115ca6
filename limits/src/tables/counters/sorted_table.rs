//! The records of one shard: a hash table in the order of their ids. A segment of it is copied only when it changes
//! while a frozen copy still uses it.
//!
//! Ids are hashes, so they are evenly distributed: an id's place among all ids is its home in the table. A record is at
//! its home or behind it, with no gap between, so that the records stay in order. This is linear probing, without a
//! wrap at the end. How full the table is depends on how the shard grew, and is never visible.

use std::hint::black_box;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::log::command::CounterId;

pub(crate) trait Record: Clone {
    fn id(&self) -> CounterId;
}

/// Number of records in a segment. With counters, a segment and its two reference counts nearly fill an allocator's block of
/// 640 bytes.
pub(super) const SEGMENT: usize = 13;

/// So many records are [warmed](warm) together.
pub(crate) const WARMED_MAX: usize = 64;

type Segment<T> = Arc<[Option<T>; SEGMENT]>;

/// How many marks from a record's home on are compared at once. Nearly all records are among these places.
const MARKS_COMPARED: usize = 16;

/// Loads records that are about to be used into the processor's cache. With a million records nearly every access is a cache
/// miss. Here the misses overlap; one after the other they would take most of the time of a batch.
///
/// Addresses are collected before they are read, because the shorter the loop that reads, the more of its misses overlap.
pub(crate) fn warm<T: Record>(records: &[(&SortedTable<T>, CounterId)]) {
    for records in records.chunks(WARMED_MAX) {
        let mut homes = SmallVec::<_, WARMED_MAX>::new();
        for (table, id) in records {
            let home = table.home(*id);
            if let Some(addresses) = table.marks_from(home).zip(table.segments.get(home / SEGMENT)) {
                homes.push(addresses);
            }
        }
        let read = |([first, .., last], segment): &(&[u8; MARKS_COMPARED], &Segment<T>)| {
            usize::from(first ^ last) ^ Arc::as_ptr(segment).addr()
        };
        black_box(homes.iter().map(read).max());
        let mut places = SmallVec::<_, WARMED_MAX>::new();
        for (table, id) in records {
            let place = table.likely_place(*id);
            if let Some(segment) = table.segments.get(place / SEGMENT) {
                // A record may end in the next line of the cache.
                places.push((segment, &segment[place % SEGMENT], &segment[(place % SEGMENT + 1).min(SEGMENT - 1)]));
            }
        }
        let read = |(segment, first, next): &(&Segment<T>, &Option<T>, &Option<T>)| {
            Arc::strong_count(segment) + usize::from(first.is_some()) + usize::from(next.is_some())
        };
        black_box(places.iter().map(read).sum::<usize>());
    }
}

#[derive(Clone, Debug)]
pub(crate) struct SortedTable<T> {
    homes: usize,
    len: usize,
    /// Enough for all homes, and for records that are behind the last one.
    segments: Vec<Segment<T>>,
    /// For each place, the [`mark`] of the last record that was put there. They fit into the processor's cache far better than
    /// records, so a search reads only the record that it most likely wants. No result depends on them.
    marks: Vec<u8>,
}

impl<T> Default for SortedTable<T> {
    fn default() -> Self {
        Self { homes: 0, len: 0, segments: Vec::new(), marks: Vec::new() }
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
    #[inline]
    pub fn get(&self, id: CounterId) -> Option<&T> {
        self.at(self.find(id).ok()?)
    }

    /// The caller must not change the record's id.
    pub fn get_mut(&mut self, id: CounterId) -> Option<&mut T> {
        self.at_mut(self.find(id).ok()?).as_mut()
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
        while let Some(record) = moved {
            moved = self.insert_in_segment(place, record);
            place = (place + 1).next_multiple_of(SEGMENT);
        }
        self.len += 1;
        None
    }

    /// Returns the record that no longer fits into the segment. Each access to a segment is an atomic operation, so its records move at once.
    fn insert_in_segment(&mut self, place: usize, record: T) -> Option<T> {
        if self.segments.len() <= place / SEGMENT {
            self.reach(place);
        }
        let rest = &mut Arc::make_mut(&mut self.segments[place / SEGMENT])[place % SEGMENT..];
        let last = rest.iter().position(Option::is_none).unwrap_or(rest.len() - 1);
        rest[..=last].rotate_right(1);
        self.marks.copy_within(place..place + last, place + 1);
        self.marks[place] = mark(record.id());
        rest[0].replace(record)
    }

    pub fn remove(&mut self, id: CounterId) -> Option<T> {
        let mut place = self.find(id).ok()?;
        let removed = self.at_mut(place).take();
        // Closes the gap with those records behind it that are not at their home.
        while self.at(place + 1).is_some_and(|next| self.home(next.id()) <= place) {
            if let Some(next) = self.at_mut(place + 1).take() {
                self.marks[place] = mark(next.id());
                *self.at_mut(place) = Some(next);
            }
            place += 1;
        }
        self.len -= 1;
        removed
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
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

    #[cfg(test)]
    pub fn is_found_by_mark(&self, id: CounterId) -> bool {
        self.search(id) == Ok(self.likely_place(id))
    }

    /// The place of a record, or the one where it belongs.
    #[inline]
    fn find(&self, id: CounterId) -> Result<usize, usize> {
        let likely = self.likely_place(id);
        if self.at(likely).is_some_and(|record| record.id() == id) { Ok(likely) } else { self.search(id) }
    }

    /// The same without the marks.
    fn search(&self, id: CounterId) -> Result<usize, usize> {
        let mut place = self.home(id);
        let wanted = u128::from_be_bytes(id.0);
        loop {
            match self.at(place).map(|record| u128::from_be_bytes(record.id().0)) {
                Some(found) if found < wanted => place += 1,
                Some(found) if found == wanted => return Ok(place),
                _ => return Err(place),
            }
        }
    }

    /// The first place from a record's home on that has its mark, or else its home.
    fn likely_place(&self, id: CounterId) -> usize {
        const ONES: u128 = u128::MAX / 255;
        let home = self.home(id);
        let Some(marks) = self.marks_from(home) else { return home };
        // An equal mark becomes a byte of 0. The lowest such byte is the lowest that gets its high bit from the subtraction.
        let differences = u128::from_le_bytes(*marks) ^ (ONES * u128::from(mark(id)));
        let equal = differences.wrapping_sub(ONES) & !differences & (ONES << 7);
        home + equal.trailing_zeros() as usize / 8 % MARKS_COMPARED
    }

    fn marks_from(&self, place: usize) -> Option<&[u8; MARKS_COMPARED]> {
        self.marks.get(place..)?.first_chunk()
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
        self.marks.resize(self.segments.len() * SEGMENT + MARKS_COMPARED, 0);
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
        self.marks = Vec::with_capacity(self.homes + 4 * SEGMENT + MARKS_COMPARED);
        // A segment is filled before it is shared, which takes no atomic operation.
        let mut open = [const { None }; SEGMENT];
        for record in records {
            let place = self.home(record.id()).max(self.marks.len());
            while self.segments.len() < place / SEGMENT {
                self.segments.push(Arc::new(std::mem::replace(&mut open, [const { None }; SEGMENT])));
            }
            self.marks.resize(place, 0);
            self.marks.push(mark(record.id()));
            open[place % SEGMENT] = Some(record);
        }
        self.segments.push(Arc::new(open));
        self.reach(self.homes - 1);
    }
}

/// A byte of an id that neither its shard nor its home depends on.
fn mark(CounterId(id): CounterId) -> u8 {
    id[15]
}

/// The table grows when 7 of 8 homes would be in use. Then it gets room for an eighth more records, and for a few.
fn homes_for(records: usize) -> usize {
    (records + records / 8 + 8) * 8 / 7
}
