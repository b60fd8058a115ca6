use proptest::prelude::*;

use crate::base::level::LATEST;
use crate::base::settings::Settings;
use crate::base::step_count;
use crate::log::command::{Attempt, ReservationId, Reserve};
use crate::log::command::{Command, PolicyChange, RequestKey, ReservationCommand};
use crate::log::outcome::Settled;
use crate::log::outcome::{Attempted, Outcome, ReservationOutcome};
use crate::machine::StateMachine;
use crate::policy::Algorithm;
use crate::policy::request::Request;
use crate::policy::{KeyMatch, Limit, OnExpiry, Overdraft, Override, Owner, Policy, PolicyOptions, ValueMatch};
use crate::testing::{ALGORITHMS, SECOND, World, client, limit, policy, quota_override, request, settings};

const LIMIT: u64 = 1000;

fn world(algorithm: Algorithm) -> World {
    let limits = vec![limit("main", algorithm, LIMIT, 60 * SECOND)];
    let mut world = World::new(vec![Policy { limits, ..policy("p") }]);
    world.raise(LATEST);
    world
}

impl World {
    pub fn reservation(&mut self, command: ReservationCommand) -> ReservationOutcome {
        match self.send(vec![Command::Reservation(command)]).remove(0) {
            Outcome::Reservation(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    pub fn attempt_of(&self, id: &str, hits: i64) -> Attempt {
        self.attempt_for(&client(id, hits))
    }

    pub fn attempt_for(&self, request: &Request) -> Attempt {
        let matched = self.machine.rules().match_request(request);
        Attempt {
            revision: matched.revision,
            charges: matched.charges,
            partial: false,
            key: None,
            reserve: None,
            owner: None,
        }
    }

    pub fn attempt(&mut self, attempt: Attempt) -> Attempted {
        match self.reservation(ReservationCommand::Attempt(Box::new(attempt))) {
            ReservationOutcome::Attempted(attempted) => attempted,
            ReservationOutcome::Repeated(first) => first.attempted,
            other => panic!("{other:?}"),
        }
    }

    /// Reserves hits for ten seconds. Returns whether they were admitted.
    pub fn reserve(&mut self, reservation: u128, id: &str, hits: i64) -> bool {
        let attempt = Attempt { reserve: Some(ten_seconds(reservation)), ..self.attempt_of(id, hits) };
        self.attempt(attempt).decision.admitted
    }

    pub fn settle(&mut self, reservation: u128, hits: u64) -> Settled {
        match self.reservation(ReservationCommand::Settle { reservation: ReservationId(reservation), hits }) {
            ReservationOutcome::Settled(settled) => settled,
            other => panic!("{other:?}"),
        }
    }
}

/// A reservation for ten seconds that takes one slot.
pub fn ten_seconds(reservation: u128) -> Reserve {
    Reserve { reservation: ReservationId(reservation), ttl_ns: 10 * SECOND, slots: 1, wait_ns: 0 }
}

/// A request that charges its counter twice.
fn twice(id: &str, hits: i64) -> Request {
    request(hits, &[&[("client_id", id)], &[("client_id", id), ("path", "/")]])
}

#[test]
fn reservation_is_settled_with_fewer_or_more_hits() {
    for algorithm in ALGORITHMS {
        let mut world = world(algorithm);
        assert!(world.reserve(1, "a", 600) && !world.reserve(2, "a", 600), "{algorithm:?}");
        assert_eq!(world.settle(1, 100), Settled { charged: 100, refunded: 500, overdrawn: 0 });
        assert_eq!(world.remaining("a"), 900, "{algorithm:?}");
        assert_eq!(world.settle(1, 100).refunded, 500, "the same again changes nothing");
        assert_eq!(
            world.reservation(ReservationCommand::Settle { reservation: ReservationId(1), hits: 7 }),
            ReservationOutcome::OtherRequest
        );
        assert!(world.reserve(3, "a", 800));
        assert_eq!(world.settle(3, 1000), Settled { charged: 1000, refunded: 0, overdrawn: 100 });
        assert_eq!(world.remaining("a"), 0, "{algorithm:?}");
    }
}

#[test]
fn request_fits_without_reservations_until_their_hits_are_settled() {
    for algorithm in ALGORITHMS {
        let mut world = world(algorithm);
        let fit = |world: &World| {
            [400, 401, LIMIT.cast_signed(), 1001].map(|hits| {
                world.machine.fit_without_reservations(world.machine.now(), &world.attempt_of("a", hits).charges)[0]
            })
        };
        assert!(world.reserve(1, "a", 600) && world.reserve(2, "a", 400));
        assert_eq!(fit(&world), [true, true, true, false], "{algorithm:?}");
        world.settle(1, 600);
        assert_eq!(fit(&world), [true, false, false, false], "{algorithm:?}");
    }
}

#[test]
fn further_hits_are_as_precise_as_a_small_override_asks_for() {
    let limits = vec![limit("minute", Algorithm::SlidingWindow, LIMIT, 60 * SECOND)];
    let mut world = World::new(vec![Policy { limits, ..policy("p") }]);
    world.raise(LATEST);
    world.put_overrides(vec![quota_override("a", "p", 3)]);
    assert!(world.reserve(1, "a", 2));
    world.pass(5 * SECOND).settle(1, 3);
    assert_eq!(world.pass(55 * SECOND).remaining("a"), 2);
}

#[test]
fn further_hits_count_for_small_buckets_although_a_large_one_owes_its_burst() {
    let bucket =
        |rate, window, burst| vec![Limit { burst, ..limit("main", Algorithm::TokenBucket, rate, window * SECOND) }];
    let of_plan = |plan: &str, limits| Override {
        matches: vec![KeyMatch { key: "plan".to_owned(), value: ValueMatch::Exact(plan.to_owned()) }],
        limits,
        priority: 0,
    };
    let overrides = vec![of_plan("large", bucket(10, 3600, 9)), of_plan("fast", bucket(10, 2, 2))];
    let mut world = World::new(vec![Policy { limits: bucket(3, 2, 2), overrides, ..policy("p") }]);
    world.raise(LATEST);
    let with_plan = |plan| request(1, &[&[("client_id", "a"), ("plan", plan)]]);
    assert!(world.reserve(1, "a", 1));
    world.attempt(Attempt { reserve: Some(ten_seconds(2)), ..world.attempt_for(&with_plan("large")) });
    world.settle(2, 100);
    world.pass(30 * SECOND).settle(1, 100);
    assert!(!world.admits(&with_plan("fast")));
}

#[test]
fn refund_goes_only_where_the_charge_still_counts() {
    let mut fixed = world(Algorithm::FixedWindow);
    assert!(fixed.reserve(1, "a", 600));
    fixed.pass(60 * SECOND).decide(&client("a", 300));
    assert_eq!(fixed.settle(1, 0).refunded, 0, "another window has begun");
    assert_eq!(fixed.remaining("a"), 700);
    let mut sliding = world(Algorithm::SlidingWindow);
    assert!(sliding.reserve(1, "a", 600));
    sliding.pass(30 * SECOND).decide(&client("a", 300));
    sliding.pass(30 * SECOND);
    assert_eq!((sliding.settle(1, 0).refunded, sliding.remaining("a")), (0, 700));
    let mut bucket = world(Algorithm::TokenBucket);
    assert!(bucket.reserve(1, "a", 600));
    // A quarter of the window refills 250.
    bucket.pass(15 * SECOND).decide(&client("a", 500));
    assert_eq!(bucket.settle(1, 0).refunded, 350);
    assert_eq!(bucket.remaining("a"), 500);
}

#[test]
fn unused_hits_are_given_back_although_a_little_has_refilled() {
    let limits = vec![limit("main", Algorithm::TokenBucket, 10, 3600 * SECOND)];
    let mut world = World::new(vec![Policy { limits, ..policy("p") }]);
    world.raise(LATEST);
    for reservation in 0..30 {
        assert!(world.reserve(reservation, "a", 1), "{reservation}");
        world.pass(SECOND / 100);
        assert_eq!(world.settle(reservation, 0).refunded, 1);
    }
    assert_eq!(world.remaining("a"), 10);
}

#[test]
fn reservation_is_settled_after_a_change_of_the_limit_alone() {
    let with_limit = |max| {
        let limits = |window| vec![limit("main", Algorithm::FixedWindow, max, window)];
        let matches = vec![KeyMatch { key: "client_id".into(), value: ValueMatch::Exact("b".into()) }];
        let overrides = vec![Override { matches, limits: limits(3600 * SECOND), priority: 0 }];
        Policy { limits: limits(60 * SECOND), overrides, ..policy("p") }
    };
    let mut world = World::new(vec![with_limit(1000)]);
    world.raise(LATEST);
    assert!(world.reserve(1, "a", 400) && world.reserve(2, "b", 400));
    world.send(vec![Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![with_limit(1001)]))]);
    assert_eq!((world.settle(1, 10).refunded, world.settle(2, 10).refunded), (390, 390));
    assert_eq!((world.remaining("a"), world.remaining("b")), (991, 991));
}

#[test]
fn ended_reservation_keeps_its_charge_and_can_be_settled_for_a_minute() {
    let mut world = world(Algorithm::FixedWindow);
    for reservation in 1..=2 {
        assert!(world.reserve(reservation, "a", 100));
    }
    let renew = ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: 20 * SECOND };
    assert_eq!(world.reservation(renew.clone()), ReservationOutcome::Live { left_ns: 20 * SECOND });
    world.pass(20 * SECOND);
    assert_eq!(world.reservation(renew), ReservationOutcome::Ended);
    assert_eq!((world.remaining("a"), world.settle(1, 30).refunded), (800, 70));
    world.pass(50 * SECOND).tick();
    assert_eq!(
        world.reservation(ReservationCommand::Settle { reservation: ReservationId(2), hits: 0 }),
        ReservationOutcome::Unknown
    );
    world.pass(10 * SECOND).tick();
    assert_eq!(world.machine.reservations(), 0);
}

#[test]
fn released_reservation_stays_charged() {
    let mut world = world(Algorithm::SlidingWindow);
    assert!(world.reserve(1, "a", 100));
    assert_eq!(world.reservation(ReservationCommand::Release(ReservationId(1))), ReservationOutcome::Released(true));
    assert_eq!(world.reservation(ReservationCommand::Release(ReservationId(1))), ReservationOutcome::Released(false));
    assert_eq!(
        world.reservation(ReservationCommand::Settle { reservation: ReservationId(1), hits: 0 }),
        ReservationOutcome::Ended
    );
    assert_eq!(world.remaining("a"), 900);
}

#[test]
fn neither_a_reset_nor_a_refund_gives_back_what_a_reservation_keeps() {
    for algorithm in ALGORITHMS {
        let mut world = world(algorithm);
        assert!(world.reserve(1, "a", 300));
        world.decide(&client("a", 200));
        world.decide(&client("a", -500));
        assert_eq!(world.remaining("a"), 700, "{algorithm:?}");
        world.decide(&client("a", 200));
        let Attempt { revision, charges, .. } = world.attempt_of("a", 0);
        world.send(vec![Command::Reset { revision, charges }]);
        assert_eq!(world.remaining("a"), 700, "{algorithm:?}");
        assert_eq!(world.settle(1, 0).refunded, 300);
        assert_eq!(world.remaining("a"), 1000, "{algorithm:?}");
    }
}

#[test]
fn request_with_an_id_is_charged_once_even_after_a_policy_change() {
    let mut world = world(Algorithm::FixedWindow);
    let key = |fingerprint| Some(RequestKey { id: 5, fingerprint });
    let attempt = Attempt { key: key(1), ..world.attempt_of("a", 100) };
    let first = world.attempt(attempt.clone());
    assert_eq!((first.decision.admitted, first.hits), (true, 100));
    world.change(PolicyChange::Put(Owner::Api, vec![Policy { domain: "other".to_owned(), ..policy("other") }]));
    assert_eq!(world.attempt(attempt.clone()), first);
    let other = Attempt { key: key(2), ..world.attempt_of("a", 50) };
    assert_eq!(world.reservation(ReservationCommand::Attempt(Box::new(other))), ReservationOutcome::OtherRequest);
    assert_eq!(world.remaining("a"), 900);
    // A denial is not kept.
    let denied = Attempt { key: Some(RequestKey { id: 6, fingerprint: 1 }), ..world.attempt_of("a", 901) };
    assert!(!world.attempt(denied.clone()).decision.admitted);
    world.pass(60 * SECOND).tick();
    assert!(world.attempt(denied).decision.admitted);
    assert_eq!(world.machine.reservations(), 1, "the first answer is forgotten");
}

#[test]
fn partial_request_gets_what_is_left() {
    let mut world = world(Algorithm::FixedWindow);
    world.decide(&client("a", 400));
    let partial = |world: &World, hits| Attempt { partial: true, ..world.attempt_of("a", hits) };
    let first = partial(&world, 700);
    let second = partial(&world, 1);
    assert_eq!(world.attempt(first).hits, 600);
    let denied = world.attempt(second);
    assert_eq!((denied.hits, denied.decision.admitted), (0, false));
    // Two descriptors that share a counter get half of it each.
    let twice = Attempt { partial: true, ..world.attempt_for(&twice("b", 700)) };
    assert_eq!(world.attempt(twice).hits, 500);
    assert_eq!(world.remaining("b"), 0);
}

#[test]
fn partial_request_that_no_counter_is_left_for_is_refused_after_a_few_attempts() {
    let limits = vec![limit("main", Algorithm::FixedWindow, 100_000, 60 * SECOND)];
    let settings = Settings { counters_max: 4, ..settings() };
    let mut world = World::with(settings, vec![Policy { limits, ..policy("p") }]);
    world.raise(LATEST);
    world.decide(&client("a", 1));
    world.decide(&client("c", 1));
    let partial = Attempt { partial: true, ..world.attempt_of("b", 200_000) };
    step_count::take();
    let outcome = world.send(vec![ReservationCommand::Attempt(Box::new(partial)).into()]).remove(0);
    assert!(matches!(outcome, Outcome::CountersFull(_)), "{outcome:?}");
    let steps = step_count::take();
    assert!(steps < 1000, "{steps} steps");
}

#[test]
fn counter_that_is_charged_twice_is_settled_twice() {
    for algorithm in ALGORITHMS {
        let mut world = world(algorithm);
        for (reservation, hits) in [(1, 0), (2, 50), (3, 250)] {
            let attempt = Attempt { reserve: Some(ten_seconds(reservation)), ..world.attempt_for(&twice("a", 100)) };
            assert!(world.attempt(attempt).decision.admitted);
            world.decide(&client("a", -1000));
            assert_eq!(world.remaining("a"), 800, "another refund leaves both charges");
            assert_eq!(world.settle(reservation, hits).refunded, 100_u64.saturating_sub(hits));
            assert_eq!(world.remaining("a"), 1000 - 2 * hits, "{algorithm:?}");
        }
    }
}

#[test]
fn changed_policy_never_loses_what_others_have_used() {
    let over = |client: &str, window_ns| Override {
        matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(client.to_owned()) }],
        limits: vec![limit("main", Algorithm::FixedWindow, LIMIT, window_ns)],
        priority: 0,
    };
    let base = || Policy { limits: vec![limit("main", Algorithm::FixedWindow, 100, SECOND)], ..policy("p") };
    let short = over("z", SECOND);
    let long = over("a", 3600 * SECOND);
    let with = |overrides: &[&Override]| Policy { overrides: overrides.iter().copied().cloned().collect(), ..base() };
    // The override moves, or appears after the reservation.
    for (before, hits) in [(with(&[&short, &long]), 900), (with(&[&short]), 0)] {
        let mut world = World::new(vec![before]);
        world.raise(LATEST);
        world.decide(&client("a", hits));
        assert!(world.reserve(1, "a", 50));
        world.put(with(&[&long]));
        let left = world.pass(2 * SECOND).decision(&client("a", 30)).limits[0].remaining;
        world.settle(1, 60);
        assert_eq!(world.remaining("a"), left - 10);
    }
    // A counter of another algorithm is another one.
    let mut world = world(Algorithm::FixedWindow);
    let hourly = |algorithm| Policy { limits: vec![limit("main", algorithm, LIMIT, 3600 * SECOND)], ..policy("p") };
    world.put(hourly(Algorithm::FixedWindow));
    world.decide(&client("a", 400));
    assert!(world.reserve(1, "a", 500));
    world.put(hourly(Algorithm::TokenBucket));
    world.settle(1, 510);
    world.put(hourly(Algorithm::FixedWindow));
    assert_eq!(world.remaining("a"), 100);
    // A larger limit counts in the same way.
    assert!(world.reserve(2, "a", 100));
    world.put(Policy { limits: vec![limit("main", Algorithm::FixedWindow, 2000, 3600 * SECOND)], ..policy("p") });
    assert_eq!((world.settle(2, 0).refunded, world.remaining("a")), (100, 1100));
}

#[test]
fn refund_stays_out_of_a_shorter_window_that_opens_at_the_instant_of_the_charge() {
    let with_window = |seconds| Policy {
        limits: vec![limit("main", Algorithm::FixedWindow, LIMIT, seconds * SECOND)],
        ..policy("p")
    };
    for (age, expected) in [(30, (0, LIMIT - 5)), (0, (3, LIMIT - 6))] {
        let mut world = world(Algorithm::FixedWindow);
        world.decide(&client("a", 1));
        assert!(world.pass(age * SECOND).reserve(1, "a", 3));
        world.put(with_window(10));
        world.decide(&client("a", 5));
        let refunded = world.settle(1, 0).refunded;
        assert_eq!((refunded, world.remaining("a")), expected, "after {age} s");
    }
}

#[test]
fn reservation_of_an_earlier_window_blocks_no_refund_and_no_reset() {
    for algorithm in ALGORITHMS {
        let mut world = world(algorithm);
        let attempt = Attempt {
            reserve: Some(Reserve { ttl_ns: 3600 * SECOND, ..ten_seconds(1) }),
            ..world.attempt_of("a", 500)
        };
        assert!(world.attempt(attempt).decision.admitted);
        world.pass(65 * SECOND).decide(&client("a", 300));
        world.decide(&client("a", -100));
        assert_eq!(world.remaining("a"), 800, "{algorithm:?}");
        let Attempt { revision, charges, .. } = world.attempt_of("a", 0);
        world.send(vec![Command::Reset { revision, charges }]);
        assert_eq!(world.remaining("a"), 1000, "{algorithm:?}");
    }
}

#[test]
fn answer_is_kept_as_long_as_its_reservation() {
    let mut world = world(Algorithm::FixedWindow);
    let key = Some(RequestKey { id: 5, fingerprint: 1 });
    let reserve = Some(Reserve { ttl_ns: SECOND, ..ten_seconds(1) });
    let attempt = Attempt { key, reserve, ..world.attempt_of("a", 100) };
    world.attempt(attempt.clone());
    world.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: 600 * SECOND });
    world.pass(100 * SECOND).tick();
    assert_eq!(world.attempt(attempt.clone()).reservation, Some((ReservationId(1), 500 * SECOND)));
    world.settle(1, 100);
    assert_eq!(world.reservation(ReservationCommand::Attempt(Box::new(attempt))), ReservationOutcome::Ended);
    // What is settled takes memory for a minute, not until the time would have ended.
    world.pass(60 * SECOND).tick();
    assert_eq!(world.machine.reservations(), 0);
}

#[derive(Clone, Debug)]
enum Step {
    Reserve(u8, i64),
    Settle(u8, u64),
    Release(u8),
    Decide(i64),
    Reset,
    Pass(u64),
    Restore,
}

proptest! {
    /// Whatever happens, the hits that clients have got and not given back are never more than the limit, except for
    /// what was overdrawn; and a restored copy of the state is the same.
    #[test]
    fn settled_hits_never_free_more_than_was_charged(
        steps in prop::collection::vec(prop_oneof![
            3 => (0..6_u8, 1..600_i64).prop_map(|(reservation, hits)| Step::Reserve(reservation, hits)),
            3 => (0..6_u8, 0..600_u64).prop_map(|(reservation, hits)| Step::Settle(reservation, hits)),
            1 => (0..6_u8).prop_map(Step::Release),
            3 => (-400..400_i64).prop_map(Step::Decide),
            1 => Just(Step::Reset),
            1 => (1..8_u64).prop_map(Step::Pass),
            1 => Just(Step::Restore),
        ], 0..50),
        algorithm in prop::sample::select(vec![Algorithm::FixedWindow, Algorithm::SlidingWindow]),
    ) {
        let mut world = world(algorithm);
        // A window longer than all steps, so that hits never end.
        let long = vec![limit("main", algorithm, LIMIT, 36_000 * SECOND)];
        world.change(PolicyChange::Put(Owner::Api, vec![Policy { limits: long, ..policy("p") }]));
        // What reservations keep, and everything that was charged otherwise and may be given back.
        let mut held = std::collections::BTreeMap::new();
        let mut free = 0_u64;
        let mut next = 100_u128;
        for step in steps {
            match step {
                Step::Reserve(reservation, hits) if !held.contains_key(&reservation) => {
                    next += 1;
                    let attempt = Attempt { reserve: Some(Reserve { ttl_ns: 20 * SECOND, ..ten_seconds(next) }), ..world.attempt_of("a", hits) };
                    if world.attempt(attempt).decision.admitted {
                        held.insert(reservation, (next, hits.unsigned_abs()));
                    }
                }
                Step::Settle(reservation, hits) => {
                    if let Some((id, _)) = held.remove(&reservation) {
                        match world.reservation(ReservationCommand::Settle { reservation: ReservationId(id), hits }) {
                            ReservationOutcome::Settled(_) => free += hits,
                            // It was forgotten, so its charge can be given back like any other.
                            ReservationOutcome::Unknown => return Ok(()),
                            other => panic!("{other:?}"),
                        }
                    }
                }
                Step::Release(reservation) => {
                    if let Some((id, hits)) = held.remove(&reservation) {
                        if world.reservation(ReservationCommand::Release(ReservationId(id))) != ReservationOutcome::Released(true) {
                            return Ok(());
                        }
                        free += hits;
                    }
                }
                Step::Decide(hits) => {
                    if world.decision(&client("a", hits)).admitted {
                        free = if hits < 0 { free.saturating_sub(hits.unsigned_abs()) } else { free + hits.unsigned_abs() };
                    }
                }
                Step::Reset => {
                    let Attempt { revision, charges, .. } = world.attempt_of("a", 0);
                    world.send(vec![Command::Reset { revision, charges }]);
                    free = 0;
                }
                Step::Pass(seconds) => world.pass(seconds * SECOND).tick(),
                Step::Restore => {
                    let restored = StateMachine::decode(&world.bytes()).unwrap();
                    prop_assert_eq!(restored.state_hash(), world.machine.state_hash());
                    world.machine = restored;
                }
                Step::Reserve(..) => {}
            }
            let used = held.values().map(|(_, hits)| hits).sum::<u64>() + free;
            prop_assert_eq!(world.remaining("a"), LIMIT.saturating_sub(used));
        }
    }
}

fn world_with(algorithm: Algorithm, options: PolicyOptions) -> World {
    let limits = vec![limit("main", algorithm, LIMIT, 60 * SECOND)];
    let mut world = World::new(vec![Policy { limits, options, ..policy("p") }]);
    world.raise(LATEST);
    world
}

#[test]
fn overdraft_admits_everything_while_anything_is_left() {
    for algorithm in ALGORITHMS {
        let mut world =
            world_with(algorithm, PolicyOptions { overdraft: Overdraft::Allow, ..PolicyOptions::default() });
        assert!(world.admits(&client("a", 0)) && world.admits(&client("a", 999)), "{algorithm:?}");
        assert_eq!(world.remaining("a"), 1, "{algorithm:?}");
        assert!(world.admits(&client("a", 0)) && world.admits(&client("a", 5000)), "{algorithm:?}");
        let denied = world.decision(&client("a", 0));
        assert!(!denied.admitted, "nothing is left, so a request without known costs is denied");
        assert!(denied.limits[0].retry_ns < u64::MAX, "{algorithm:?}");
        assert!(!world.admits(&client("a", 5000)) && world.admits(&client("a", -1)), "{algorithm:?}");
        assert!(world.admits(&client("b", 5000)), "{algorithm:?}");
    }
}

#[test]
fn unsettled_reservation_is_given_back_if_the_policy_says_so() {
    for algorithm in ALGORITHMS {
        let options = PolicyOptions { on_expiry: OnExpiry::Refund, ..PolicyOptions::default() };
        let mut world = world_with(algorithm, options);
        assert!(world.reserve(1, "a", 900) && world.reserve(2, "a", 50));
        world.settle(2, 50);
        assert_eq!(world.remaining("a"), 50, "{algorithm:?}");
        world.pass(10 * SECOND).tick();
        // A bucket has refilled meanwhile.
        assert!(world.remaining("a") >= 949, "{algorithm:?}: {}", world.remaining("a"));
        let before = world.remaining("a");
        assert_eq!(world.settle(1, 600), Settled { charged: 600, refunded: 0, overdrawn: 0 }, "{algorithm:?}");
        // The hits that a bucket had refilled were not given back, so they are not charged again.
        let again = if algorithm == Algorithm::TokenBucket { 600 - 166 } else { 600 };
        assert_eq!(world.remaining("a"), before - again, "{algorithm:?}");
        assert!(world.reserve(3, "a", 100));
        world.pass(100 * SECOND).tick();
        assert_eq!(world.remaining("a"), LIMIT, "{algorithm:?}");
    }
}
