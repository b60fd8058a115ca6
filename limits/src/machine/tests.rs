//! Compares the whole machine with a model that copies everything and with its own replay, and tests each kind of part.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::base::level::{LIMIT_STATES_AFTER_REQUEST, Level};
use crate::log::command::{Batch, Charge, Part, PolicyChange, Run, SessionId};
use crate::log::outcome::{Decision, LimitState, PolicyOutcome};
use crate::log::part_outcome::PartOutcome;
use crate::machine::snapshot::Frozen;
use crate::members::DecommissionOutcome;
use crate::policy::{Algorithm, Enforcement, Limit, Owner, Policy, PolicyId, PolicyOptions};
use crate::tables::algorithm::{self, CounterValue};
use crate::testing::history::{History, events, policies, requests};
use crate::testing::{SECOND, SESSION, World, client, decision, limit, members, policy, request, settings};

/// A model that never drops counters, and decides on a copy of all of them.
#[derive(Clone, Default)]
struct Model {
    counters: BTreeMap<crate::CounterId, CounterValue>,
    level: u32,
}

impl Model {
    fn decide(&mut self, rules: &Rules, now: ClusterTime, charges: &[Charge]) -> Decision {
        let enforced = |charge: &&Charge| rules.policy(charge.policy).unwrap().enforcement == Enforcement::Enforce;
        let fits = self.clone().charge(rules, now, charges.iter().filter(enforced)).1;
        let mut reads = charges.to_vec();
        for charge in &mut reads {
            charge.hits = 0;
        }
        if fits {
            self.charge(rules, now, charges.iter().filter(enforced));
            let shadows: BTreeSet<PolicyId> =
                charges.iter().filter(|charge| !enforced(charge)).map(|charge| charge.policy).collect();
            for shadow in shadows {
                let alone = || charges.iter().filter(|charge| charge.policy == shadow);
                if self.clone().charge(rules, now, alone()).1 {
                    self.charge(rules, now, alone());
                }
            }
        }
        let limits = self.clone().charge(rules, now, reads.iter()).0;
        Decision { admitted: fits, limits: limits.into() }
    }

    /// Charges one by one, and returns whether all fit.
    fn charge<'a>(
        &mut self,
        rules: &Rules,
        now: ClusterTime,
        charges: impl Iterator<Item = &'a Charge>,
    ) -> (Vec<LimitState>, bool) {
        let mut limit_states = vec![];
        for charge in charges {
            for (index, id) in charge.counters.iter().enumerate() {
                let limit = &rules.limits(charge)[index];
                let evaluation =
                    algorithm::legacy::evaluate(self.counters.get(id), now, limit, charge.hits, Level(self.level));
                if let Some(state) = evaluation.charged {
                    self.counters.insert(*id, state);
                }
                limit_states.push(LimitState { next_hit_seconds: 0, ..evaluation.limit_state });
            }
        }
        let fits = limit_states.iter().all(|limit_state| !limit_state.exceeded);
        (limit_states, fits)
    }
}

proptest! {
    /// Charges are all or none, and dropping counters has no effect. Shares, policy changes and sessions have their own
    /// tests.
    #[test]
    fn decisions_equal_a_model_that_never_drops_counters(
        policies in policies(),
        level in 0..3u32,
        steps in prop::collection::vec((0..4 * SECOND, requests()), 1..60),
    ) {
        let mut world = World::new(policies);
        world.raise(level);
        let mut model = Model { level, ..Model::default() };
        for (pass, request) in steps {
            world.pass(pass);
            let rules = world.machine.rules();
            let charges = rules.match_request(&request).charges;
            if charges.is_empty() {
                continue;
            }
            let command = world.command(&request);
            let expected = model.decide(&rules, ClusterTime(world.now), &charges);
            let predicted = world.machine.evaluate(ClusterTime(world.now), &command);
            let counters = world.machine.state.counters.len();
            let sum = world.machine.state.counters.sum();
            let outcome = world.decide(&request);
            prop_assert_eq!(&outcome, &predicted);
            let decided = decision(outcome);
            prop_assert_eq!(decided.admitted, expected.admitted);
            if decided.admitted {
                if level >= LIMIT_STATES_AFTER_REQUEST {
                    prop_assert_eq!(uncharged(&decided.limits), uncharged(&expected.limits));
                }
                let read = decision(world.machine.evaluate(ClusterTime(world.now), &without_hits(&command)));
                prop_assert_eq!(read.limits, expected.limits);
            } else {
                prop_assert_eq!(uncharged(&decided.limits), uncharged(&expected.limits));
                prop_assert!(world.machine.state.counters.len() <= counters);
                if world.machine.state.counters.len() == counters {
                    prop_assert_eq!(world.machine.state.counters.sum(), sum, "a denied request changed a counter");
                }
            }
        }
    }

    #[test]
    fn replay_equals_snapshot(policies in policies(), events in events(), cut in 0..80usize) {
        let mut history = History::new(policies);
        let mut other = None;
        for (number, event) in events.iter().enumerate() {
            if number == cut {
                let bytes = history.world.bytes();
                let loaded = StateMachine::decode(&bytes).unwrap();
                prop_assert_eq!(loaded.freeze().encode(), bytes);
                prop_assert_eq!(loaded.state_hash(), history.world.machine.state_hash());
                other = Some(loaded);
            }
            let batch = history.batch(event);
            let outcomes = history.world.machine.apply(&batch);
            if let Some(other) = &mut other {
                prop_assert_eq!(other.apply_encoded(&batch.encode(), |step| step()), Ok(outcomes));
                prop_assert_eq!(other.state_hash(), history.world.machine.state_hash());
                let request = client("a", 1);
                let matched = history.world.machine.rules().match_request(&request);
                prop_assert_eq!(other.rules().match_request(&request), matched);
            }
        }
        if let Some(other) = other {
            prop_assert_eq!(other.freeze().encode(), history.world.bytes());
        }
    }

    #[test]
    fn frozen_copy_never_changes(policies in policies(), events in events()) {
        let mut history = History::new(policies);
        let mut frozen = vec![];
        for event in &events {
            let copy = history.world.machine.freeze();
            frozen.push((copy.encode(), copy.state_hash(), copy));
            let batch = history.batch(event);
            history.world.machine.apply(&batch);
        }
        for (bytes, hash, copy) in frozen {
            prop_assert_eq!(copy.encode(), bytes);
            prop_assert_eq!(copy.state_hash(), hash);
        }
    }

    /// Parts arrive in any order within the window, and repeatedly. Each counts once.
    #[test]
    fn resent_parts_count_once(
        hits in prop::collection::vec(1..4i64, 1..40),
        again in prop::collection::vec((0..40usize, 0..40usize), 0..80),
    ) {
        let wide = vec![limit("l", Algorithm::FixedWindow, 1_000_000, 3600 * SECOND)];
        let mut world = World::new(vec![Policy { limits: wide, ..policy("p") }]);
        let part = |(sequence, hits): (u64, &i64)| Part::Commands {
            session: SESSION,
            sequence,
            commands: Arc::new(vec![world.command(&client("a", *hits))]),
        };
        let mut parts: Vec<Part> = (2..).zip(&hits).map(part).collect();
        for (from, to) in &again {
            let resent = parts[from % parts.len()].clone();
            parts.insert(to % parts.len(), resent);
        }
        let mut first: BTreeMap<u64, PartOutcome> = BTreeMap::new();
        for part in parts {
            let Part::Commands { sequence, .. } = part else { unreachable!() };
            let batch = world.batch(vec![part]);
            let outcome = world.machine.apply(&batch).remove(0);
            prop_assert_eq!(first.entry(sequence).or_insert_with(|| outcome.clone()), &outcome);
        }
        let used: i64 = hits.iter().sum();
        prop_assert_eq!(world.remaining("a"), 1_000_000 - used.unsigned_abs());
    }
}

fn without_hits(command: &Command) -> Command {
    let Command::Decide { revision, mut charges } = command.clone() else { unreachable!() };
    for charge in &mut charges {
        charge.hits = 0;
    }
    Command::Decide { revision, charges }
}

fn uncharged(limits: &[LimitState]) -> Vec<(u64, u64)> {
    limits.iter().map(|limit| (limit.remaining, limit.reset_ns)).collect()
}

#[test]
fn cluster_bootstrapped_again_keeps_its_first_settings_and_policies() {
    let mut machine = StateMachine::default();
    let bootstrap = |secret: u8, name: &str| {
        let settings = Settings { secret: [secret; 16], ..settings() };
        Batch { stamp: ClusterTime(1), parts: vec![Part::Bootstrap { settings, policies: vec![policy(name)] }] }
    };
    assert!(!machine.settings().is_bootstrapped() && !machine.rules().is_bootstrapped());
    for batch in [bootstrap(1, "first"), bootstrap(2, "second")] {
        assert_eq!(machine.apply(&batch), [PartOutcome::Done]);
        assert!(machine.settings().is_bootstrapped() && machine.rules().is_bootstrapped());
    }
    assert_eq!(machine.settings().secret, [1; 16]);
    let owners: Vec<_> = machine.rules().policies().map(|(_, owner, ..)| owner).collect();
    assert_eq!(owners, [Owner::Builtin]);
    let twin = World::with(Settings { secret: [1; 16], ..settings() }, vec![policy("first")]);
    let counters = |rules: &Rules| rules.match_request(&client("a", 1)).charges.remove(0).counters;
    assert_eq!(counters(&machine.rules()), counters(&twin.machine.rules()), "the first secret is in use");
}

#[test]
fn decision_before_the_bootstrap_answers_rematch() {
    let mut world = World::with(Settings::default(), vec![policy("p")]);
    assert_eq!(world.decide(&client("a", 1)), Outcome::Rematch);
    let nothing = Command::Decide { revision: world.machine.revision(), charges: vec![].into() };
    assert_eq!(world.send(vec![nothing]), [Outcome::Rematch]);
}

#[test]
fn earlier_stamp_does_not_turn_time_back() {
    let mut world = World::new(vec![policy("p")]);
    world.pass(100 * SECOND).tick();
    let now = world.machine.now();
    world.machine.apply(&Batch { stamp: ClusterTime(5), parts: vec![] });
    assert_eq!(world.machine.now(), now);
}

#[test]
fn evaluate_uses_the_later_of_two_times() {
    let mut world = World::new(vec![policy("p")]);
    world.decide(&client("a", 10));
    let command = world.command(&client("a", 1));
    let admitted = |now: u64| decision(world.machine.evaluate(ClusterTime(now), &command)).admitted;
    assert!(!admitted(0) && !admitted(world.now) && admitted(world.now + 60 * SECOND));
}

#[test]
fn evaluating_a_policy_change_predicts_it_and_changes_nothing() {
    let mut world = World::new(vec![policy("p")]);
    let change = PolicyChange::Put(Owner::Api, vec![policy("q")]);
    let before = world.bytes();
    let predicted = world.machine.evaluate(ClusterTime(0), &Command::ChangePolicies(change.clone()));
    assert_eq!(world.bytes(), before);
    assert_eq!(predicted, Outcome::Policies(world.change(change)));
}

#[test]
fn commands_of_one_part_see_each_other() {
    let mut world = World::new(vec![policy("p")]);
    let one = world.command(&client("a", 6));
    let change = PolicyChange::Put(
        Owner::Api,
        vec![Policy { options: PolicyOptions { fallback: true, ..PolicyOptions::default() }, ..policy("p") }],
    );
    let outcomes = world.send(vec![one.clone(), one.clone(), Command::ChangePolicies(change), one]);
    assert!(matches!(&outcomes[0], Outcome::Decided(Decision { admitted: true, .. })));
    assert!(matches!(&outcomes[1], Outcome::Decided(Decision { admitted: false, .. })));
    assert_eq!(outcomes[2..], [Outcome::Policies(PolicyOutcome::Applied { revision: 2 }), Outcome::Rematch]);
}

#[test]
fn feature_level_only_rises() {
    let mut world = World::new(vec![]);
    for (level, reached) in [(3, 3), (2, 3), (4, 4)] {
        let raise = world.batch(vec![Part::RaiseFeatureLevel(level)]);
        assert_eq!(world.machine.apply(&raise), [PartOutcome::Done]);
        assert_eq!(world.machine.feature_level(), reached);
    }
}

#[test]
fn part_of_an_unknown_session_charges_nothing() {
    let mut world = World::new(vec![policy("p")]);
    let commands = Arc::new(vec![world.command(&client("a", 1))]);
    let batch = world.batch(vec![Part::Commands { session: SessionId(9), sequence: 1, commands }]);
    assert_eq!(world.machine.apply(&batch), [PartOutcome::UnknownSession]);
    assert_eq!(world.remaining("a"), 10);
}

#[test]
fn removed_member_loses_its_session() {
    let mut world = World::new(vec![policy("p")]);
    world.machine.set_members(members(&[1, 2]));
    assert!(world.admits(&client("a", 1)));
    world.machine.set_members(members(&[2]));
    let batch = world.batch(vec![Part::Commands { session: SESSION, sequence: 99, commands: Arc::default() }]);
    assert_eq!(world.machine.apply(&batch), [PartOutcome::UnknownSession]);
    let again = world.batch(vec![Part::OpenSession { node: 1, run: Run { boot: 2, name: 1 }, session: SessionId(3) }]);
    assert_eq!(world.machine.apply(&again), [PartOutcome::UnknownSession], "a removed id is never used again");
}

#[test]
fn leaving_member_is_in_the_state_until_it_has_left() {
    let mut world = World::new(vec![policy("p")]);
    let decommission = |world: &mut World, node| {
        let batch = world.batch(vec![Part::Decommission { node }]);
        world.machine.apply(&batch)
    };
    assert_eq!(decommission(&mut world, 2), [PartOutcome::Decommission(DecommissionOutcome::Intended)]);
    assert_eq!(decommission(&mut world, 1), [PartOutcome::Decommission(DecommissionOutcome::Last)]);
    assert_eq!(decommission(&mut world, 9), [PartOutcome::Decommission(DecommissionOutcome::Unknown)]);
    let loaded = StateMachine::decode(&world.bytes()).unwrap();
    assert_eq!(loaded.members(), world.machine.members());
    assert_eq!(loaded.members().leaving().keys().collect::<Vec<_>>(), [&2]);
    world.machine.set_members(members(&[1]));
    assert!(world.machine.members().leaving().is_empty());
    assert_eq!(decommission(&mut world, 2), [PartOutcome::Decommission(DecommissionOutcome::Left)]);
}

#[test]
fn state_hash_changes_with_every_part_of_the_state() {
    let mut hashes = BTreeSet::new();
    let mut world = World::new(vec![policy("p")]);
    let mut note = |world: &World| assert!(hashes.insert(world.machine.state_hash()));
    note(&World::with(Settings { secret: [9; 16], ..settings() }, vec![policy("p")]));
    note(&World::with(Settings { counters_max: 9, ..settings() }, vec![policy("p")]));
    note(&world);
    world.pass(1).tick();
    note(&world);
    world.decide(&client("a", 1));
    note(&world);
    world.decide(&client("a", 1));
    note(&world);
    world.put(policy("q"));
    note(&world);
    let raise = world.batch(vec![Part::RaiseFeatureLevel(1)]);
    world.machine.apply(&raise);
    note(&world);
    let open = world.batch(vec![Part::OpenSession { node: 2, run: Run { boot: 1, name: 1 }, session: SessionId(2) }]);
    world.machine.apply(&open);
    note(&world);
    let leave = world.batch(vec![Part::Decommission { node: 2 }]);
    world.machine.apply(&leave);
    note(&world);
    world.machine.set_members(members(&[1]));
    note(&world);
}

#[test]
fn settings_and_rules_keep_the_secret_out_of_debug_output() {
    let world = World::new(vec![policy("p")]);
    let output = format!("{:?} {:?}", world.machine, world.machine.rules());
    assert!(!output.contains(&format!("{:?}", settings().secret)));
    assert!(!output.contains("116, 101, 115, 116"));
}

#[test]
fn frozen_copies_and_rules_can_be_sent_to_other_threads() {
    fn can_be_sent<T: Send + Sync + 'static>() {}
    can_be_sent::<Frozen>();
    can_be_sent::<Rules>();
    can_be_sent::<StateMachine>();
}

#[test]
fn rules_returned_earlier_do_not_change() {
    let mut world = World::new(vec![policy("p")]);
    let before = world.machine.rules();
    world.put(policy("q"));
    assert_eq!((before.revision(), before.policies().count()), (1, 1));
    assert_eq!((world.machine.revision(), world.machine.rules().policies().count()), (2, 2));
}

#[test]
fn window_of_a_large_limit_is_exact_to_the_last_hit() {
    let day = 24 * 3600 * SECOND;
    for algorithm in crate::testing::ALGORITHMS {
        let limits = vec![Limit { window_ns: day, ..limit("day", algorithm, 1000, day) }];
        let mut world = World::new(vec![Policy { limits, count_by: vec![], ..policy("p") }]);
        let request = request(1, &[&[("client_id", "any")]]);
        let admitted = (0..20_000).filter(|_| world.pass(1000).admits(&request)).count();
        assert_eq!(admitted, 1000, "{algorithm:?}");
    }
}
