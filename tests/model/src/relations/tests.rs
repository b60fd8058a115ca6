//! `FIRST` is the first seed, and `STEPS` the number of steps of all relations together. A relation names every seed with a
//! difference, and shrinks the first `STORIES` of them. `LEVEL` is the feature level.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::catch_unwind;

use quorate_limits::Policy;
use quorate_limits::feature_level::{CLIENT_QUOTAS, INVOICES, LATEST};

use super::Relation;
use super::cluster::Cluster;
use super::histories::LINES;
use super::shrink::shrink;
use super::step::{Line, Step};
use super::story::story;
use crate::tests::setting;

const RELATIONS: u64 = 11;
const STEPS: u64 = 137_500;

struct Finding {
    relation: Relation,
    seed: u64,
    history: Vec<Line>,
    text: String,
}

impl Finding {
    fn of(relation: Relation, seed: u64, level: u32) -> Option<Self> {
        let mut history = relation.history(seed, level);
        history.truncate(relation.difference(&history, level)?.line + 1);
        let history = shrink(history, |history| relation.difference(history, level));
        let text = relation.difference(&history, level).unwrap().text;
        Some(Self { relation, seed, history, text })
    }

    fn has(&self, is_wanted: impl Fn(&Step) -> bool) -> bool {
        self.history.iter().any(|line| is_wanted(&line.step))
    }

    /// The kinds of its steps. Stories with the same outline mostly have the same cause.
    fn outline(&self) -> BTreeSet<(bool, String)> {
        let verb = |line: &Line| format!("{:?}", std::mem::discriminant(&line.step));
        self.history.iter().map(|line| (line.is_extra, verb(line))).collect()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { relation, seed, history, text } = self;
        writeln!(f, "{relation:?}, repeat it with FIRST={seed} STEPS=1:\n{}\n=> {text}", story(history))
    }
}

fn assert_holds(relation: Relation) {
    let (first, steps) = (setting("FIRST", 0), setting("STEPS", STEPS).div_ceil(RELATIONS));
    let level = setting("LEVEL", LATEST.into()).try_into().unwrap();
    let mut seeds = Vec::new();
    for seed in first..first + steps.div_ceil(LINES as u64) {
        // A panic counts as a difference, so that a long run goes on.
        if catch_unwind(|| relation.difference(&relation.history(seed, level), level).is_some()).unwrap_or(true) {
            println!("the relation {relation:?} differs for seed {seed}");
            seeds.push(seed);
        }
    }
    let shrunk = seeds.iter().take(setting("STORIES", 3).try_into().unwrap());
    let mut findings: Vec<_> = shrunk.filter_map(|seed| Finding::of(relation, *seed, level)).collect();
    let (count, mut outlines) = (seeds.len(), BTreeSet::new());
    findings.sort_by_key(|finding| finding.history.len());
    findings.retain(|finding| outlines.insert(finding.outline()));
    let stories: Vec<_> = findings.iter().map(Finding::to_string).collect();
    assert!(count == 0, "{count} differences; lines with + are only in the second run\n\n{}", stories.join("\n"));
    println!("figure: {steps} steps of the relation {relation:?} without a difference");
}

#[test]
fn other_clients_change_no_answer() {
    assert_holds(Relation::Isolation);
}

#[test]
fn an_override_means_the_same_inline_and_as_an_object() {
    assert_holds(Relation::Form);
}

#[test]
fn an_address_means_the_same_in_each_of_its_forms() {
    assert_holds(Relation::Addresses);
}

#[test]
fn harmless_edits_change_no_answer() {
    assert_holds(Relation::HarmlessEdits);
}

#[test]
fn a_restart_changes_no_answer() {
    assert_holds(Relation::Restart);
}

#[test]
fn a_recovery_keeps_use_and_revives_no_holder() {
    assert_holds(Relation::Recovery);
}

#[test]
fn a_date_that_goes_back_and_returns_changes_no_answer() {
    assert_holds(Relation::Date);
}

#[test]
fn policies_that_are_deleted_and_come_back_in_time_change_no_answer() {
    assert_holds(Relation::KeptUse);
}

#[test]
fn accounts_change_no_decision_without_refunds_and_adjustments() {
    assert_holds(Relation::Accounts);
}

#[test]
fn counters_go_soon_after_their_use_has_ended() {
    assert_holds(Relation::Memory);
}

#[test]
fn late_copies_with_a_nonce_change_no_answer() {
    assert_holds(Relation::LateCopies);
}

#[test]
fn late_copies_without_a_nonce_are_charged_again() {
    let differs = |seed| Relation::LateCopies.difference(&Relation::LateCopies.history(seed, INVOICES), INVOICES);
    assert!((0..200).any(|seed| differs(seed).is_some()));
}

#[test]
fn histories_of_each_relation_have_blocks_and_templates() {
    use Relation::{Addresses, Date, Form, HarmlessEdits, Isolation, KeptUse, Memory, Recovery, Restart};
    let has_block = |history: Vec<Line>| {
        let mut cluster = Cluster::new(LATEST);
        let steps = history.iter().map(|line| &line.step).take_while(|step| **step != Step::Backup);
        steps.flat_map(|step| cluster.perform(step).limits).any(|quota| quota.state.blocked_seconds > 0)
    };
    for relation in [Isolation, Form, Addresses, HarmlessEdits, Restart, Recovery, Date, KeptUse, Memory] {
        let histories = || (0..STEPS / RELATIONS / LINES as u64).map(|seed| relation.history(seed, LATEST));
        let has_policy = |is_wanted: fn(&Policy) -> bool| {
            histories().flatten().any(|line| matches!(&line.step, Step::Apply(it) if is_wanted(it)))
        };
        assert!(histories().any(has_block), "{relation:?} has no block");
        assert!(has_policy(|it| it.templates().next().is_some()), "{relation:?} has no template");
        assert!(has_policy(|it| it.count_by.is_empty()), "{relation:?} has no policy without keys");
    }
}

type Recognize = fn(&Finding) -> bool;

/// Feature level 3 has known defects, so it shows that the relations find them.
#[test]
fn defects_of_feature_level_3_are_found_in_random_histories() {
    let defects: [(&str, Relation, Recognize); 10] = [
        ("an address with a port is another client", Relation::Addresses, |it| it.text.contains("differs")),
        ("a deletion resets a policy", Relation::KeptUse, |it| it.has(|step| *step == Step::DeleteForAWhile)),
        ("a restore revives a released lock", Relation::Recovery, |it| {
            it.has(|step| matches!(step, Step::Lock { .. }))
        }),
        ("a restore revives a released slot", Relation::Recovery, |it| {
            it.has(|step| matches!(step, Step::Reserve { .. }))
        }),
        ("a date that returns resets a calendar window", Relation::Date, |it| it.text.contains("a check")),
        ("a full share refuses a client that it counts", Relation::Isolation, |it| it.text.contains("no room")),
        ("an override of nobody keeps counters", Relation::Memory, |it| story(&it.history).contains("plan=pro")),
        ("a reset misses the use under an object", Relation::Form, |it| it.has(|step| matches!(step, Step::Reset(_)))),
        ("an override of others costs a refund", Relation::Isolation, |it| {
            it.history.iter().any(|line| line.is_extra && matches!(line.step, Step::Write(_)))
                && it.text.contains("refunded: 0")
        }),
        ("an override of others changes the use", Relation::Isolation, |it| {
            !it.has(|step| matches!(step, Step::Crowd | Step::Reserve { .. } | Step::Lease { .. }))
        }),
    ];
    // A restore raises the feature level, so its defects need a switch.
    quorate_limits::bugs::RESTORED_HOLDERS_TRUSTED.set(true);
    for (defect, relation, is_it) in defects {
        let finding = (0..20_000).filter_map(|seed| Finding::of(relation, seed, CLIENT_QUOTAS)).find(is_it);
        let finding = finding.unwrap_or_else(|| panic!("not found: {defect}"));
        println!("figure: seed {} finds: {defect}", finding.seed);
    }
}
