//! The values of one key. Each distinct value is stored once, and a request has only its id.

use std::hash::BuildHasher as _;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// No value has this id: none is empty, so their bytes run out first.
const ABSENT: u32 = u32::MAX;

/// The distinct values exceed 4 GiB.
pub struct ColumnFull;

#[derive(Debug, Default)]
pub struct Column {
    /// By request, in the order of reading. It ends with the last value, so a key that the log lacks takes no memory.
    ids: Vec<u32>,
    pub distinct: Distinct,
    index: HashTable<u32>,
    hasher: RandomState,
}

#[derive(Debug, Default)]
pub struct Distinct {
    bytes: Vec<u8>,
    ends: Vec<u32>,
}

impl Column {
    /// `row` is higher than in all earlier calls.
    pub fn set(&mut self, row: u32, value: &[u8]) -> Result<(), ColumnFull> {
        let id = self.intern(value)?;
        self.ids.resize(row as usize, ABSENT);
        self.ids.push(id);
        Ok(())
    }

    fn intern(&mut self, value: &[u8]) -> Result<u32, ColumnFull> {
        let hash = self.hasher.hash_one(value);
        if let Some(id) = self.index.find(hash, |id| self.distinct.get(*id as usize) == value) {
            return Ok(*id);
        }
        let id = self.distinct.push(value)?;
        self.index.insert_unique(hash, id, |id| self.hasher.hash_one(self.distinct.get(*id as usize)));
        Ok(id)
    }

    /// Frees what only [`Self::set`] needs.
    pub fn drop_index(&mut self) {
        self.index = HashTable::new();
    }

    pub fn id(&self, row: u32) -> Option<u32> {
        self.ids.get(row as usize).copied().filter(|id| *id != ABSENT)
    }
}

impl Distinct {
    fn push(&mut self, value: &[u8]) -> Result<u32, ColumnFull> {
        let id = u32::try_from(self.ends.len()).map_err(|_| ColumnFull)?;
        self.ends.push(u32::try_from(self.bytes.len() + value.len()).map_err(|_| ColumnFull)?);
        self.bytes.extend_from_slice(value);
        Ok(id)
    }

    pub fn count(&self) -> usize {
        self.ends.len()
    }

    pub fn get(&self, id: usize) -> &[u8] {
        let start = id.checked_sub(1).map_or(0, |previous| self.ends[previous]);
        &self.bytes[start as usize..self.ends[id] as usize]
    }
}
