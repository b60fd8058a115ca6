use std::ops::Range;
use std::time::Duration;

use super::deleted::REMEMBERED_MAX;
use super::*;
use crate::base::level::{BINDINGS, CLIENT_QUOTAS, EVERYDAY, LATEST, MODEL_USAGE};
use crate::binding::{BindingCost, BindingKey, BindingOutcome, CostSource, KeySource, Measure, ModelUsage};
use crate::testing::{SECOND, World, binding, client, policy, policy_name};
use crate::{Command, Outcome, Restore, StateMachine};

const DAY: u64 = 24 * 3600 * SECOND;

fn world() -> World {
    let mut world = World::new(vec![policy("p")]);
    world.raise(LATEST);
    world
}

fn name(name: &str) -> BindingRef {
    BindingRef::Name(policy_name(name))
}

fn route(name: &str) -> BindingRef {
    BindingRef::Route(policy_name(name))
}

fn applied(revision: u64) -> BindingOutcome {
    BindingOutcome::Applied { revision }
}

fn send(world: &mut World, change: BindingChange) -> BindingOutcome {
    world.send(vec![Command::ChangeBindings(change)]).remove(0).try_into().unwrap()
}

fn put(world: &mut World, put: Vec<Binding>) -> BindingOutcome {
    send(world, BindingChange { put, ..BindingChange::none(Owner::Api) })
}

fn delete(world: &mut World, names: impl IntoIterator<Item = PolicyName>) -> BindingOutcome {
    send(world, BindingChange { delete: names.into_iter().collect(), ..BindingChange::none(Owner::Api) })
}

/// The name of the binding, `deleted` or `unknown`.
fn lookup(world: &World, wanted: &BindingRef) -> String {
    match world.machine.rules().bindings().lookup(wanted, ClusterTime(world.now)) {
        BindingLookup::Found(binding) => binding.name.name.clone(),
        BindingLookup::Deleted => "deleted".to_owned(),
        BindingLookup::Unknown => "unknown".to_owned(),
    }
}

/// Bindings in a namespace, each with so many routes.
fn many(namespace: &str, numbers: Range<u64>, routes: usize) -> Vec<Binding> {
    let one = |number| Binding {
        name: PolicyName { namespace: namespace.to_owned(), name: format!("b{number}") },
        routes: (0..routes).map(|route| format!("r{number}-{route}")).collect(),
        ..binding("", &[])
    };
    numbers.map(one).collect()
}

#[test]
fn names_and_routes_are_separate_and_belong_to_a_namespace() {
    let mut world = world();
    let elsewhere = Binding { routes: vec!["b".to_owned()], ..many("other", 0..1, 0).remove(0) };
    assert_eq!(put(&mut world, vec![binding("a", &["b", "c"]), binding("b", &["a"]), elsewhere]), applied(2));
    let found = [name("a"), name("b"), name("c"), route("a"), route("b"), route("c")].map(|it| lookup(&world, &it));
    assert_eq!(found, ["a", "b", "unknown", "b", "a", "a"]);
}

#[test]
fn only_a_difference_raises_the_revision_of_the_policies() {
    let mut world = world();
    let matched_before = world.command(&client("x", 1));
    assert_eq!(put(&mut world, vec![binding("a", &["r"])]), applied(2));
    assert_eq!(put(&mut world, vec![binding("a", &["other"]), binding("a", &["r"])]), applied(2));
    assert_eq!(delete(&mut world, [policy_name("none")]), applied(2));
    assert_eq!(lookup(&world, &name("none")), "unknown");
    world.put(policy("q"));
    assert_eq!(put(&mut world, vec![binding("a", &["r"]), binding("b", &[])]), applied(4));
    let rules = world.machine.rules();
    assert_eq!((rules.revision(), rules.bindings().iter().map(|it| it.revision).collect()), (4, vec![2, 4]));
    assert_eq!(world.send(vec![matched_before]), [Outcome::Rematch]);
    // A binding changes no policy, so it makes no request match again.
    let matched_before = world.command(&client("x", 1));
    assert_eq!(delete(&mut world, [policy_name("a"), policy_name("a")]), applied(5));
    assert!(matches!(world.send(vec![matched_before])[0], Outcome::Decided(_)));
}

#[test]
fn second_binding_for_a_route_is_refused_but_two_can_swap() {
    let mut world = world();
    put(&mut world, vec![binding("a", &["one"]), binding("b", &["two"])]);
    let before = world.machine.rules();
    for (change, refused, taken, holder) in [
        (vec![binding("0", &["free", "one"])], "0", "one", "a"),
        (vec![binding("a", &["two"])], "a", "two", "b"),
        (vec![binding("c", &["new"]), binding("d", &["new"])], "d", "new", "c"),
    ] {
        let [namespace, binding, route, holder] = ["test", refused, taken, holder].map(str::to_owned);
        let refusal = BindingRefusal::RouteTaken { namespace, binding, route, holder };
        assert_eq!(put(&mut world, change), BindingOutcome::Refused(refusal));
        assert!(Arc::ptr_eq(&before, &world.machine.rules()));
    }
    assert_eq!(put(&mut world, vec![binding("a", &["two"]), binding("b", &["one"])]), applied(3));
    assert_eq!([route("one"), route("two")].map(|it| lookup(&world, &it)), ["b", "a"]);
}

#[test]
fn only_the_owner_changes_deletes_or_prunes_a_binding() {
    let mut world = world();
    let of_operator = BindingChange { put: vec![binding("a", &[])], ..BindingChange::none(Owner::Operator) };
    send(&mut world, of_operator);
    let refused = BindingOutcome::Refused(BindingRefusal::OwnedBy(policy_name("a"), Owner::Operator));
    assert_eq!(put(&mut world, vec![binding("a", &[]), binding("b", &[])]), refused);
    assert_eq!(delete(&mut world, [policy_name("a")]), refused);
    assert_eq!(put(&mut world, vec![binding("b", &[]), binding("c", &[])]), applied(3));
    let rules = world.machine.rules();
    let wanted = vec![binding("b", &[]), binding("d", &[])];
    for (prune, delete) in [(true, vec![policy_name("c")]), (false, Vec::new())] {
        let expected = BindingChange { owner: Owner::Api, put: vec![binding("d", &[])], delete };
        assert_eq!(rules.bindings().differences(Owner::Api, wanted.clone(), prune), expected);
    }
}

#[test]
fn deleted_binding_and_route_that_left_are_remembered_for_a_day() {
    let mut world = world();
    put(&mut world, vec![binding("a", &["left", "stayed"])]);
    let all = |world: &World| [name("a"), route("left"), route("stayed")].map(|it| lookup(world, &it));
    put(&mut world, vec![binding("a", &["stayed"])]);
    assert_eq!(all(&world), ["a", "deleted", "a"]);
    delete(world.pass(DAY - 1), [policy_name("a")]);
    assert_eq!(all(&world), ["deleted"; 3]);
    assert_eq!(all(world.pass(1)), ["deleted", "unknown", "deleted"]);
    put(&mut world, vec![binding("b", &["stayed"])]);
    assert_eq!(all(&world), ["deleted", "unknown", "b"]);
    assert_eq!(world.machine.rules().bindings().deleted.to_stored().len(), 1);
    assert_eq!(all(world.pass(DAY - 1)), ["unknown", "unknown", "b"]);
}

#[test]
fn namespace_gets_half_of_what_others_leave_and_can_still_change() {
    let mut world = world();
    let maxima = |outcome| match outcome {
        BindingOutcome::Refused(BindingRefusal::NamespaceFull { count_max, bytes_max, .. }) => (count_max, bytes_max),
        other => panic!("{other:?}"),
    };
    assert_eq!(maxima(put(&mut world, many("a", 0..4097, 0))), (4096, 4 << 20));
    assert_eq!(put(&mut world, many("a", 0..4096, 0)), applied(2));
    assert_eq!(maxima(put(&mut world, many("b", 0..2049, 0))).0, 2048);
    assert_eq!(put(&mut world, many("b", 0..2048, 0)), applied(3));
    assert_eq!(put(&mut world, many("a", 0..1, 1)), applied(4));
    assert_eq!(maxima(put(&mut world, many("a", 5000..5001, 0))).0, 3072);

    let used: usize = world.machine.rules().bindings().iter().map(|it| it.binding.encoded_bytes()).sum();
    let keys = vec![BindingKey { key: "k".to_owned(), source: KeySource::Constant("v".repeat(1 << 20)) }];
    let large = |count| many("c", 0..count, 0).into_iter().map(|it| Binding { keys: keys.clone(), ..it }).collect();
    assert_eq!(maxima(put(&mut world, large(4))), (1024, ((8 << 20) - used as u64) / 2));
    assert_eq!(put(&mut world, large(3)), applied(5));
}

#[test]
fn namespace_that_deletes_much_pushes_out_only_its_own_oldest() {
    let mut world = world();
    for bindings in [many("small", 0..1, 1), many("large", 0..1000, 16), many("large", 1000..2000, 16)] {
        put(world.pass(SECOND), bindings.clone());
        delete(&mut world, bindings.into_iter().map(|it| it.name));
    }
    let deleted = world.machine.rules().bindings().deleted.to_stored();
    let count = |second: u64| deleted.iter().filter(|(_, until)| until.0 == second * SECOND + DAY).count();
    assert_eq!([2, 3, 4].map(count), [2, REMEMBERED_MAX - 17_002, 17_000]);
}

#[test]
fn snapshot_and_restore_keep_bindings_and_what_was_deleted() {
    let mut world = world();
    put(&mut world, vec![binding("a", &["one", "two"]), binding("b", &["three"])]);
    delete(&mut world, [policy_name("b")]);
    let before = world.machine.rules();
    let bytes = world.bytes();
    let decoded = StateMachine::decode(&bytes).unwrap();
    assert_eq!((decoded.rules().bindings(), decoded.freeze().encode()), (before.bindings(), bytes));
    let restore = Restore { backup: 1, age_ns: 0, wall_clock_us: 1, pause_ns: None, voters: 1 };
    assert_eq!(decoded.restore(&restore).unwrap().rules().bindings(), before.bindings());
}

#[test]
fn state_hash_covers_bindings_and_what_was_deleted() {
    let hash = |timeout, deleted: &str| {
        let mut world = world();
        put(&mut world, vec![Binding { timeout: Duration::from_secs(timeout), ..binding("a", &[deleted]) }]);
        put(&mut world, vec![Binding { timeout: Duration::from_secs(timeout), ..binding("a", &[]) }]);
        world.machine.state_hash()
    };
    assert_eq!(hash(1, "r"), hash(1, "r"));
    assert!(hash(1, "r") != hash(2, "r") && hash(1, "r") != hash(1, "s"));
}

#[test]
fn older_cluster_takes_no_binding() {
    let mut world = World::new(Vec::new());
    world.raise(CLIENT_QUOTAS);
    assert_eq!(put(&mut world, vec![binding("a", &[])]), BindingOutcome::Refused(BindingRefusal::NotYet));
    assert_eq!((world.machine.revision(), lookup(&world, &name("a")).as_str()), (0, "unknown"));
}

#[test]
fn new_sources_wait_for_their_level() {
    let usage = ModelUsage { measure: Measure::Total, at_least: 1, asks_for_usage: true, allows_unmetered: false };
    let with_cost =
        |source| Binding { costs: vec![BindingCost { unit: "a".to_owned(), reserve: 1, source }], ..binding("b", &[]) };
    let keys = vec![BindingKey { key: "key".to_owned(), source: KeySource::HeaderDigest("x-api-key".to_owned()) }];
    let with_digest = Binding { keys, ..binding("b", &[]) };
    for new in [with_cost(CostSource::ModelUsage(usage)), with_cost(CostSource::Constant), with_digest] {
        let mut world = World::new(vec![policy("p")]);
        world.raise(BINDINGS);
        assert_eq!(put(&mut world, vec![new.clone()]), BindingOutcome::Refused(BindingRefusal::NotYet));
        world.raise(MODEL_USAGE);
        assert!(matches!(put(&mut world, vec![new]), BindingOutcome::Applied { .. }));
    }
}

#[test]
fn digest_of_several_headers_waits_for_its_level_even_next_to_a_pointer() {
    let names = vec!["authorization".to_owned(), "x-api-key".to_owned()];
    let keys = vec![
        BindingKey { key: "key".to_owned(), source: KeySource::AnyHeaderDigest(names) },
        BindingKey { key: "org".to_owned(), source: KeySource::Claim("/a/b".to_owned()) },
    ];
    let new = Binding { keys, ..binding("b", &[]) };
    assert_eq!(new.feature_level(), EVERYDAY);
    let mut world = World::new(vec![policy("p")]);
    world.raise(MODEL_USAGE);
    assert_eq!(put(&mut world, vec![new.clone()]), BindingOutcome::Refused(BindingRefusal::NotYet));
    world.raise(EVERYDAY);
    assert!(matches!(put(&mut world, vec![new]), BindingOutcome::Applied { .. }));
}

#[test]
fn pointer_into_claims_needs_its_level_but_an_older_log_with_one_still_applies() {
    let keys = vec![BindingKey { key: "key".to_owned(), source: KeySource::Claim("/a/b".to_owned()) }];
    let with_pointer = Binding { keys, ..binding("b", &[]) };
    assert_eq!([binding("b", &[]).feature_level(), with_pointer.feature_level()], [BINDINGS, MODEL_USAGE]);
    let mut world = World::new(vec![policy("p")]);
    world.raise(BINDINGS);
    assert!(matches!(put(&mut world, vec![with_pointer]), BindingOutcome::Applied { .. }));
}
