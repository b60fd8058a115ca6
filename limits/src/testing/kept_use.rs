//! The use of a policy with `keepUseFor` outlives it.

use super::{ALGORITHMS, SECOND, World, client, limit, policy, policy_name, settings};
use crate::base::level::LATEST;
use crate::{
    Algorithm, Calendar, Limit, Outcome, Owner, Period, Policy, PolicyChange, PolicyOptions, Restore, Settings,
    StateMachine,
};

const DAY: u64 = 86_400 * SECOND;
const CUSTOMERS: u64 = 10_000;
const QUOTA: u64 = 100;

fn monthly() -> Limit {
    let calendar = Some(Calendar { period: Period::Month, time_zone: "UTC".into(), starts_on: 1 });
    Limit { calendar, ..limit("l", Algorithm::CalendarWindow, QUOTA, Period::Month.nominal_ns()) }
}

fn keeping(limit: Limit, keep_use_ns: Option<u64>) -> Policy {
    Policy { limits: vec![limit], options: PolicyOptions { keep_use_ns, ..PolicyOptions::default() }, ..policy("p") }
}

/// Customer `n` has used `used_by(n)` of the policy.
fn world(policy: &Policy, customers: u64) -> World {
    let mut world = World::with(Settings { counters_max: 4 * CUSTOMERS, ..settings() }, Vec::new());
    world.raise(LATEST);
    world.set_date("2027-03-01T00:00:00Z");
    world.put(policy.clone());
    let charge = |number: u64| world.command(&client(&number.to_string(), used_by(number).cast_signed()));
    let commands = (0..customers).map(charge).collect();
    world.send(commands);
    world
}

fn used_by(customer: u64) -> u64 {
    1 + customer % QUOTA
}

fn delete(world: &mut World) {
    world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
}

/// Until the sweep has seen every counter.
fn sweep(world: &mut World) {
    (0..8).for_each(|_| world.tick());
}

fn restart(world: &mut World) {
    let rebuilt = StateMachine::decode(&world.bytes()).unwrap();
    assert_eq!(world.machine.stale_index(&rebuilt), None);
    world.machine = rebuilt;
}

fn assert_use_is_unchanged(world: &World) {
    for customer in 0..CUSTOMERS {
        assert_eq!(world.remaining(&customer.to_string()), QUOTA - used_by(customer), "customer {customer}");
    }
}

#[test]
fn every_customer_has_the_same_use_when_the_policy_comes_back() {
    let long = ALGORITHMS.map(|algorithm| limit("l", algorithm, QUOTA, 366 * DAY));
    for limit in long.into_iter().chain([monthly()]) {
        let policy = keeping(limit, Some(DAY));
        let mut world = world(&policy, CUSTOMERS);
        world.change(PolicyChange::ReplaceAll(Owner::Api, Vec::new()));
        sweep(world.pass(DAY - 1));
        restart(&mut world);
        world.change(PolicyChange::Put(Owner::Operator, vec![policy]));
        sweep(world.pass(DAY));
        assert_use_is_unchanged(&world);
    }
}

#[test]
fn backup_between_the_deletion_and_the_return_has_the_use() {
    let policy = keeping(monthly(), Some(DAY));
    let mut world = world(&policy, CUSTOMERS);
    delete(&mut world);
    world.restore(&world.bytes(), &Restore { backup: 1, age_ns: 0, wall_clock_us: 0, pause_ns: None, voters: 1 });
    world.set_date("2027-03-02T00:00:00Z");
    sweep(&mut world);
    world.put(policy);
    assert_use_is_unchanged(&world);
}

#[test]
fn deleted_policy_limits_nobody_and_is_not_listed() {
    let mut world = world(&keeping(monthly(), Some(DAY)), 1);
    let matched_before = world.command(&client("0", 1));
    let id = world.machine.rules().find(&policy_name("p")).unwrap().0;
    delete(&mut world);
    assert_eq!(world.send(vec![matched_before]), [Outcome::Rematch]);
    assert_eq!(world.decision(&client("0", 1000)).limits.len(), 0);
    let rules = world.machine.rules();
    assert!(rules.policies().next().is_none() && rules.find(&policy_name("p")).is_none());
    assert_eq!(rules.policy_in_force(id), None);
}

#[test]
fn use_ends_with_its_time_and_frees_its_memory() {
    for (keep_use_ns, absence_ns) in [(Some(DAY), DAY), (Some(0), 0), (None, 0)] {
        let policy = keeping(monthly(), keep_use_ns);
        let mut world = world(&policy, 10);
        delete(&mut world);
        sweep(world.pass(absence_ns));
        assert_eq!((world.machine.counters(), world.machine.state.table.kept_until().len()), (0, 0));
        restart(&mut world);
        world.put(policy);
        assert_eq!(world.remaining("0"), QUOTA);
    }
}

#[test]
fn policy_that_comes_back_without_the_field_continues_and_can_then_be_reset() {
    let mut world = world(&keeping(monthly(), Some(DAY)), 1);
    for remaining in [QUOTA - 1, QUOTA] {
        delete(&mut world);
        world.put(keeping(monthly(), None));
        assert_eq!(world.remaining("0"), remaining);
    }
}

#[test]
fn kept_use_stays_in_the_share_of_its_domain() {
    let mut world = world(&keeping(monthly(), Some(DAY)), CUSTOMERS);
    world.put(policy("next"));
    let next = world.machine.rules().find(&policy_name("next")).unwrap().0;
    let before = world.machine.state.counters.weights.of(next);
    delete(&mut world);
    sweep(&mut world);
    assert_eq!((world.machine.state.counters.weights.of(next), before.domain), (before, CUSTOMERS));
}
