//! A change of the storage class.

use super::*;
use crate::cluster::state::ClaimTemplate;

fn with_class(class: &str) -> DesiredCluster {
    desired(&json!({"storage": {"storageClassName": class}}))
}

fn template(class: Option<&str>) -> ClaimTemplate {
    ClaimTemplate { size_bytes: 1 << 30, class: class.map(ToOwned::to_owned), inherited: None }
}

/// The spec has named no class so far, and the default is `slow`.
fn on_slow_volumes() -> ClusterState {
    let mut state = ClusterState { claim_template: Some(template(None)), ..running(3, NEW) };
    for claim in state.claims.values_mut() {
        claim.class = Some("slow".to_owned());
    }
    state.observed = observed(&three(), &state);
    state
}

fn replace_stateful_set(desired: &DesiredCluster, state: &mut ClusterState) {
    assert_eq!(plan(desired, NEW, state).step, Some(Step::OrphanStatefulSet));
    state.observed = observed(desired, state);
    state.claim_template = Some(template(desired.spec.storage.storage_class_name.as_deref()));
    state.observed = observed(desired, state);
}

#[test]
fn new_class_replaces_each_volume_once_and_the_leaders_last() {
    let fast = with_class("fast");
    let mut state = on_slow_volumes();
    replace_stateful_set(&fast, &mut state);
    for ordinal in [2, 1, 0] {
        assert_eq!(plan(&fast, NEW, &state).step, Some(decommission(ordinal)));
        // A webhook has given the new claim the old class.
        state.claims.get_mut(&ordinal).unwrap().uid = format!("new-{ordinal}");
        state.observed = observed(&fast, &state);
    }
    assert_eq!(plan(&fast, NEW, &state).reason, Reason::Steady);
}

#[test]
fn class_of_the_volumes_or_no_class_replaces_none() {
    for last in [with_class("slow"), three()] {
        let mut state = on_slow_volumes();
        replace_stateful_set(&with_class("fast"), &mut state);
        replace_stateful_set(&last, &mut state);
        assert_eq!(plan(&last, NEW, &state).reason, Reason::Steady);
    }
}

#[test]
fn class_that_differed_under_an_older_operator_replaces_no_volume() {
    let fast = with_class("fast");
    let mut state = ClusterState { observed: None, ..on_slow_volumes() };
    replace_stateful_set(&fast, &mut state);
    assert_eq!(plan(&fast, NEW, &state).reason, Reason::Steady);
}

#[test]
fn missing_class_changes_nothing_and_holds_up_no_rollout() {
    let state = ClusterState { is_class_missing: true, ..on_slow_volumes() };
    let held = plan(&with_class("fats"), NEW, &state);
    assert_eq!((held.step, held.reason), (None, Reason::StorageClassMissing));
    assert_eq!(plan(&with_class("fats"), OLD, &state).step, Some(evict(2)));
}

#[test]
fn manual_rollout_names_the_next_member_to_replace() {
    let manual = desired(&json!({"storage": {"storageClassName": "fast"}, "rollout": {"strategy": "Manual"}}));
    let mut state = on_slow_volumes();
    replace_stateful_set(&manual, &mut state);
    let held = plan(&manual, NEW, &state);
    assert_eq!(held.step, None);
    assert!(held.waits_for.starts_with("`kubectl quorate replace edge edge-1`"), "{}", held.waits_for);
}

#[test]
fn new_stateful_set_keeps_all_pods_and_the_operation() {
    let mut state = ClusterState { operation: Some(InFlight::ScaleDown(3)), ..running(4, NEW) };
    state.is_set_terminating = true;
    assert_eq!(plan(&three(), NEW, &state).pods, None);
    state.is_set_terminating = false;
    state.replicas = None;
    let next = plan(&three(), NEW, &state);
    assert_eq!((next.pods, next.operation), (Some(4), state.operation));
}

#[test]
fn member_that_restarts_keeps_its_volume_while_another_pod_has_none() {
    let five = desired(&json!({"replicas": 5, "storage": {"storageClassName": "fast"}}));
    let mut state = ClusterState { claim_template: Some(template(Some("fast"))), ..running(5, NEW) };
    state.observed = Some(Observed::default());
    state.claims.insert(4, ClaimState { is_blank: true, class: Some("fast".to_owned()), ..claim(4, None) });
    stop(&mut state, 4);
    state.membership = running(4, NEW).membership;
    stop(&mut state, 3);
    assert_eq!(plan(&five, NEW, &state).step, None);
}

#[test]
fn corrected_class_does_not_wait_for_the_rollout_of_new_labels() {
    let both = desired(&json!({"storage": {"storageClassName": "fast"}, "inheritedMetadata": {"labels": {"a": "b"}}}));
    let mut state = on_slow_volumes();
    assert_eq!(plan(&both, OLD, &state).step, Some(evict(2)));
    stop(&mut state, 2);
    state.claims.insert(2, ClaimState { is_blank: true, ..claim(2, None) });
    assert_eq!(plan(&both, OLD, &state).step, Some(Step::OrphanStatefulSet));
}
