//! Runs the years, and reports a failure as a short story.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use crate::api::{LEVEL, OLD_LEVEL};
use crate::script::{Past, Script};
use crate::sentences::{Class, Sentence};
use crate::year::{Audit, Stop, audit};

/// Bounds the time that shortening a story takes.
const REPLAYS_MAX: usize = 300;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Removes the steps without which the audit still ends with the same finding.
fn shorten(mut script: Script, level: u32, mut shortest: Audit) -> Audit {
    let sentence = shortest.findings.0[0].sentence;
    let mut replays = 0;
    let mut adopt = |script: &mut Script, candidate: Script| {
        replays += 1;
        let replayed = (replays <= REPLAYS_MAX).then(|| audit(&candidate, level, Stop::AtFirstFinding));
        let Some(replayed) = replayed.filter(|replayed| replayed.findings.has(sentence)) else { return false };
        *script = candidate;
        script.steps.truncate(replayed.steps);
        shortest = replayed;
        true
    };
    let without_past = Script { past: Past::Nothing, ..script.clone() };
    adopt(&mut script, without_past);
    let mut length = script.steps.len();
    while length > 1 {
        length = length.div_ceil(2);
        let mut start = 0;
        while start < script.steps.len() {
            let mut candidate = script.clone();
            candidate.steps.drain(start..script.steps.len().min(start + length));
            if !adopt(&mut script, candidate) {
                start += length;
            }
        }
    }
    shortest
}

/// The story of the year's first finding, if it has one.
fn failure(seed: u64, level: u32) -> Option<String> {
    let mut script = Script::new(seed);
    let whole = audit(&script, level, Stop::AtFirstFinding);
    whole.findings.0.first()?;
    script.steps.truncate(whole.steps);
    let short = shorten(script, level, whole);
    let mut text = format!("The year with seed {seed} has a finding. Repeat it with FIRST={seed} YEARS=1.\n");
    for line in &short.story {
        writeln!(text, "  {line}").unwrap();
    }
    for finding in &short.findings.0 {
        writeln!(text, "This is not true: {}\n  {}", finding.sentence, finding.evidence).unwrap();
    }
    Some(text)
}

#[test]
fn customers_have_nothing_to_dispute() {
    let first = setting("FIRST", 0);
    let end = first + setting("YEARS", 100);
    let next = AtomicU64::new(first);
    let work = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let failure = seeds.take_while(|&seed| seed < end).find_map(|seed| failure(seed, LEVEL));
        next.store(end, Ordering::Relaxed);
        failure
    };
    let failures: Vec<_> = thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        threads.into_iter().filter_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// The old level counts as version 0.4.0 did, so this shows that the audit can fail.
#[test]
fn old_level_has_every_class_of_fault() {
    let mut missing = BTreeSet::from([
        Sentence::PlanIsShown,
        Sentence::IncludedIsNotOverage,
        Sentence::CutOffIsAnnounced,
        Sentence::EventIsNotRepeated,
        Sentence::BilledOnce,
        Sentence::CompleteIsWhole,
        Sentence::RetiredMoneyStays,
    ]);
    let classes: BTreeSet<_> = missing.iter().map(|sentence| sentence.class()).collect();
    assert_eq!(classes, [Class::Terms, Class::Events, Class::Counting, Class::Statements, Class::Edits].into());
    for seed in 0..100 {
        let Audit { findings, story, .. } = audit(&Script::new(seed), OLD_LEVEL, Stop::AsLateAsPossible);
        assert!(!findings.has(Sentence::RequestsAreAnswered), "seed {seed}: {story:#?} {:#?}", findings.0);
        missing.retain(|&sentence| !findings.has(sentence));
        if missing.is_empty() {
            return;
        }
    }
    panic!("100 years at the old level have no finding for {missing:?}");
}

#[test]
fn failure_is_told_with_its_seed_in_a_few_lines() {
    let (seed, text) = (0..10).find_map(|seed| Some((seed, failure(seed, OLD_LEVEL)?))).unwrap();
    assert!(text.contains(&format!("FIRST={seed} YEARS=1")) && text.contains("This is not true: "), "{text}");
    assert!(text.lines().count() <= 15, "{text}");
}
