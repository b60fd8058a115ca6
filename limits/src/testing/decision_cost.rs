//! The cost of a decision is linear in its counters, whatever the outcome.

use crate::base::settings::Settings;
use crate::base::step_count;
use crate::log::command::{Charge, Command, CounterId};
use crate::log::outcome::{Decision, Outcome};
use crate::policy::{Algorithm, Enforcement, Policy};
use crate::testing::{SECOND, World, client, limit, policy};

/// Policies, and charges of each.
const POLICIES: usize = 40;
const CHARGES: usize = 100;
/// Maximum steps for each counter: evaluate it, find it among the others, find its policy, evaluate it again.
const STEPS_EACH: u64 = 8;

fn policies(hits: u64, enforcement: Enforcement) -> Vec<Policy> {
    let limits = vec![limit("l", Algorithm::FixedWindow, hits, SECOND)];
    (0..POLICIES).map(|nth| Policy { limits: limits.clone(), enforcement, ..policy(&format!("p{nth}")) }).collect()
}

/// One command with many charges of this many hits, on `distinct` counters for each policy.
fn many(world: &World, hits: i64, distinct: usize) -> Command {
    let matched = world.machine.rules().match_request(&client("a", hits));
    let charges = (0..CHARGES).flat_map(|number| {
        matched.charges.iter().map(move |charge| {
            let mut id = charge.counters[0].0;
            id[8..16].copy_from_slice(&(number % distinct).to_le_bytes());
            Charge { counters: vec![CounterId(id)].into(), ..charge.clone() }
        })
    });
    Command::Decide { revision: matched.revision, charges: charges.collect() }
}

/// Checks the outcome of a command, and that it takes no more steps than allowed.
fn cost(world: &mut World, command: Command, reservations: impl FnOnce(&Outcome) -> bool) {
    step_count::take();
    let outcome = world.send(vec![command]).remove(0);
    assert!(reservations(&outcome), "{outcome:?}");
    let steps = step_count::take();
    let counters = (POLICIES * CHARGES) as u64;
    assert!(steps <= counters * STEPS_EACH, "{steps} steps for {counters} counters");
}

fn world(policies: Vec<Policy>, counters_max: u64) -> World {
    World::with(Settings { counters_max, ..crate::testing::settings() }, policies)
}

fn decided(outcome: &Outcome, admits: bool) -> bool {
    matches!(outcome, Outcome::Decided(Decision { admitted, .. }) if *admitted == admits)
}

#[test]
fn command_of_many_counters_costs_linear_steps_admitted_or_denied() {
    let mut world = world(policies(10, Enforcement::Enforce), 1 << 20);
    let admitted = many(&world, 6, CHARGES);
    cost(&mut world, admitted.clone(), |outcome| decided(outcome, true));
    cost(&mut world, admitted, |outcome| decided(outcome, false));
}

#[test]
fn command_of_many_charges_on_one_counter_costs_linear_steps() {
    let mut world = world(policies(1000, Enforcement::Enforce), 1 << 20);
    let repeats = many(&world, 6, 1);
    cost(&mut world, repeats.clone(), |outcome| decided(outcome, true));
    cost(&mut world, repeats, |outcome| decided(outcome, false));
}

#[test]
fn command_that_many_shadow_policies_exceed_costs_linear_steps() {
    let mut world = world(policies(10, Enforcement::Shadow), 1 << 20);
    let exceeding = many(&world, 11, CHARGES);
    cost(&mut world, exceeding, |outcome| decided(outcome, true));
}

#[test]
fn command_whose_counters_do_not_fit_costs_linear_steps() {
    let mut enforced = world(policies(10, Enforcement::Enforce), 8);
    let needing = many(&enforced, 1, CHARGES);
    cost(&mut enforced, needing, |outcome| matches!(outcome, Outcome::CountersFull(_)));
    let mut shadows = world(policies(10, Enforcement::Shadow), 8);
    let needing = many(&shadows, 1, CHARGES);
    cost(&mut shadows, needing, |outcome| decided(outcome, true));
}
