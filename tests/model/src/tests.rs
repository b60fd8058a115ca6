use std::collections::BTreeSet;
use std::fmt::Write as _;

use quorate_limits::feature_level::{LATEST, RESERVATIONS};

use crate::{History, Violation};

/// Long enough for several changes of each policy. Reservations stay in the model's lists, so longer ones are slower.
const HISTORY_STEPS: u64 = 200;

pub fn setting(name: &str, unless_set: u64) -> u64 {
    std::env::var(name).map_or(unless_set, |value| value.parse().unwrap())
}

fn first_violation(seed: u64, level: u32) -> Option<(Violation, History)> {
    let mut history = History::new(seed, level);
    let violation = (0..HISTORY_STEPS).find_map(|_| history.step().err())?;
    Some((violation, history))
}

#[test]
fn random_histories_have_only_outcomes_that_the_documentation_allows() {
    let (first, steps) = (setting("FIRST", 0), setting("STEPS", 200_000));
    for seed in first..first + steps.div_ceil(HISTORY_STEPS) {
        if let Some((violation, history)) = first_violation(seed, LATEST) {
            let mut log = String::new();
            history.log.iter().for_each(|batch| writeln!(log, "{batch:?}").unwrap());
            panic!("{log}{violation}\nrepeat it with FIRST={seed} STEPS=1");
        }
    }
    println!("figure: {steps} steps of the model without a difference");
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
        if let Some((violation, _)) = first_violation(seed, RESERVATIONS)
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
