//! Explores every path through a small model: a Kubernetes cluster with one `RateLimitCluster`, whose nodes crash, lose
//! disks and are scaled by hand, whose spec changes, and whose operator may stop after each write. The planner is the
//! product's own code. The rest (`model.rs`) is a model that fails at least as often as a real cluster.
//!
//! On each path it checks that the operator never removes a pod on which a healthy majority depends, that it deletes a
//! claim only when nobody needs its data, and that the cluster is bootstrapped once. From each state the cluster must
//! reach its desired state if no more failures occur, and the user follows the guide when a majority is lost. The test prints the number of states.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test may")]

mod model;

use std::collections::{HashMap, HashSet, VecDeque};

use model::{Change, Model, Replacement};

/// More rounds than any recovery takes.
const ROUNDS_MAX: usize = 200;

#[test]
fn new_cluster_reaches_its_spec_despite_failures() {
    walk("from nothing", Model::new(3), &[], 2);
}

#[test]
fn rollout_of_a_broken_template_keeps_the_majority() {
    walk("rollout", Model::steady(3), &[Change::BadTemplate, Change::GoodTemplate], one_fewer_in_the_gate(2));
}

#[test]
fn single_pod_is_replaced_and_scaled_up() {
    walk("one pod", Model::steady(1), &[Change::GoodTemplate, Change::Replicas(3)], 1);
}

#[test]
fn scaling_3_to_1_to_3_keeps_the_majority() {
    walk("3 to 1 to 3", Model::steady(3), &[Change::Replicas(1), Change::Replicas(3)], 1);
}

#[test]
fn scaling_3_to_5_to_3_keeps_the_majority() {
    walk("3 to 5 to 3", Model::steady(3), &[Change::Replicas(5), Change::Replicas(3)], 1);
}

#[test]
fn rollout_while_scaling_5_to_3_keeps_the_majority() {
    walk("5 to 3 with a rollout", Model::steady(5), &[Change::GoodTemplate, Change::Replicas(3)], 1);
}

#[test]
fn bootstrap_without_enough_nodes_follows_the_spec() {
    walk("5 pods with nodes for 3", Model::new(5).with_capacity(3), &[Change::Replicas(3)], 1);
}

#[test]
fn bootstrap_follows_a_changing_number_of_replicas() {
    walk("3 to 4 to 2 during the bootstrap", Model::new(3), &[Change::Replicas(4), Change::Replicas(2)], 1);
}

#[test]
fn scaling_by_one_pod_keeps_the_majority() {
    walk("3 to 4 to 5", Model::steady(3), &[Change::Replicas(4), Change::Replicas(5)], 1);
    walk("5 to 4 to 3", Model::steady(5), &[Change::Replicas(4), Change::Replicas(3)], 1);
    walk("2 to 1 to 2", Model::steady(2), &[Change::Replicas(1), Change::Replicas(2)], 1);
    walk("1 to 2 with a rollout", Model::steady(1), &[Change::Replicas(2), Change::GoodTemplate], 1);
    walk("3 to 2 with a rollout", Model::steady(3), &[Change::Replicas(2), Change::GoodTemplate], 1);
}

#[test]
fn drains_while_scaling_down_keep_the_majority() {
    for (from, to) in [(3, 1), (3, 2), (5, 3), (5, 4), (7, 5), (9, 7), (9, 8)] {
        drained(from, to);
    }
}

#[test]
fn drains_while_scaling_up_keep_the_majority() {
    for (from, to) in [(1, 3), (2, 3), (3, 4), (3, 5), (5, 7), (7, 9)] {
        drained(from, to);
    }
}

#[test]
fn drains_after_failures_keep_the_majority() {
    for replacement in [Replacement::ReadyLearner, Replacement::UnreadyLearner] {
        for (pods, faults) in [(3, one_fewer_in_the_gate(2)), (4, 1), (5, 1)] {
            let start = Model::steady(pods).with_drains(2).with_replacement(replacement);
            walk(&format!("drains of {pods} pods with failures, {replacement:?}"), start, &[], faults);
        }
    }
}

#[test]
fn drain_after_a_failure_during_a_change_keeps_the_majority() {
    for replacement in [Replacement::ReadyLearner, Replacement::UnreadyLearner] {
        for (pods, change) in [(3, Change::GoodTemplate), (3, Change::Replicas(4)), (4, Change::Replicas(3))] {
            let start = Model::steady(pods).with_drains(1).with_replacement(replacement);
            walk(
                &format!("a drain of {pods} pods with a failure and {change:?}, {replacement:?}"),
                start,
                &[change],
                1,
            );
        }
    }
}

#[test]
fn every_loss_of_disks_has_a_documented_way_out() {
    walk("three failures with old nodes", Model::steady(3).with_old_nodes(), &[], 3);
}

#[test]
fn restore_in_the_spec_never_replaces_data_and_never_hangs() {
    let start = || Model::steady(3).with_old_nodes();
    let faults = one_fewer_in_the_gate(3);
    walk("spec.restore and failures", start(), &[Change::Restore], faults);
    walk("recreated with spec.restore, and failures", start(), &[Change::Restore, Change::Recreate], faults);
}

/// Each failure multiplies the states, so only `NIGHTLY=1` explores the last one.
fn one_fewer_in_the_gate(faults: u8) -> u8 {
    if std::env::var_os("NIGHTLY").is_some_and(|value| value == "1") { faults } else { faults - 1 }
}

/// Kubernetes nodes are drained while the cluster is scaled.
fn drained(from: usize, to: usize) {
    let start = Model::steady(from).with_drains(2);
    walk(&format!("drains during {from} to {to}"), start, &[Change::Replicas(to)], 0);
}

/// Explores all reachable states. The `changes` happen in their order, at any time.
fn walk(name: &str, mut start: Model, changes: &[Change], faults: u8) {
    start.faults_left = faults;
    let mut came_from: HashMap<Model, Option<(Model, String)>> = HashMap::from([(start.clone(), None)]);
    let mut todo = VecDeque::from([start]);
    let mut recovering: HashSet<Model> = HashSet::new();
    let (mut transitions, mut rounds_most) = (0_usize, 0);
    while let Some(state) = todo.pop_front() {
        let next = state
            .check_conditions()
            .and_then(|()| state.next(changes))
            .unwrap_or_else(|broken| panic!("{}{broken}", path_to(&came_from, &state)));
        transitions += next.len();
        for (what, next) in next {
            if !came_from.contains_key(&next) {
                came_from.insert(next.clone(), Some((state.clone(), what)));
                todo.push_back(next);
            }
        }
        match recovery(&state, &mut recovering) {
            Ok(rounds) => rounds_most = rounds_most.max(rounds),
            Err(broken) => panic!("{}{broken}", path_to(&came_from, &state)),
        }
    }
    println!(
        "figure: the operator's planner, {name}: {} states, {transitions} transitions, home in at most {rounds_most} rounds",
        came_from.len()
    );
    assert!(came_from.len() > 100, "the model has many states");
}

/// Lets every component and the user act in turn, without further failures, until the cluster matches its spec. Returns the number
/// of rounds up to the first state whose recovery is already known.
fn recovery(start: &Model, recovering: &mut HashSet<Model>) -> Result<usize, String> {
    let mut state = start.without_bad_spec();
    let mut path = vec![start.clone()];
    for round in 0..ROUNDS_MAX {
        if recovering.contains(&state) || state.matches_spec() {
            recovering.extend(path);
            return Ok(round);
        }
        path.push(state.clone());
        state = state.round()?.follow_guide()?;
        if path.last() == Some(&state) {
            return Err(format!(
                "no progress, and the cluster does not match its spec:\n{state:#?}\n{:#?}",
                state.plan()
            ));
        }
    }
    Err(format!("the cluster does not match its spec after {ROUNDS_MAX} rounds:\n{state:#?}\n{:#?}", state.plan()))
}

/// The steps that led to this state, for debugging.
fn path_to(came_from: &HashMap<Model, Option<(Model, String)>>, state: &Model) -> String {
    let mut steps = Vec::new();
    let mut at = state;
    while let Some(Some((before, what))) = came_from.get(at) {
        steps.push(what.clone());
        at = before;
    }
    steps.reverse();
    format!("after {steps:#?}\n")
}
