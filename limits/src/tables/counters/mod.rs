//! The counters: a map in 256 shards by the first byte of a counter's id. While a frozen copy is in use, changes copy
//! the map piece by piece.
//!
//! An expired counter is equivalent to a missing one, so dropping it never changes a decision. But it changes
//! [`Counters::len`] and how much of its share a policy uses, so dropping is part of the replicated state: with each
//! batch a cursor advances a bounded distance through all counters, in the order of their ids.

mod counter_shard;
mod sorted_table;
mod weights;

use std::hash::Hasher;
use std::sync::Arc;

use siphasher::sip128::{Hasher128, SipHasher13};
use smallvec::SmallVec;

pub(crate) use self::counter_shard::{Counter, CounterKind, CounterShard, Label};
use self::sorted_table::{Record, SortedTable, WARMED_MAX};
pub(crate) use self::weights::PolicyWeight;
use self::weights::Weights;
use crate::base::time::ClusterTime;
use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords};

/// Number of shards, one for each first byte of an id.
const SHARDS: usize = 256;
/// The cost of moving on to the next shard in a sweep, in counters.
const SHARD_STEPS: u64 = 16;

/// All counters. Clones share every shard until one of the clones changes it.
#[derive(Clone, Debug)]
pub(crate) struct Counters {
    shards: Vec<Arc<CounterShard>>,
    len: u64,
    pub weights: Weights,
    /// Where the next sweep starts.
    pub cursor: CounterId,
}

impl Default for Counters {
    fn default() -> Self {
        let shards = (0..SHARDS).map(|_| Arc::default()).collect();
        Self { shards, len: 0, weights: Weights::default(), cursor: CounterId([0; 16]) }
    }
}

impl Counters {
    /// Number of counters in memory, including expired ones that no sweep has reached yet.
    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn weight(&self) -> u64 {
        self.weights.total()
    }

    /// Whether both have the same sums.
    #[cfg(any(test, feature = "testing"))]
    pub fn weighs_like(&self, other: &Self) -> bool {
        (self.len, &self.weights) == (other.len, &other.weights)
    }

    /// The sum of all counters' hashes.
    pub fn sum(&self) -> u128 {
        let counters = self.iter().map(|(counter, value)| hash(counter, &value));
        counters.fold(0, u128::wrapping_add)
    }

    /// A counter, if it belongs to this policy and not to a deleted one of the same name.
    pub fn get(&self, id: CounterId, policy: PolicyId) -> Option<CounterValue> {
        self.get_labelled(id, policy).map(|(value, _)| value)
    }

    #[inline(always)]
    pub fn get_labelled(&self, id: CounterId, policy: PolicyId) -> Option<(CounterValue, Label)> {
        let shard = &self.shards[shard_of(id)];
        let counter = shard.counters.get(id)?;
        (counter.policy() == policy).then(|| (shard.value(counter), counter.label()))
    }

    /// Loads counters that are about to be used into the processor's cache; see [`sorted_table::warm`].
    pub fn warm(&self, ids: impl Iterator<Item = CounterId>) {
        self.warm_in(ids, |shard| &shard.counters);
    }

    /// The same for their extensions. That takes two rounds, because the first finds their addresses.
    pub fn warm_extensions(&self, ids: impl Iterator<Item = CounterId> + Clone) {
        self.warm_in(ids.clone(), |shard| &shard.older);
        std::hint::black_box(ids.map(|id| self.shards[shard_of(id)].touch_extension(id)).sum::<usize>());
    }

    fn warm_in<T: Record>(
        &self,
        ids: impl Iterator<Item = CounterId>,
        table: impl Fn(&CounterShard) -> &SortedTable<T>,
    ) {
        let mut records = SmallVec::<_, WARMED_MAX>::new();
        // `extend` would call `next`, which is slow for nested iterators.
        ids.for_each(|id| records.push((table(&self.shards[shard_of(id)]), id)));
        sorted_table::warm(&records);
    }

    pub fn put(&mut self, id: CounterId, policy: PolicyId, algorithm: Algorithm, value: CounterValue) {
        self.put_labelled(id, policy, (algorithm, Label::default()), value);
    }

    pub fn put_labelled(
        &mut self,
        id: CounterId,
        policy: PolicyId,
        (algorithm, label): (Algorithm, Label),
        value: CounterValue,
    ) {
        let kind = match value.layout {
            CounterLayout::Words => CounterKind::Words(algorithm),
            CounterLayout::Bins(_) => CounterKind::Bins,
            CounterLayout::Variants(_) => CounterKind::Variants,
            CounterLayout::Account(_) => CounterKind::Account,
            CounterLayout::Adjustment(_) => CounterKind::Adjustment,
        };
        self.insert(Counter::new(id, value.words, policy, kind, label), value);
    }

    /// Like [`put_labelled`](Self::put_labelled), but only if the counter exists and nothing but its words change. Returns whether
    /// that is so.
    pub fn update(
        &mut self,
        (id, policy): (CounterId, PolicyId),
        (algorithm, label): (Algorithm, Label),
        value: &CounterValue,
    ) -> bool {
        let kind = match &value.layout {
            CounterLayout::Words => CounterKind::Words(algorithm),
            CounterLayout::Bins(None) => CounterKind::Bins,
            CounterLayout::Account(bytes) if self.shards[shard_of(id)].shares_extension(id, bytes) => {
                CounterKind::Account
            }
            _ => return false,
        };
        self.set_words(id, (policy, kind, label), &value.words)
    }

    fn set_words(&mut self, id: CounterId, expected: (PolicyId, CounterKind, Label), words: &CounterWords) -> bool {
        let counter = Arc::make_mut(&mut self.shards[shard_of(id)]).counters.get_mut(id);
        counter.is_some_and(|counter| counter.set_words(expected, words))
    }

    pub fn put_key(&mut self, id: CounterId, keyspace: PolicyId, words: CounterWords) {
        if self.set_words(id, (keyspace, CounterKind::Key, Label::default()), &words) {
            return;
        }
        let key = Counter::new(id, words, keyspace, CounterKind::Key, Label::default());
        self.insert(key, CounterValue { words, layout: CounterLayout::Words });
    }

    pub fn put_block(&mut self, id: CounterId, policy: PolicyId, end: ClusterTime) {
        let words = CounterWords([end.0, 0, 0]);
        let block = Counter::new(id, words, policy, CounterKind::Block, Label::default());
        self.insert(block, CounterValue { words, layout: CounterLayout::Words });
    }

    fn insert(&mut self, counter: Counter, value: CounterValue) {
        let policy = counter.policy();
        let weight = value.weight();
        let shard = Arc::make_mut(&mut self.shards[shard_of(counter.id)]);
        if let Some((before, value)) = shard.put(counter, value.layout) {
            if before.policy() == policy && value.weight() == weight && before.label() == counter.label() {
                return;
            }
            self.forget(&before, value.weight());
        }
        self.len += 1;
        self.weights.add(policy, counter.label(), weight);
    }

    /// Fills an empty shard with all its counters, in order.
    pub fn fill_shard(&mut self, counters: Vec<(Counter, CounterValue)>) {
        let Some((first, _)) = counters.first() else { return };
        let shard = shard_of(first.id);
        self.len += counters.len() as u64;
        for (counter, value) in &counters {
            self.weights.add(counter.policy(), counter.label(), value.weight());
        }
        self.shards[shard] = Arc::new(counters.into_iter().collect());
    }

    pub fn remove(&mut self, id: CounterId, policy: PolicyId) {
        if self.shards[shard_of(id)].counters.get(id).is_some_and(|counter| counter.policy() == policy)
            && let Some((counter, value)) = Arc::make_mut(&mut self.shards[shard_of(id)]).remove(id)
        {
            self.forget(&counter, value.weight());
        }
    }

    fn forget(&mut self, counter: &Counter, weight: u64) {
        self.len -= 1;
        self.weights.subtract(counter.policy(), counter.label(), weight);
    }

    /// The number of steps after which a sweep has visited every counter.
    pub fn round_steps(&self) -> u64 {
        self.len + SHARDS as u64 * SHARD_STEPS
    }

    /// Continues the sweep by this many `steps`, at most one full round, and drops the counters that have expired.
    pub fn sweep(&mut self, mut steps: u64, mut has_expired: impl FnMut(&CounterShard, &Counter) -> bool) {
        let mut dropped = Vec::new();
        for _ in 0..SHARDS {
            let shard = shard_of(self.cursor);
            let current = &*self.shards[shard];
            // With few counters most shards are empty, and each batch passes sixteen.
            if current.counters.is_empty() {
                self.cursor = start_of(shard + 1);
            } else {
                let next = current.counters.from(self.cursor).find(|counter| {
                    if steps == 0 {
                        return true;
                    }
                    steps -= 1;
                    if has_expired(current, counter) {
                        dropped.push((counter.id, counter.policy()));
                    }
                    false
                });
                self.cursor = next.map_or_else(|| start_of(shard + 1), |counter| counter.id);
                if !dropped.is_empty() {
                    dropped.drain(..).for_each(|(id, policy)| self.remove(id, policy));
                }
            }
            if shard_of(self.cursor) != shard {
                self.shards[shard].shrink();
            }
            steps = steps.saturating_sub(SHARD_STEPS);
            if steps == 0 {
                break;
            }
        }
    }

    /// Takes the shards and keeps the sums, which are all that may be read afterwards.
    pub fn take_shards(&mut self) -> Vec<Arc<CounterShard>> {
        std::mem::take(&mut self.shards)
    }

    /// False after [`Self::take_shards`].
    pub fn has_shards(&self) -> bool {
        !self.shards.is_empty()
    }

    /// The shards. In order they contain all counters, sorted by id.
    pub fn into_shards(self) -> Vec<Arc<CounterShard>> {
        self.shards
    }

    /// The counters from this id on, in order.
    pub fn from(&self, id: CounterId) -> impl Iterator<Item = (&CounterShard, &Counter)> {
        self.shards.iter().enumerate().skip(shard_of(id)).flat_map(move |(number, shard)| {
            shard.counters.from(id.max(start_of(number))).map(move |counter| (&**shard, counter))
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Counter, CounterValue)> {
        self.shards.iter().flat_map(|shard| shard.counters.iter().map(move |counter| (counter, shard.value(counter))))
    }
}

/// The hash of a counter. The state's hash contains the sum of these, which does not depend on an order.
pub(crate) fn hash(counter: &Counter, value: &CounterValue) -> u128 {
    let mut hasher = SipHasher13::new();
    hasher.write(&counter.id.0);
    value.words.0.iter().for_each(|word| hasher.write_u64(*word));
    let kind = u64::from(counter.label().0) << 40 | u64::from(counter.policy().0) << 8 | u64::from(counter.code());
    match &value.layout {
        CounterLayout::Words => hasher.write_u64(kind),
        CounterLayout::Bins(_)
        | CounterLayout::Variants(_)
        | CounterLayout::Account(_)
        | CounterLayout::Adjustment(_) => {
            hasher.write_u64(kind | 1 << 7);
            hasher.write(value.layout.extension().map_or(&[], |bytes| bytes));
        }
    }
    hasher.finish128().as_u128()
}

fn shard_of(id: CounterId) -> usize {
    usize::from(id.0[0])
}

/// The lowest id of a shard. The first shard follows the last one.
fn start_of(shard: usize) -> CounterId {
    let mut id = [0; 16];
    id[0] = u8::try_from(shard).unwrap_or(0);
    CounterId(id)
}

#[cfg(test)]
mod tests;
