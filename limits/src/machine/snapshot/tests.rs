//! Tests every kind of damage. The machine's tests cover round trips.

use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::base::level::{EXACT_COMBINATIONS, INVOICES, SLIDING_BINS};
use crate::log::command::CounterId;
use crate::policy::{Algorithm, Policy, PolicyId};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords};
use crate::testing::{SECOND, World, client, limit, policy};

/// A state in version 2 with counters in bins, with and without older ones, and a counter of two windows.
fn binned() -> World {
    let limits = vec![limit("l", Algorithm::SlidingWindow, 100, 60 * SECOND)];
    let mut world = World::new(vec![Policy { limits, ..policy("p") }]);
    world.decide(&client("of two windows", 2));
    world.raise(SLIDING_BINS);
    world.decide(&client("one bin", 2));
    for _ in 0..20 {
        world.pass(SECOND).decide(&client("bins", 2));
    }
    assert_eq!(world.bytes()[0], 2);
    world
}

fn world() -> World {
    let mut world = World::new(vec![policy("p"), policy("q")]);
    for id in ["a", "b", "c"] {
        world.decide(&client(id, 2));
    }
    world
}

/// A state with everything that version 2 added.
fn newer_world() -> World {
    let mut world = world();
    let run = crate::Run { boot: 2, name: 2 };
    let opened = crate::Part::OpenNumberedSession { node: 2, run, number: 3 };
    let level = crate::Part::RaiseFeatureLevel(SLIDING_BINS);
    let batch = world.batch(vec![level, opened]);
    world.machine.apply(&batch);
    let staged = crate::StagingCommand::Stage { set: crate::SetId(1), piece: 0, policies: vec![policy("r")] };
    world.send(vec![crate::Command::Staging(staged)]);
    world
}

/// A state with everything that version 3 added.
fn newest_world() -> World {
    let mut world = world();
    world.raise(EXACT_COMBINATIONS);
    let key = Some(crate::RequestKey { id: 1, fingerprint: 2 });
    let reserve = Some(crate::reservations::tests::ten_seconds(3));
    let attempt = crate::Attempt { key, reserve, owner: Some("o".into()), ..world.attempt_of("a", 1) };
    world.attempt(attempt);
    assert_eq!(world.bytes()[0], 3);
    world
}

/// A state with everything that version 5 added.
fn invoiced_world() -> World {
    let calendar = Some(crate::Calendar { period: crate::Period::Day, time_zone: "UTC".into(), starts_on: 1 });
    let daily = |name| {
        let limit = limit(name, Algorithm::CalendarWindow, 10, crate::Period::Day.nominal_ns());
        let options = crate::PolicyOptions { accounts: Some(crate::AccountOptions::default()), ..Default::default() };
        Policy { limits: vec![crate::Limit { calendar: calendar.clone(), ..limit }], options, ..policy("p") }
    };
    let mut world = World::new(vec![]);
    world.raise(INVOICES);
    world.set_date("2027-03-30T12:00:00Z");
    world.put(daily("old"));
    let key = Some(crate::RequestKey { id: 1, fingerprint: 2 });
    let crate::Command::Decide { revision, charges } = world.command(&client("a", 1)) else { unreachable!() };
    let report = crate::Attempt { revision, charges, partial: false, key, reserve: None, owner: None };
    world.reservation(crate::ReservationCommand::Report(Box::new(report)));
    world.put(daily("new"));
    world.set_date("2027-03-20T12:00:00Z");
    assert_eq!((world.bytes()[0], world.machine.state.report_ids.is_empty()), (5, false));
    world
}

fn refusal(bytes: &[u8]) -> Option<SnapshotError> {
    StateMachine::decode(bytes).err()
}

#[test]
fn every_single_byte_of_damage_is_detected() {
    for world in [world(), binned(), newer_world(), newest_world(), invoiced_world()] {
        damage(&world.bytes());
    }
}

fn damage(bytes: &[u8]) {
    assert_eq!(refusal(bytes), None);
    for place in 0..bytes.len() {
        for flip in [1, 0x80, 0xff] {
            let mut damaged = bytes.to_vec();
            damaged[place] ^= flip;
            let refusal = refusal(&damaged);
            assert!(refusal.is_some(), "byte {place} of {} is in no hash", bytes.len());
            assert_eq!(
                refusal == Some(SnapshotError::Version(bytes[0] ^ flip)),
                place == 0 && !VERSIONS.contains(&(bytes[0] ^ flip)),
                "byte {place}: {refusal:?}"
            );
        }
    }
}

#[test]
fn every_truncation_is_detected() {
    for bytes in [world().bytes(), binned().bytes()] {
        cuts(bytes);
    }
}

fn cuts(bytes: Vec<u8>) {
    for length in 0..bytes.len() {
        assert!(refusal(&bytes[..length]).is_some(), "{length} bytes");
    }
    assert_eq!(refusal(&[]), Some(SnapshotError::Truncated(0)));
    assert!(refusal(&[bytes, vec![0]].concat()).is_some());
}

#[test]
fn unknown_version_is_refused_with_advice() {
    let mut bytes = world().bytes();
    bytes[0] = 9;
    let error = refusal(&bytes).unwrap();
    assert_eq!(error, SnapshotError::Version(9));
    assert_eq!(
        error.to_string(),
        "the snapshot has version 9, but this release reads only versions 1 to 6; run the release that wrote it"
    );
}

#[test]
fn counters_out_of_order_are_refused() {
    let mut bytes = world().bytes();
    let counters = bytes.len() - HASH_BYTES - 2 * COUNTER_BYTES;
    let (first, second) = bytes[counters..].split_at_mut(COUNTER_BYTES);
    first.swap_with_slice(&mut second[..COUNTER_BYTES]);
    assert_eq!(refusal(&bytes), Some(SnapshotError::Content("counters out of order")));
}

#[test]
fn enormous_counts_allocate_nothing() {
    let mut bytes = world().bytes();
    bytes[1..9].copy_from_slice(&u64::MAX.to_le_bytes());
    assert_eq!(refusal(&bytes), Some(SnapshotError::Truncated(bytes.len())));
}

fn large_world() -> World {
    let settings = crate::Settings { counters_max: 100_000, ..crate::testing::settings() };
    let mut world = World::with(settings, vec![policy("p")]);
    for part in 0..10 {
        let commands = (0..500).map(|number| world.command(&client(&format!("{part} {number}"), 1))).collect();
        world.send(commands);
    }
    world
}

#[test]
fn pieces_are_bounded_and_together_equal_the_whole() {
    let world = large_world();
    let pieces: Vec<_> = world.machine.freeze().into_pieces(4096).collect();
    assert!(pieces.len() > 40, "{}", pieces.len());
    // The first piece has policies and sessions, here with many results. The last has the rest.
    let rest = &pieces[1..pieces.len() - 1];
    assert!(rest.iter().all(|piece| (4096..4096 + 2 * 12 * COUNTER_BYTES).contains(&piece.len())));
    assert_eq!(pieces.concat(), world.bytes());
}

#[test]
fn state_read_in_pieces_of_any_size_is_the_same() {
    [world(), binned()].iter().for_each(read_in_pieces);
}

fn read_in_pieces(world: &World) {
    let bytes = world.bytes();
    for size in 1..bytes.len() {
        let mut decoder = Decoder::default();
        for piece in bytes.chunks(size) {
            decoder.push(piece).unwrap();
        }
        assert_eq!(decoder.finish().unwrap().state_hash(), world.machine.state_hash(), "pieces of {size}");
    }
}

#[test]
fn encoded_counters_are_released() {
    let mut world = large_world();
    let pieces = world.machine.freeze().into_pieces(4096);
    let shared = |world: &World| {
        let shards = world.machine.freeze().0.counters.into_shards();
        // This freeze and the machine each have one reference to a shard.
        shards.iter().filter(|shard| Arc::strong_count(shard) > 2).count()
    };
    let all = shared(&world);
    let before = world.bytes();
    let mut bytes = Vec::new();
    let mut last = all;
    for piece in pieces {
        bytes.extend(piece);
        assert!(shared(&world) <= last);
        last = shared(&world);
        // Later changes do not affect counters that are not encoded yet.
        world.decide(&client(&format!("later {}", bytes.len()), 1));
    }
    assert_eq!((all, last), (256, 0));
    assert_eq!(bytes, before);
}

proptest! {
    #[test]
    fn any_bytes_are_decoded_without_a_panic(
        mut body in prop::collection::vec(any::<u8>(), 0..300),
        version in prop::sample::select(&VERSIONS),
        header in 0..300u64,
    ) {
        body.splice(0..0, [[version].as_slice(), &header.to_le_bytes()].concat());
        prop_assert!(refusal(&body).is_some());
    }

    #[test]
    fn any_damaged_state_is_decoded_without_a_panic(
        places in prop::collection::vec((any::<usize>(), any::<u8>()), 1..8),
        bins in any::<bool>(),
    ) {
        let mut bytes = if bins { binned() } else { world() }.bytes();
        for (place, byte) in places {
            let place = 1 + place % (bytes.len() - 1);
            bytes[place] = byte;
        }
        if let Ok(mut machine) = StateMachine::decode(&bytes) {
            machine.apply(&crate::Batch::default());
        }
    }
}

/// The state hash cannot detect this, because it is computed from the invalid state.
#[test]
fn bins_that_do_not_match_their_counter_are_refused() {
    let value = |older: &[u8]| CounterValue {
        words: CounterWords([90, 1, 3]),
        layout: CounterLayout::Bins(Some(older.into())),
    };
    let with = |value: CounterValue| {
        let mut world = binned();
        let Frozen(mut state) = world.machine.freeze();
        state.counters.put(CounterId([9; 16]), PolicyId(1), Algorithm::SlidingWindow, value);
        world.machine = StateMachine::from_state(state);
        refusal(&world.bytes())
    };
    assert_eq!(with(value(&[10, 2, 80, 1])), None);
    for bad in [&[10, 2][..], &[10, 2, 81, 1], &[10, 2, 80, 1, 0], &[10, 2, 5, 0, 5, 1], &[10, 4], &[10, 0x80]] {
        assert_eq!(with(value(bad)), Some(SnapshotError::Content("bins that do not match their counter")), "{bad:?}");
    }
}

#[test]
fn version_1_is_always_read_and_written_below_the_level_of_bins() {
    let mut world = world();
    let bytes = world.bytes();
    assert_eq!(bytes[0], 1);
    world.machine = StateMachine::decode(&bytes).unwrap();
    world.raise(SLIDING_BINS);
    let bytes = world.bytes();
    assert_eq!(bytes[0], 2);
    assert_eq!(StateMachine::decode(&bytes).unwrap().state_hash(), world.machine.state_hash());
}
