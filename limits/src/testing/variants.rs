//! Clients whose requests have several terms: many of them, across edits, and across the upgrade to variants.

use super::combinations::{DAY, of};
use super::{ALGORITHMS, SECOND, World, client, limit, policy, quota_override, request, settings};
use crate::base::level::{EXACT_COMBINATIONS, LATEST};
use crate::reservations::tests::ten_seconds;
use crate::{
    Algorithm, Attempt, KeyMatch, Limit, LimitValues, Outcome, Override, Policy, QuotaOverride, Request, Settings,
    ValueMatch,
};

fn world(policies: Vec<Policy>, level: u32) -> World {
    let mut world = World::with(Settings { counters_max: 320, ..settings() }, policies);
    world.raise(level);
    world
}

fn plan(plan: u64) -> Vec<KeyMatch> {
    vec![KeyMatch { key: "plan".to_owned(), value: ValueMatch::Exact(plan.to_string()) }]
}

/// A policy with an inline override for each of these limits. Their plans are numbered from 0.
fn with_plans(plain: Policy, limits: impl Iterator<Item = Limit>) -> Policy {
    let overrides =
        (0..).zip(limits).map(|(number, it)| Override { matches: plan(number), limits: vec![it], priority: 0 });
    Policy { overrides: overrides.collect(), ..plain }
}

/// Sets the limit of plan 0.
fn object(hits: u64) -> Vec<QuotaOverride> {
    let limits = vec![LimitValues { name: "main".to_owned(), limit: Some(hits), ..LimitValues::default() }];
    vec![QuotaOverride { limits, matches: plan(0), ..quota_override("o", "p", 0) }]
}

fn under(plan: u64, id: &str, hits: i64) -> Request {
    request(hits, &[&[("client_id", id), ("plan", &plan.to_string())]])
}

fn admitted(world: &mut World, request: &Request) -> usize {
    (0..200).filter(|_| world.admits(request)).count()
}

#[test]
fn slower_variants_do_not_displace_the_use_of_a_large_bucket() {
    let slow = (1..=20).map(|rate| Limit { burst: 30, ..limit("main", Algorithm::TokenBucket, rate, 9 * DAY) });
    let policy = with_plans(of(Algorithm::TokenBucket, 100, DAY), slow);
    let mut plain_last = world(vec![policy.clone()], LATEST);
    assert!((0..20).all(|plan| plain_last.admits(&under(plan, "a", 1))));
    assert_eq!(admitted(&mut plain_last, &client("a", 1)), 80);

    // Overdrawn, so that every other bucket owes all that it can.
    let mut plain_first = world(vec![policy], LATEST);
    assert!(plain_first.admits(&client("a", 100)));
    let all: Vec<_> = (0..20).map(|plan| under(plan, "a", -1).descriptors.remove(0)).collect();
    assert!(plain_first.admits(&Request { descriptors: all.into(), ..client("a", -1) }));
    assert_eq!(admitted(&mut plain_first, &client("a", 1)), 20);
}

#[test]
fn longer_windows_do_not_displace_the_use_of_a_short_one() {
    for algorithm in ALGORITHMS {
        let long = (1..=12).map(|days| limit("main", algorithm, 1000, days * DAY));
        let mut world = world(vec![with_plans(of(algorithm, 20, 60 * SECOND), long)], LATEST);
        let visit_plans = |world: &mut World| (0..12).all(|plan| world.admits(&under(plan, "a", 1)));
        assert!(visit_plans(&mut world));
        assert_eq!(admitted(world.pass(600 * SECOND), &client("a", 1)), 20, "{algorithm:?}");
        assert!(visit_plans(world.pass(SECOND)));
        assert_eq!(admitted(&mut world, &client("a", 1)), 0, "{algorithm:?}");
    }
}

#[test]
fn override_that_has_the_policys_window_follows_its_edit() {
    let inline = |window_ns| {
        with_plans(
            of(Algorithm::TokenBucket, 5, window_ns),
            [limit("main", Algorithm::TokenBucket, 10, window_ns)].into_iter(),
        )
    };
    let plain = |window_ns| of(Algorithm::TokenBucket, 5, window_ns);
    for (before, after, objects) in
        [(inline(3 * SECOND), inline(DAY), vec![]), (plain(3 * SECOND), plain(DAY), object(10))]
    {
        let mut world = world(vec![before], LATEST);
        world.put_overrides(objects);
        assert!(world.admits(&under(0, "a", 10)));
        world.pass(3 * SECOND / 10).put(after);
        (0..4).for_each(|_| world.pass(SECOND).tick());
        assert_eq!(admitted(&mut world, &under(0, "a", 1)), 1, "one hit had refilled before the edit");
    }
}

#[test]
fn edit_of_a_buckets_limit_rounds_no_refund_down() {
    for hits in [200, 99] {
        let mut world = world(vec![of(Algorithm::TokenBucket, 100, DAY)], LATEST);
        world.attempt(Attempt { reserve: Some(ten_seconds(1)), ..world.attempt_for(&client("a", 60)) });
        world.pass(SECOND).put(of(Algorithm::TokenBucket, hits, DAY));
        assert_eq!(world.pass(SECOND).settle(1, 10).refunded, 50);
        world.pass(10 * SECOND).tick();
        assert_eq!(world.remaining("a"), hits - 10);
    }
}

#[test]
fn refund_after_an_edit_of_the_window_frees_no_part_of_a_later_hit() {
    let mut world = world(vec![of(Algorithm::TokenBucket, 3, 60 * SECOND)], LATEST);
    world.attempt(Attempt { reserve: Some(ten_seconds(1)), ..world.attempt_for(&client("a", 1)) });
    world.pass(2 * SECOND).put(of(Algorithm::TokenBucket, 100, 2 * SECOND));
    assert!(world.pass(SECOND / 250).admits(&client("a", 1)));
    world.settle(1, 0);
    assert_eq!(world.decision(&client("a", 0)).limits[0].reset_ns, SECOND / 50);
}

#[test]
fn forgiven_reservation_gives_back_no_later_hits() {
    let mut world = world(vec![of(Algorithm::TokenBucket, 100, DAY)], LATEST);
    world.attempt(Attempt { reserve: Some(ten_seconds(1)), ..world.attempt_for(&client("a", 80)) });
    world.pass(1).put(of(Algorithm::TokenBucket, 3, SECOND));
    assert!(world.pass(3 * SECOND).admits(&client("a", 3)));
    assert_eq!((world.settle(1, 0).refunded, world.remaining("a")), (0, 0));
}

#[test]
fn use_from_before_an_override_was_used_survives_the_upgrade() {
    let inline = |algorithm| with_plans(of(algorithm, 10, DAY), [limit("main", algorithm, 20, 2 * DAY)].into_iter());
    let cases = ALGORITHMS.map(|algorithm| (inline(algorithm), vec![]));
    for (policy, objects) in cases.into_iter().chain([(of(Algorithm::TokenBucket, 10, DAY), object(20))]) {
        for (hits, left) in [(1, 10), (-1, 12)] {
            let mut world = world(vec![policy.clone()], EXACT_COMBINATIONS);
            world.put_overrides(objects.clone());
            assert!(world.pass(SECOND).admits(&client("a", 8)) && world.admits(&under(0, "a", 1)));
            world.pass(SECOND).raise(LATEST);
            assert!(world.pass(SECOND).admits(&client("a", hits)));
            assert_eq!(admitted(&mut world, &under(0, "a", 1)), left, "{policy:?} {hits}");
        }
    }
}

#[test]
fn counted_clients_that_need_more_memory_leave_room_for_other_policies() {
    let bucket = of(Algorithm::TokenBucket, 100, DAY);
    let more = (0..15).map(|number| limit(&number.to_string(), Algorithm::FixedWindow, 100, DAY));
    let more_limits = Policy { limits: bucket.limits.iter().cloned().chain(more).collect(), ..bucket.clone() };
    for (edited, objects) in [(bucket.clone(), object(500)), (more_limits, vec![])] {
        let neighbour = Policy { count_by: vec!["user".to_owned()], ..policy("n") };
        let mut world =
            world(vec![bucket.clone(), neighbour, Policy { domain: "other".to_owned(), ..policy("q") }], LATEST);
        let ids = || (0..160).map(|id: u32| id.to_string());
        assert!(ids().all(|id| world.admits(&client(&id, 1))));
        world.put(edited);
        world.put_overrides(objects);
        let refused = ids().filter(|id| matches!(world.decide(&under(0, id, 1)), Outcome::CountersFull(_))).count();
        assert!((1..160).contains(&refused), "{refused}");
        let of_neighbour = |id: String| request(1, &[&[("user", &id)]]);
        let of_others = |id: String| Request { domain: "other".into(), ..client(&id, 1) };
        let mut decided = |request: Request| matches!(world.decide(&request), Outcome::Decided(_));
        let neighbours = ids().map(of_neighbour).map(&mut decided).filter(|it| *it).count();
        let others = ids().map(of_others).map(&mut decided).filter(|it| *it).count();
        assert!(neighbours >= 12 && others >= 20, "{neighbours} and {others}");
        world.put(bucket.clone());
        assert!(ids().all(|id| matches!(world.decide(&client(&id, 1)), Outcome::Decided(_))));
    }
}
