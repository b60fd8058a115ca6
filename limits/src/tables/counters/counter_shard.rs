//! One shard of the counters. Older bins, variants and the extensions of accounts are stored separately, because only a few counters have some.

use std::sync::Arc;

use super::sorted_table::{Record, SortedTable};
use crate::log::command::CounterId;
use crate::policy::{Algorithm, Limit, PolicyId};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords};

/// A counter without its [extension](CounterLayout::extension). Packed, because there are millions of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(Rust, packed)]
pub(crate) struct Counter {
    pub id: CounterId,
    words: CounterWords,
    policy: PolicyId,
    kind: CounterKind,
    label: Label,
}

/// How to interpret a counter's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CounterKind {
    /// As [`CounterLayout::Words`].
    Words(Algorithm),
    /// As [`CounterLayout::Bins`]. Only a sliding window has them.
    Bins,
    /// As [`CounterLayout::Variants`].
    Variants,
    /// As a key of the Redis protocol. Its `policy` is the id of a keyspace.
    Key,
    /// As [`CounterLayout::Account`].
    Account,
    /// As [`CounterLayout::Adjustment`].
    Adjustment,
    /// As a [block](crate::tables::blocks).
    Block,
}

/// What a counter's id does not reveal: a short hash of its limit, and whether it was charged under an override. It is 0 for
/// keys and blocks, and for counters from below [`ISOLATION`](crate::base::level::ISOLATION).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Label(pub u8);

impl Label {
    const OVERRIDDEN: u8 = 128;

    pub fn of(name: &str, algorithm: Algorithm) -> Self {
        let hash = name.bytes().fold(algorithm as u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        Self(1 + (hash % 127) as u8)
    }

    /// Whether a counter with this label, and this algorithm if that is known, may belong to a limit.
    pub fn may_be_of(self, limit: &Limit, algorithm: Option<Algorithm>) -> bool {
        algorithm.is_none_or(|algorithm| algorithm == limit.algorithm)
            && (self == Self::default() || self.limit() == Self::of(&limit.name, limit.algorithm))
    }

    pub fn overridden(self, is_overridden: bool) -> Self {
        Self(self.0 | if is_overridden { Self::OVERRIDDEN } else { 0 })
    }

    pub fn is_overridden(self) -> bool {
        self.0 & Self::OVERRIDDEN != 0
    }

    /// The label without the mark of an override. Two limits of a policy may have the same.
    pub fn limit(self) -> Self {
        Self(self.0 & !Self::OVERRIDDEN)
    }
}

impl Counter {
    /// Leaves the lower numbers to further algorithms.
    pub const KEY_CODE: u8 = 64;
    pub const VARIANTS_CODE: u8 = 65;
    pub const ACCOUNT_CODE: u8 = 66;
    pub const ADJUSTMENT_CODE: u8 = 67;
    pub const BLOCK_CODE: u8 = 68;

    pub fn new(id: CounterId, words: CounterWords, policy: PolicyId, kind: CounterKind, label: Label) -> Self {
        Self { id, words, policy, kind, label }
    }

    pub fn words(&self) -> CounterWords {
        self.words
    }

    /// Changes the words of an account, or of a counter without an extension, that has this policy, kind and label. Returns whether
    /// it is one.
    pub fn set_words(
        &mut self,
        expected: (PolicyId, CounterKind, Label),
        &CounterWords([a, b, c]): &CounterWords,
    ) -> bool {
        let is_expected = (self.policy(), self.kind, self.label) == expected
            && (!self.has_older() || self.kind == CounterKind::Account);
        if is_expected {
            self.words = CounterWords([a, b, c]);
        }
        is_expected
    }

    pub fn policy(&self) -> PolicyId {
        self.policy
    }

    pub fn kind(&self) -> CounterKind {
        self.kind
    }

    pub fn label(&self) -> Label {
        self.label
    }

    /// `None` unless the counter has only the words or the bins of an algorithm.
    pub fn algorithm(&self) -> Option<Algorithm> {
        match self.kind {
            CounterKind::Words(algorithm) => Some(algorithm),
            CounterKind::Bins => Some(Algorithm::SlidingWindow),
            CounterKind::Variants
            | CounterKind::Key
            | CounterKind::Block
            | CounterKind::Account
            | CounterKind::Adjustment => None,
        }
    }

    /// The number of its algorithm in snapshots and hashes, or the code of its kind.
    pub fn code(&self) -> u8 {
        match self.kind {
            CounterKind::Words(algorithm) => algorithm as u8,
            CounterKind::Bins => Algorithm::SlidingWindow as u8,
            CounterKind::Variants => Self::VARIANTS_CODE,
            CounterKind::Key => Self::KEY_CODE,
            CounterKind::Account => Self::ACCOUNT_CODE,
            CounterKind::Adjustment => Self::ADJUSTMENT_CODE,
            CounterKind::Block => Self::BLOCK_CODE,
        }
    }

    pub fn has_bins(&self) -> bool {
        self.kind == CounterKind::Bins
    }

    /// Whether the shard keeps an extension for it.
    fn has_older(&self) -> bool {
        match self.kind {
            CounterKind::Words(_) | CounterKind::Key | CounterKind::Block => false,
            CounterKind::Bins => self.words().0[2] > 0,
            CounterKind::Variants | CounterKind::Account | CounterKind::Adjustment => true,
        }
    }

    /// Its value with this extension.
    pub fn with_older(&self, older: Option<Arc<[u8]>>) -> CounterValue {
        let layout = match self.kind {
            CounterKind::Bins => CounterLayout::Bins(older),
            CounterKind::Variants => CounterLayout::Variants(older.unwrap_or_default()),
            CounterKind::Account => CounterLayout::Account(older.unwrap_or_default()),
            CounterKind::Adjustment => CounterLayout::Adjustment(older.unwrap_or_default()),
            CounterKind::Words(_) | CounterKind::Key | CounterKind::Block => CounterLayout::Words,
        };
        CounterValue { words: self.words, layout }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OlderBins {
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
    pub(super) older: SortedTable<OlderBins>,
}

impl FromIterator<(Counter, CounterValue)> for CounterShard {
    /// A shard of counters that are in order.
    fn from_iter<I: IntoIterator<Item = (Counter, CounterValue)>>(counters: I) -> Self {
        let mut older = Vec::new();
        let counters = counters.into_iter().map(|(counter, value)| {
            if let Some(bins) = value.layout.into_extension() {
                older.push(OlderBins { id: counter.id, bins });
            }
            counter
        });
        let counters = counters.collect();
        Self { counters, older: older.into_iter().collect() }
    }
}

impl CounterShard {
    #[inline(always)]
    pub fn value(&self, counter: &Counter) -> CounterValue {
        let older = if counter.has_older() { self.older.get(counter.id) } else { None };
        counter.with_older(older.map(|older| Arc::clone(&older.bins)))
    }

    /// Whether a counter has these very bytes as its extension, and not a copy.
    pub fn shares_extension(&self, id: CounterId, bytes: &Arc<[u8]>) -> bool {
        self.older.get(id).is_some_and(|older| Arc::ptr_eq(&older.bins, bytes))
    }

    /// Reads the count of references of a counter's extension, and the next line of the cache.
    pub fn touch_extension(&self, id: CounterId) -> usize {
        let touch = |OlderBins { bins, .. }: &OlderBins| {
            Arc::strong_count(bins) + usize::from(bins.get(48).or(bins.last()).copied().unwrap_or_default())
        };
        self.older.get(id).map_or(0, touch)
    }

    /// Inserts a counter, or replaces and returns the one with its id.
    pub fn put(&mut self, counter: Counter, layout: CounterLayout) -> Option<(Counter, CounterValue)> {
        let id = counter.id;
        let before = self.counters.put(counter);
        let had_older = before.is_some_and(|before| before.has_older());
        let older = match layout.into_extension() {
            Some(bins) => self.older.put(OlderBins { id, bins }),
            None if had_older => self.older.remove(id),
            None => None,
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
