use quorate_crds::cluster_backup::{RestorePhase, RestoreRequest, RestoreStatus};

use super::*;

const FROM: &str = "s3://backups/edge/";

fn restoring() -> DesiredCluster {
    desired(&json!({"restore": {"from": FROM}}))
}

fn requested(phase: RestorePhase) -> DesiredCluster {
    let request = RestoreRequest { phase, file: "/edge.backup".to_owned(), ..RestoreRequest::default() };
    DesiredCluster { restore_request: Some(request), ..restoring() }
}

fn pending(failure: Option<&str>) -> RestoreStatus {
    RestoreStatus { from: FROM.to_owned(), failure: failure.map(ToOwned::to_owned), ..RestoreStatus::default() }
}

/// The first pod has received a backup.
fn restored() -> ClusterState {
    let mut state = starting(3);
    invite(&mut state, 0);
    pod(&mut state, 0).node.as_mut().unwrap().has_data = true;
    state
}

fn record(from: &str) -> BootstrapRecord {
    BootstrapRecord::Restored { cluster: "c1".to_owned(), from: from.to_owned() }
}

#[test]
fn empty_pods_are_not_bootstrapped_while_a_restore_is_pending() {
    let unreadable = DesiredCluster { restore_request: Some(RestoreRequest::parse("{")), ..three() };
    for desired in [restoring(), desired(&json!({"restore": {}})), requested(RestorePhase::Start), unreadable] {
        for was_bootstrapped in [false, true] {
            let plan = plan(&desired, NEW, &ClusterState { was_bootstrapped, ..starting(3) });
            assert_eq!((plan.pods, plan.step, plan.reason), (Some(3), None, Reason::Restoring));
        }
    }
}

#[test]
fn failure_is_reported_until_the_spec_names_another_backup() {
    let state = ClusterState { restore: Some(pending(Some("no such bucket"))), ..starting(3) };
    let failed = plan(&restoring(), NEW, &state);
    assert_eq!((failed.step, failed.reason), (None, Reason::RestoreFailed));
    assert!(failed.waits_for.ends_with("no such bucket"), "{}", failed.waits_for);
    assert_eq!(plan(&desired(&json!({"restore": {"from": "s3://other/"}})), NEW, &state).reason, Reason::Restoring);
}

#[test]
fn bootstrap_record_names_what_was_restored() {
    let state = ClusterState { restore: Some(pending(None)), ..restored() };
    assert_eq!(plan(&restoring(), NEW, &state).step, Some(Step::RecordBootstrap(record(FROM))));
    let by_plugin = plan(&requested(RestorePhase::Start), NEW, &ClusterState { was_bootstrapped: true, ..restored() });
    assert_eq!(by_plugin.step, Some(Step::RecordBootstrap(record("/edge.backup"))));
}

#[test]
fn existing_data_wins_over_the_spec() {
    let adopted = Step::RecordBootstrap(BootstrapRecord::Adopted("c1".to_owned()));
    assert_eq!(plan(&restoring(), NEW, &restored()).step, Some(adopted));
    assert_eq!(plan(&restoring(), NEW, &running(3, NEW)).reason, Reason::Steady);
    let mut state = starting(3);
    state.claims.insert(1, claim(1, Some("c1")));
    assert_eq!(plan(&restoring(), NEW, &state).reason, Reason::FounderLost, "the claim may have data");
}

#[test]
fn restore_happens_again_only_when_all_data_is_lost() {
    let initial = BootstrapRecord::Members((0..3).map(|ordinal| (99 + ordinal, format!("edge-{ordinal}"))).collect());
    for record in [record(FROM), BootstrapRecord::Adopted("c1".to_owned()), initial] {
        let state = ClusterState { bootstrap: Some(record.clone()), ..running(3, NEW) };
        assert_eq!(plan(&restoring(), NEW, &state).reason, Reason::Steady);
        let lost = ClusterState { bootstrap: Some(record), was_bootstrapped: true, ..starting(3) };
        assert_eq!(plan(&restoring(), NEW, &lost).step, Some(Step::DeleteRecord));
        assert_eq!(plan(&three(), NEW, &lost).step, None, "no restore is wanted");
        let mut silent = lost.clone();
        pod(&mut silent, 2).node = None;
        assert_eq!(plan(&restoring(), NEW, &silent).step, None, "the silent pod may have the data");
        let mut retained = lost;
        retained.claims.insert(4, claim(4, Some("c1")));
        assert_eq!(plan(&restoring(), NEW, &retained).step, None, "the claim without a pod may have the data");
    }
}

#[test]
fn optional_restore_without_a_backup_starts_only_a_new_cluster_empty() {
    let mut optional = restoring();
    optional.spec.restore.as_mut().unwrap().optional = Some(true);
    let starts_empty = |desired: &DesiredCluster, no_backup, was_bootstrapped| {
        let restore = Some(RestoreStatus { no_backup, ..pending(None) });
        let step = plan(desired, NEW, &ClusterState { was_bootstrapped, restore, ..starting(3) }).step;
        matches!(step, Some(Step::RecordBootstrap(BootstrapRecord::Members(_))))
    };
    assert!(starts_empty(&optional, Some(true), false));
    assert!(!starts_empty(&optional, None, false), "the Job has not looked yet");
    assert!(!starts_empty(&optional, Some(true), true), "its data is lost");
    assert!(!starts_empty(&restoring(), Some(true), false), "the field was removed since");
}

#[test]
fn invited_nodes_are_not_adopted_and_their_claims_are_named() {
    let mut state = starting(3);
    invite(&mut state, 0);
    invite(&mut state, 1);
    let plan = plan(&restoring(), NEW, &state);
    assert_eq!((plan.step, plan.reason), (None, Reason::FounderLost));
    assert!(plan.waits_for.ends_with("the lost cluster: data-edge-0, data-edge-1"), "{}", plan.waits_for);
}

#[test]
fn request_of_the_plugin_stops_all_pods_whatever_is_left() {
    let without_pods = ClusterState { pods: BTreeMap::new(), membership: None, ..running(3, NEW) };
    for state in [running(3, NEW), starting(3), without_pods, ClusterState::default()] {
        let plan = plan(&requested(RestorePhase::Stop), NEW, &state);
        assert_eq!((plan.pods, plan.step, plan.reason), (Some(0), None, Reason::Restoring));
    }
}
