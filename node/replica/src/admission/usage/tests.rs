use quorate_limits::{Batch, KeyMatch, Part, Settings, StateMachine, ValueMatch};
use quorate_node_platform::Tokio;

use super::*;
use crate::testing::{admits, exceeded, policy};

fn rules(policies: usize) -> Arc<Rules> {
    rules_of((0..policies).map(|i| policy(&format!("p{i}"), &[("day", 1, 1000)])).collect())
}

/// Policies `p0` and so on, for the clients whose names begin with `0:` and so on.
fn separate_rules(policies: usize) -> Arc<Rules> {
    let of = |number| Policy {
        matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Prefix(format!("{number}:")) }],
        ..policy(&format!("p{number}"), &[("day", 1, 1000)])
    };
    rules_of((0..policies).map(of).collect())
}

fn rules_of(policies: Vec<Policy>) -> Arc<Rules> {
    let settings = Settings { secret: [7; 16], counters_max: 1000 };
    let mut machine = StateMachine::new(Settings::default());
    machine.apply(&Batch { parts: vec![Part::Bootstrap { settings, policies }], ..Batch::default() });
    machine.rules()
}

/// Counts a request that the first policy denies, or that all admit.
fn note(usage: &Usage<Tokio>, rules: &Rules, client: &str, admitted: bool) {
    let request = Request::of_client(client);
    let matched = rules.match_request(&request);
    let state = |index| if index == 0 && !admitted { exceeded(0, None) } else { admits(1, 1) };
    let limits = (0..matched.charges.len()).map(state).collect();
    usage.note(rules, &request, &matched, &Decision { admitted, limits });
}

fn hits(usage: &Usage<Tokio>, rules: &Rules) -> Vec<u64> {
    usage.answer(rules, None).policies.values().map(|policy| policy.hits).collect()
}

#[tokio::test(start_paused = true)]
async fn use_is_remembered_for_one_to_two_periods() {
    let usage = Usage::default();
    let rules = rules(1);
    note(&usage, &rules, "a", true);
    tokio::time::advance(PERIOD).await;
    assert_eq!(hits(&usage, &rules), [1]);
    note(&usage, &rules, "b", true);
    assert_eq!(hits(&usage, &rules), [2]);
    assert_eq!(usage.answer(&rules, None).span, PERIOD);
    tokio::time::advance(PERIOD).await;
    assert_eq!(hits(&usage, &rules), [1], "the first is forgotten");
    tokio::time::advance(2 * PERIOD).await;
    assert_eq!(hits(&usage, &rules), [0; 0]);
}

#[tokio::test]
async fn denied_request_counts_only_for_the_policy_that_denies_it() {
    let usage = Usage::default();
    let rules = rules(2);
    note(&usage, &rules, "a", false);
    let answer = usage.answer(&rules, None);
    let [policy] = answer.policies.values().collect::<Vec<_>>()[..] else { panic!("{answer:?}") };
    assert_eq!((policy.hits, policy.denied, policy.clients[0].denied), (1, 1, 1));
}

/// The hits, the error and the number of clients of the policy with this number.
fn counted(answer: &UsageAnswer, number: usize) -> (u64, u64, usize) {
    let usage = &answer.policies[&policy(&format!("p{number}"), &[]).name];
    (usage.hits, usage.error, usage.clients.len())
}

fn sketches(usage: &Usage<Tokio>) -> usize {
    usage.periods.read().now.values().filter(|counted| counted.lock().sketch.is_some()).count()
}

#[tokio::test]
async fn last_of_two_thousand_policies_is_exact_and_lighter_ones_have_an_error() {
    let usage = Usage::default();
    let rules = separate_rules(2000);
    for number in (0..2000).chain([1999; 4]) {
        note(&usage, &rules, &format!("{number}:a"), true);
    }
    let answer = usage.answer(&rules, None);
    assert_eq!((answer.policies.len(), counted(&answer, 1999)), (2000, (5, 0, 1)));
    assert_eq!(answer.policies.values().filter(|policy| policy.error == 0).count(), REPORTED_POLICIES);
    assert_eq!(counted(&answer, 999), (1, 1, 0), "its clients are not reported");
    assert_eq!(counted(&usage.answer(&rules, Some(&policy("p999", &[]).name)), 999), (1, 0, 1));
    assert!(2000 * sketch_bytes(2) <= SKETCHES_BYTES_MAX);
}

#[tokio::test(start_paused = true)]
async fn memory_is_used_up_a_busy_policy_takes_the_sketch_of_a_light_one() {
    let fitting = SKETCHES_BYTES_MAX / sketch_bytes(1);
    let usage = Usage::default();
    let rules = separate_rules(fitting + 1);
    for number in (0..fitting).chain([fitting; 10]) {
        note(&usage, &rules, &format!("{number}:a"), false);
    }
    assert_eq!(counted(&usage.answer(&rules, None), fitting), (10, 10, 0));
    tokio::time::advance(REASSIGN_INTERVAL).await;
    for _ in 0..90 {
        note(&usage, &rules, &format!("{fitting}:a"), false);
    }
    let answer = usage.answer(&rules, None);
    assert_eq!((counted(&answer, fitting), sketches(&usage)), ((100, 11, 1), fitting));
    let totals = answer.policies.values().map(|policy| (policy.hits, policy.denied));
    assert_eq!(totals.filter(|totals| *totals == (1, 1)).count(), fitting, "no policy has lost its hits");
}

#[tokio::test]
async fn deleted_policies_free_their_sketches() {
    let usage = Usage::<Tokio>::default();
    let rules = separate_rules(3);
    for number in 0..3 {
        note(&usage, &rules, &format!("{number}:a"), true);
    }
    let mut periods = usage.periods.write();
    periods.reassign(&separate_rules(1));
    assert_eq!((periods.now.len(), periods.free_bytes), (1, SKETCHES_BYTES_MAX - sketch_bytes(1)));
}

#[tokio::test]
async fn clients_that_are_not_reported_are_a_part_of_the_error() {
    let usage = Usage::default();
    let rules = rules(1);
    for client in 0..=REPORTED_CLIENTS {
        note(&usage, &rules, &client.to_string(), true);
    }
    let name = rules.policies().next().unwrap().3.name.clone();
    let errors = [None, Some(&name)].map(|policy| usage.answer(&rules, policy).policies[&name].error);
    assert_eq!(errors, [1, 0]);
}
