//! Limits with `blockFor`.

use super::*;
use crate::base::level::{INVOICES, LATEST};
use crate::log::command::{Attempt, ReservationCommand};

/// Two hits in 10 s, and then a minute's block.
fn logins(algorithm: Algorithm) -> Policy {
    Policy {
        limits: vec![Limit { block_ns: 60 * SECOND, ..limit("minute", algorithm, 2, 10 * SECOND) }],
        ..policy("logins")
    }
}

fn used_up(policy: Policy) -> World {
    let mut world = World::new(vec![]);
    world.raise(LATEST);
    world.put(policy);
    assert!(world.admits(&client("bob", 2)));
    world
}

fn blocked_seconds(world: &mut World, hits: i64) -> u32 {
    world.decision(&client("bob", hits)).limits[0].blocked_seconds
}

#[test]
fn block_outlives_hits_edits_and_a_snapshot_and_ends_on_time() {
    for algorithm in ALGORITHMS {
        let mut world = used_up(logins(algorithm));
        let first = world.decision(&client("bob", 1)).limits[0];
        assert_eq!((first.blocked_seconds, first.retry_ns, first.reset_ns), (60, 60 * SECOND, 60 * SECOND));
        world.pass(30 * SECOND).tick();
        let mut higher = logins(algorithm);
        higher.limits[0] = Limit { block_ns: 10 * SECOND, ..limit("minute", algorithm, 9, 10 * SECOND) };
        world.put(higher);
        world.machine = StateMachine::decode(&world.bytes()).unwrap();
        assert_eq!([1, 0, -1].map(|hits| world.admits(&client("bob", hits))), [false, false, true]);
        assert_eq!(blocked_seconds(&mut world, 1), 30);
        assert!(world.admits(&client("ann", 1)));
        assert!(!world.pass(30 * SECOND - 1).admits(&client("bob", 1)));
        assert!(world.pass(1).admits(&client("bob", 9)));
        (0..3).for_each(|_| world.pass(60 * SECOND).tick());
        assert_eq!(world.machine.counters(), 0);
    }
}

#[test]
fn only_the_first_denial_writes_and_waiting_or_oversized_requests_start_no_block() {
    let mut world = used_up(logins(Algorithm::SlidingWindow));
    let command = world.command(&client("bob", 1));
    let Command::Decide { revision, charges } = command.clone() else { unreachable!() };
    let writes = |world: &World| {
        let now = ClusterTime(world.now);
        world.machine.denial_writes(now, &charges, &decision(world.machine.evaluate(now, &command)))
    };
    let attempt = Attempt { revision, charges: charges.clone(), partial: false, key: None, reserve: None, owner: None };
    world.send(vec![ReservationCommand::WaitingAttempt(Box::new(attempt)).into()]);
    assert_eq!([3, 0].map(|hits| blocked_seconds(&mut world, hits)), [0, 0]);
    assert!(writes(&world));
    assert_eq!(blocked_seconds(&mut world, 1), 60);
    assert!(!writes(&world));
    world.send(vec![Command::Reset { revision, charges }]);
    assert!(world.admits(&client("bob", 2)));
}

#[test]
fn shadow_policy_reports_its_block_and_admits() {
    let mut world = used_up(Policy { enforcement: Enforcement::Shadow, ..logins(Algorithm::FixedWindow) });
    assert!(world.admits(&client("bob", 1)));
    let later = world.pass(20 * SECOND).decision(&client("bob", 1));
    assert_eq!((later.admitted, later.limits[0].exceeded, later.limits[0].blocked_seconds), (true, true, 40));
}

#[test]
fn every_client_of_a_full_share_is_blocked_within_that_share() {
    let mut world = used_up(logins(Algorithm::FixedWindow));
    let clients = (0..4000).map(|number| client(&number.to_string(), 2));
    let counted: Vec<_> = clients.take_while(|it| matches!(world.decide(it), Outcome::Decided(_))).collect();
    assert_eq!(counted.len(), 999);
    assert!(counted.iter().all(|it| world.decision(it).limits[0].blocked_seconds == 60));
    assert!(world.machine.counters() <= 2000);
}

#[test]
fn last_hit_of_a_sliding_window_says_when_the_next_one_fits() {
    for (level, expected) in [(INVOICES, [0, 0, 0]), (LATEST, [0, 0, 2])] {
        let limits = vec![limit("minute", Algorithm::SlidingWindow, 3, 10 * SECOND)];
        let mut world = World::new(vec![Policy { limits, ..policy("api") }]);
        world.raise(level);
        let seconds =
            [0, 4, 4].map(|pause| world.pass(pause * SECOND).decision(&client("bob", 1)).limits[0].next_hit_seconds);
        assert_eq!(seconds, expected);
    }
}
