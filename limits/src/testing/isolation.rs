//! Ways in which one client could affect another. Each test has the wrong result of an earlier feature level beside the right one.

use super::combinations::{DAY, of};
use super::{SECOND, World, client, limit, policy, policy_name, quota_override, request, settings};
use crate::base::level::{EXACT_COMBINATIONS, INVOICES, LATEST};
use crate::reservations::tests::ten_seconds;
use crate::{
    Algorithm, Attempt, Command, Consistency, KeyMatch, Lease, LimitValues, OnExpiry, Outcome, Owner, Policy,
    PolicyChange, QuotaOverride, Request, ReservationCommand, ReservationId, ReservationOutcome, Reserve, Settings,
    StateMachine, ValueMatch,
};

/// The results of a story at feature level 3 and at the latest. The policy's share is 100 counters.
fn before_and_now<T>(policy: &Policy, story: impl Fn(&mut World) -> T) -> [T; 2] {
    [EXACT_COMBINATIONS, LATEST].map(|level| story(&mut world(policy, level)))
}

fn world(policy: &Policy, level: u32) -> World {
    let mut world = World::with(Settings { counters_max: 200, ..settings() }, vec![policy.clone()]);
    world.raise(level);
    world
}

fn bucket(hits: u64, window_ns: u64) -> Policy {
    of(Algorithm::TokenBucket, hits, window_ns)
}

fn object((key, value): (&str, &str), limit: Option<u64>, burst: Option<u64>) -> Vec<QuotaOverride> {
    let limits = vec![LimitValues { name: "main".to_owned(), limit, burst, ..LimitValues::default() }];
    let matches = vec![KeyMatch { key: key.to_owned(), value: ValueMatch::Exact(value.to_owned()) }];
    vec![QuotaOverride { limits, matches, ..quota_override("o", "p", 0) }]
}

const PRO: (&str, &str) = ("plan", "pro");

fn as_pro(hits: i64) -> Request {
    request(hits, &[&[("client_id", "a"), PRO]])
}

/// How many of these clients are refused for space.
fn refused(world: &mut World, clients: std::ops::Range<u32>) -> usize {
    clients.filter(|it| matches!(world.decide(&client(&it.to_string(), 1)), Outcome::CountersFull(_))).count()
}

fn admitted(world: &mut World, request: &Request, times: usize) -> usize {
    (0..times).filter(|_| world.admits(request)).count()
}

fn sweep(world: &mut World) -> usize {
    (0..4).for_each(|_| world.tick());
    world.machine.counters()
}

fn reset(world: &mut World, request: &Request) {
    let Command::Decide { revision, charges } = world.command(request) else { unreachable!() };
    assert_eq!(world.send(vec![Command::Reset { revision, charges }]), [Outcome::Reset]);
}

#[test]
fn override_for_others_takes_nobodys_place_in_a_full_share() {
    let results = before_and_now(&bucket(10, DAY), |world| {
        assert_eq!(refused(world, 0..101), 1);
        world.put_overrides(object(PRO, Some(100), None));
        refused(world, 0..100)
    });
    assert_eq!(results, [100, 0]);
}

#[test]
fn client_keeps_its_place_as_long_as_one_of_its_limits_counts() {
    let limits =
        vec![limit("second", Algorithm::TokenBucket, 5, SECOND), limit("month", Algorithm::FixedWindow, 99, 30 * DAY)];
    let [before, now] = before_and_now(&Policy { limits, ..policy("p") }, |world| {
        assert_eq!(refused(world, 0..20), 0);
        for round in 1..10 {
            sweep(world.pass(2 * SECOND));
            refused(world, round * 100..round * 100 + 100);
        }
        (refused(world, 0..20), refused(world, 100..1000), world.machine.counters())
    });
    assert!(before.0 > 0, "{before:?}");
    assert_eq!(now, (0, 870, 100), "50 clients fit with both counters");
}

#[test]
fn counter_goes_when_it_no_longer_counts_whatever_others_have() {
    let results = before_and_now(&bucket(10, SECOND), |world| {
        world.put_overrides(object(("client_id", "big"), None, Some(100_000)));
        refused(world, 0..90);
        sweep(world.pass(SECOND))
    });
    assert_eq!(results, [90, 0]);

    let limits = vec![limit("short", Algorithm::FixedWindow, 5, SECOND), limit("long", Algorithm::FixedWindow, 9, DAY)];
    let results = before_and_now(&Policy { limits, ..policy("p") }, |world| {
        refused(world, 0..10);
        sweep(world.pass(SECOND))
    });
    assert_eq!(results, [20, 10]);
}

#[test]
fn reset_reaches_the_use_under_an_object() {
    let results = before_and_now(&bucket(10, DAY), |world| {
        world.put_overrides(object(PRO, Some(100), None));
        assert!(world.admits(&as_pro(100)));
        reset(world, &client("a", 0));
        world.decision(&as_pro(0)).limits[0].remaining
    });
    assert_eq!(results, [0, 100]);
}

#[test]
fn first_override_erases_no_use() {
    let results = before_and_now(&bucket(10, DAY), |world| {
        assert!(world.admits(&client("a", 10)));
        world.put_overrides(object(PRO, Some(1_000_000), None));
        assert!(world.pass(SECOND).admits(&as_pro(1)));
        10 + admitted(world, &client("a", 1), 20)
    });
    assert_eq!(results, [19, 10]);
}

#[test]
fn override_of_another_client_costs_a_lease_no_refund() {
    let mut leased = bucket(400, DAY);
    leased.options.consistency = Consistency::Leased;
    let results = before_and_now(&leased, |world| {
        world.put_overrides(object(("client_id", "other"), Some(500), None));
        let Command::Decide { revision, charges } = world.pass(1).command(&client("a", 100)) else { unreachable!() };
        let reservation = ReservationId(1);
        world.reservation(ReservationCommand::Lease(Box::new(Lease { reservation, revision, charges })));
        world.pass(1).put_overrides(object(("client_id", "other"), Some(600), None));
        assert!(world.pass(1).admits(&client("a", 1)));
        world.reservation(ReservationCommand::ReturnLease { reservation, used: 1 });
        2 + admitted(world.pass(SECOND), &client("a", 1), 400)
    });
    assert_eq!(results, [301, 399]);
}

#[test]
fn what_was_not_given_back_is_not_charged_again() {
    let with_refund = |hits| {
        let mut policy = bucket(hits, DAY);
        policy.options.on_expiry = OnExpiry::Refund;
        policy
    };
    let results = before_and_now(&with_refund(1000), |world| {
        assert!(world.reserve(1, "a", 400));
        world.put(with_refund(999));
        world.pass(11 * SECOND).settle(1, 400);
        world.remaining("a")
    });
    assert_eq!(results, [199, 599]);
}

#[test]
fn reservation_in_a_deleted_policy_keeps_nothing_from_a_reset() {
    let results = before_and_now(&policy("p"), |world| {
        assert!(world.reserve(1, "a", 10));
        world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
        world.put(policy("p"));
        assert!(world.admits(&client("a", 10)));
        reset(world, &client("a", 0));
        world.remaining("a")
    });
    assert_eq!(results, [0, 10]);
}

#[test]
fn reservation_at_the_instant_of_an_edit_keeps_nothing_for_the_earlier_window() {
    let sliding = |seconds| Policy {
        limits: vec![limit("minute", Algorithm::SlidingWindow, 10, seconds * SECOND)],
        ..policy("p")
    };
    let results = [INVOICES, LATEST].map(|level| {
        let mut world = world(&sliding(60), level);
        world.put_overrides(vec![quota_override("a", "p", 10)]);
        world.pass(SECOND).put(sliding(10));
        assert!(world.reserve(1, "a", 3));
        assert!(world.pass(52 * SECOND).admits(&client("a", 1)));
        reset(&mut world, &client("a", 0));
        world.remaining("a")
    });
    assert_eq!(results, [9, 10]);
}

#[test]
fn exempt_client_reserves_as_long_as_others() {
    let results = before_and_now(&policy("p"), |world| {
        world.put_overrides(vec![QuotaOverride { limits: Vec::new(), ..quota_override("a", "p", 0) }]);
        let reserve = Some(Reserve { ttl_ns: 600 * SECOND, ..ten_seconds(1) });
        world.attempt(Attempt { reserve, ..world.attempt_of("a", 1) });
        world.reservation(ReservationCommand::Find(ReservationId(1)))
    });
    assert_eq!(results, [60, 600].map(|seconds| ReservationOutcome::Live { left_ns: seconds * SECOND }));
}

#[test]
fn use_under_overrides_and_open_reservations_survive_the_upgrade() {
    let mut world = world(&bucket(1000, 10 * SECOND), EXACT_COMBINATIONS);
    world.put_overrides(object(PRO, Some(1), Some(50)));
    assert!(world.pass(1).admits(&as_pro(30)));
    world.attempt(Attempt { reserve: Some(ten_seconds(1)), ..world.attempt_for(&as_pro(10)) });
    assert!(world.pass(SECOND).admits(&client("a", 1)));
    world.raise(LATEST);
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    sweep(world.pass(SECOND));
    let left = |world: &mut World| world.decision(&as_pro(0)).limits[0].remaining;
    assert_eq!((left(&mut world), world.settle(1, 0).refunded, left(&mut world)), (10, 10, 20));
    assert!(world.admits(&as_pro(20)) && !world.admits(&as_pro(1)));
    assert_eq!(sweep(world.pass(DAY)), 0);
}
