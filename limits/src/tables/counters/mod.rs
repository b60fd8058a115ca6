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

pub(crate) use self::counter_shard::{Counter, CounterKind, CounterShard};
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
        let shard = &self.shards[shard_of(id)];
        let counter = shard.counters.get(id)?;
        (counter.policy() == policy).then(|| shard.value(counter))
    }

    /// Loads counters that are about to be used into the processor's cache. With a million counters nearly every access
    /// is a cache miss. Here the misses overlap; one after the other they would take most of the time of a batch.
    pub fn warm(&self, ids: impl Iterator<Item = CounterId>) {
        std::hint::black_box(ids.map(|id| self.shards[shard_of(id)].counters.touch(id)).sum::<usize>());
    }

    pub fn put(&mut self, id: CounterId, policy: PolicyId, algorithm: Algorithm, value: CounterValue) {
        let kind = match value.layout {
            CounterLayout::Words => CounterKind::Words(algorithm),
            CounterLayout::Bins(_) => CounterKind::Bins,
        };
        self.put_of_kind(id, policy, kind, value);
    }

    pub fn put_key(&mut self, id: CounterId, keyspace: PolicyId, words: CounterWords) {
        self.put_of_kind(id, keyspace, CounterKind::Key, CounterValue { words, layout: CounterLayout::Words });
    }

    fn put_of_kind(&mut self, id: CounterId, policy: PolicyId, kind: CounterKind, value: CounterValue) {
        let weight = value.weight();
        if let Some((before, value)) = Arc::make_mut(&mut self.shards[shard_of(id)]).put(id, policy, kind, value) {
            if before.policy() == policy && value.weight() == weight {
                return;
            }
            self.forget(before.policy(), value.weight());
        }
        self.len += 1;
        self.weights.add(policy, weight);
    }

    /// Fills an empty shard with all its counters, in order.
    pub fn fill_shard(&mut self, counters: Vec<(Counter, CounterValue)>) {
        let Some((first, _)) = counters.first() else { return };
        let shard = shard_of(first.id);
        self.len += counters.len() as u64;
        for (counter, value) in &counters {
            self.weights.add(counter.policy(), value.weight());
        }
        self.shards[shard] = Arc::new(counters.into_iter().collect());
    }

    pub fn remove(&mut self, id: CounterId, policy: PolicyId) {
        if self.shards[shard_of(id)].counters.get(id).is_some_and(|counter| counter.policy() == policy)
            && let Some((_, value)) = Arc::make_mut(&mut self.shards[shard_of(id)]).remove(id)
        {
            self.forget(policy, value.weight());
        }
    }

    fn forget(&mut self, policy: PolicyId, weight: u64) {
        self.len -= 1;
        self.weights.subtract(policy, weight);
    }

    /// The number of steps after which a sweep has visited every counter.
    pub fn round_steps(&self) -> u64 {
        self.len + SHARDS as u64 * SHARD_STEPS
    }

    /// Continues the sweep by this many `steps`, at most one full round, and drops expired counters. `life_ns` returns
    /// how long a counter lives; `None` drops it.
    pub fn sweep(&mut self, now: ClusterTime, mut steps: u64, life_ns: impl Fn(PolicyId, &Counter) -> Option<u64>) {
        let expired = |counter: &&Counter| {
            let age = now.0.saturating_sub(counter.words().0[0]);
            let life_ns = life_ns(counter.policy(), counter);
            life_ns.is_none_or(|life| age >= if counter.has_bins() { life / 2 } else { life })
        };
        let mut dropped = Vec::new();
        for _ in 0..SHARDS {
            let shard = shard_of(self.cursor);
            let mut ahead = self.shards[shard].counters.from(self.cursor);
            let within = usize::try_from(steps).unwrap_or(usize::MAX);
            let mut looked_at = 0;
            let looked = ahead.by_ref().take(within).inspect(|_| looked_at += 1);
            dropped.extend(looked.filter(expired).map(|counter| (counter.id, counter.policy())));
            steps -= looked_at;
            self.cursor = ahead.next().map_or_else(|| start_of(shard + 1), |counter| counter.id);
            drop(ahead);
            for (id, policy) in dropped.drain(..) {
                self.remove(id, policy);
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

    pub fn iter(&self) -> impl Iterator<Item = (&Counter, CounterValue)> {
        self.shards.iter().flat_map(|shard| shard.counters.iter().map(move |counter| (counter, shard.value(counter))))
    }
}

/// The hash of a counter. The state's hash contains the sum of these, which does not depend on an order.
pub(crate) fn hash(counter: &Counter, value: &CounterValue) -> u128 {
    let mut hasher = SipHasher13::new();
    hasher.write(&counter.id.0);
    value.words.0.iter().for_each(|word| hasher.write_u64(*word));
    let kind = u64::from(counter.policy().0) << 8 | u64::from(counter.code());
    match &value.layout {
        CounterLayout::Words => hasher.write_u64(kind),
        CounterLayout::Bins(older) => {
            hasher.write_u64(kind | 1 << 7);
            hasher.write(older.as_deref().unwrap_or(&[]));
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
