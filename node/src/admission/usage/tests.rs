use quorate_limits::{Batch, Part, Settings, StateMachine};

use super::*;
use crate::doors::http::testing::{admits, exceeded, policy};
use crate::platform::Tokio;

fn rules(policies: usize) -> Arc<Rules> {
    let policies = (0..policies).map(|i| policy(&format!("p{i}"), &[("day", 1, 1000)])).collect();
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
    let (usage, rules) = (Usage::default(), rules(1));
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
    let (usage, rules) = (Usage::default(), rules(2));
    note(&usage, &rules, "a", false);
    let answer = usage.answer(&rules, None);
    let [policy] = answer.policies.values().collect::<Vec<_>>()[..] else { panic!("{answer:?}") };
    assert_eq!((policy.hits, policy.denied, policy.clients[0].denied), (1, 1, 1));
}

#[tokio::test]
async fn clients_of_a_bounded_number_of_policies_are_counted() {
    let (usage, rules) = (Usage::default(), rules(POLICIES_MAX + 5));
    note(&usage, &rules, "a", true);
    assert_eq!(usage.0.read().now.len(), POLICIES_MAX);
    assert_eq!(hits(&usage, &rules).len(), crate::peers::usage::POLICIES_MAX);
}

#[tokio::test]
async fn clients_that_are_not_reported_are_a_part_of_the_error() {
    let (usage, rules) = (Usage::default(), rules(1));
    for client in 0..=REPORTED_CLIENTS {
        note(&usage, &rules, &client.to_string(), true);
    }
    let name = rules.policies().next().unwrap().3.name.clone();
    let errors = [None, Some(&name)].map(|policy| usage.answer(&rules, policy).policies[&name].error);
    assert_eq!(errors, [1, 0]);
}

#[test]
fn busiest_policy_is_listed_although_the_others_tie() {
    let used = |name: &str, hits| (policy(name, &[]).name, PolicyUsage { hits, ..PolicyUsage::default() });
    let policies = (0..105).map(|number| used(&format!("p{number}"), 1)).chain([used("z", 5000)]).collect();
    let mut answer = UsageAnswer { policies, ..UsageAnswer::default() };
    answer.shorten(10);
    assert_eq!(answer.policies.values().map(|policy| policy.hits).sum::<u64>(), 5099);
}
