//! One shard of the counters. The older bins are stored separately, because only a few counters have some.

use std::sync::Arc;

use super::sorted_table::{Record, SortedTable};
use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords};

/// A counter without its older bins. Packed, because there are millions of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(Rust, packed)]
pub(crate) struct Counter {
    pub id: CounterId,
    words: CounterWords,
    policy: PolicyId,
    kind: CounterKind,
}

/// How to interpret a counter's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CounterKind {
    /// As [`CounterLayout::Words`].
    Words(Algorithm),
    /// As [`CounterLayout::Bins`]. Only a sliding window has them.
    Bins,
    /// As a key of the Redis protocol. Its `policy` is the id of a keyspace.
    Key,
}

impl Counter {
    /// Leaves the lower numbers to further algorithms.
    pub const KEY_CODE: u8 = 64;

    pub fn new(id: CounterId, words: CounterWords, policy: PolicyId, kind: CounterKind) -> Self {
        Self { id, words, policy, kind }
    }

    pub fn words(&self) -> CounterWords {
        self.words
    }

    pub fn policy(&self) -> PolicyId {
        self.policy
    }

    /// `None` for a key.
    pub fn algorithm(&self) -> Option<Algorithm> {
        match self.kind {
            CounterKind::Words(algorithm) => Some(algorithm),
            CounterKind::Bins => Some(Algorithm::SlidingWindow),
            CounterKind::Key => None,
        }
    }

    /// The number of its algorithm in snapshots and hashes, or [`Self::KEY_CODE`].
    pub fn code(&self) -> u8 {
        self.algorithm().map_or(Self::KEY_CODE, |algorithm| algorithm as u8)
    }

    pub fn has_bins(&self) -> bool {
        self.kind == CounterKind::Bins
    }

    /// Whether the shard keeps older bins for it.
    fn has_older(&self) -> bool {
        self.has_bins() && self.words().0[2] > 0
    }

    fn with_older(&self, older: Option<Arc<[u8]>>) -> CounterValue {
        let layout = if self.has_bins() { CounterLayout::Bins(older) } else { CounterLayout::Words };
        CounterValue { words: self.words, layout }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct OlderBins {
    id: CounterId,
    bins: Arc<[u8]>,
}

impl Record for Counter {
    fn id(&self) -> CounterId {
        self.id
    }
}

impl Record for OlderBins {
    fn id(&self) -> CounterId {
        self.id
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct CounterShard {
    pub counters: SortedTable<Counter>,
    older: SortedTable<OlderBins>,
}

impl FromIterator<(Counter, CounterValue)> for CounterShard {
    /// A shard of counters that are in order.
    fn from_iter<I: IntoIterator<Item = (Counter, CounterValue)>>(counters: I) -> Self {
        let mut older = Vec::new();
        let counters = counters.into_iter().map(|(counter, value)| {
            if let CounterLayout::Bins(Some(bins)) = value.layout {
                older.push(OlderBins { id: counter.id, bins });
            }
            counter
        });
        let counters = counters.collect();
        Self { counters, older: older.into_iter().collect() }
    }
}

impl CounterShard {
    pub fn value(&self, counter: &Counter) -> CounterValue {
        let older = if counter.has_older() { self.older.get(counter.id) } else { None };
        counter.with_older(older.map(|older| Arc::clone(&older.bins)))
    }

    /// Inserts a counter, or replaces and returns the one with its id.
    pub fn put(
        &mut self,
        id: CounterId,
        policy: PolicyId,
        kind: CounterKind,
        value: CounterValue,
    ) -> Option<(Counter, CounterValue)> {
        let before = self.counters.put(Counter::new(id, value.words, policy, kind));
        let had_older = before.is_some_and(|before| before.has_older());
        let older = match value.layout {
            CounterLayout::Bins(Some(bins)) => self.older.put(OlderBins { id, bins }),
            _ if had_older => self.older.remove(id),
            _ => None,
        };
        before.map(|before| (before, before.with_older(older.map(|older| older.bins))))
    }

    /// Frees memory after many counters were removed.
    pub fn shrink(self: &mut Arc<Self>) {
        if self.counters.is_sparse() || self.older.is_sparse() {
            let shard = Arc::make_mut(self);
            shard.counters.resize();
            shard.older.resize();
        }
    }

    pub fn remove(&mut self, id: CounterId) -> Option<(Counter, CounterValue)> {
        let counter = self.counters.remove(id)?;
        let older = if counter.has_older() { self.older.remove(id) } else { None };
        Some((counter, counter.with_older(older.map(|older| older.bins))))
    }
}
