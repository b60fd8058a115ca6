use std::collections::BTreeSet;
use std::fmt::Write as _;

use quorate_limits::feature_level::{LATEST, RESERVATIONS};

use crate::{History, Violation};

/// Long enough for several changes of each policy. Reservations stay in the model's lists, so longer ones are slower.
const HISTORY_STEPS: u64 = 200;

pub fn setting(name: &str, unless_set: u64) -> u64 {
    std::env::var(name).map_or(unless_set, |value| value.parse().unwrap())
}

fn first_violation(mut history: History) -> Option<(Violation, History)> {
    let violation = (0..HISTORY_STEPS).find_map(|_| history.step().err())?;
    Some((violation, history))
}

/// `STORIES` is how many violations it collects. It prints the shortest history of each class, and the log of the last.
fn assert_allowed(what: &str, steps: u64, prepare: fn(&mut History)) {
    let (first, steps) = (setting("FIRST", 0), setting("STEPS", steps));
    let found = (first..first + steps.div_ceil(HISTORY_STEPS)).filter_map(|seed| {
        let mut history = History::new(seed, LATEST);
        prepare(&mut history);
        Some((seed, first_violation(history)?))
    });
    let mut found: Vec<_> = found.take(setting("STORIES", 1).try_into().unwrap()).collect();
    let (count, mut classes, mut text) = (found.len(), BTreeSet::new(), String::new());
    found.sort_by_key(|(_, (_, history))| history.log.len());
    found.retain(|(_, (violation, _))| classes.insert(violation.class.clone()));
    for batch in found.last().into_iter().flat_map(|(_, (_, history))| &history.log) {
        writeln!(text, "{batch:?}").unwrap();
    }
    for (seed, (violation, _)) in &found {
        writeln!(text, "{violation}\nrepeat it with FIRST={seed} STEPS=1").unwrap();
    }
    assert!(count == 0, "{text}{count} violations");
    println!("figure: {steps} steps of {what} without a difference");
}

#[test]
fn random_histories_have_only_outcomes_that_the_documentation_allows() {
    assert_allowed("the model", 50_000, |_| {});
}

#[test]
fn random_histories_with_accounts_add_up_and_have_each_event_once() {
    assert_allowed("the model of accounts", 40_000, History::favour_accounts);
}

#[test]
fn random_histories_with_changing_plans_have_the_right_limits_and_events() {
    assert_allowed("the model of plans", 12_000, History::favour_plans);
}

/// Feature level 2 has known defects, so it shows that the model and its generator find them.
#[test]
fn defects_of_feature_level_2_are_found_in_random_histories() {
    let mut wanted = BTreeSet::from([
        // A bucket forgets its debt, from an overdraft or from a settlement.
        "TokenBucket with overdraft asks for a retry too early, at a check",
        "TokenBucket reports a wrong reset, at a settlement",
        "SlidingWindow leased with a given limit admits too much, at a check",
        // A refund under an override erases what was used without it.
        "TokenBucket shared by overrides has too much left, at a check",
        // A settlement leaves fewer hits than were used.
        "SlidingWindow has too much left, at a settlement",
        "TokenBucket has too much left, at a settlement",
        "a lock has too many holders, at a lock command",
        "a repeated request gets another answer, at an attempt",
        // An override with a short window erases what was used in the long one.
        "FixedWindow shared by overrides has too much left, at a check",
    ]);
    for seed in 0..5000 {
        if let Some((violation, _)) = first_violation(History::new(seed, RESERVATIONS))
            && wanted.remove(violation.class.as_str())
        {
            println!("figure: seed {seed} finds: {}", violation.class);
        }
        if wanted.is_empty() {
            return;
        }
    }
    panic!("not found: {wanted:?}");
}
