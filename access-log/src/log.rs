//! The requests of all files in memory: 12 bytes each, and 4 more for each key.

use std::ops::RangeInclusive;

use crate::error::Warning;
use crate::keys::Attribute;
use crate::values::Column;

/// The row breaks ties, so a sort in place is stable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed(4))]
pub struct Arrival {
    pub time_micros: u64,
    pub row: u32,
}

/// One or more requests. In all methods, `key` is an index into [`Options::keys`](crate::Options::keys).
#[derive(Debug, Default)]
pub struct Log {
    pub(crate) arrivals: Vec<Arrival>,
    pub(crate) columns: Vec<Column>,
    pub(crate) attributes: Vec<Option<Attribute>>,
    pub(crate) unreadable: u64,
    pub(crate) has_whole_seconds: bool,
    pub(crate) warnings: Vec<Warning>,
}

impl Log {
    /// By time. Requests of the same time keep the order of files and lines.
    pub fn requests(&self) -> impl ExactSizeIterator<Item = Request<'_>> + Clone {
        self.arrivals.iter().map(|arrival| Request { log: self, arrival: *arrival })
    }

    /// The request at a position of [`Self::requests`].
    pub fn request(&self, index: usize) -> Option<Request<'_>> {
        self.arrivals.get(index).map(|arrival| Request { log: self, arrival: *arrival })
    }

    /// The distinct values of a key, by their ids.
    pub fn values(&self, key: usize) -> impl ExactSizeIterator<Item = &[u8]> {
        let distinct = &self.columns[key].distinct;
        (0..distinct.count()).map(|id| distinct.get(id))
    }

    /// The value with an id from [`Request::value_id`].
    pub fn value(&self, key: usize, id: u32) -> &[u8] {
        self.columns[key].distinct.get(id as usize)
    }

    /// Whether the key's values are paths. They have no query, but may have a fragment.
    pub fn is_path(&self, key: usize) -> bool {
        self.attributes[key] == Some(Attribute::Path)
    }

    /// The times of the first and the last request.
    pub fn span_micros(&self) -> RangeInclusive<u64> {
        let time = |arrival: Option<&Arrival>| arrival.map_or(0, |arrival| arrival.time_micros);
        time(self.arrivals.first())..=time(self.arrivals.last())
    }

    /// The number of lines that are neither blank nor requests.
    pub fn unreadable(&self) -> u64 {
        self.unreadable
    }

    /// Whether all times of some file lack a fraction.
    pub fn has_whole_seconds(&self) -> bool {
        self.has_whole_seconds
    }

    /// For standard error.
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }
}

/// One line of a [`Log`].
#[derive(Clone, Copy)]
pub struct Request<'a> {
    log: &'a Log,
    arrival: Arrival,
}

impl<'a> Request<'a> {
    /// Since 1970, and before the year 2200.
    pub fn time_micros(self) -> u64 {
        self.arrival.time_micros
    }

    /// Any bytes, but never empty.
    pub fn value(self, key: usize) -> Option<&'a [u8]> {
        self.value_id(key).map(|id| self.log.value(key, id))
    }

    /// The distinct values of each key are numbered from 0, in the order of reading.
    pub fn value_id(self, key: usize) -> Option<u32> {
        self.log.columns[key].id(self.arrival.row)
    }
}
