//! Combinations of options, each with its right result. The reference model in `tests/model` covers the classes.

use super::{ALGORITHMS, SECOND, World, client, limit, policy, request};
use crate::base::level::LATEST;
use crate::log::command::{Attempt, Command, RequestKey, ReservationCommand, ReservationId, Reserve};
use crate::log::outcome::{Outcome, ReservationOutcome, Settled};
use crate::policy::request::{GivenLimit, Request};
use crate::policy::{
    Algorithm, Consistency, Enforcement, KeyMatch, OnExpiry, Overdraft, Override, Policy, PolicyOptions, ValueMatch,
};
use crate::reservations::tests::ten_seconds;

pub const DAY: u64 = 86_400 * SECOND;

pub fn of(algorithm: Algorithm, hits: u64, window_ns: u64) -> Policy {
    Policy { limits: vec![limit("main", algorithm, hits, window_ns)], ..policy("p") }
}

pub fn world(policy: Policy) -> World {
    let mut world = World::new(vec![policy]);
    world.raise(LATEST);
    world
}

fn with_overdraft(policy: Policy) -> Policy {
    Policy { options: PolicyOptions { overdraft: Overdraft::Allow, ..policy.options }, ..policy }
}

/// The policy with one more override, for requests with this entry.
fn overridden(mut policy: Policy, (key, value): (&str, &str), hits: u64, window_ns: u64) -> Policy {
    let matches = vec![KeyMatch { key: key.to_owned(), value: ValueMatch::Exact(value.to_owned()) }];
    policy.overrides.push(Override {
        matches,
        limits: vec![limit("main", policy.limits[0].algorithm, hits, window_ns)],
        priority: 0,
    });
    policy
}

const TRIAL: (&str, &str) = ("plan", "trial");

fn on_trial(hits: i64) -> Request {
    request(hits, &[&[("client_id", "a"), TRIAL]])
}

impl World {
    fn reserve_for(&mut self, reservation: u128, request: &Request) -> bool {
        let attempt = Attempt { reserve: Some(ten_seconds(reservation)), ..self.attempt_for(request) };
        self.attempt(attempt).decision.admitted
    }
}

#[test]
fn bucket_gives_back_only_what_an_overdraft_has_added() {
    let mut world = world(with_overdraft(of(Algorithm::TokenBucket, 100, DAY)));
    assert!(world.admits(&client("a", 99)));
    for round in 0..5 {
        assert!(world.reserve(round, "a", 1000));
        assert_eq!((world.settle(round, 0).refunded, world.remaining("a")), (101, 1));
    }
    assert!(world.reserve(5, "a", 1000));
    assert_eq!(world.settle(5, 1000), Settled { charged: 1000, refunded: 0, overdrawn: 0 });
}

#[test]
fn partial_request_gets_only_what_is_left_despite_overdraft() {
    for algorithm in ALGORITHMS {
        let mut world = world(with_overdraft(of(algorithm, 100, DAY)));
        world.decide(&client("a", 99));
        for (hits, granted) in [(1000, Some(1)), (1000, None), (0, None)] {
            let answer = world.attempt(Attempt { partial: true, ..world.attempt_of("a", hits) });
            assert_eq!(answer.decision.admitted.then_some(answer.hits), granted, "{algorithm:?}");
        }
    }
}

#[test]
fn denied_partial_request_may_come_again_when_one_hit_fits() {
    let mut world = world(of(Algorithm::TokenBucket, 10, 20 * SECOND));
    world.decide(&client("a", 10));
    let denied = world.attempt(Attempt { partial: true, ..world.attempt_of("a", 500) });
    assert_eq!((denied.hits, denied.decision.limits[0].retry_ns), (0, 2 * SECOND));
}

#[test]
fn settlement_above_a_reservation_under_a_smaller_override_erases_no_use() {
    for (reserved, used, left) in [(30, 70, 0), (1, 85, 13)] {
        let mut world = world(overridden(of(Algorithm::TokenBucket, 100, DAY), TRIAL, 30, DAY));
        assert!(world.reserve_for(1, &on_trial(reserved)) && world.admits(&client("a", used)));
        world.settle(1, reserved.unsigned_abs() + 1);
        assert_eq!(world.remaining("a"), left);
    }
}

#[test]
fn overdraft_under_a_smaller_override_erases_no_use() {
    let mut policy = with_overdraft(overridden(of(Algorithm::TokenBucket, 100, DAY), TRIAL, 100, DAY));
    policy.overrides[0].limits[0].burst = 10;
    let mut world = world(policy.clone());
    world.decide(&client("a", 90));
    // The small bucket has refilled its 20 hits, and so has the large one.
    assert!(world.pass(DAY / 5).admits(&on_trial(15)));
    world.put(Policy { overrides: Vec::new(), ..policy });
    assert_eq!(world.remaining("a"), 15);
}

#[test]
fn bucket_keeps_the_debt_of_one_settlement_when_another_gives_back() {
    let mut world = world(of(Algorithm::TokenBucket, 100, DAY));
    assert!(world.reserve(1, "a", 50) && world.reserve(2, "a", 50));
    assert_eq!((world.settle(1, 150).overdrawn, world.settle(2, 0).refunded), (100, 50));
    assert_eq!(world.remaining("a"), 0);
}

#[test]
fn bucket_owes_its_burst_and_is_not_swept_while_it_does() {
    let mut world = world(with_overdraft(of(Algorithm::TokenBucket, 10, 3 * SECOND)));
    assert!(world.admits(&client("a", 1000)));
    assert!(!world.pass(SECOND / 2).admits(&client("a", 1000)));
    world.pass(4 * SECOND).tick();
    world.tick();
    assert_eq!(world.remaining("a"), 5);
    world.pass(3 * SECOND / 2).tick();
    world.tick();
    assert_eq!((world.remaining("a"), world.machine.counters()), (10, 0));
}

#[test]
fn given_limit_applies_to_a_leased_sliding_window() {
    let options = PolicyOptions { consistency: Consistency::Leased, ..PolicyOptions::default() };
    let mut world = world(Policy { options, ..of(Algorithm::SlidingWindow, 100, 3600 * SECOND) });
    let mut request = client("a", 1);
    request.descriptors[0].limit = Some(GivenLimit { hits: 3, window_ns: 3600 * SECOND });
    assert_eq!((0..100).filter(|_| world.admits(&request)).count(), 3);
}

#[test]
fn refund_under_a_smaller_override_leaves_what_was_used_without_it() {
    for (algorithm, settles) in ALGORITHMS.into_iter().flat_map(|algorithm| [(algorithm, true), (algorithm, false)]) {
        let mut world = world(overridden(of(algorithm, 1000, DAY), TRIAL, 10, DAY));
        assert!(world.reserve_for(1, &on_trial(5)) && world.admits(&client("a", 995)));
        if settles {
            world.settle(1, 4);
        } else {
            world.decide(&on_trial(-1));
        }
        assert_eq!(world.remaining("a"), 1, "{algorithm:?}");
    }
}

#[test]
fn request_under_a_faster_override_frees_nothing_of_the_slower_limit() {
    for algorithm in ALGORITHMS {
        let mut world = world(overridden(of(algorithm, 100, DAY), TRIAL, 100, SECOND));
        assert!(world.admits(&client("a", 90)));
        assert!(!world.admits(&on_trial(11)), "{algorithm:?}: the client keeps what it has used");
        assert!(world.pass(2 * SECOND).reserve_for(1, &on_trial(6)));
        assert_eq!(world.remaining("a"), 4, "{algorithm:?}");
        world.settle(1, 1);
        assert_eq!(world.remaining("a"), 9, "{algorithm:?}");
        let listed =
            world.reserve_for(2, &on_trial(1)).then(|| world.machine.live_reservations(world.machine.now(), 9));
        assert_eq!(listed.unwrap()[0].charges().count(), 1, "{algorithm:?}: a list shows each limit once");
        world.settle(2, 0);
        let Attempt { revision, charges, .. } = world.attempt_for(&on_trial(0));
        world.send(vec![Command::Reset { revision, charges }]);
        assert_eq!(world.remaining("a"), 100, "{algorithm:?}");
    }
}

#[test]
fn small_sliding_window_stays_exact_next_to_a_large_override_of_its_length() {
    let large = overridden(of(Algorithm::SlidingWindow, 3, DAY), ("client_id", "b"), 400, 10 * SECOND);
    let mut world = world(overridden(large, TRIAL, 3, 10 * SECOND));
    assert!(world.admits(&on_trial(1)));
    assert!(world.pass(5 * SECOND).admits(&client("a", 2)));
    assert_eq!(world.pass(5 * SECOND).decision(&on_trial(0)).limits[0].remaining, 1);
}

#[test]
fn override_takes_no_room_from_clients_that_do_not_use_it() {
    for key in ["plan", "client_id"] {
        let mut world = world(overridden(of(Algorithm::TokenBucket, 100, DAY), (key, "x"), 10, DAY));
        let is_decided = |number: &u32| matches!(world.decide(&client(&number.to_string(), 1)), Outcome::Decided(_));
        assert_eq!((0..3000).filter(is_decided).count(), 2000, "{key}");
    }
}

#[test]
fn settlement_after_the_window_has_grown_gives_back_no_later_hits() {
    let mut world = world(of(Algorithm::SlidingWindow, 10, 2 * SECOND));
    assert!(world.reserve(1, "a", 10));
    assert!(world.pass(2 * SECOND + SECOND / 10).admits(&client("a", 10)));
    world.put(of(Algorithm::SlidingWindow, 10, 3600 * SECOND));
    assert_eq!((world.settle(1, 0).refunded, world.remaining("a")), (0, 0));
}

#[test]
fn settlement_after_the_window_was_shorter_for_a_while_gives_back_no_later_hits() {
    let mut world = world(of(Algorithm::SlidingWindow, 10, DAY));
    assert!(world.reserve(1, "a", 10));
    world.put(of(Algorithm::SlidingWindow, 10, SECOND));
    assert!(world.pass(2 * SECOND).admits(&client("a", 10)));
    world.put(of(Algorithm::SlidingWindow, 10, DAY));
    assert_eq!((world.settle(1, 0).refunded, world.remaining("a")), (0, 0));
}

#[test]
fn settlement_after_a_shorter_override_was_used_and_removed_gives_back_only_its_own_hits() {
    let mut world = world(overridden(of(Algorithm::SlidingWindow, 100, DAY), TRIAL, 100, SECOND));
    assert!(world.reserve(1, "a", 80) && world.pass(2 * SECOND).admits(&on_trial(4)));
    world.put(of(Algorithm::SlidingWindow, 100, DAY));
    assert_eq!((world.settle(1, 0).refunded, world.remaining("a")), (80, 96));
}

#[test]
fn settlement_gives_back_after_any_number_of_raises_and_alike_overrides() {
    for algorithm in ALGORITHMS {
        let mut world = world(of(algorithm, 100, DAY));
        assert!(world.reserve(1, "a", 60));
        world.put(of(algorithm, 200, DAY));
        world.put(overridden(of(algorithm, 300, DAY), ("client_id", "b"), 300, DAY));
        assert_eq!((world.settle(1, 10).refunded, world.remaining("a")), (50, 290), "{algorithm:?}");
    }
}

#[test]
fn settlement_after_another_override_was_added_charges_all_it_reports() {
    for (algorithm, window_ns) in
        ALGORITHMS.into_iter().flat_map(|it| [SECOND, DAY, 2 * DAY].map(|window| (it, window)))
    {
        let first = overridden(of(algorithm, 1000, DAY), ("client_id", "b"), 10, window_ns);
        let mut world = world(first.clone());
        assert!(world.reserve(1, "a", 5));
        world.put(overridden(first, ("client_id", "c"), 10, window_ns));
        assert_eq!(world.pass(2 * SECOND).settle(1, 900).charged, 900);
        assert_eq!(world.remaining("a"), 100, "{algorithm:?}, {window_ns}");
    }
}

#[test]
fn repeated_partial_request_gets_the_first_answer_whatever_has_changed() {
    let ten = of(Algorithm::FixedWindow, 10, DAY);
    let disabled = Policy { enforcement: Enforcement::Disabled, ..ten.clone() };
    for (before, after, hits, limits) in
        [(&ten, &disabled, 10, 1), (&ten, &of(Algorithm::FixedWindow, 99, DAY), 10, 1), (&disabled, &ten, 0, 0)]
    {
        let mut world = world(before.clone());
        let attempt = |world: &World| Attempt {
            partial: true,
            key: Some(RequestKey { id: 1, fingerprint: 1 }),
            ..world.attempt_of("a", 50)
        };
        let revision = world.machine.revision();
        let first = attempt(&world);
        let first = world.attempt(first);
        world.put(after.clone());
        let again = ReservationCommand::Attempt(Box::new(attempt(&world)));
        let ReservationOutcome::Repeated(again) = world.reservation(again) else { panic!("it is decided again") };
        assert_eq!(
            (again.attempted.hits, again.attempted.revision, &again.attempted.decision),
            (hits, revision, &first.decision)
        );
        let labels: Vec<_> =
            again.labels.iter().map(|it| (&*it.policy.name, &*it.name, it.capacity, it.window_ns)).collect();
        assert_eq!(labels, [("p", "main", 10, DAY)][..limits]);
    }
}

#[test]
fn shadow_policy_gives_a_default_time_and_frees_its_slots_as_if_enforced() {
    let enforced = of(Algorithm::Concurrency, 1, 2 * SECOND);
    let mut world = world(Policy { enforcement: Enforcement::Shadow, ..enforced.clone() });
    assert_eq!(world.machine.rules().hold_timeout(&client("a", 1)), Some(2 * SECOND));
    assert!(world.reserve(1, "a", 1) && world.reserve(2, "a", 1));
    world.put(enforced);
    world.pass(SECOND).reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: SECOND });
    assert!(!world.pass(2 * SECOND - 1).reserve(3, "a", 1), "the shadow policy has counted the first one");
    assert!(world.pass(1).reserve(4, "a", 1));
    let found = world.reservation(ReservationCommand::Find(ReservationId(1)));
    assert_eq!(found, ReservationOutcome::Live { left_ns: 7 * SECOND });
}

#[test]
fn disabled_policy_still_gives_a_default_time() {
    let world = world(Policy { enforcement: Enforcement::Disabled, ..of(Algorithm::Concurrency, 1, 30 * SECOND) });
    let elsewhere = Request { domain: "other".into(), ..client("a", 1) };
    let timeouts = [client("a", 1), elsewhere].map(|request| world.machine.rules().hold_timeout(&request));
    assert_eq!(timeouts, [Some(30 * SECOND), None]);
}

#[test]
fn expired_reservation_is_given_back_although_time_jumps_past_its_record() {
    let options = PolicyOptions { on_expiry: OnExpiry::Refund, ..PolicyOptions::default() };
    let mut world = world(Policy { options, ..of(Algorithm::FixedWindow, 100, DAY) });
    let attempt = Attempt { reserve: Some(Reserve { ttl_ns: SECOND, ..ten_seconds(1) }), ..world.attempt_of("a", 100) };
    world.attempt(attempt);
    assert_eq!(world.machine.next_expiry(), Some(world.machine.now().after(SECOND)));
    world.pass(62 * SECOND).tick();
    assert_eq!((world.remaining("a"), world.machine.reservations()), (100, 0));
}

#[test]
fn waiter_behind_a_kept_place_is_called_when_the_slot_is_free() {
    let mut world = world(of(Algorithm::Concurrency, 1, 60 * SECOND));
    let take = |world: &mut World, id: u128, ttl_ns: u64, wait_ns: u64| {
        let key = Some(RequestKey { id: 100 + id, fingerprint: 0 });
        let attempt =
            Attempt { key, reserve: Some(Reserve { ttl_ns, wait_ns, ..ten_seconds(id) }), ..world.attempt_of("a", 1) };
        world.attempt(attempt)
    };
    assert!(take(&mut world, 1, 60 * SECOND, 0).decision.admitted && take(&mut world, 2, SECOND, SECOND).is_queued);
    world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(2), place: 102 });
    // The queue is checked while only a long reservation has slots. A short one follows, for which the next request waits.
    world.put(of(Algorithm::Concurrency, 2, 60 * SECOND));
    assert!(take(&mut world, 3, SECOND, 0).decision.admitted && take(&mut world, 4, SECOND, 10 * SECOND).is_queued);
    let due = [world.machine.next_awaited(), world.machine.next_expiry()].into_iter().flatten().min();
    assert!(due <= Some(world.machine.now().after(SECOND)), "{due:?}");
    world.pass(SECOND).tick();
    assert!(world.machine.take_called_waiters().contains(&ReservationId(4)));
}

#[test]
fn request_for_more_slots_than_there_are_gets_no_place_and_blocks_nobody() {
    let mut world = world(of(Algorithm::Concurrency, 3, 60 * SECOND));
    let attempt = Attempt { reserve: Some(Reserve { slots: 2, ..ten_seconds(1) }), ..world.attempt_of("a", 1) };
    assert!(world.attempt(attempt).decision.admitted);
    let twice = request(1, &[&[("client_id", "a")], &[("client_id", "a")]]);
    let attempt =
        Attempt { reserve: Some(Reserve { slots: 2, wait_ns: SECOND, ..ten_seconds(2) }), ..world.attempt_for(&twice) };
    assert!(!world.attempt(attempt).is_queued && world.reserve(3, "a", 1));
}

#[test]
fn reservations_of_level_2_are_settled_renewed_and_freed_at_level_3() {
    let limits =
        vec![limit("hits", Algorithm::TokenBucket, 100, DAY), limit("slots", Algorithm::Concurrency, 2, 20 * SECOND)];
    let mut world = World::new(vec![Policy { limits, ..policy("p") }]);
    world.raise(crate::base::level::RESERVATIONS);
    assert!(world.reserve(1, "a", 40) && world.reserve(2, "a", 40));
    world.raise(LATEST);
    world.machine = crate::StateMachine::decode(&world.bytes()).unwrap();
    let renewed = world.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: DAY });
    assert_eq!(renewed, ReservationOutcome::Live { left_ns: 20 * SECOND });
    assert!(!world.reserve(3, "a", 1) && world.pass(10 * SECOND).reserve(4, "a", 1) && !world.reserve(5, "a", 1));
    assert_eq!((world.settle(2, 10).refunded, world.settle(1, 45).charged, world.remaining("a")), (30, 45, 44));
}
