//! Claims and members.

use quorate_crds::cluster::RetentionPolicy;

use super::*;

#[test]
fn claim_without_argo_cd_annotations_gets_them_at_any_time() {
    let mut state = starting(3);
    pod(&mut state, 2).node = None;
    state.claims.get_mut(&1).unwrap().is_protected_from_argo_cd = false;
    let before = plan(&three(), NEW, &state);
    let unnamed =
        Step::MarkClaim { claim: 1, uid: "claim-1".to_owned(), cluster: None, is_deleted_with_cluster: false };
    assert_eq!((before.step, before.reason), (Some(unnamed), Reason::WaitingForPods));
    let mut state = running(3, NEW);
    state.claims.get_mut(&1).unwrap().is_protected_from_argo_cd = false;
    assert_eq!(plan(&three(), NEW, &state).step, Some(mark(1, false)));
}

#[test]
fn new_claim_gets_argo_cd_annotations_while_scaling_up() {
    let mut state = ClusterState { operation: Some(InFlight::ScaleUp), ..running(3, NEW) };
    state.replicas = Some(5);
    state.claims.insert(3, ClaimState { is_protected_from_argo_cd: false, ..claim(3, None) });
    let plan = plan(&desired(&json!({"replicas": 5})), NEW, &state);
    let kept = Step::MarkClaim { claim: 3, uid: "claim-3".to_owned(), cluster: None, is_deleted_with_cluster: false };
    assert_eq!((plan.operation, plan.step), (Some(InFlight::ScaleUp), Some(kept)));
    assert_eq!(plan.waits_for, "pod edge-3 to be created");
}

#[test]
fn retained_or_unmarked_claim_is_not_deleted() {
    let mut state = running(3, NEW);
    state.claims.insert(3, claim(3, Some("c1")));
    let retain = desired(&json!({"storage": {"retention": {"onScaleDown": "Retain"}}}));
    assert_eq!(plan(&retain, NEW, &state).step, None);
    assert!(matches!(plan(&three(), NEW, &state).step, Some(Step::DeleteClaim { claim: 3, .. })));
    state.claims.insert(3, claim(3, None));
    assert_eq!(plan(&three(), NEW, &state).step, None);
}

#[test]
fn claim_is_deleted_only_after_its_member_was_removed() {
    let mut state = running(4, NEW);
    state.replicas = Some(3);
    state.pods.remove(&3);
    state.operation = Some(InFlight::ReclaimClaim(3));
    assert_eq!(plan(&three(), NEW, &state).step, Some(Step::Decommission { id: 19 }));
    state.membership.as_mut().unwrap().members.pop();
    assert_eq!(plan(&three(), NEW, &state).step, Some(Step::DeleteClaim { claim: 3, uid: "claim-3".to_owned() }));
}

#[test]
fn member_whose_pod_will_not_return_is_removed() {
    let mut state = running(5, NEW);
    state.replicas = Some(3);
    state.pods.retain(|ordinal, _| *ordinal < 3);
    state.claims.retain(|ordinal, _| *ordinal < 3);
    assert_eq!(plan(&three(), NEW, &state).step, Some(Step::Decommission { id: 19 }));
}

#[test]
fn claim_is_annotated_once_its_node_has_data() {
    let mut state = running(3, NEW);
    state.claims.insert(1, claim(1, None));
    assert_eq!(plan(&three(), NEW, &state).step, Some(mark(1, false)));
    invite(&mut state, 1);
    assert_eq!(plan(&three(), NEW, &state).step, None, "an invitation is not data");
}

#[test]
fn member_with_a_deleted_claim_is_replaced_once_the_new_one_caught_up() {
    let mut state = running(3, NEW);
    let old = member(&mut state, 1).clone();
    let heir = MemberState { id: 99, voter: false, caught_up: false, ..old };
    pod(&mut state, 1).node.as_mut().unwrap().id = heir.id;
    let down = member(&mut state, 1);
    (down.reachable, down.caught_up) = (false, false);
    state.membership.as_mut().unwrap().members.push(heir);
    state.claims.insert(1, claim(1, None));
    assert_eq!(plan(&three(), NEW, &state).step, None, "the new member must catch up first");
    member(&mut state, 3).caught_up = true;
    assert_eq!(plan(&three(), NEW, &state).step, Some(Step::Decommission { id: 17 }));
    state.claims.insert(1, claim(1, Some("c1")));
    assert_eq!(
        plan(&three(), NEW, &state).step,
        None,
        "autopilot replaces a disk that was lost under an existing claim"
    );
    state.claims.insert(1, claim(1, None));
    state.membership.as_mut().unwrap().members.remove(1);
    assert_eq!(plan(&three(), NEW, &state).step, Some(mark(1, false)), "the new claim is annotated like any other");
}

#[test]
fn claims_are_owned_by_the_cluster_if_they_are_deleted_with_it() {
    let mut desired = three();
    desired.spec.storage.retention.on_delete = RetentionPolicy::Delete;
    let mut state = running(3, NEW);
    assert_eq!(plan(&desired, NEW, &state).step, Some(mark(0, true)));
    for claim in state.claims.values_mut() {
        claim.is_deleted_with_cluster = true;
    }
    assert_eq!(plan(&desired, NEW, &state).step, None);
    assert_eq!(plan(&three(), NEW, &state).step, Some(mark(0, false)), "the spec changed back");
    state.claims.get_mut(&0).unwrap().cluster = Some("c2".to_owned());
    assert_eq!(plan(&three(), NEW, &state).reason, Reason::ForeignClaims, "data of another cluster is not owned");
}

#[test]
fn unused_claim_that_never_got_a_volume_is_deleted() {
    let mut state = running(3, NEW);
    state.claims.insert(3, ClaimState { is_blank: true, ..claim(3, None) });
    let retain = desired(&json!({"storage": {"retention": {"onScaleDown": "Retain"}}}));
    assert!(matches!(plan(&retain, NEW, &state).step, Some(Step::DeleteClaim { claim: 3, .. })));
}
