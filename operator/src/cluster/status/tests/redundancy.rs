//! Dead machines, deleted claims and crowded voters.

use super::*;
use crate::cluster::state::Machine;

const REPLACE: &str = "`kubectl quorate replace edge edge-2`";

impl ObservedCluster {
    fn on(mut self, machines: [&str; 3]) -> Self {
        for (pod, machine) in self.observation.pods.iter_mut().zip(machines) {
            pod.spec = Some(read(json!({"containers": [], "nodeName": machine})));
        }
        self
    }

    /// The last pod has these conditions, and its node is silent.
    fn without_last_node(mut self, conditions: &Value) -> Self {
        self.leader().members[2].reachable = false;
        self.observation.answers.pop();
        self.observation.pods[2].status = Some(read(json!({ "conditions": conditions })));
        self
    }

    fn with_dead_machine(self) -> Self {
        let conditions = json!([{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]);
        self.on(["a", "b", "c"]).without_last_node(&conditions)
    }

    fn text_at(&self, condition: ConditionType, second: i64) -> String {
        let finding = self.update_at(second).findings.into_iter().find(|it| it.condition == condition).unwrap();
        format!("{} {} {}", finding.status, finding.reason, finding.message)
    }

    #[track_caller]
    fn assert_degraded(&self, second: i64, parts: &[&str]) {
        let text = self.text_at(Degraded, second);
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
    }
}

#[test]
fn dead_machine_is_no_reason_to_restore_while_there_is_a_leader() {
    let mut scene = ObservedCluster::running().with_dead_machine();
    scene.leader().members[0].reachable = false;
    scene.assert_degraded(0, &["True NodeDown", "can be replaced once"]);
    let text = scene.text_at(Degraded, 0);
    assert!(!text.contains("restore") && !text.contains("recover"), "{text}");
}

#[test]
fn dead_machine_is_named_with_its_remedy_also_during_a_rollout() {
    let cause = "pod edge-2 is on node c, which is down";
    for scene in [ObservedCluster::running(), ObservedCluster::replacing()].map(ObservedCluster::with_dead_machine) {
        scene.assert_degraded(0, &["True NodeDown", cause, REPLACE]);
        let progressing = scene.text_at(Progressing, 100);
        assert!(progressing.contains(REPLACE) && !progressing.contains("image"), "{progressing}");
    }
    ObservedCluster::replacing().with_dead_machine().assert_degraded(601, &["True RolloutStalled", cause, REPLACE]);
}

#[test]
fn without_a_quorum_no_condition_advises_a_replacement() {
    for (silent, remedy) in [(&[1][..], "quorate recover edge"), (&[0, 1], "quorate restore edge")] {
        let scene = ObservedCluster::running().with_dead_machine().leaderless(silent);
        scene.assert_degraded(0, &["True", "node c", remedy]);
        assert!(scene.update_at(0).findings.iter().all(|it| !it.message.contains("quorate replace")));
    }
}

#[test]
fn restore_that_waits_for_a_dead_machine_names_the_forced_deletion() {
    let mut scene = ObservedCluster::running().with_dead_machine().leaderless(&[0, 1]);
    scene.desired.restore_request = Some(read(json!({"phase": "Stop"})));
    scene.assert_degraded(0, &["True NodeDown", "`kubectl delete pod edge-2 --force`"]);
}

#[test]
fn pending_pod_with_a_volume_in_the_old_pool_names_the_replacement() {
    for message in ["3 node(s) had volume node affinity conflict", "didn't match PersistentVolume's node affinity"] {
        let conditions = json!([{"type": "PodScheduled", "status": "False", "message": message}]);
        let scene = ObservedCluster::replacing().without_last_node(&conditions);
        scene.assert_degraded(0, &["True VolumeUnreachable", "data-edge-2", REPLACE]);
    }
}

#[test]
fn stopped_member_is_excused_for_a_minute_and_not_while_paused() {
    let mut scene = ObservedCluster::replacing().without_last_node(&json!([]));
    scene.assert_degraded(60, &["False AsWanted", "2 of 3 voters are healthy"]);
    scene.assert_degraded(61, &["True MemberUnhealthy"]);
    scene.desired.spec.paused = true;
    scene.assert_degraded(0, &["True MemberUnhealthy"]);
}

#[test]
fn member_that_was_down_before_its_rollout_is_never_excused() {
    let mut scene = ObservedCluster::running().on(["a", "b", "c"]).without_last_node(&json!([]));
    scene.observation.pods[2].metadata.annotations = None;
    scene.before = scene.update_at(0).status;
    assert_eq!(scene.before.operation.as_ref().unwrap().kind, OperationKind::ReplacePod);
    scene.observation.pods[2].metadata.deletion_timestamp = Some(at(1));
    scene.assert_degraded(1, &["True MemberUnhealthy", "edge-2 on node c", REPLACE]);
}

#[test]
fn healthy_members_with_too_few_voters_are_degraded() {
    let mut scene = ObservedCluster::running();
    scene.desired.replicas = 5;
    scene.assert_degraded(0, &["False AsWanted", "3 of 5"]);
    scene.before = scene.update_at(0).status;
    scene.assert_degraded(61, &["True TooFewVoters", "3 of 5"]);
}

#[test]
fn deleted_claim_is_reported_until_its_member_has_left() {
    let mut scene = ObservedCluster::running();
    scene.observation.claims[2].metadata.deletion_timestamp = Some(at(0));
    scene.assert_degraded(0, &["True ClaimDeleted", "back up now", "data-edge-2", REPLACE]);
    scene.leader().members.pop();
    scene.assert_degraded(0, &["True TooFewVoters"]);
}

#[test]
fn deleted_claims_and_a_dead_machine_replace_the_dead_member_first() {
    let mut scene = ObservedCluster::running().with_dead_machine();
    scene.observation.claims[2].metadata.deletion_timestamp = Some(at(0));
    scene.assert_degraded(0, &["True NodeDown", REPLACE]);
    scene.observation.claims[0].metadata.deletion_timestamp = Some(at(0));
    scene.assert_degraded(0, &["True ClaimDeleted", "data-edge-0", "node c", REPLACE]);
    scene.leaderless(&[1]).assert_degraded(0, &["True ClaimDeleted", "quorate recover edge"]);
}

#[test]
fn majority_in_one_of_several_machines_or_zones_is_reported() {
    // The zones of the machines a, b, c and d, as far as the operator knows these.
    for (hosts, zones, expected) in [
        (["a", "a", "a"], "", "False MajorityOnOneNode"),
        (["a", "a", "a"], "x", "False AsWanted"),
        (["a", "a", "a"], "xx", "True MajorityOnOneNode"),
        (["a", "b", "a"], "", "True MajorityOnOneNode edge: 2 of 3 voters (edge-0, edge-2) are on node a"),
        (["a", "b", "c"], "xxx", "False AsWanted"),
        (["a", "b", "c"], "xyz", "False AsWanted"),
        (["a", "b", "c"], "xyy", "False MajorityInOneZone"),
        (["a", "b", "c"], "xyyz", "True MajorityInOneZone edge: 2 of 3 voters (edge-1, edge-2) are in zone y"),
    ] {
        let mut scene = ObservedCluster::running().on(hosts);
        for (name, zone) in ('a'..).zip(zones.chars()) {
            scene
                .observation
                .machines
                .insert(name.into(), Machine { zone: Some(zone.into()), is_ready: true, refuses_new_pod: false });
        }
        scene.assert_degraded(0, &[expected]);
        assert_eq!(scene.text_at(Degraded, 0).contains(REPLACE), expected.starts_with("True"));
    }
}

#[test]
fn state_is_unknown_while_only_followers_or_empty_disks_answer() {
    let mut scene = ObservedCluster::running();
    scene.before = scene.update_at(0).status;
    scene.observation.answers.remove(1);
    scene.assert_degraded(0, &["Unknown Unreachable"]);
    scene.observation.answers.pop();
    scene.assert_degraded(0, &["Unknown Unreachable", "has a leader"]);
    assert!(scene.update_at(0).findings.iter().all(|it| !it.message.contains("recover")));
    assert!(scene.update_at(0).findings.iter().all(|it| it.reason != Reason::NoLeader));
    scene.observation.answers[0].1.members.clear();
    scene.leaderless(&[]).assert_degraded(0, &["Unknown Unreachable"]);
}

#[test]
fn deleted_claim_on_a_dead_machine_without_a_quorum_is_retained_first() {
    for silent in [&[1][..], &[0, 1]] {
        let mut scene = ObservedCluster::running().with_dead_machine().leaderless(silent);
        scene.observation.claims[2].metadata.deletion_timestamp = Some(at(0));
        scene.assert_degraded(0, &["True ClaimDeleted", "to Retain. Start the node"]);
    }
}

#[test]
fn missing_class_does_not_hide_a_failed_member() {
    let mut scene = ObservedCluster::running();
    scene.desired.spec.storage.storage_class_name = Some("typo".to_owned());
    scene.observation.is_class_missing = true;
    scene.assert_degraded(0, &["True StorageClassMissing"]);
    scene.without_last_node(&json!([])).assert_degraded(0, &["True MemberUnhealthy", "edge-2"]);
}

#[test]
fn class_that_differed_at_first_sight_is_named_with_its_remedy() {
    let mut scene = ObservedCluster::running();
    scene.desired.spec.storage.storage_class_name = Some("fast".to_owned());
    for claim in &mut scene.observation.claims[..2] {
        claim.spec = Some(read(json!({"storageClassName": "fast"})));
    }
    let progressing = scene.text_at(Progressing, 0);
    assert!(progressing.starts_with("False Steady") && progressing.contains(REPLACE), "{progressing}");
}
