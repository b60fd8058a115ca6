//! The replacement of pods after a change of their template.

use super::*;

#[test]
fn rollout_starts_with_the_last_follower_and_ends_with_the_leader() {
    let mut state = running(3, OLD);
    state.membership.as_mut().unwrap().leader = 18;
    let mut order = Vec::new();
    while let Some(Step::Evict { pod: next, .. }) = plan(&three(), NEW, &state).step {
        order.push(next);
        pod(&mut state, next).template = NEW.to_owned();
    }
    assert_eq!(order, [1, 0, 2]);
    let mut state = running(3, OLD);
    state.operation = None;
    let plan = plan(&three(), NEW, &state);
    assert_eq!(plan.next_steps, ["evict pod 2", "replace pod edge-1", "replace pod edge-0"]);
}

#[test]
fn pod_that_becomes_the_leader_is_replaced_last() {
    let mut state = running(3, OLD);
    state.operation = Some(InFlight::ReplacePod(2));
    state.membership.as_mut().unwrap().leader = 18;
    let next = plan(&three(), NEW, &state);
    assert_eq!((next.operation, next.step), (Some(InFlight::ReplacePod(1)), Some(evict(1))));
    // A pod that clients cannot reach is replaced first, even if it is the leader.
    pod(&mut state, 2).ready = false;
    assert_eq!(plan(&three(), NEW, &state).operation, Some(InFlight::ReplacePod(2)));
}

#[test]
fn rollout_replaces_learners_before_voters() {
    let nine = desired(&json!({"replicas": 9}));
    let mut state = running(9, OLD);
    // Here the voters are the pods with the highest numbers.
    for ordinal in 0..9 {
        member(&mut state, ordinal).voter = ordinal >= 4;
    }
    assert_eq!(plan(&nine, NEW, &state).step, Some(evict(3)));
}

#[test]
fn rollout_replaces_an_unhealthy_pod_first() {
    let mut state = running(3, OLD);
    let sick = pod(&mut state, 0);
    (sick.ready, sick.node) = (false, None);
    let down = member(&mut state, 0);
    (down.reachable, down.caught_up) = (false, false);
    state.membership.as_mut().unwrap().leader = 17;
    assert_eq!(plan(&three(), NEW, &state).step, Some(delete(0)));
}

#[test]
fn rollout_waits_until_the_replaced_pod_is_healthy() {
    let mut state = running(3, OLD);
    state.operation = Some(InFlight::ReplacePod(2));
    let back = pod(&mut state, 2);
    (back.ready, back.template) = (false, NEW.to_owned());
    let waiting = plan(&three(), NEW, &state);
    assert_eq!((waiting.step, waiting.operation), (None, Some(InFlight::ReplacePod(2))));
    assert_eq!(waiting.waits_for, "pod edge-2 to become a healthy member");
    pod(&mut state, 2).ready = true;
    member(&mut state, 2).caught_up = false;
    assert_eq!(plan(&three(), NEW, &state).step, None, "a lagging member is not healthy");
    member(&mut state, 2).caught_up = true;
    assert_eq!(plan(&three(), NEW, &state).step, Some(evict(1)));
}

#[test]
fn failed_rollout_stops_at_its_first_pod_until_it_is_reverted() {
    let mut state = running(3, OLD);
    state.operation = Some(InFlight::ReplacePod(2));
    let broken = pod(&mut state, 2);
    (broken.ready, broken.node, broken.template) = (false, None, NEW.to_owned());
    let down = member(&mut state, 2);
    (down.reachable, down.caught_up) = (false, false);
    assert_eq!(plan(&three(), NEW, &state).step, None);
    assert_eq!(plan(&three(), OLD, &state).step, Some(delete(2)));
}

#[test]
fn rollout_without_a_leader_replaces_only_unresponsive_pods() {
    let mut state = running(3, OLD);
    state.membership = None;
    pod(&mut state, 1).ready = false;
    assert_eq!(plan(&three(), NEW, &state).step, None);
    pod(&mut state, 1).node = None;
    assert_eq!(plan(&three(), NEW, &state).step, Some(delete(1)));
}

#[test]
fn lagging_voter_that_the_majority_needs_is_not_replaced() {
    let mut state = running(3, OLD);
    pod(&mut state, 1).ready = false;
    member(&mut state, 1).caught_up = false;
    let down = member(&mut state, 2);
    (down.reachable, down.caught_up) = (false, false);
    pod(&mut state, 2).ready = false;
    pod(&mut state, 2).template = NEW.to_owned();
    let plan = plan(&three(), NEW, &state);
    assert_eq!(plan.step, None, "the majority needs this pod: {plan:?}");
}

#[test]
fn manual_rollout_names_the_next_pod_and_replaces_none() {
    let manual = desired(&json!({"rollout": {"strategy": "Manual"}}));
    let plan = plan(&manual, NEW, &running(3, OLD));
    assert_eq!((plan.step, plan.reason), (None, Reason::WaitingForPerson));
    assert_eq!(plan.waits_for, "pod edge-2 to be deleted by hand");
    assert_eq!(plan.next_steps, ["replace pod edge-2", "replace pod edge-1", "replace pod edge-0"]);
}

#[test]
fn single_pod_is_replaced_without_a_majority() {
    assert_eq!(plan(&desired(&json!({"replicas": 1})), NEW, &running(1, OLD)).step, Some(evict(0)));
}

#[test]
fn removed_pod_that_is_needed_again_is_restarted() {
    let mut state = running(3, NEW);
    let retired = pod(&mut state, 2);
    retired.ready = false;
    *retired.node.as_mut().unwrap() = NodeState { id: 99, cluster: None, has_data: false, retired: true };
    state.membership.as_mut().unwrap().members.truncate(2);
    state.voters = voters(1);
    assert_eq!(plan(&three(), NEW, &state).step, Some(delete(2)));
}

#[test]
fn rollout_restart_replaces_each_pod_unless_it_precedes_this_operator() {
    let mut state = ClusterState { restarted_at: Some("monday".to_owned()), ..running(3, NEW) };
    for _ in 0..2 {
        assert_eq!(plan(&three(), NEW, &state).reason, Reason::Steady);
        state.observed = observed(&three(), &state);
    }
    state.restarted_at = Some("tuesday".to_owned());
    for ordinal in [2, 1, 0] {
        assert_eq!(plan(&three(), NEW, &state).step, Some(evict(ordinal)));
        state.observed = observed(&three(), &state);
        pod(&mut state, ordinal).uid = format!("new-{ordinal}");
        // A new `StatefulSet` does not have the annotation.
        state.restarted_at = None;
    }
    assert_eq!(plan(&three(), NEW, &state).reason, Reason::Steady);
}

#[test]
fn pod_that_returns_with_a_new_claim_does_not_hold_up_the_rollout() {
    let mut state = ClusterState { operation: Some(InFlight::ReplacePod(2)), ..running(3, NEW) };
    stop(&mut state, 2);
    state.claims.insert(2, claim(2, None));
    pod(&mut state, 2).node = Some(NodeState { id: 99, cluster: None, has_data: false, retired: false });
    assert_eq!(plan(&three(), NEW, &state).step, None, "the old member stays until it has a successor");
    invite(&mut state, 2);
    assert_eq!(plan(&three(), NEW, &state).step, Some(decommission(2)));
}
