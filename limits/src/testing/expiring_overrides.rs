//! When a request can be repeated whose override expires before the limit would admit it.

use super::{SECOND, World, limit, policy, quota_override, request};
use crate::base::date::Date;
use crate::base::level::{EXACT_COMBINATIONS, LATEST};
use crate::{Algorithm, KeyMatch, Override, Policy, QuotaOverride, Request, ValueMatch};

const HOUR: u64 = 3600 * SECOND;

/// 10 hits an hour, at 12:00:00.
fn world(algorithm: Algorithm, overrides: Vec<Override>, level: u32) -> World {
    let mut world =
        World::new(vec![Policy { limits: vec![limit("minute", algorithm, 10, HOUR)], overrides, ..policy("p") }]);
    world.raise(level);
    world.set_date("2027-01-01T12:00:00Z");
    world
}

fn pro() -> KeyMatch {
    KeyMatch { key: "plan".to_owned(), value: ValueMatch::Exact("pro".to_owned()) }
}

fn as_pro(hits: i64) -> Request {
    request(hits, &[&[("client_id", "a"), ("plan", "pro")]])
}

/// The most specific override of [`as_pro`], for 3 s.
fn briefly(hits: u64) -> QuotaOverride {
    let mut over = QuotaOverride { expires_at: Date::parse("2027-01-01T12:00:03Z"), ..quota_override("a", "p", hits) };
    over.matches.push(pro());
    over
}

fn retry_ns(world: &mut World, hits: i64) -> u64 {
    let decision = world.decision(&as_pro(hits));
    assert!(!decision.admitted);
    decision.limits[0].retry_ns
}

#[test]
fn suspended_client_may_retry_when_the_override_beneath_applies_again() {
    let inline = |limits| vec![Override { matches: vec![pro()], limits, priority: 0 }];
    let object = QuotaOverride { matches: vec![pro()], ..quota_override("plan", "p", 100) };
    for (inline, objects) in [
        (inline(vec![limit("minute", Algorithm::FixedWindow, 100, HOUR)]), vec![]),
        (inline(vec![]), vec![]),
        (vec![], vec![object.clone()]),
        (vec![], vec![QuotaOverride { limits: vec![], ..object }]),
    ] {
        let mut world = world(Algorithm::FixedWindow, inline, LATEST);
        world.put_overrides(objects);
        assert!(world.admits(&as_pro(50)));
        world.put_overrides(vec![briefly(0)]);
        assert_eq!([1, 20].map(|hits| retry_ns(&mut world, hits)), [3 * SECOND; 2]);
        world.pass(3 * SECOND).tick();
        assert!(world.admits(&as_pro(20)));
    }
}

#[test]
fn retry_is_not_timed_by_an_override_that_has_expired_by_then() {
    let mut windows = world(Algorithm::FixedWindow, vec![], LATEST);
    windows.put_overrides(vec![briefly(100)]);
    assert!(windows.admits(&as_pro(80)));
    assert_eq!([21, 50].map(|hits| retry_ns(&mut windows, hits)), [u64::MAX; 2]);

    let mut buckets = world(Algorithm::TokenBucket, vec![], LATEST);
    buckets.put_overrides(vec![briefly(12)]);
    assert!(buckets.admits(&as_pro(12)));
    let retry = retry_ns(&mut buckets, 1);
    assert_eq!(retry, 3 * HOUR / 10, "the policy refills 10 an hour, and owes 2");
    buckets.pass(retry - 1).tick();
    assert!(!buckets.admits(&as_pro(1)) && buckets.pass(1).admits(&as_pro(1)));
}

#[test]
fn retry_waits_for_every_limit_that_denies_after_the_expiry() {
    let limits =
        vec![limit("minute", Algorithm::FixedWindow, 99, HOUR), limit("day", Algorithm::FixedWindow, 9, 24 * HOUR)];
    let mut world = world(Algorithm::FixedWindow, vec![], LATEST);
    world.put(Policy { limits, ..policy("p") });
    let mut over = briefly(20);
    over.limits.push(crate::LimitValues { name: "day".to_owned(), limit: Some(99), ..over.limits[0].clone() });
    world.put_overrides(vec![over]);
    assert!(world.admits(&as_pro(20)));
    assert_eq!(retry_ns(&mut world, 1), 24 * HOUR);
}

#[test]
fn denial_that_starts_a_block_has_the_same_retry_time_as_the_next_one() {
    let exempt = Override { matches: vec![pro()], limits: vec![], priority: 0 };
    for (overrides, expected) in [(vec![], 24 * HOUR), (vec![exempt], 3 * SECOND)] {
        let blocking = crate::Limit { block_ns: HOUR, ..limit("minute", Algorithm::FixedWindow, 99, SECOND) };
        let limits = vec![blocking, limit("day", Algorithm::FixedWindow, 9, 24 * HOUR)];
        let mut world = world(Algorithm::FixedWindow, vec![], LATEST);
        world.put(Policy { limits, overrides, ..policy("p") });
        let mut over = briefly(20);
        over.limits.push(crate::LimitValues { name: "day".to_owned(), limit: Some(99), ..over.limits[0].clone() });
        world.put_overrides(vec![over]);
        assert!(world.admits(&as_pro(20)));
        assert_eq!([1, 1].map(|hits| retry_ns(&mut world, hits)), [expected; 2]);
    }
}

/// Members of release 0.3.0 could not read such a command.
#[test]
fn override_beneath_is_not_sent_before_its_feature_level() {
    let resolved = |level| {
        let mut world =
            world(Algorithm::FixedWindow, vec![Override { matches: vec![pro()], limits: vec![], priority: 0 }], level);
        world.put_overrides(vec![briefly(0)]);
        let rules = world.machine.rules();
        crate::base::codec::encode(&rules.match_request(&as_pro(1)).charges[0].resolved)[0]
    };
    assert_eq!([EXACT_COMBINATIONS, LATEST].map(resolved), [2, 3]);
}
