//! Tests of policy sets in pieces.

use super::*;
use crate::base::level::STAGED_POLICIES;
use crate::log::command::{Command, Part, PolicyChange};
use crate::log::outcome::{Outcome, PolicyConflict, PolicyOutcome};
use crate::machine::StateMachine;
use crate::policy::{KeyMatch, Override, ValueMatch};
use crate::testing::{SECOND, World, policy};

const SET: SetId = SetId(7);

fn world(policies: Vec<Policy>) -> World {
    let mut world = World::new(policies);
    let raise = world.batch(vec![Part::RaiseFeatureLevel(STAGED_POLICIES)]);
    world.machine.apply(&raise);
    world
}

fn stage(world: &mut World, set: SetId, piece: u32, policies: Vec<Policy>) -> StagedOutcome {
    match world.send(vec![Command::Staging(StagingCommand::Stage { set, piece, policies })]).remove(0) {
        Outcome::Staged(outcome) => outcome,
        other => panic!("not about staging: {other:?}"),
    }
}

fn replace(world: &mut World, set: SetId, pieces: u32) -> PolicyOutcome {
    let command = StagingCommand::ReplaceAll { owner: Owner::Api, set, pieces };
    match world.send(vec![Command::Staging(command)]).remove(0) {
        Outcome::Policies(outcome) => outcome,
        other => panic!("not about policies: {other:?}"),
    }
}

fn names(world: &World) -> Vec<String> {
    world.machine.rules().policies().map(|(.., policy)| policy.name.name.clone()).collect()
}

/// A policy of about this size, due to the texts of its overrides.
fn large(name: &str, bytes: usize) -> Policy {
    let matches = vec![KeyMatch { key: "k".repeat(256), value: ValueMatch::Exact("v".repeat(256)) }];
    let one = Override { matches, limits: policy(name).limits, priority: 0 };
    Policy { overrides: vec![one; bytes / 540], ..policy(name) }
}

#[test]
fn pieces_in_any_order_take_effect_as_one_change() {
    let mut world = world(vec![policy("old"), policy("kept")]);
    let revision = world.machine.revision();
    for (piece, names) in [(1, vec!["c"]), (0, vec!["kept", "b"]), (1, vec!["c"])] {
        let policies = names.into_iter().map(policy).collect();
        assert_eq!(stage(&mut world, SET, piece, policies), StagedOutcome::Kept);
        assert_eq!(world.machine.revision(), revision, "nothing takes effect before all pieces have arrived");
    }
    assert_eq!(replace(&mut world, SET, 2), PolicyOutcome::Applied { revision: revision + 1 });
    assert_eq!(names(&world), ["kept", "b", "c"]);
    let incomplete = PolicyOutcome::Conflict(PolicyConflict::Incomplete);
    assert_eq!(replace(&mut world, SET, 2), incomplete, "the set was dropped");
}

#[test]
fn set_with_a_piece_missing_or_too_many_changes_nothing() {
    let mut world = world(vec![policy("old")]);
    for piece in [0, 2] {
        stage(&mut world, SET, piece, vec![policy("new")]);
    }
    for pieces in [0, 1, 2, 3, u32::MAX] {
        assert_eq!(replace(&mut world, SET, pieces), PolicyOutcome::Conflict(PolicyConflict::Incomplete), "{pieces}");
    }
    assert_eq!(names(&world), ["old"]);
}

#[test]
fn set_that_waits_too_long_is_dropped_by_a_tick_or_a_piece() {
    let mut world = world(vec![]);
    stage(&mut world, SET, 0, vec![policy("a")]);
    world.pass(9 * SECOND);
    stage(&mut world, SET, 0, vec![policy("a")]);
    world.pass(9 * SECOND).tick();
    assert!(!world.machine.state.staging.is_empty(), "a repeated piece keeps the set");
    world.pass(SECOND).tick();
    assert!(world.machine.state.staging.is_empty());
    assert_eq!(replace(&mut world, SET, 1), PolicyOutcome::Conflict(PolicyConflict::Incomplete));
}

#[test]
fn pieces_beyond_the_maximum_are_refused_until_others_expire() {
    let mut world = world(vec![]);
    let fits = usize::try_from(STAGED_BYTES_MAX).unwrap() / 8 - 4096;
    for piece in 0..8 {
        assert_eq!(stage(&mut world, SET, piece, vec![large("a", fits)]), StagedOutcome::Kept);
    }
    let refused = stage(&mut world, SetId(8), 0, vec![large("b", fits)]);
    assert!(matches!(refused, StagedOutcome::NoRoom { waiting, max } if waiting <= max && max == STAGED_BYTES_MAX));
    assert!(matches!(stage(&mut world, SetId(8), PIECES_MAX, vec![policy("b")]), StagedOutcome::NoRoom { .. }));
    assert!(matches!(stage(&mut world, SetId(8), 0, vec![]), StagedOutcome::NoRoom { .. }));
    world.pass(10 * SECOND);
    assert_eq!(stage(&mut world, SetId(8), 0, vec![large("b", fits)]), StagedOutcome::Kept);
}

#[test]
fn one_of_two_large_sets_at_the_same_time_succeeds() {
    let mut world = world(vec![]);
    let piece = |name: &str| vec![large(name, usize::try_from(STAGED_BYTES_MAX).unwrap() / 8)];
    let sets = [SetId(1), SetId(2)];
    let mut given_up = None;
    for at in 0..5 {
        for set in sets.into_iter().filter(|set| given_up != Some(*set)).collect::<Vec<_>>() {
            if stage(&mut world, set, at, piece(&format!("{}-{at}", set.0))) != StagedOutcome::Kept {
                assert_eq!(given_up.replace(set), None, "both were refused");
            }
        }
    }
    let other = if given_up.unwrap() == sets[0] { sets[1] } else { sets[0] };
    assert!(matches!(replace(&mut world, other, 5), PolicyOutcome::Applied { .. }));
}

#[test]
fn size_of_a_piece_is_that_of_its_policies() {
    let mut world = world(vec![]);
    let policies = vec![policy("a"), large("b", 10_000)];
    let bytes: usize = policies.iter().map(Policy::encoded_bytes).sum();
    stage(&mut world, SET, 0, policies);
    let too_large = 2 * usize::try_from(STAGED_BYTES_MAX).unwrap();
    let refused = stage(&mut world, SET, 1, vec![large("c", too_large)]);
    assert!(matches!(refused, StagedOutcome::NoRoom { waiting, .. } if waiting == bytes as u64), "{refused:?}");
}

#[test]
fn policies_beyond_the_maximum_size_are_refused_as_a_whole() {
    let mut world = world(vec![]);
    let eighth = usize::try_from(Policy::TABLE_BYTES_MAX).unwrap() / 8;
    let set = |count: usize| (0..count).map(|at| large(&format!("p{at}"), eighth - 4096)).collect::<Vec<_>>();
    let applied = world.change(PolicyChange::ReplaceAll(Owner::Api, set(8)));
    assert!(matches!(applied, PolicyOutcome::Applied { .. }), "{applied:?}");
    let too_large =
        |outcome| matches!(outcome, PolicyOutcome::Conflict(PolicyConflict::TooLarge { bytes, max }) if bytes > max);
    assert!(too_large(world.change(PolicyChange::Put(Owner::Api, vec![large("p8", eighth)]))));
    assert!(too_large(world.change(PolicyChange::ReplaceAll(Owner::Api, set(9)))));
    stage(&mut world, SET, 0, set(3));
    let smaller = replace(&mut world, SET, 1);
    assert!(matches!(smaller, PolicyOutcome::Applied { .. }), "{smaller:?}");
    assert_eq!(names(&world).len(), 3);
    let put = world.change(PolicyChange::Put(Owner::Api, vec![large("p8", eighth)]));
    assert!(matches!(put, PolicyOutcome::Applied { .. }), "the space is free again");
}

#[test]
fn staged_set_is_in_the_snapshot_and_in_the_hash() {
    let mut world = world(vec![policy("old")]);
    let before = world.machine.state_hash();
    stage(&mut world, SET, 0, vec![policy("a")]);
    assert_ne!(world.machine.state_hash(), before);
    let mut other = StateMachine::decode(&world.bytes()).unwrap();
    assert_eq!(other.state_hash(), world.machine.state_hash());
    std::mem::swap(&mut world.machine, &mut other);
    assert!(matches!(replace(&mut world, SET, 1), PolicyOutcome::Applied { .. }));
    assert_eq!(names(&world), ["a"]);
}

#[test]
fn cluster_with_older_members_stages_nothing() {
    let mut world = World::new(vec![policy("old")]);
    assert_eq!(stage(&mut world, SET, 0, vec![policy("a")]), StagedOutcome::NotYet);
    assert!(world.machine.state.staging.is_empty());
}

#[test]
fn stored_pieces_beyond_the_bound_are_refused() {
    let piece = Piece::new(vec![large("a", usize::try_from(STAGED_BYTES_MAX).unwrap() / 8 * 9)], Vec::new());
    let bytes = piece.bytes;
    let set = StagedSet { last: ClusterTime(0), pieces: BTreeMap::from([(0, piece)]) };
    let stored = Staging { sets: BTreeMap::from([(SET, set)]), bytes };
    assert_eq!(Staging::from_stored(stored), Err("too many staged policies"));
}
