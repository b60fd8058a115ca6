//! Compares the matcher with a scan of all policies, and tests the identity of counters.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::log::command::CounterId;
use crate::log::command::PolicyChange;
use crate::policy::{Algorithm, PolicyOptions, ValueMatch};
use crate::testing::{SECOND, World, client, descriptor, limit, policy, policy_name, quota_override, request};

/// The result of `match_request`, found by checking every policy.
fn scan(rules: &Rules, request: &Request) -> Vec<(PolicyId, Overridden, i64, usize)> {
    let matched = |fallback: bool| {
        let mut found = vec![];
        for descriptor in request.descriptors.iter().filter(|it| !it.entries.is_empty()) {
            for (id, _, _, policy) in rules.policies() {
                let takes_part = policy.domain == request.domain
                    && policy.enforcement != Enforcement::Disabled
                    && policy.options.fallback == fallback;
                let keys = policy.count_by.iter().all(|key| value(descriptor, key).is_some());
                if takes_part && keys && all_hold(&policy.matches, descriptor) {
                    let hits = descriptor.hits.unwrap_or(request.hits);
                    let (overridden, is_exempt) = most_specific(rules, policy, descriptor);
                    found.push((id, overridden, hits, if is_exempt { 0 } else { policy.limits.len() }));
                }
            }
        }
        found
    };
    let regular = matched(false);
    if regular.is_empty() { matched(true) } else { regular }
}

fn value<'a>(descriptor: &'a Descriptor, key: &str) -> Option<&'a str> {
    descriptor.entries.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
}

fn all_hold(conditions: &[KeyMatch], descriptor: &Descriptor) -> bool {
    conditions.iter().all(|condition| holds(&condition.value, value(descriptor, &condition.key)))
}

fn holds(condition: &ValueMatch, value: Option<&str>) -> bool {
    match (condition, value) {
        (ValueMatch::Not(other), _) => !holds(other, value),
        (_, None) => false,
        (ValueMatch::Any, _) => true,
        (ValueMatch::Exact(text), Some(value)) => text == value,
        (ValueMatch::In(texts), Some(value)) => texts.iter().any(|text| text == value),
        (ValueMatch::Prefix(text), Some(value)) => value.starts_with(text),
        (ValueMatch::Suffix(text), Some(value)) => value.ends_with(text),
        (ValueMatch::Cidr(networks), Some(value)) => bits(networks, value).is_some(),
        (ValueMatch::Template(_), _) => unreachable!("testing/paths.rs has the templates"),
    }
}

/// The bits of the smallest of these networks that contains a value.
fn bits(networks: &[crate::Network], value: &str) -> Option<usize> {
    let listed = NETWORKS.iter().filter(|(text, _)| networks.contains(&text.parse().unwrap()));
    let containing = listed.filter(|(_, addresses)| addresses.contains(&value));
    // An IPv4 network determines the prefix of NAT64 too.
    let before = |network: &str| if value == NAT64 && network.contains('.') { 96 } else { 0 };
    containing.map(|(text, _)| before(text) + text.split_once('/').unwrap().1.parse::<usize>().unwrap()).max()
}

/// The override that applies, and whether it is an exemption.
fn most_specific(rules: &Rules, policy: &Policy, descriptor: &Descriptor) -> (Overridden, bool) {
    let inline =
        (0..).zip(&policy.overrides).map(|(at, it)| (it.matches.clone(), Overridden::Inline(at), it.is_exempt()));
    let mut objects: Vec<_> = rules.overrides().in_force().filter(|(_, it)| it.policy_name() == policy.name).collect();
    objects.retain(|(_, it)| it.limits.iter().all(|values| values.name == "minute"));
    objects.sort_by_key(|(_, it)| it.name.clone());
    let objects = objects.into_iter().map(|(id, it)| (it.matches, Overridden::Object(id), it.limits.is_empty()));
    let mut holding: Vec<_> = inline.chain(objects).filter(|(matches, ..)| all_hold(matches, descriptor)).collect();
    let rank = |condition: &KeyMatch| match &condition.value {
        ValueMatch::Exact(_) | ValueMatch::In(_) => 1_000_001,
        ValueMatch::Prefix(text) | ValueMatch::Suffix(text) => text.len() * 10_000 + 1,
        ValueMatch::Cidr(networks) => bits(networks, value(descriptor, &condition.key).unwrap()).unwrap() * 10 + 1,
        ValueMatch::Any => 1,
        ValueMatch::Not(_) | ValueMatch::Template(_) => 0,
    };
    // The sort is stable, so the first among equals stays first.
    holding.sort_by_key(|(matches, ..)| std::cmp::Reverse(matches.iter().map(rank).sum::<usize>()));
    holding.first().map_or_default(|(_, overridden, is_exempt)| (*overridden, *is_exempt))
}

/// Networks, and the `VALUES` in each.
const NETWORKS: [(&str, &[&str]); 5] = [
    ("0.0.0.0/0", &["10.0.0.1", "::ffff:10.1.0.1", "10.0.0.1:80", "10.0.0.0/12", NAT64]),
    ("10.0.0.0/8", &["10.0.0.1", "::ffff:10.1.0.1", "10.0.0.1:80", "10.0.0.0/12", NAT64]),
    ("10.0.0.0/16", &["10.0.0.1", "10.0.0.1:80", NAT64]),
    ("fd00::/8", &["fd00::1"]),
    ("64:ff9b::/96", &[NAT64]),
];
const NAT64: &str = "64:ff9b::a00:1";
const KEYS: [&str; 3] = ["client_id", "path", "plan"];
const VALUES: [&str; 13] = [
    "",
    "a",
    "ab",
    "abc",
    "b",
    "ä",
    "äb",
    "10.0.0.1",
    "::ffff:10.1.0.1",
    "fd00::1",
    "10.0.0.1:80",
    "10.0.0.0/12",
    NAT64,
];

fn key() -> impl Strategy<Value = String> {
    prop::sample::select(&KEYS).prop_map(str::to_owned)
}

fn text() -> impl Strategy<Value = String> {
    prop::sample::select(&VALUES).prop_map(str::to_owned)
}

fn conditions() -> impl Strategy<Value = Vec<KeyMatch>> {
    let network = prop::sample::select(&NETWORKS).prop_map(|(text, _)| text.parse().unwrap());
    let positive = prop_oneof![
        text().prop_map(ValueMatch::Exact),
        text().prop_map(ValueMatch::Prefix),
        Just(ValueMatch::Any),
        prop::collection::vec(text(), 1..6).prop_map(ValueMatch::In),
        text().prop_map(ValueMatch::Suffix),
        prop::collection::vec(network, 1..4).prop_map(ValueMatch::Cidr),
    ];
    let value = (positive, 0..5).prop_map(|(it, odds)| if odds == 0 { ValueMatch::Not(Box::new(it)) } else { it });
    prop::collection::vec((key(), value).prop_map(|(key, value)| KeyMatch { key, value }), 0..3)
}

fn policies() -> impl Strategy<Value = Vec<Policy>> {
    let enforcement = prop_oneof![
        4 => Just(Enforcement::Enforce),
        1 => Just(Enforcement::Shadow),
        1 => Just(Enforcement::Disabled)
    ];
    let overrides = prop::collection::vec((conditions(), prop::bool::weighted(0.2)), 0..5);
    let domain = prop_oneof![3 => Just("default"), 1 => Just("other")];
    let parts = (domain, conditions(), prop::collection::vec(key(), 0..3), overrides, enforcement, any::<bool>());
    let one = parts.prop_map(|(domain, matches, count_by, overrides, enforcement, fallback)| {
        let base = policy("p");
        let overrides = overrides.into_iter().map(|(matches, is_exempt)| Override {
            matches,
            limits: if is_exempt { Vec::new() } else { base.limits.clone() },
            priority: 0,
        });
        let overrides = overrides.collect();
        Policy {
            domain: domain.to_owned(),
            matches,
            count_by,
            overrides,
            enforcement,
            options: PolicyOptions { fallback, ..PolicyOptions::default() },
            ..base
        }
    });
    prop::collection::vec(one, 0..12).prop_map(|mut policies| {
        for (number, policy) in policies.iter_mut().enumerate() {
            policy.name = policy_name(&format!("p{number}"));
        }
        policies
    })
}

/// Some are exemptions, some name a limit that no policy has, and later ones replace earlier ones.
fn objects() -> impl Strategy<Value = Vec<QuotaOverride>> {
    let one = (0..30_u8, 0..3_u8, conditions(), 0..6_u8).prop_map(|(name, policy, matches, kind)| {
        let mut object = QuotaOverride { matches, ..quota_override(&name.to_string(), &format!("p{policy}"), 5) };
        match kind {
            0 => object.limits.clear(),
            1 => "other".clone_into(&mut object.limits[0].name),
            _ => {}
        }
        object
    });
    prop::collection::vec(one, 0..40)
}

fn requests() -> impl Strategy<Value = Request> {
    let entries = prop::collection::vec((key(), text()), 0..4);
    let descriptor = (entries, prop::option::of(-2..5i64)).prop_map(|(entries, hits)| Descriptor {
        whole_paths: crate::WholePaths::default(),
        entries: entries.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
        hits,
        limit: None,
        costs: crate::Costs::default(),
        is_report: false,
        has_own_costs: false,
        time: None,
    });
    let domain = prop_oneof![4 => Just("default"), 1 => Just("other"), 1 => Just("none")];
    (domain, prop::collection::vec(descriptor, 0..4), -1..3i64).prop_map(|(domain, descriptors, hits)| Request {
        domain: domain.into(),
        descriptors: descriptors.into(),
        hits,
    })
}

proptest! {
    #[test]
    fn matcher_equals_a_scan(
        policies in policies(),
        later in policies(),
        objects in objects(),
        requests in prop::collection::vec(requests(), 1..20),
    ) {
        let mut world = World::new(policies);
        world.raise(crate::base::level::LATEST);
        world.put_overrides(objects);
        for change in [None, Some(PolicyChange::ReplaceAll(Owner::Api, later))] {
            change.map(|change| world.change(change));
            let rules = world.machine.rules();
            for request in &requests {
                let matched = rules.match_request(request);
                let found: Vec<_> = matched
                    .charges
                    .iter()
                    .map(|charge| (charge.policy, charge.resolved.overridden, charge.hits, charge.counters.len()))
                    .collect();
                prop_assert_eq!(found, scan(&rules, request));
                // Every policy of the domain applies, or there is a reason why not.
                let domain = rules.policies().filter(|(_, _, _, policy)| policy.domain == request.domain);
                let applied: BTreeSet<_> = matched.charges.iter().map(|charge| charge.policy).collect();
                let others = domain.filter(|(id, ..)| !applied.contains(id)).map(|(_, _, _, policy)| policy);
                prop_assert!(others.eq(rules.unmatched(request)));
                // `explain` refuses empty descriptors.
                let is_explained = request.descriptors.iter().all(|it| !it.entries.is_empty());
                for policy in rules.unmatched(request).filter(|_| is_explained) {
                    let miss = Miss::of(policy, request, rules.level);
                    let is_needless =
                        request.descriptors.is_empty() || policy.options.fallback && !applied.is_empty();
                    prop_assert!(miss != Miss::NotNeeded || is_needless, "{policy:?} would apply to {request:?}");
                }
            }
        }
    }

    /// Two requests share a counter exactly if they match the same policy and have the same values for its keys.
    #[test]
    fn only_requests_with_equal_values_share_a_counter(policies in policies(), a in requests(), b in requests()) {
        let world = World::new(policies);
        let rules = world.machine.rules();
        for (mine, theirs) in [(&a, &b), (&a, &a)] {
            for (charge, values) in valued(&rules, mine) {
                for (other, others) in valued(&rules, theirs) {
                    let same = charge.policy == other.policy && values == others;
                    prop_assert_eq!(charge.counters == other.counters, same);
                }
            }
        }
    }
}

/// The charges of a request, each with the values by which it is counted.
fn valued(rules: &Rules, request: &Request) -> Vec<(Charge, Vec<String>)> {
    let mut found = vec![];
    for descriptor in &request.descriptors {
        let alone = Request { descriptors: [descriptor.clone()].into(), ..request.clone() };
        for charge in rules.match_request(&alone).charges.into_iter().filter(|charge| !charge.counters.is_empty()) {
            let policy = rules.policy(charge.policy).unwrap();
            let values = policy.count_by.iter().map(|key| value(descriptor, key).unwrap().to_owned()).collect();
            found.push((charge, values));
        }
    }
    found
}

fn counter_of(policy: Policy, request: &Request) -> SmallVec<CounterId, 2> {
    World::new(vec![policy]).machine.rules().match_request(request).charges.remove(0).counters
}

#[test]
fn conditions_read_the_forms_of_an_address_only_from_level_4() {
    let networks = ["10.0.0.0/8", "64:ff9b::b00:0/104"].map(|it| it.parse().unwrap()).into();
    let matches = vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Cidr(networks) }];
    let mut world = World::new(vec![Policy { matches, ..policy("p") }]);
    for (level, expected) in [(3, [1, 1, 0, 0, 0]), (4, [1, 1, 1, 1, 0])] {
        world.raise(level);
        let values = ["10.0.0.1", "64:ff9b::11.0.0.1", NAT64, "10.0.0.1:80", "10.0.0.0/7"];
        assert_eq!(values.map(|it| world.machine.rules().match_request(&client(it, 1)).charges.len()), expected);
    }
}

#[test]
fn same_text_divided_otherwise_is_another_counter() {
    let named = |namespace: &str, name: &str, limit_name: &str| {
        let limits = vec![limit(limit_name, Algorithm::FixedWindow, 10, SECOND)];
        let name = PolicyName { namespace: namespace.to_owned(), name: name.to_owned() };
        Policy { name, limits, ..policy("p") }
    };
    let counted =
        |count_by: &[&str]| Policy { count_by: count_by.iter().map(|key| (*key).to_owned()).collect(), ..policy("p") };
    let a = client("a", 1);
    let pairs = |entries: &[(&str, &str)]| request(1, &[entries]);
    let ids: BTreeSet<SmallVec<CounterId, 2>> = [
        counter_of(named("ab", "c", "d"), &a),
        counter_of(named("a", "bc", "d"), &a),
        counter_of(named("a", "b", "cd"), &a),
        counter_of(counted(&["k", "l"]), &pairs(&[("k", "ab"), ("l", "c")])),
        counter_of(counted(&["k", "l"]), &pairs(&[("k", "a"), ("l", "bc")])),
        counter_of(counted(&["l", "k"]), &pairs(&[("k", "a"), ("l", "bc")])),
        counter_of(counted(&["k"]), &pairs(&[("k", "a")])),
        counter_of(counted(&["kl"]), &pairs(&[("kl", "a")])),
    ]
    .into();
    assert_eq!(ids.len(), 8);
}

#[test]
fn changed_limits_and_matches_keep_a_counters_identity() {
    let before = counter_of(policy("p"), &client("a", 1));
    let mut changed = policy("p");
    changed.limits[0].limit = 99;
    changed.limits[0].window_ns = SECOND;
    changed.matches = vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Any }];
    changed.domain = "default".to_owned();
    assert_eq!(counter_of(changed.clone(), &client("a", 1)), before);
    changed.limits[0].algorithm = Algorithm::SlidingWindow;
    assert_ne!(counter_of(changed, &client("a", 1)), before);
}

#[test]
fn another_secret_gives_other_counters() {
    let other = crate::Settings { secret: [1; 16], ..crate::testing::settings() };
    let world = World::with(other, vec![policy("p")]);
    let charge = world.machine.rules().match_request(&client("a", 1)).charges.remove(0);
    assert_ne!(charge.counters, counter_of(policy("p"), &client("a", 1)));
}

#[test]
fn override_most_specific_wins() {
    let figure = |n: u64| vec![limit("minute", Algorithm::FixedWindow, n, 60 * SECOND)];
    let on = |value: ValueMatch| vec![KeyMatch { key: "client_id".to_owned(), value }];
    let overrides = vec![
        Override { matches: on(ValueMatch::Prefix("tr".to_owned())), limits: figure(1), priority: 0 },
        Override { matches: on(ValueMatch::Prefix("trial-".to_owned())), limits: figure(2), priority: 0 },
        Override { matches: on(ValueMatch::Exact("trial-7".to_owned())), limits: figure(3), priority: 0 },
        Override { matches: on(ValueMatch::Exact("trial-7".to_owned())), limits: figure(4), priority: 0 },
    ];
    let world = World::new(vec![Policy { overrides, ..policy("p") }]);
    let rules = world.machine.rules();
    let figure_of = |id: &str| {
        let charge = rules.match_request(&client(id, 1)).charges.remove(0);
        rules.limits(&charge)[0].limit
    };
    assert_eq!(["other", "tram", "trial-8", "trial-7"].map(figure_of), [10, 1, 2, 3]);
}

#[test]
fn disabled_policy_does_not_suppress_the_fallback() {
    let disabled = Policy { enforcement: Enforcement::Disabled, ..policy("a") };
    let fallback = Policy { options: PolicyOptions { fallback: true, ..PolicyOptions::default() }, ..policy("b") };
    let mut world = World::new(vec![disabled.clone(), fallback]);
    let names = |world: &World, request: &Request| -> Vec<String> {
        let rules = world.machine.rules();
        let charges = rules.match_request(request).charges;
        charges.iter().map(|charge| rules.policy(charge.policy).unwrap().name.name.clone()).collect()
    };
    assert_eq!(names(&world, &client("x", 1)), ["b"]);
    world.put(Policy { enforcement: Enforcement::Shadow, ..disabled });
    assert_eq!(names(&world, &client("x", 1)), ["a"]);
}

#[test]
fn domain_without_policies_matches_none_at_the_tables_revision() {
    let mut world = World::new(vec![policy("p")]);
    world.put(policy("q"));
    let other = Request { domain: "elsewhere".into(), ..client("a", 1) };
    assert_eq!(world.machine.rules().match_request(&other), Matched { revision: 2, ..Matched::default() });
}

#[test]
fn hits_of_a_descriptor_replace_those_of_the_request() {
    let world = World::new(vec![policy("p")]);
    let own = Descriptor { hits: Some(5), ..descriptor(&[("client_id", "a")]) };
    let both = Request { descriptors: vec![own, descriptor(&[("client_id", "b")])].into(), ..client("", 2) };
    let matched = world.machine.rules().match_request(&both);
    assert_eq!(matched.charges.iter().map(|charge| charge.hits).collect::<Vec<_>>(), [5, 2]);
}

#[test]
fn charges_name_the_descriptors_that_they_are_for() {
    let world = World::new(vec![policy("p"), policy("q")]);
    let request = request(1, &[&[("user", "x")], &[("client_id", "a")], &[("user", "y")], &[("client_id", "b")]]);
    let matched = world.machine.rules().match_request(&request);
    assert_eq!(matched.descriptors.as_slice(), [1, 1, 3, 3]);
    assert_eq!(matched.charges.len(), 4);
}
