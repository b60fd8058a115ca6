use super::*;
use crate::log::command::{Attempt, Command, RequestKey, ReservationCommand};
use crate::log::outcome::Settled;
use crate::policy::request::Request;
use crate::policy::{Consistency, KeyMatch, Limit, Override, Policy, PolicyOptions, ValueMatch};
use crate::testing::{ALGORITHMS, SECOND, World, client, limit, policy};

const HOLD: ReservationId = ReservationId(7);

/// One limit for each client, with leases.
fn leased(algorithm: Algorithm, hits: u64, window_ns: u64) -> Policy {
    let options = PolicyOptions { consistency: Consistency::Leased, ..PolicyOptions::default() };
    Policy { limits: vec![limit("only", algorithm, hits, window_ns)], options, ..policy("leased") }
}

fn world(policy: Policy) -> World {
    let mut world = World::new(vec![]);
    world.raise(crate::base::level::LATEST);
    world.put(policy);
    world
}

fn take(world: &mut World, reservation: ReservationId, request: &Request) -> Leased {
    let matched = world.machine.rules().match_request(request);
    assert!(matched.is_leased);
    let lease = Lease { reservation, revision: matched.revision, charges: matched.charges };
    match world.send(vec![Command::Reservation(ReservationCommand::Lease(Box::new(lease)))]).remove(0) {
        Outcome::Reservation(ReservationOutcome::Leased(leased)) => leased,
        other => panic!("no answer about a lease: {other:?}"),
    }
}

fn give_back(world: &mut World, reservation: ReservationId, used: u64) -> Outcome {
    world.send(vec![Command::Reservation(ReservationCommand::ReturnLease { reservation, used })]).remove(0)
}

#[test]
fn lease_is_charged_and_what_is_returned_is_available_again() {
    for algorithm in ALGORITHMS {
        let mut world = world(leased(algorithm, 100, 100 * SECOND));
        let before = world.remaining("a");
        let lease = take(&mut world, HOLD, &client("a", 10));
        assert_eq!((lease.hits, lease.ttl_ns), (10, SECOND), "{algorithm:?}");
        assert_eq!(world.remaining("a"), before - 10, "{algorithm:?}");
        let settled = Settled { charged: 4, refunded: 6, overdrawn: 0 };
        assert_eq!(
            give_back(&mut world, HOLD, 4),
            Outcome::Reservation(ReservationOutcome::Settled(settled)),
            "{algorithm:?}"
        );
        assert_eq!(world.remaining("a"), before - 4, "{algorithm:?}");
        assert_eq!(give_back(&mut world, HOLD, 0), Outcome::Reservation(ReservationOutcome::Unknown), "{algorithm:?}");
        assert_eq!(world.machine.reservations(), 0, "{algorithm:?}");
    }
}

#[test]
fn node_gets_its_share_of_half_of_what_is_left() {
    let mut world = world(leased(Algorithm::FixedWindow, 100, 60 * SECOND));
    // There are two members.
    assert_eq!(take(&mut world, ReservationId(1), &client("a", 1000)).hits, 25);
    assert_eq!(take(&mut world, ReservationId(2), &client("a", 1000)).hits, 18);
    assert!(world.admits(&client("a", 54)));
    assert_eq!(take(&mut world, ReservationId(3), &client("a", 1000)).hits, 0, "so little is decided by the cluster");
}

#[test]
fn all_leases_of_a_counter_get_at_most_half_of_it() {
    for times in [1, 4] {
        let mut world = world(leased(Algorithm::FixedWindow, 1000, 60 * SECOND));
        let request = crate::testing::request(1000, &vec![&[("client_id", "a")][..]; times]);
        for reservation in 0..50 {
            take(&mut world, ReservationId(reservation), &request);
        }
        assert_eq!(world.remaining("a"), 500, "with {times} equal descriptors");
    }
}

#[test]
fn lease_that_is_not_returned_counts_as_used() {
    let options = PolicyOptions { on_expiry: OnExpiry::Refund, consistency: Consistency::Leased, ..Default::default() };
    let mut world = world(Policy { options, ..leased(Algorithm::FixedWindow, 100, 3600 * SECOND) });
    take(&mut world, HOLD, &client("a", 10));
    world.pass(10 * SECOND).tick();
    assert_eq!((world.remaining("a"), world.machine.reservations()), (90, 0));
}

#[test]
fn lease_of_a_fixed_window_ends_with_it() {
    let mut world = world(leased(Algorithm::FixedWindow, 100, 60 * SECOND));
    assert!(world.admits(&client("a", 1)));
    // The window has begun, even if nothing counts in it any more.
    assert!(world.admits(&client("a", -1)));
    world.pass(60 * SECOND - SECOND / 4);
    assert_eq!(take(&mut world, ReservationId(1), &client("a", 10)).ttl_ns, SECOND / 4);
    world.pass(SECOND / 4 - SECOND / 100);
    assert_eq!(take(&mut world, ReservationId(2), &client("a", 10)).hits, 0, "it would end at once");
    assert_eq!(world.remaining("a"), 90);
}

#[test]
fn hits_of_a_sliding_window_count_longer_by_the_time_of_a_lease() {
    let mut world = world(leased(Algorithm::SlidingWindow, 100, 10 * SECOND));
    let lease = take(&mut world, HOLD, &client("a", 10));
    assert_eq!(lease.ttl_ns, SECOND / 2);
    world.pass(10 * SECOND + lease.ttl_ns - 1).tick();
    assert_eq!(world.remaining("a"), 90);
    world.pass(1).tick();
    assert_eq!(world.remaining("a"), 100);
    let rules = world.machine.rules();
    let stated = rules.limits(&rules.match_request(&client("a", 1)).charges[0])[0].window_ns;
    assert_eq!(stated, 10 * SECOND, "reports show the policy's window");
}

#[test]
fn bucket_is_smaller_by_what_refills_during_a_lease() {
    let mut world = world(leased(Algorithm::TokenBucket, 100, 10 * SECOND));
    let lease = take(&mut world, HOLD, &client("a", 10));
    assert_eq!((lease.ttl_ns, world.remaining("a")), (SECOND / 2, 85));
    // A bucket that refills half of its burst meanwhile has no leases, and its full size.
    let small = Policy {
        limits: vec![Limit { burst: 9, ..limit("only", Algorithm::TokenBucket, 100, 10 * SECOND) }],
        ..leased(Algorithm::TokenBucket, 1, SECOND)
    };
    world.put(small);
    assert_eq!(world.remaining("b"), 9);
    assert_eq!(take(&mut world, ReservationId(8), &client("b", 1)).hits, 0);
}

#[test]
fn short_windows_and_slots_are_decided_by_the_cluster() {
    for (algorithm, window_ns, expected) in [
        (Algorithm::FixedWindow, 49_999_999, None),
        (Algorithm::FixedWindow, 50_000_000, Some(50_000_000)),
        (Algorithm::SlidingWindow, 999_999_999, None),
        (Algorithm::SlidingWindow, SECOND, Some(50_000_000)),
        (Algorithm::TokenBucket, 3600 * SECOND, Some(SECOND)),
        (Algorithm::Concurrency, 3600 * SECOND, None),
    ] {
        assert_eq!(lease_ns(&limit("any", algorithm, 100, window_ns)), expected, "{algorithm:?} of {window_ns} ns");
    }
}

#[test]
fn denied_request_recalls_leases_that_may_have_something_left() {
    let mut world = world(leased(Algorithm::FixedWindow, 100, 60 * SECOND));
    take(&mut world, HOLD, &client("a", 10));
    let request = client("a", 91);
    let counter = world.machine.rules().match_request(&request).charges[0].counters[0];
    assert!(matches!(world.decide(&request), Outcome::Recalled(decision) if !decision.admitted));
    assert_eq!(world.machine.take_recalled_leases(), [counter]);
    assert!(matches!(world.machine.evaluate(ClusterTime(world.now), &world.command(&request)), Outcome::Recalled(_)));
    assert!(matches!(world.decide(&client("a", 101)), Outcome::Decided(_)), "it can never be admitted");
    give_back(&mut world, HOLD, 0);
    assert!(world.admits(&request));
    assert!(!world.admits(&request), "no lease is left");
    assert_eq!(world.machine.take_recalled_leases(), []);
}

#[test]
fn lease_whose_time_is_over_is_not_recalled() {
    let mut world = world(leased(Algorithm::FixedWindow, 100, 60 * SECOND));
    let lease = take(&mut world, HOLD, &client("a", 10));
    world.pass(lease.ttl_ns);
    assert!(!world.admits(&client("a", 91)));
}

#[test]
fn only_simple_requests_for_leased_policies_are_admitted_by_nodes() {
    let exact = Policy { options: PolicyOptions::default(), count_by: vec!["path".to_owned()], ..policy("exact") };
    let mut world = world(leased(Algorithm::FixedWindow, 100, 60 * SECOND));
    world.put(exact);
    let is_leased = |request: &Request| world.machine.rules().match_request(request).is_leased;
    assert!(is_leased(&client("a", 1)));
    assert!(!is_leased(&client("a", 0)) && !is_leased(&client("a", -1)));
    assert!(
        !is_leased(&crate::testing::request(1, &[&[("client_id", "a"), ("path", "/")]])),
        "an exact policy matches too"
    );
    assert!(!is_leased(&crate::testing::request(1, &[&[("other", "a")]])), "no policy matches");
}

#[test]
fn refund_and_reset_wait_until_leases_are_returned() {
    let mut world = world(leased(Algorithm::FixedWindow, 100, 60 * SECOND));
    assert!(world.admits(&client("a", 50)));
    let matched = world.machine.rules().match_request(&client("a", 1));
    let counter = matched.charges[0].counters[0];
    let reset = Command::Reset { revision: matched.revision, charges: matched.charges };
    for (command, left) in [(world.command(&client("a", -20)), 66), (reset, 100)] {
        take(&mut world, HOLD, &client("a", 8));
        assert!(matches!(world.send(vec![command.clone()]).remove(0), Outcome::Recalled(_)));
        assert_eq!(world.machine.take_recalled_leases(), [counter]);
        // Some of it was used, and can be given back like everything else.
        give_back(&mut world, HOLD, 4);
        world.send(vec![command]);
        assert_eq!(world.remaining("a"), left);
    }
}

#[test]
fn request_with_an_id_recalls_leases_too() {
    let mut world = world(leased(Algorithm::FixedWindow, 100, 60 * SECOND));
    take(&mut world, HOLD, &client("a", 10));
    let matched = world.machine.rules().match_request(&client("a", 95));
    let attempt = Attempt {
        revision: matched.revision,
        charges: matched.charges,
        partial: true,
        key: Some(RequestKey { id: 1, fingerprint: 1 }),
        reserve: None,
        owner: None,
    };
    let attempt: Command = ReservationCommand::Attempt(Box::new(attempt)).into();
    assert!(matches!(world.send(vec![attempt.clone()]).remove(0), Outcome::Recalled(_)));
    assert_eq!(world.machine.take_recalled_leases().len(), 1);
    give_back(&mut world, HOLD, 0);
    let outcome = world.send(vec![attempt]).remove(0);
    assert!(
        matches!(&outcome, Outcome::Reservation(ReservationOutcome::Attempted(it)) if it.hits == 95),
        "{outcome:?}"
    );
}

#[test]
fn leases_survive_in_snapshots() {
    let mut world = world(leased(Algorithm::SlidingWindow, 100, 60 * SECOND));
    take(&mut world, HOLD, &client("a", 10));
    world.machine = crate::StateMachine::decode(&world.bytes()).unwrap();
    assert!(matches!(world.decide(&client("a", 91)), Outcome::Recalled(_)));
    give_back(&mut world, HOLD, 1);
    assert_eq!(world.remaining("a"), 99);
}

#[test]
fn bucket_with_less_demand_than_it_refills_stays_nearly_full() {
    // It refills 1000 hits a second.
    let mut world = world(leased(Algorithm::TokenBucket, 20_000, 20 * SECOND));
    let full = world.remaining("a");
    for turn in 0..200 {
        let lease = take(&mut world, ReservationId(turn), &client("a", 1200));
        assert_eq!(lease.hits, 1200);
        world.pass(700_000_000);
        give_back(&mut world, ReservationId(turn), 600);
    }
    assert!(world.remaining("a") > full - 1200, "{} of {full} are left", world.remaining("a"));
}

#[test]
fn lease_returned_after_a_reset_gives_back_nothing_of_others() {
    for algorithm in ALGORITHMS {
        let mut world = world(leased(algorithm, 100, 60 * SECOND));
        let full = world.remaining("a");
        let lease = take(&mut world, HOLD, &client("a", 20));
        world.pass(lease.ttl_ns);
        let matched = world.machine.rules().match_request(&client("a", 1));
        let reset = Command::Reset { revision: matched.revision, charges: matched.charges };
        assert_eq!(world.send(vec![reset]), [Outcome::Reset]);
        assert!(world.admits(&client("a", i64::try_from(full).unwrap())));
        assert_eq!(give_back(&mut world, HOLD, 0), Outcome::Reservation(ReservationOutcome::Unknown));
        assert!(!world.admits(&client("a", 3)), "{algorithm:?}");
    }
}

#[test]
fn lease_is_returned_after_the_limit_of_a_policy_with_an_override_was_raised() {
    for algorithm in ALGORITHMS {
        let with_override = |hits| {
            let matches = vec![KeyMatch { key: "client_id".into(), value: ValueMatch::Exact("other".into()) }];
            let overrides =
                vec![Override { matches, limits: vec![limit("only", algorithm, 5, 3600 * SECOND)], priority: 0 }];
            Policy { overrides, ..leased(algorithm, hits, 3600 * SECOND) }
        };
        let mut world = world(with_override(100));
        take(&mut world, HOLD, &client("a", 20));
        world.put(with_override(101));
        give_back(&mut world, HOLD, 4);
        assert_eq!(world.remaining("a"), world.remaining("unused") - 4, "{algorithm:?}");
    }
}

/// A bucket that refills this many hits in a day.
fn bucket(hits: u64, burst: u64) -> Policy {
    let limits = vec![Limit { burst, ..limit("only", Algorithm::TokenBucket, hits, 86_400 * SECOND) }];
    Policy { limits, ..leased(Algorithm::TokenBucket, 1, SECOND) }
}

#[test]
fn bucket_that_was_lowered_gets_back_no_hits_of_others() {
    let slow = 1;
    let fast = 20 * 86_400;
    for (case, [first, second, last]) in [
        ("smaller", [bucket(slow, 100), bucket(slow, 100), bucket(slow, 50)]),
        ("slower", [bucket(fast, 120), bucket(fast, 120), bucket(slow, 101)]),
        ("faster for a while", [bucket(slow, 101), bucket(fast, 120), bucket(slow, 101)]),
    ] {
        let mut world = world(first);
        assert_eq!(take(&mut world, HOLD, &client("a", 20)).hits, 20);
        world.put(second);
        world.pass(SECOND).tick();
        let rest = i64::try_from(world.remaining("a")).unwrap();
        assert!(world.admits(&client("a", rest)));
        world.put(last);
        give_back(&mut world, HOLD, 0);
        assert_eq!(world.remaining("a"), 0, "{case}");
    }
}

#[test]
fn returned_lease_gives_back_no_part_of_a_hit_that_others_have_used() {
    let mut world = world(leased(Algorithm::TokenBucket, 100, 100 * SECOND));
    let full = world.remaining("a");
    world.decide(&client("a", 2));
    assert_eq!(take(world.pass(SECOND / 2), HOLD, &client("a", 10)).hits, 10);
    world.pass(3 * SECOND).decide(&client("a", 5));
    give_back(&mut world, HOLD, 0);
    assert_eq!(world.pass(SECOND / 2).remaining("a"), full - 5, "half of a hit has refilled");
}
