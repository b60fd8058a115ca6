//! Races: the components act in every order, while nodes crash, lose disks, are drained and are scaled by hand.

use crate::is_nightly;
use crate::model::{Change, Fault, Model, Setup};
use crate::search::explore;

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
    let start = Model::new(5).with_machines(3).with_setup(Setup { requires_spread: true, ..Setup::default() });
    walk("5 pods with nodes for 3", start, &[Change::Replicas(3)], one_fewer_in_the_gate(1));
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
    for (has_ready_successors, nodes) in [(true, "nodes before 0.3"), (false, "current nodes")] {
        let setup = Setup { has_ready_successors, ..Setup::default() };
        for (pods, faults) in [(3, one_fewer_in_the_gate(2)), (4, 1), (5, 1)] {
            let start = Model::steady(pods).with_drains(2).with_setup(setup);
            walk(&format!("drains of {pods} pods with failures, {nodes}"), start, &[], faults);
        }
    }
}

#[test]
fn drain_after_a_failure_during_a_change_keeps_the_majority() {
    for (has_ready_successors, nodes) in [(true, "nodes before 0.3"), (false, "current nodes")] {
        let setup = Setup { has_ready_successors, ..Setup::default() };
        for (pods, change) in [(3, Change::GoodTemplate), (3, Change::Replicas(4)), (4, Change::Replicas(3))] {
            let start = Model::steady(pods).with_drains(1).with_setup(setup);
            walk(&format!("a drain of {pods} pods with a failure and {change:?}, {nodes}"), start, &[change], 1);
        }
    }
}

#[test]
fn every_loss_of_disks_has_a_documented_way_out() {
    walk("three failures with old nodes", with_old_nodes(), &[], 3);
}

#[test]
fn restore_in_the_spec_never_replaces_data_and_never_hangs() {
    let faults = one_fewer_in_the_gate(3);
    walk("spec.restore and failures", with_old_nodes(), &[Change::Restore], faults);
    walk("recreated with spec.restore, and failures", with_old_nodes(), &[Change::Restore, Change::Recreate], faults);
}

/// Each failure multiplies the states, so only `NIGHTLY=1` explores the last one.
fn one_fewer_in_the_gate(faults: u8) -> u8 {
    if is_nightly() { faults } else { faults - 1 }
}

/// Kubernetes nodes are drained while the cluster is scaled.
fn drained(from: usize, to: usize) {
    let start = Model::steady(from).with_drains(2);
    walk(&format!("drains during {from} to {to}"), start, &[Change::Replicas(to)], 0);
}

fn with_old_nodes() -> Model {
    Model::steady(3).with_setup(Setup { invites_without_quorum: true, ..Setup::default() })
}

fn walk(name: &str, start: Model, changes: &[Change], faults: u8) {
    let kinds = [Fault::Crash, Fault::ClaimReplaced, Fault::ScaledByHand];
    let states = explore(name, start.with_faults(faults), changes, &kinds);
    println!("figure: the operator's planner, {name}: {states} states");
    assert!(states > 100, "the model has many states");
}
