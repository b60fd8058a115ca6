//! The replacement of a member and its volume.

use super::*;

fn requesting(replicas: usize, pods: &[usize]) -> DesiredCluster {
    let request = |pod| json!({"pod": format!("edge-{pod}"), "claimUID": format!("claim-{pod}")});
    desired(&json!({"replicas": replicas, "replaceMembers": pods.iter().map(request).collect::<Vec<_>>()}))
}

fn delete_claim(state: &mut ClusterState, ordinal: usize) {
    state.claims.get_mut(&ordinal).unwrap().terminating = true;
}

/// The last member has left, and autopilot has demoted the second.
fn two_of_three() -> ClusterState {
    let mut state = running(3, NEW);
    stop(&mut state, 2);
    ClusterState { membership: running(2, NEW).membership, voters: voters(1), ..state }
}

#[test]
fn member_leaves_before_its_claim_and_then_its_pod_are_deleted() {
    let desired = requesting(3, &[2]);
    let mut state = running(3, NEW);
    let first = plan(&desired, NEW, &state);
    assert_eq!((first.operation, first.step), (Some(InFlight::ReplaceMember(2)), Some(decommission(2))));
    member(&mut state, 2).leaving = true;
    assert_eq!(plan(&desired, NEW, &state).step, None);

    state = ClusterState { operation: first.operation, ..two_of_three() };
    assert_eq!(plan(&desired, NEW, &state).step, Some(Step::DeleteClaim { claim: 2, uid: "claim-2".to_owned() }));
    delete_claim(&mut state, 2);
    assert_eq!(plan(&desired, NEW, &state).step, Some(Step::ForceDeletePod { pod: 2, uid: "uid-2".to_owned() }));
    state.claims.remove(&2);
    assert_eq!(plan(&desired, NEW, &state).operation, first.operation);
    pod(&mut state, 2).is_unschedulable = true;
    assert_eq!(plan(&desired, NEW, &state).step, Some(delete(2)), "it was created for the old claim");

    state = ClusterState { operation: first.operation, ..running(3, NEW) };
    state.claims.get_mut(&2).unwrap().uid = "another".to_owned();
    assert_eq!(plan(&desired, NEW, &state).reason, Reason::Steady, "the request may stay");
}

#[test]
fn replacement_waits_while_the_others_have_no_quorum() {
    let mut state = running(3, NEW);
    stop(&mut state, 1);
    let held = plan(&requesting(3, &[2]), NEW, &state);
    assert_eq!((held.operation, held.step, held.reason), (None, None, Reason::WaitingForQuorum));
    assert_eq!(held.waits_for, "enough healthy members to replace edge-2; pod edge-1 is not healthy");
    assert_eq!(plan(&requesting(3, &[1, 2]), NEW, &state).step, Some(decommission(1)));
    state.membership = None;
    assert_eq!(plan(&requesting(3, &[1]), NEW, &state).step, None);
    assert_eq!(plan(&requesting(3, &[1]), NEW, &two_of_three()).step, None, "a learner, but the second copy");
}

#[test]
fn dead_member_is_replaced_while_another_operation_waits_for_it() {
    let mut state = ClusterState { operation: Some(InFlight::ReplacePod(2)), ..running(3, OLD) };
    stop(&mut state, 1);
    assert_eq!(plan(&requesting(3, &[1]), NEW, &state).step, Some(decommission(1)));
    state.operation = Some(InFlight::ReplaceMember(2));
    member(&mut state, 2).leaving = true;
    assert_eq!(plan(&requesting(3, &[1, 2]), NEW, &state).step, Some(decommission(1)));
}

#[test]
fn request_taken_back_after_the_claim_was_deleted_is_completed() {
    let mut state = two_of_three();
    assert_eq!(plan(&three(), NEW, &state).step, None);
    delete_claim(&mut state, 2);
    assert!(matches!(plan(&three(), NEW, &state).step, Some(Step::ForceDeletePod { pod: 2, .. })));
}

#[test]
fn single_member_leaves_only_after_a_second_has_caught_up() {
    let desired = requesting(1, &[0]);
    let growing = plan(&desired, NEW, &running(1, OLD));
    assert_eq!((growing.pods, growing.step), (Some(2), None));
    let mut state = running(2, NEW);
    assert_eq!(plan(&desired, NEW, &state).step, Some(decommission(0)));
    member(&mut state, 1).caught_up = false;
    let waiting = plan(&desired, NEW, &state);
    assert_eq!((waiting.pods, waiting.step), (Some(2), None));
}

#[test]
fn only_voter_that_is_leaving_keeps_or_gets_a_successor() {
    let mut state = running(2, NEW);
    member(&mut state, 0).leaving = true;
    assert_eq!(plan(&requesting(1, &[]), NEW, &state).pods, Some(2));
    stop(&mut state, 1);
    assert_eq!(plan(&requesting(1, &[0]), NEW, &state).pods, Some(3));
}

#[test]
fn only_voter_is_not_evicted_for_another_node_pool() {
    let moving = |pods| ClusterState { moving_pods: (0..pods).collect(), ..running(pods, OLD) };
    let held = plan(&requesting(1, &[]), NEW, &moving(1));
    assert_eq!((held.step, held.reason), (None, Reason::WaitingForPerson));
    assert!(held.waits_for.starts_with("`kubectl quorate replace edge edge-0`"), "{}", held.waits_for);
    assert_eq!(plan(&three(), NEW, &moving(3)).step, Some(evict(2)));
}

#[test]
fn pod_whose_claim_was_deleted_is_not_restarted() {
    let one = requesting(1, &[]);
    let mut state = running(1, OLD);
    delete_claim(&mut state, 0);
    let held = plan(&one, NEW, &state);
    assert_eq!((held.step, held.reason), (None, Reason::WaitingForPerson));
    assert_eq!(crate::cluster::build::min_available(&one, state.size(1)), Some(1), "nor drained");
    stop(&mut state, 0);
    state.membership = None;
    assert_eq!(plan(&one, NEW, &state).step, None);
}

#[test]
fn member_with_a_lasting_claim_stays_while_another_claim_is_deleted() {
    let mut state = running(3, NEW);
    delete_claim(&mut state, 0);
    for desired in [requesting(1, &[]), requesting(3, &[2])] {
        let held = plan(&desired, NEW, &state);
        assert_eq!((held.pods, held.step, held.reason), (Some(3), None, Reason::WaitingForPerson));
    }
    assert_eq!(plan(&requesting(3, &[0, 2]), NEW, &state).step, Some(decommission(0)));
}
