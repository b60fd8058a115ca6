//! All charges or none, shadow policies, shares.

use proptest::prelude::*;

use crate::base::level::{LIMIT_STATES_AFTER_REQUEST, SLIDING_BINS};
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::log::command::{Charge, Command, PolicyChange};
use crate::log::outcome::{Decision, LimitState, Outcome};
use crate::policy::request::GivenLimit;
use crate::policy::{Algorithm, Enforcement, Limit, Override, Owner, Policy, PolicyOptions};
use crate::tables::algorithm::life_ns;
use crate::testing::{ALGORITHMS, SECOND, World, client, decision, limit, policy, policy_name, request, settings};

fn with_limit(name: &str, hits: u64) -> Policy {
    Policy { limits: vec![limit("minute", Algorithm::FixedWindow, hits, 60 * SECOND)], ..policy(name) }
}

fn shadow(name: &str, hits: u64) -> Policy {
    Policy { enforcement: Enforcement::Shadow, ..with_limit(name, hits) }
}

fn remaining(decision: &Decision) -> Vec<u64> {
    decision.limits.iter().map(|limit| limit.remaining).collect()
}

#[test]
fn one_limit_exceeded_charges_none() {
    let mut world = World::new(vec![with_limit("a-wide", 10), with_limit("narrow", 2)]);
    assert_eq!(remaining(&world.decision(&client("a", 2))), [8, 0]);
    let denied = world.decision(&client("a", 1));
    assert!(!denied.admitted);
    assert_eq!(remaining(&denied), [8, 0], "what is left without the charge");
    assert_eq!(denied.limits.iter().map(|limit| limit.exceeded).collect::<Vec<_>>(), [false, true]);
    assert_eq!(denied.limits.iter().map(|limit| limit.retry_ns).collect::<Vec<_>>(), [0, 60 * SECOND]);
}

#[test]
fn denied_request_creates_no_counter_and_starts_no_window() {
    let mut world = World::new(vec![with_limit("p", 2)]);
    assert!(!world.admits(&client("a", 3)));
    assert_eq!(world.machine.counters(), 0);
    world.pass(30 * SECOND);
    assert_eq!(world.decision(&client("a", 1)).limits[0].reset_ns, 60 * SECOND);
}

#[test]
fn second_descriptor_denied_charges_neither() {
    let mut world = World::new(vec![with_limit("p", 3)]);
    world.decide(&client("full", 3));
    let both = request(1, &[&[("client_id", "free")], &[("client_id", "full")]]);
    let denied = world.decision(&both);
    assert_eq!((denied.admitted, remaining(&denied)), (false, vec![3, 0]));
    assert_eq!(world.remaining("free"), 3);
}

#[test]
fn charges_on_one_counter_are_summed() {
    let mut world = World::new(vec![with_limit("p", 5)]);
    let twice = |hits| request(hits, &[&[("client_id", "a")], &[("client_id", "a"), ("path", "/")]]);
    let never = world.decision(&twice(3));
    assert!(!never.admitted);
    assert_eq!(never.limits[1].retry_ns, u64::MAX, "6 hits never fit into 5");
    assert_eq!(world.remaining("a"), 5);
    assert_eq!(remaining(&world.decision(&twice(2))), [3, 1]);
    assert_eq!(world.remaining("a"), 1);
    let denied = world.decision(&twice(1));
    assert_eq!((denied.admitted, remaining(&denied)), (false, vec![1, 1]));
    assert_eq!(denied.limits[1].retry_ns, 60 * SECOND);
}

#[test]
fn refund_and_charge_on_one_counter_are_summed() {
    let mut world = World::new(vec![with_limit("p", 5)]);
    world.decide(&client("a", 4));
    let mut both = request(0, &[&[("client_id", "a")], &[("client_id", "a"), ("path", "/")]]);
    both.descriptors[0].hits = Some(-2);
    both.descriptors[1].hits = Some(3);
    assert_eq!(remaining(&world.decision(&both)), [3, 0]);
}

/// A request that charges client `a` once with each of these numbers.
fn charges(hits: &[i64]) -> crate::policy::request::Request {
    let paths: Vec<String> = (0..hits.len()).map(|number| number.to_string()).collect();
    let entries: Vec<_> = paths.iter().map(|path| [("client_id", "a"), ("path", path.as_str())]).collect();
    let mut request = request(0, &entries.iter().map(|entries| &entries[..]).collect::<Vec<_>>());
    request.descriptors.iter_mut().zip(hits).for_each(|(descriptor, hits)| descriptor.hits = Some(*hits));
    request
}

/// Below the feature level, each reported what was left after the charges up to its own: 3, then 2.
#[test]
fn two_descriptors_on_one_counter_report_what_is_left_after_the_request() {
    for (level, left) in [(LIMIT_STATES_AFTER_REQUEST - 1, [3, 2]), (LIMIT_STATES_AFTER_REQUEST, [2, 2])] {
        let mut world = World::new(vec![with_limit("p", 4)]);
        world.raise(level);
        assert_eq!(remaining(&world.decision(&charges(&[1, 1]))), left);
    }
}

proptest! {
    /// The reference charges a copy of the world once, with the sum. An earlier charge must fit without the later ones.
    #[test]
    fn charges_on_one_counter_report_what_is_left_after_all_of_them(
        (algorithm, shadow) in (prop::sample::select(&ALGORITHMS), any::<bool>()),
        (hits, burst) in (1..9u64, 1..9u64),
        requests in prop::collection::vec((0..2 * SECOND, prop::collection::vec(-3..5i64, 2..6)), 1..8),
    ) {
        let enforcement = if shadow { Enforcement::Shadow } else { Enforcement::Enforce };
        let limits = vec![Limit { burst, ..limit("l", algorithm, hits, SECOND) }];
        let mut world = World::new(vec![Policy { limits, enforcement, ..policy("p") }]);
        world.raise(LIMIT_STATES_AFTER_REQUEST);
        for (pass, hits) in requests {
            world.pass(pass);
            let once = |hits| {
                let command = world.command(&client("a", hits));
                decision(world.machine.evaluate(ClusterTime(world.now), &command)).limits[0]
            };
            let sums = hits.iter().scan(0, |sum, hits| { *sum += hits; Some(*sum) });
            let exceeded: Vec<bool> = sums.map(|sum| once(sum).exceeded).collect();
            let fits = !exceeded.contains(&true);
            let after = once(if fits { hits.iter().sum() } else { 0 });
            let decided = world.decision(&charges(&hits));
            prop_assert_eq!(decided.admitted, fits || shadow);
            prop_assert_eq!(decided.limits.iter().map(|limit| limit.exceeded).collect::<Vec<_>>(), exceeded);
            let figures = |limit: &LimitState| (limit.remaining, limit.reset_ns);
            for limit in &decided.limits {
                prop_assert_eq!(figures(limit), figures(&after), "{:?} of {:?}", decided.limits, hits);
            }
        }
    }
}

#[test]
fn zero_hits_change_nothing_and_are_never_denied() {
    let mut world = World::new(vec![with_limit("p", 2)]);
    let read = world.decision(&client("a", 0));
    assert_eq!((read.admitted, remaining(&read), world.machine.counters()), (true, vec![2], 0));
    world.decide(&client("a", 2));
    let read = world.decision(&client("a", 0));
    assert_eq!((read.admitted, remaining(&read)), (true, vec![0]));
}

#[test]
fn refund_returns_at_most_the_used_hits() {
    let mut world = World::new(vec![with_limit("p", 10)]);
    world.decide(&client("a", 4));
    assert_eq!(remaining(&world.decision(&client("a", -3))), [9]);
    assert_eq!(remaining(&world.decision(&client("a", -3))), [10]);
    assert_eq!(remaining(&world.decision(&client("b", -3))), [10]);
    assert_eq!(world.machine.counters(), 1, "a refund of nothing creates no counter");
}

#[test]
fn shadow_policy_exceeded_admits_and_is_not_charged() {
    let mut world = World::new(vec![shadow("a-shadow", 2), with_limit("real", 5)]);
    for left in [[1, 4], [0, 3]] {
        assert_eq!(remaining(&world.decision(&client("a", 1))), left);
    }
    let beyond = world.decision(&client("a", 1));
    assert_eq!((beyond.admitted, remaining(&beyond)), (true, vec![0, 2]));
    assert_eq!(beyond.limits.iter().map(|limit| limit.exceeded).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn shadow_policy_with_one_limit_exceeded_charges_none_of_its_limits() {
    let limits =
        vec![limit("few", Algorithm::FixedWindow, 1, SECOND), limit("many", Algorithm::SlidingWindow, 10, 60 * SECOND)];
    let mut world = World::new(vec![Policy { limits, ..shadow("s", 0) }]);
    assert_eq!(remaining(&world.decision(&client("a", 1))), [0, 9]);
    assert_eq!(remaining(&world.decision(&client("a", 1))), [0, 9]);
}

#[test]
fn denied_request_does_not_charge_a_shadow_policy() {
    let mut world = World::new(vec![shadow("a-shadow", 5), with_limit("real", 1)]);
    world.decide(&client("a", 1));
    let denied = world.decision(&client("a", 1));
    assert_eq!((denied.admitted, remaining(&denied)), (false, vec![4, 0]));
}

#[test]
fn policies_changed_since_the_match_the_outcome_is_rematch() {
    let mut world = World::new(vec![with_limit("p", 5)]);
    let stale = world.command(&client("a", 1));
    world.put(with_limit("p", 50));
    assert_eq!(world.send(vec![stale.clone()]), [Outcome::Rematch]);
    assert_eq!(world.machine.evaluate(ClusterTime(0), &stale), Outcome::Rematch);
    assert_eq!(world.machine.counters(), 0);
    assert_eq!(remaining(&world.decision(&client("a", 1))), [49]);
}

#[test]
fn another_domain_changed_the_match_stays_valid() {
    let other = Policy { domain: "elsewhere".to_owned(), ..policy("other") };
    let mut world = World::new(vec![with_limit("p", 5)]);
    let matched = world.command(&client("a", 1));
    world.put(other);
    assert_eq!(remaining(&decision(world.send(vec![matched]).remove(0))), [4]);
}

#[test]
fn charges_that_do_not_match_the_policies_get_a_rematch() {
    let other = Policy { domain: "elsewhere".to_owned(), ..policy("other") };
    let disabled = Policy { enforcement: Enforcement::Disabled, ..policy("disabled") };
    let mut world = World::new(vec![with_limit("p", 5), other, disabled]);
    let Command::Decide { revision, charges } = world.command(&client("a", 1)) else { unreachable!() };
    let id = |name: &str| world.machine.rules().find(&policy_name(name)).unwrap().0;
    let invalid: [Vec<Charge>; 5] = [
        vec![Charge { policy: crate::PolicyId(99), ..charges[0].clone() }],
        vec![Charge {
            resolved: crate::Resolved { overridden: crate::Overridden::Inline(0), ..crate::Resolved::default() },
            ..charges[0].clone()
        }],
        vec![Charge { counters: vec![].into(), ..charges[0].clone() }],
        vec![charges[0].clone(), Charge { policy: id("other"), ..charges[0].clone() }],
        vec![Charge { policy: id("disabled"), ..charges[0].clone() }],
    ];
    for charges in invalid {
        let decide = Command::Decide { revision, charges: charges.clone().into() };
        assert_eq!(world.send(vec![decide]), [Outcome::Rematch], "{charges:?}");
        assert_eq!(world.send(vec![Command::Reset { revision, charges: charges.into() }]), [Outcome::Rematch]);
    }
}

#[test]
fn request_without_policies_depends_on_the_whole_tables_revision() {
    let other = Policy { domain: "elsewhere".to_owned(), ..policy("other") };
    let mut world = World::new(vec![other.clone()]);
    let matched = world.command(&client("a", 1));
    let admitted = Outcome::Decided(Decision { admitted: true, limits: vec![].into() });
    assert_eq!(world.send(vec![matched.clone()]), [admitted]);
    world.put(Policy { options: PolicyOptions { fallback: true, ..PolicyOptions::default() }, ..other });
    assert_eq!(world.send(vec![matched]), [Outcome::Rematch]);
}

#[test]
fn override_applies_to_what_was_used_without_it() {
    let over = Override {
        matches: vec![crate::KeyMatch { key: "plan".to_owned(), value: crate::ValueMatch::Exact("gold".to_owned()) }],
        limits: vec![limit("minute", Algorithm::FixedWindow, 100, 60 * SECOND)],
        priority: 0,
    };
    let mut world = World::new(vec![Policy { overrides: vec![over], ..with_limit("p", 10) }]);
    world.decide(&client("a", 4));
    let gold = request(1, &[&[("client_id", "a"), ("plan", "gold")]]);
    assert_eq!(remaining(&world.decision(&gold)), [95]);
}

#[test]
fn reset_forgets_what_was_used() {
    let mut world = World::new(vec![with_limit("p", 5), with_limit("q", 9)]);
    world.decide(&client("a", 4));
    world.decide(&client("b", 4));
    let Command::Decide { revision, charges } = world.command(&client("a", 1)) else { unreachable!() };
    let reset = Command::Reset { revision, charges };
    assert_eq!(world.machine.evaluate(ClusterTime(0), &reset), Outcome::Reset);
    assert_eq!(world.remaining("a"), 1);
    assert_eq!(world.send(vec![reset.clone(), reset]), [Outcome::Reset, Outcome::Reset]);
    assert_eq!(remaining(&world.decision(&client("a", 0))), [5, 9]);
    assert_eq!(remaining(&world.decision(&client("b", 0))), [1, 5]);
}

/// At most 8 counters in all, 2 for each policy.
fn tight(policies: Vec<Policy>) -> World {
    World::with(Settings { counters_max: 8, ..settings() }, policies)
}

fn id(world: &World, name: &str) -> crate::PolicyId {
    world.machine.rules().find(&policy_name(name)).unwrap().0
}

#[test]
fn full_share_refuses_new_counters_and_keeps_live_ones() {
    let mut world = tight(vec![with_limit("p", 5)]);
    assert!(world.admits(&client("a", 1)) && world.admits(&client("b", 1)));
    let full = Outcome::CountersFull(id(&world, "p"));
    assert_eq!(world.decide(&client("c", 1)), full);
    assert_eq!(world.machine.evaluate(ClusterTime(0), &world.command(&client("c", 1))), full);
    assert!(world.admits(&client("c", 0)), "0 hits need no counter");
    assert!(!world.admits(&client("c", 6)), "nor does a denied request");
    assert_eq!(remaining(&world.decision(&client("a", 1))), [3]);
}

/// The policy's share is 2, and a counter with two slots weighs 2. Further slots are merged, so the counter denies
/// early, but it never exceeds the limit.
#[test]
fn sliding_window_that_cannot_grow_merges_its_slots() {
    let limits = vec![limit("minute", Algorithm::SlidingWindow, 5, 60 * SECOND)];
    let mut world = tight(vec![Policy { limits, ..policy("p") }]);
    world.raise(SLIDING_BINS);
    for left in [4, 3, 2, 1, 0] {
        assert_eq!(remaining(&world.pass(SECOND).decision(&client("a", 1))), [left]);
        assert!(world.machine.counters() <= 2);
    }
    assert!(!world.admits(&client("a", 1)));
    assert_eq!(world.decide(&client("b", 1)), Outcome::CountersFull(id(&world, "p")));
    world.pass(60 * SECOND);
    assert_eq!(remaining(&world.decision(&client("a", 5))), [0]);
}

#[test]
fn full_share_of_one_policy_charges_no_other() {
    let mut world = tight(vec![with_limit("p", 5), Policy { count_by: vec![], ..with_limit("total", 5) }]);
    for id in ["a", "b", "c"] {
        world.decide(&client(id, 1));
    }
    assert_eq!(remaining(&world.decision(&client("a", 0))), [4, 3]);
}

#[test]
fn share_full_of_expired_counters_is_soon_available_again() {
    let mut world = World::new(vec![with_limit("p", 5)]);
    let share = u64::from(u16::try_from(settings().counters_max / 4).unwrap());
    for number in 0..share {
        assert!(world.admits(&client(&number.to_string(), 1)));
    }
    world.pass(60 * SECOND);
    let mut refused = 0;
    while matches!(world.decide(&client("new", 1)), Outcome::CountersFull(_)) {
        refused += 1;
        assert!(refused < 2, "the sweep does not speed up");
    }
    assert!(world.machine.counters() < 10);
}

#[test]
fn all_counters_in_use_refuses_new_ones_of_every_policy() {
    let policies = (0..5).map(|number| Policy {
        matches: vec![crate::KeyMatch { key: format!("k{number}"), value: crate::ValueMatch::Any }],
        ..with_limit(&format!("p{number}"), 5)
    });
    let mut world = tight(policies.collect());
    let mut send = |number: u32, id: &str| {
        let key = format!("k{number}");
        world.decide(&request(1, &[&[("client_id", id), (&key, "")]]))
    };
    for number in 0..4 {
        for id in ["a", "b"] {
            assert!(matches!(send(number, id), Outcome::Decided(_)));
        }
    }
    assert!(matches!(send(4, "a"), Outcome::CountersFull(_)));
    assert_eq!(world.machine.counters(), 8);
}

#[test]
fn shadow_policy_with_a_full_share_denies_nothing() {
    let mut world = tight(vec![shadow("a-shadow", 5), Policy { count_by: vec![], ..with_limit("total", 9) }]);
    for (id, left) in [("a", [4, 8]), ("b", [4, 7]), ("c", [5, 6]), ("d", [5, 5]), ("a", [3, 4])] {
        let decision = world.decision(&client(id, 1));
        assert_eq!((decision.admitted, remaining(&decision)), (true, left.to_vec()), "{id}");
    }
}

#[test]
fn policy_deleted_and_created_again_starts_at_zero() {
    let mut world = World::new(vec![with_limit("p", 5)]);
    world.decide(&client("a", 4));
    world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
    world.put(with_limit("p", 5));
    assert_eq!(world.remaining("a"), 5);
    assert_eq!(remaining(&world.decision(&client("a", 1))), [4]);
    world.tick();
    assert_eq!(world.machine.counters(), 1);
}

#[test]
fn policy_deleted_drops_its_counters() {
    let mut world = World::new(vec![with_limit("p", 5), with_limit("q", 5)]);
    (0..100).for_each(|number| assert!(world.admits(&client(&number.to_string(), 1))));
    assert_eq!(world.machine.counters(), 200);
    world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
    world.tick();
    assert_eq!(world.machine.counters(), 100);
}

#[test]
fn renamed_limit_starts_at_zero() {
    let mut world = World::new(vec![with_limit("p", 5)]);
    world.decide(&client("a", 4));
    let mut renamed = with_limit("p", 5);
    renamed.limits[0].name = "renamed".to_owned();
    world.put(renamed);
    assert_eq!(world.remaining("a"), 5);
    world.put(with_limit("p", 5));
    assert_eq!(world.remaining("a"), 1, "the former counter has not expired yet");
}

#[test]
fn limit_raised_keeps_what_was_used() {
    for algorithm in crate::testing::ALGORITHMS {
        let of = |hits| Policy { limits: vec![limit("l", algorithm, hits, 60 * SECOND)], ..policy("p") };
        let mut world = World::new(vec![of(5)]);
        world.decide(&client("a", 4));
        world.put(of(50));
        assert_eq!(world.remaining("a"), 46, "{algorithm:?}");
    }
}

/// A counter lives as long as any of the policy's limits and overrides may need it.
#[test]
fn counter_lives_as_long_as_the_longest_override_needs_it() {
    let long = Limit { window_ns: 3600 * SECOND, ..limit("minute", Algorithm::FixedWindow, 3, 0) };
    assert_eq!(life_ns(&long), 3600 * SECOND);
    let short = Limit { window_ns: SECOND, ..long.clone() };
    let on = |key: &str, limit: Limit| Override {
        matches: vec![crate::KeyMatch { key: key.to_owned(), value: crate::ValueMatch::Any }],
        limits: vec![limit],
        priority: 0,
    };
    let overrides = vec![on("slow", long), on("quick", short)];
    let mut world = World::new(vec![Policy { overrides, ..with_limit("p", 5) }]);
    world.decide(&client("a", 3));
    world.pass(120 * SECOND).tick();
    assert_eq!(world.remaining("a"), 5);
    assert!(!world.admits(&request(1, &[&[("client_id", "a"), ("slow", "")]])));
    world.pass(3600 * SECOND).tick();
    assert_eq!(world.machine.counters(), 0);
}

#[test]
fn limit_in_the_request_replaces_the_policys_and_keeps_the_use() {
    let minute = 60 * SECOND;
    let limits = vec![
        limit("minute", Algorithm::FixedWindow, 5, minute),
        limit("day", Algorithm::SlidingWindow, 20, 1440 * minute),
        limit("bucket", Algorithm::TokenBucket, 30, minute),
    ];
    let mut world = World::new(vec![Policy { limits, ..policy("p") }]);
    let given = |hits, window_ns| {
        let mut request = client("a", 1);
        request.descriptors[0].limit = Some(GivenLimit { hits, window_ns });
        request
    };
    assert_eq!(remaining(&world.decision(&client("a", 2))), [3, 18, 28]);
    assert_eq!(remaining(&world.decision(&given(9, minute))), [6, 17, 27], "it changes neither the day nor the bucket");
    let denied = world.decision(&given(3, minute));
    assert_eq!((denied.admitted, remaining(&denied)), (false, vec![0, 17, 27]));
    assert_eq!(remaining(&world.decision(&given(4, 1440 * minute))), [1, 0, 26], "three of four, and this one");
    assert_eq!(remaining(&world.decision(&client("a", 1))), [0, 15, 25], "the policy's own numbers apply again");
    assert!(!world.admits(&client("a", 1)));
    assert!(!world.admits(&given(9, SECOND)), "a window that no limit has changes nothing");
}
