//! Compares the counters with a plain map.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::tables::algorithm::CounterWords;

/// Ids in a small number of shards, with only two marks. Half of them come again.
fn ids() -> impl Strategy<Value = CounterId> {
    (prop::sample::select(&[0u8, 7, 255]), prop_oneof![0..4_u16, any::<u16>()], any::<bool>()).prop_map(
        |(shard, number, last)| {
            let mut id = [0; 16];
            id[0] = shard;
            id[1..3].copy_from_slice(&number.to_be_bytes());
            id[15] = u8::from(last);
            CounterId(id)
        },
    )
}

#[derive(Clone, Debug)]
enum CounterChange {
    /// The last value is the size of its older bins in bytes.
    Put(CounterId, u32, u64, usize),
    Remove(CounterId, u32),
    /// Drops what starts before the instant.
    Sweep(u64, u64),
    Freeze,
}

fn steps() -> impl Strategy<Value = Vec<CounterChange>> {
    let step = prop_oneof![
        12 => (ids(), 0..3u32, 0..100u64, prop_oneof![Just(0), 0..300usize])
            .prop_map(|(id, policy, start, older)| CounterChange::Put(id, policy, start, older)),
        3 => (ids(), 0..3u32).prop_map(|(id, policy)| CounterChange::Remove(id, policy)),
        2 => (0..100u64, 0..300u64).prop_map(|(now, steps)| CounterChange::Sweep(now, steps)),
        1 => Just(CounterChange::Freeze),
    ];
    prop::collection::vec(step, 1..600)
}

/// The content of a counter. With an odd start it is in bins, and has this many bytes of older ones.
fn value(start: u64, older: usize) -> CounterValue {
    if start.is_multiple_of(2) {
        return CounterValue { words: CounterWords([start, 1, 2]), layout: CounterLayout::Words };
    }
    let layout = CounterLayout::Bins((older > 0).then(|| vec![7; older].into()));
    CounterValue { words: CounterWords([start, 1, older as u64]), layout }
}

type Plain = BTreeMap<CounterId, (PolicyId, CounterValue)>;

fn put(counters: &mut Counters, id: CounterId, policy: PolicyId, value: CounterValue) {
    counters.put(id, policy, Algorithm::SlidingWindow, value);
}

fn all(counters: &Counters) -> Plain {
    counters.iter().map(|(counter, value)| (counter.id, (counter.policy(), value))).collect()
}

fn check(counters: &Counters, plain: &Plain) {
    assert_eq!(&all(counters), plain);
    assert!(counters.iter().is_sorted_by_key(|(counter, _)| counter.id));
    assert_eq!(counters.len(), plain.len() as u64);
    assert_eq!(counters.weight(), plain.values().map(|(_, value)| value.weight()).sum::<u64>());
    let mut rebuilt = Counters::default();
    for (id, (policy, value)) in plain {
        put(&mut rebuilt, *id, *policy, value.clone());
    }
    assert_eq!(rebuilt.sum(), counters.sum());
    for policy in (0..4).map(PolicyId) {
        let weights = plain.values().filter(|(of, _)| *of == policy).map(|(_, value)| value.weight());
        assert_eq!(counters.weights.of(policy).own, weights.sum::<u64>());
    }
    for (id, (policy, value)) in plain {
        assert_eq!(counters.get(*id, *policy).as_ref(), Some(value));
        assert_eq!(counters.get(*id, PolicyId(77)), None);
    }
}

proptest! {
    /// A clone does not change either, whatever happens to the original.
    #[test]
    fn counters_equal_a_plain_map(steps in steps()) {
        let mut counters = Counters::default();
        let mut plain = BTreeMap::new();
        let mut frozen = vec![];
        for step in steps {
            match step {
                CounterChange::Put(id, policy, start, older) => {
                    let kind = (Algorithm::SlidingWindow, Label::default());
                    if !counters.update((id, PolicyId(policy)), kind, &value(start, older)) {
                        put(&mut counters, id, PolicyId(policy), value(start, older));
                    }
                    plain.insert(id, (PolicyId(policy), value(start, older)));
                }
                CounterChange::Remove(id, policy) => {
                    counters.remove(id, PolicyId(policy));
                    if plain.get(&id).is_some_and(|(of, _)| of.0 == policy) {
                        plain.remove(&id);
                    }
                }
                CounterChange::Sweep(now, steps) => {
                    let before = counters.len();
                                        let life = |value: &CounterValue| if value.layout == CounterLayout::Words { 2 } else { 1 };
                    let expired = |policy: PolicyId, value: &CounterValue| {
                        policy.0 == 0 || value.words.0[0] + life(value) <= now + 1
                    };
                    counters.sweep(steps, |shard, counter| expired(counter.policy(), &shard.value(counter)));
                    // The next test checks which ones were visited. Here it only matters that none but expired ones are
                    // dropped.
                    let left = all(&counters);
                    plain.retain(|id, (policy, value)| left.contains_key(id) || !expired(*policy, value));
                    prop_assert!(before - counters.len() <= steps);
                }
                CounterChange::Freeze => frozen.push((counters.clone(), plain.clone())),
            }
        }
        check(&counters, &plain);
        for (counters, plain) in &frozen {
            check(counters, plain);
        }
    }

    /// Steps depend only on the number of counters and shards, so a round always ends, and visits each counter once.
    #[test]
    fn sweep_takes_the_same_steps_whatever_the_history(
        ids in prop::collection::btree_set(ids(), 0..400),
        extra in prop::collection::btree_set(ids(), 0..400),
        stretch in 1..200u64,
    ) {
        let mut fresh = Counters::default();
        let mut grown = Counters::default();
        for id in &ids {
            put(&mut fresh, *id, PolicyId(1), value(0, 0));
        }
        for id in ids.union(&extra) {
            put(&mut grown, *id, PolicyId(1), value(0, 0));
        }
        for id in extra.difference(&ids) {
            grown.remove(*id, PolicyId(1));
        }
        let visited = std::cell::Cell::new(0);
        let visit = |_: &CounterShard, _: &Counter| {
            visited.set(visited.get() + 1);
            false
        };
        let mut last = CounterId([0; 16]);
        for _ in 0..=ids.len() + SHARDS {
            fresh.sweep(stretch, visit);
            grown.sweep(stretch, |_, _| false);
            prop_assert_eq!(fresh.cursor, grown.cursor);
            if fresh.cursor <= last {
                prop_assert!(visited.get() >= ids.len(), "one round visited {} of {}", visited.get(), ids.len());
                return Ok(());
            }
            last = fresh.cursor;
        }
        prop_assert!(false, "the sweep never completes a round");
    }

    #[test]
    fn sweep_of_one_round_visits_every_counter(ids in prop::collection::btree_set(ids(), 0..400), from in ids()) {
        let mut counters = Counters::default();
        for id in &ids {
            put(&mut counters, *id, PolicyId(1), value(0, 0));
        }
        counters.cursor = from;
        counters.sweep(counters.round_steps(), |_, _| true);
        // Those before the cursor in its own shard come last.
        let left = ids.iter().filter(|id| **id < from && shard_of(**id) == shard_of(from)).count();
        prop_assert_eq!(counters.len(), left as u64);
    }
}

#[test]
fn counter_takes_46_bytes_and_a_free_place_no_more() {
    assert_eq!((size_of::<Counter>(), size_of::<Option<Counter>>()), (46, 46));
}

/// The rest of a block is memory that no counter can use.
#[test]
fn segment_fills_the_block_that_the_allocator_gives_it() {
    let bytes = size_of::<([usize; 2], [Option<Counter>; sorted_table::SEGMENT])>();
    // mimalloc has four sizes of blocks from one power of two to the next.
    let block = bytes.next_multiple_of(bytes.next_power_of_two() / 8);
    assert!(block - bytes < size_of::<Counter>(), "a segment of {bytes} bytes takes {block}");
}

#[test]
fn clone_shares_all_but_the_segment_that_changes() {
    let mut counters = Counters::default();
    let id = |number: u32| {
        let mut id = [0; 16];
        id[1..5].copy_from_slice(&number.to_be_bytes());
        CounterId(id)
    };
    (0..1000).for_each(|number| put(&mut counters, id(number << 22), PolicyId(1), value(0, 0)));
    let frozen = counters.clone();
    put(&mut counters, id(5 << 22), PolicyId(1), value(8, 0));
    let shared = |number: u32| {
        let of = |counters: &Counters| std::ptr::from_ref(counters.shards[0].counters.get(id(number << 22)).unwrap());
        of(&counters) == of(&frozen)
    };
    assert!(!shared(5));
    assert_eq!((0..1000).filter(|number| !shared(*number)).count(), (0..24).filter(|number| !shared(*number)).count());
}

/// Otherwise the time to find one would grow with the number of counters.
#[test]
fn counters_stay_near_their_home_when_they_come_and_go_in_order() {
    let mut random = SipHasher13::new();
    let ids: std::collections::BTreeSet<_> = (0..20_000u64)
        .map(|number| {
            random.write_u64(number);
            let mut id = random.finish128().as_bytes();
            id[0] = 7;
            CounterId(id)
        })
        .collect();
    let kind = CounterKind::Words(Algorithm::FixedWindow);
    let counter = |id: &CounterId| {
        let policy = PolicyId(u32::from(id.0[9] > 230));
        (Counter::new(*id, CounterWords([0; 3]), policy, kind, Label::default()), value(0, 0))
    };
    let mut counters = Counters::default();
    counters.fill_shard(ids.iter().map(counter).collect());
    counters.cursor = start_of(7);
    while counters.cursor < start_of(8) {
        assert!(counters.shards[7].counters.farthest() < 200, "{} at {:?}", counters.len(), counters.cursor);
        counters.sweep(256, |_, counter| counter.policy().0 == 0);
    }
    assert!(counters.len() < 3000 && !counters.shards[7].counters.is_sparse());
    assert!(counters.shards[7].counters.farthest() < 200);
}

#[test]
fn marks_point_to_nearly_all_counters_while_they_come_and_go() {
    let mut table = SortedTable::default();
    // All are of one shard.
    let id = |number: u32| CounterId((SipHasher13::new().hash(&number.to_le_bytes()).as_u128() >> 8).to_be_bytes());
    for number in 0..3000 {
        table.put(Counter::new(id(number), CounterWords([0; 3]), PolicyId(1), CounterKind::Key, Label::default()));
    }
    (0..3000).step_by(10).for_each(|number| assert!(table.remove(id(number)).is_some()));
    let marked = table.iter().filter(|counter| table.is_found_by_mark(counter.id)).count();
    assert!(marked > 2700 * 95 / 100, "{marked} of 2700");
}
