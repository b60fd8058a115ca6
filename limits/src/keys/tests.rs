//! What the reference model does not cover: memory, shares, and the largest numbers.

use crate::base::level::{ISOLATION, KEYSPACES, RESERVATIONS};
use crate::tables::keyspaces::KEYSPACES_MAX;
use crate::testing::{SECOND, World, client, policy, settings};
use crate::{Command, CounterId, ExpiryCondition, KeyOperation, KeyReply, Outcome, Settings, StateMachine, Throttled};

const DAY: u64 = 86_400 * SECOND;

fn world_with(counters_max: u64) -> World {
    let mut world = World::with(Settings { counters_max, ..settings() }, vec![policy("p")]);
    world.raise(KEYSPACES);
    world
}

/// `domain` may end with a database, as in `redis/1`.
fn apply(world: &mut World, domain: &str, name: &str, operation: impl Fn(CounterId) -> KeyOperation) -> KeyReply {
    let (domain, database) = domain.split_once('/').unwrap_or((domain, "0"));
    let keyspace = world.machine.rules().keyspace(domain).in_database(database.parse().unwrap());
    let command = keyspace.command(operation(keyspace.key(name.as_bytes())));
    world.send(vec![Command::Key(command)]).remove(0).try_into().unwrap()
}

fn increment(key: CounterId) -> KeyOperation {
    KeyOperation::Add { key, by: 1 }
}

fn expire(ttl_ms: i64) -> impl Fn(CounterId) -> KeyOperation {
    move |key| KeyOperation::Expire { key, ttl_ms, only: ExpiryCondition::default() }
}

/// The number of keys that a domain gets until its share is full.
fn fill(world: &mut World, domain: &str) -> usize {
    (0..5000).take_while(|name| apply(world, domain, &name.to_string(), increment) != KeyReply::Full).count()
}

fn sweep(world: &mut World) {
    (0..3).for_each(|_| world.tick());
}

#[test]
fn full_share_refuses_new_keys_but_no_old_key_policy_or_other_domain() {
    let mut world = world_with(1024);
    assert_eq!((fill(&mut world, "redis"), world.machine.fullest_share_ppm()), (512, 1_000_000));
    assert_eq!(apply(&mut world, "redis", "0", increment), KeyReply::Value(2));
    let set = |key| KeyOperation::Set { key, value: 1, only_new: false, ttl_ms: None };
    let throttle = |key| KeyOperation::Throttle { key, limit: 1, interval_ns: SECOND, quantity: 1 };
    assert_eq!(apply(&mut world, "redis", "new", set), KeyReply::Full);
    assert_eq!(apply(&mut world, "redis", "new", throttle), KeyReply::Full);
    assert_eq!(apply(&mut world, "redis", "new", KeyOperation::Get), KeyReply::Missing);
    assert_eq!(fill(&mut world, "other"), 256);
    assert!(world.admits(&client("a", 1)));
    assert_eq!((world.machine.keys(), world.machine.counters()), (768, 769));
}

#[test]
fn keys_and_policies_of_one_domain_leave_counters_for_other_domains() {
    let clients = |domain| {
        let mut world = world_with(1024);
        fill(&mut world, domain);
        assert_eq!(world.machine.stale_index(&StateMachine::decode(&world.bytes()).unwrap()), None);
        let first = (0..5000).take_while(|id| matches!(world.decide(&client(&id.to_string(), 1)), Outcome::Decided(_)));
        assert_eq!(first.count(), 256);
        let second = crate::Policy { count_by: vec!["other".to_owned()], ..policy("q") };
        world.put(second);
        let request = |id: usize| crate::testing::request(1, &[&[("other", &id.to_string())]]);
        (0..5000).take_while(|id| matches!(world.decide(&request(*id)), Outcome::Decided(_))).count()
    };
    assert_eq!((clients("default"), clients("default/7"), clients("redis")), (96, 96, 128));
}

#[test]
fn databases_of_a_domain_have_one_share_together() {
    for domain in ["redis", "default"] {
        let mut world = world_with(1024);
        world.raise(ISOLATION);
        let databases: Vec<_> = (0..16).map(|database| format!("{domain}/{database}")).collect();
        for database in &databases {
            assert_eq!(apply(&mut world, database, "0", increment), KeyReply::Value(1));
        }
        let filled: Vec<_> = databases.iter().map(|database| fill(&mut world, database)).collect();
        assert_eq!((filled[0], filled.iter().sum::<usize>(), world.machine.fullest_share_ppm()), (497, 512, 1_000_000));
        assert_eq!(world.machine.stale_index(&StateMachine::decode(&world.bytes()).unwrap()), None);
        apply(&mut world, &databases[0], "", |_| KeyOperation::Flush);
        sweep(&mut world);
        assert_eq!((world.machine.keys(), fill(&mut world, &databases[9])), (15, 498));
    }
}

#[test]
fn key_with_a_date_follows_the_date_and_one_with_a_duration_does_not() {
    let mut world = world_with(1024);
    let date_ms = 1_800_000_000_000;
    let until = |key| KeyOperation::SetUntil { key, value: 1, only_new: false, date_ms };
    world.set_date("2027-01-15T07:00:00Z");
    assert_eq!(apply(&mut world, "a", "dated", until), KeyReply::NotYet);
    world.raise(ISOLATION);
    apply(&mut world, "a", "timed", increment);
    apply(&mut world, "a", "timed", expire(3_600_000));
    // The date is unconfirmed after each election.
    world.machine.begin_term();
    assert_eq!(apply(&mut world, "a", "dated", until), KeyReply::Done(true));
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    world.set_date("2027-01-15T07:59:59Z");
    assert_eq!(apply(&mut world, "a", "dated", KeyOperation::Ttl), KeyReply::Value(1000));
    assert_eq!(apply(&mut world, "a", "dated", KeyOperation::ExpireTime), KeyReply::Value(date_ms));
    sweep(world.pass(SECOND - 1));
    assert_eq!(world.machine.keys(), 2);
    sweep(world.pass(1));
    assert_eq!(world.machine.keys(), 1);
    assert_eq!(apply(&mut world, "a", "timed", KeyOperation::Ttl), KeyReply::Value(3_599_000));
}

#[test]
fn expired_and_flushed_keys_leave_memory_and_others_stay() {
    let mut world = world_with(1024);
    for (domain, name) in [("a", "brief"), ("a", "kept"), ("b", "flushed")] {
        apply(&mut world, domain, name, increment);
    }
    apply(&mut world, "a", "brief", expire(1000));
    apply(&mut world, "b", "", |_| KeyOperation::Flush);
    sweep(world.pass(SECOND - 1));
    assert_eq!(world.machine.counters(), 2);
    sweep(world.pass(1));
    assert_eq!((world.machine.counters(), world.machine.keys()), (1, 1));
    sweep(world.pass(366 * DAY - SECOND - 1));
    assert_eq!(apply(&mut world, "a", "kept", KeyOperation::Get), KeyReply::Value(1));
    sweep(world.pass(1));
    assert_eq!(world.machine.counters(), 0);
}

#[test]
fn number_of_domains_is_bounded_and_an_empty_one_makes_room() {
    let mut world = world_with(100_000);
    let fits = |world: &mut World, domain: usize| apply(world, &domain.to_string(), "k", increment) != KeyReply::Full;
    assert_eq!((0..5000).take_while(|domain| fits(&mut world, *domain)).count(), KEYSPACES_MAX);
    apply(&mut world, "7", "k", KeyOperation::Delete);
    assert!(fits(&mut world, 5000) && !fits(&mut world, 5001));
}

#[test]
fn largest_numbers_neither_wrap_nor_admit_too_much() {
    let mut world = world_with(1024);
    apply(&mut world, "a", "k", increment);
    apply(&mut world, "a", "k", expire(i64::MAX));
    assert_eq!(apply(&mut world, "a", "k", KeyOperation::Ttl), KeyReply::Value(i64::MAX));
    for quantity in [i64::MAX, 1] {
        let throttle = |key| KeyOperation::Throttle { key, limit: u64::MAX, interval_ns: u64::MAX, quantity };
        let reply = apply(&mut world, "a", "t", throttle);
        assert!(matches!(reply, KeyReply::Throttled(Throttled { is_limited: true, retry_ns: None, .. })), "{reply:?}");
    }
}

#[test]
fn keys_need_their_feature_level() {
    let mut world = World::new(Vec::new());
    world.raise(RESERVATIONS);
    assert_eq!((apply(&mut world, "a", "k", increment), world.machine.counters()), (KeyReply::NotYet, 0));
}
