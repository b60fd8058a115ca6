use crate::base::level::{CLIENT_QUOTAS, LATEST, RESERVATIONS};
use crate::base::step_count;
use crate::log::overrides::{ALIKE_MAX, SHAPES_MAX};
use crate::testing::{SECOND, World, client, limit, policy, policy_name, quota_override, request};
use crate::{
    Algorithm, Attempt, Command, Date, KeyMatch, Outcome, Override, OverrideChange, OverrideFilter, OverrideOutcome,
    OverrideRefusal, Owner, Policy, PolicyName, QuotaOverride, ReservationCommand, ReservationId, ReservationOutcome,
    Reserve, Resolved, StateMachine, ValueMatch,
};

fn world(algorithm: Algorithm) -> World {
    let limits = vec![limit("minute", algorithm, 10, 60 * SECOND)];
    let mut world = World::new(vec![Policy { limits, ..policy("p") }]);
    world.raise(LATEST);
    world
}

fn refusal(world: &mut World, put: Vec<QuotaOverride>) -> OverrideRefusal {
    let before = world.machine.rules().overrides().clone();
    let outcome = world.change_overrides(OverrideChange { owner: Owner::Direct, put, delete: Vec::new() });
    assert!(*world.machine.rules().overrides() == before, "a refused change has changed the table");
    let OverrideOutcome::Refused(refusal) = outcome else { panic!("{outcome:?}") };
    refusal
}

fn delete(world: &mut World, name: &str) {
    world.change_overrides(OverrideChange { owner: Owner::Direct, put: Vec::new(), delete: vec![policy_name(name)] });
}

fn reserve(world: &mut World, id: &str, hits: i64) {
    let Command::Decide { revision, charges } = world.command(&client(id, hits)) else { unreachable!() };
    let reserve = Some(Reserve { reservation: ReservationId(1), ttl_ns: 60 * SECOND, slots: 1, wait_ns: 0 });
    let attempt = Attempt { revision, charges, partial: false, key: None, reserve, owner: None };
    world.send(vec![ReservationCommand::Attempt(Box::new(attempt)).into()]);
}

/// Returns the hits that were given back.
fn settle(world: &mut World, hits: u64) -> u64 {
    let outcome = world.send(vec![ReservationCommand::Settle { reservation: ReservationId(1), hits }.into()]);
    let [Outcome::Reservation(ReservationOutcome::Settled(settled))] = outcome[..] else { panic!("{outcome:?}") };
    settled.refunded
}

#[test]
fn client_keeps_what_it_has_used_when_its_limit_is_raised_and_lowered() {
    for algorithm in [Algorithm::FixedWindow, Algorithm::SlidingWindow, Algorithm::TokenBucket] {
        let mut world = world(algorithm);
        assert!(world.admits(&client("a", 7)));
        world.put_overrides(vec![quota_override("a", "p", 100)]);
        assert_eq!((world.remaining("a"), world.remaining("b")), (93, 10));
        world.put_overrides(vec![quota_override("a", "p", 8)]);
        assert_eq!(world.remaining("a"), 1);
        delete(&mut world, "a");
        assert_eq!(world.remaining("a"), 3);
    }
}

#[test]
fn write_outdates_only_matches_of_its_own_policy_and_those_only_once() {
    let mut world = world(Algorithm::FixedWindow);
    world.put(Policy { count_by: vec!["user".to_owned()], ..policy("q") });
    let mut own = world.command(&client("b", 1));
    let other = world.command(&request(1, &[&[("user", "a")]]));
    world.put_overrides(vec![quota_override("a", "p", 100)]);
    let outcomes = world.send(vec![own.clone(), other]);
    assert!(matches!(outcomes[..], [Outcome::OverridesChanged { revision: 1 }, Outcome::Decided(_)]), "{outcomes:?}");
    let Command::Decide { charges, .. } = &mut own else { unreachable!() };
    charges[0].resolved.overrides_revision = Resolved::RECENT_ENOUGH;
    assert!(matches!(world.send(vec![own])[..], [Outcome::Decided(_)]));
}

#[test]
fn override_has_an_effect_once_its_policy_and_limit_exist() {
    let mut world = world(Algorithm::FixedWindow);
    let mut early = quota_override("a", "q", 1);
    "day".clone_into(&mut early.limits[0].name);
    world.put_overrides(vec![early]);
    world.put(policy("q"));
    assert!(world.admits(&client("a", 2)));
    world.put(Policy { limits: vec![limit("day", Algorithm::FixedWindow, 10, SECOND)], ..policy("q") });
    assert!(!world.admits(&client("a", 2)));
}

#[test]
fn many_overrides_expire_at_one_entry_and_for_good() {
    let mut world = world(Algorithm::FixedWindow);
    world.set_date("2027-01-31T00:00:00Z");
    let expires_at = Date::parse("2027-01-31T00:00:05Z");
    world.put_overrides(
        (0..500).map(|it| QuotaOverride { expires_at, ..quota_override(&it.to_string(), "p", 99) }).collect(),
    );
    assert_eq!(world.machine.next_expiry().map(|at| at.0), Some(world.now + 5 * SECOND));
    world.pass(5 * SECOND - 1).tick();
    assert_eq!(world.remaining("499"), 99);
    world.pass(1).tick();
    let expired = |world: &World| world.machine.rules().overrides().digests(Owner::Direct).next().unwrap().1.expired;
    assert_eq!((world.remaining("499"), expired(&world)), (10, 128));
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    world.set_date("2027-01-30T00:00:00Z");
    world.tick();
    assert_eq!((world.remaining("499"), expired(&world), world.machine.next_expiry()), (10, 500, None));
}

#[test]
fn slow_bucket_of_an_override_is_not_swept_early() {
    let mut world = world(Algorithm::TokenBucket);
    let mut slow = quota_override("a", "p", 1);
    slow.limits[0].burst = Some(100);
    world.put_overrides(vec![slow]);
    assert!(world.admits(&client("a", 100)));
    world.pass(50 * 60 * SECOND).tick();
    assert_eq!(world.remaining("a"), 50);
}

#[test]
fn fast_override_for_some_requests_does_not_refill_the_others() {
    let mut world = world(Algorithm::TokenBucket);
    let matches = vec![KeyMatch { key: "path".to_owned(), value: ValueMatch::Any }];
    world.put_overrides(vec![QuotaOverride { matches, ..quota_override("cheap", "p", 60_000) }]);
    assert!(world.admits(&client("a", 10)));
    assert!(world.pass(SECOND).admits(&request(1, &[&[("client_id", "a"), ("path", "/")]])));
    assert!(!world.admits(&client("a", 1)));
}

#[test]
fn no_write_of_an_override_costs_a_refund() {
    for (changed, limit_name) in [("a", "minute"), ("b", "minute"), ("b", "month")] {
        let mut world = world(Algorithm::TokenBucket);
        let limits = [("minute", Algorithm::TokenBucket), ("month", Algorithm::Concurrency)];
        world.put(Policy { limits: limits.map(|(name, it)| limit(name, it, 10, 60 * SECOND)).to_vec(), ..policy("p") });
        let with = |name: &str, hits| {
            let mut object = quota_override(name, "p", hits);
            limit_name.clone_into(&mut object.limits[0].name);
            vec![object]
        };
        world.put_overrides(with("a", 20));
        reserve(world.pass(1), "a", 5);
        world.pass(1).put_overrides(with(changed, 30));
        if limit_name == "month" {
            assert!(world.pass(1).admits(&client("a", 1)));
        }
        assert_eq!(settle(&mut world, 0), 5, "{changed} {limit_name}");
    }
}

#[test]
fn excess_is_charged_after_the_override_of_a_reservation_is_deleted() {
    let mut world = world(Algorithm::TokenBucket);
    world.put_overrides(vec![quota_override("a", "p", 100)]);
    reserve(&mut world, "a", 2);
    delete(&mut world, "a");
    settle(&mut world, 9);
    assert_eq!(world.remaining("a"), 1);
}

#[test]
fn namespace_takes_half_of_what_the_others_leave_free() {
    let mut world = world(Algorithm::FixedWindow);
    let large = |namespace: &str, number: usize| {
        let name = PolicyName { namespace: namespace.to_owned(), name: number.to_string() };
        let padding = ValueMatch::Not(Box::new(ValueMatch::Exact("x".repeat((1 << 20) - 2000))));
        let mut object = QuotaOverride { name, ..quota_override(&number.to_string(), "p", 1) };
        object.matches.push(KeyMatch { key: "k".to_owned(), value: padding });
        object
    };
    for (namespace, fit) in [("one", 48), ("two", 24)] {
        world.put_overrides((0..fit).map(|number| large(namespace, number)).collect());
        assert!(matches!(refusal(&mut world, vec![large(namespace, fit)]), OverrideRefusal::NamespaceFull { .. }));
    }
    // The first is beyond its share now, and may still change what it has.
    world.put_overrides(vec![QuotaOverride { limits: Vec::new(), ..large("one", 0) }]);
}

#[test]
fn overrides_that_no_index_tells_apart_are_bounded() {
    let mut world = world(Algorithm::FixedWindow);
    let alike = |it: usize| QuotaOverride { name: policy_name(&format!("a{it}")), ..quota_override("a", "p", 1) };
    world.put_overrides((0..ALIKE_MAX).map(alike).collect());
    assert_eq!(refusal(&mut world, vec![alike(999)]), OverrideRefusal::TooManyAlike(policy_name("a999")));
    let shaped = |it: usize| {
        let matches = vec![KeyMatch { key: it.to_string(), value: ValueMatch::Any }];
        QuotaOverride { matches, ..quota_override(&it.to_string(), "q", 1) }
    };
    world.put_overrides((0..SHAPES_MAX).map(shaped).collect());
    assert_eq!(refusal(&mut world, vec![shaped(999)]), OverrideRefusal::TooManyShapes(policy_name("999")));
}

#[test]
fn overrides_with_long_lists_are_told_apart_by_one_of_them() {
    let list = |key: &str, own: usize, count: usize| KeyMatch {
        key: key.to_owned(),
        value: ValueMatch::In((0..count).map(|it| format!("{own}-{it}")).collect()),
    };
    let listed = |it: usize| QuotaOverride {
        matches: vec![list("client_id", it, 20), list("path", 0, 15)],
        ..quota_override(&it.to_string(), "p", 99)
    };
    let mut world = world(Algorithm::FixedWindow);
    world.put_overrides((0..=ALIKE_MAX).map(listed).collect());
    let admits = |world: &mut World, path| world.admits(&request(11, &[&[("client_id", "256-19"), ("path", path)]]));
    assert!(admits(&mut world, "0-14") && !admits(&mut world, "0-15"));
}

#[test]
fn older_cluster_and_other_owner_are_refused() {
    let mut older = World::new(Vec::new());
    older.raise(RESERVATIONS);
    assert_eq!(refusal(&mut older, vec![quota_override("a", "p", 1)]), OverrideRefusal::NotYet);
    let mut world = world(Algorithm::FixedWindow);
    let put = vec![quota_override("b", "p", 1)];
    world.change_overrides(OverrideChange { owner: Owner::Files, put, delete: Vec::new() });
    let both = vec![quota_override("a", "p", 1), quota_override("b", "p", 2)];
    assert_eq!(refusal(&mut world, both), OverrideRefusal::OwnedBy(policy_name("b"), Owner::Files));
}

#[test]
fn list_is_sorted_and_filtered_and_digests_follow_the_definitions() {
    let mut world = world(Algorithm::FixedWindow);
    let all = [("b", "p"), ("aa", "p"), ("c", "q"), ("d", "p")].map(|(name, policy)| quota_override(name, policy, 1));
    world.put_overrides(all.to_vec());
    let rules = world.machine.rules();
    let after = policy_name("aa");
    let names = |filter| rules.overrides().list(&filter).map(|it| it.definition.name.name).collect::<Vec<_>>();
    assert_eq!(names(OverrideFilter::default()), ["aa", "b", "c", "d"]);
    assert_eq!(names(OverrideFilter { policy: Some("p"), after: Some(&after), ..Default::default() }), ["b", "d"]);
    assert_eq!(names(OverrideFilter { namespace: Some("tes"), ..Default::default() }), [""; 0]);
    let sum = all.iter().map(QuotaOverride::digest).fold(0, u64::wrapping_add);
    assert_eq!(rules.overrides().digests(Owner::Direct).map(|(_, it)| it.sum).collect::<Vec<_>>(), [sum]);
    // Operators and nodes of different releases compare it.
    assert_eq!(all[0].digest(), 12_322_491_997_698_675_631);
}

/// Conditions of a customer: a list of its own and two that all share. `order` shuffles the conditions and their values.
fn lists(customer: usize, (own, shared): (usize, usize), order: usize) -> Vec<KeyMatch> {
    let list = |key: &str, prefix: String, count: usize| {
        let mut values: Vec<_> = (0..count).map(|it| format!("{prefix}{it}")).collect();
        values.rotate_left(order * customer % count);
        KeyMatch { key: key.to_owned(), value: ValueMatch::In(values) }
    };
    let mut all =
        vec![list("region", "r".into(), shared), list("plan", "p".into(), 2), list("k", format!("x{customer}-"), own)];
    all.rotate_left(order % 3);
    if order % 6 >= 3 {
        all.reverse();
    }
    all
}

fn customers(count: usize, lengths: (usize, usize), order: usize) -> Vec<QuotaOverride> {
    let customer =
        |it: usize| QuotaOverride { matches: lists(it, lengths, order), ..quota_override(&it.to_string(), "p", 99) };
    (0..count).map(customer).collect()
}

/// The steps of matching a client without an override. Checks that a client with one gets it.
fn steps(world: &World) -> u64 {
    let rules = world.machine.rules();
    let is_overridden = |k| {
        let matched =
            rules.match_request(&request(1, &[&[("client_id", "a"), ("region", "r1"), ("plan", "p1"), ("k", k)]]));
        rules.override_of(&matched.charges[0]).is_some()
    };
    assert!(is_overridden("x7-1"));
    step_count::take();
    assert!(!is_overridden("none"));
    step_count::take()
}

#[test]
fn list_that_tells_overrides_apart_is_indexed_in_any_order_and_at_any_length() {
    for lengths in [(130, 2), (3, 100)] {
        let measure = |order| {
            let mut world = world(Algorithm::FixedWindow);
            world.put_overrides(customers(40, lengths, order));
            (steps(&world), world.machine.rules().overrides().bytes())
        };
        let all: Vec<_> = (0..6).map(measure).collect();
        assert!(all.iter().all(|it| *it == all[0] && it.0 <= 6), "{lengths:?}: {all:?}");
    }
}

#[test]
fn inline_overrides_and_policies_are_indexed_by_the_list_that_tells_them_apart() {
    for order in 0..6 {
        let limits = policy("p").limits;
        let overrides =
            (0..40).map(|it| Override { matches: lists(it, (3, 100), order), limits: limits.clone(), priority: 0 });
        let others = (0..40).map(|it| Policy { matches: lists(it, (3, 100), order), ..policy(&format!("q{it}")) });
        let first = Policy { overrides: overrides.collect(), ..policy("p") };
        let mut world = World::new(vec![first]);
        others.for_each(|it| world.put(it));
        assert!(steps(&world) <= 2, "order {order}");
    }
}

#[test]
fn raising_the_level_moves_overrides_and_snapshots_keep_them_there() {
    let mut world =
        World::new(vec![Policy { limits: vec![limit("minute", Algorithm::FixedWindow, 10, SECOND)], ..policy("p") }]);
    world.raise(CLIENT_QUOTAS);
    world.put_overrides(customers(40, (130, 2), 0));
    assert!(steps(&world) > 40);
    world.raise(LATEST);
    assert!(steps(&world) <= 6);
    let restarted = StateMachine::decode(&world.bytes()).unwrap();
    assert!(restarted.rules().overrides() == world.machine.rules().overrides());
    (0..40).for_each(|it| delete(&mut world, &it.to_string()));
    assert_eq!(world.machine.rules().overrides().bytes(), 0);
}

#[test]
fn override_that_would_exceed_a_bound_stays_where_it_is_when_the_level_is_raised() {
    let mut world =
        World::new(vec![Policy { limits: vec![limit("minute", Algorithm::FixedWindow, 10, SECOND)], ..policy("p") }]);
    world.raise(CLIENT_QUOTAS);
    let shaped = |it: usize| {
        let matches = vec![KeyMatch { key: it.to_string(), value: ValueMatch::Any }];
        QuotaOverride { matches, ..quota_override(&format!("s{it}"), "p", 1) }
    };
    world.put_overrides((1..SHAPES_MAX).map(shaped).chain(customers(10, (130, 2), 0)).collect());
    world.raise(LATEST);
    steps(&world);
    let restarted = StateMachine::decode(&world.bytes()).unwrap();
    assert!(restarted.rules().overrides() == world.machine.rules().overrides());
}
