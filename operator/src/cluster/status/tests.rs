use std::collections::BTreeMap;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use quorate_crds::{ConditionStatus, ConditionType, RateLimitCluster, Reason};
use serde_json::{Value, json};

use ConditionType::{Degraded, Encrypted, Progressing, QuorumHealthy, Ready, Upgradeable};

use quorate_crds::cluster_status::OperationKind;

use super::*;
use crate::cluster::build::template_name;
use crate::cluster::encryption::Encryption;
use crate::cluster::plan::plan;
use crate::cluster::requeue::{WAITING, until_stalled};
use crate::cluster::validate::validate;

mod redundancy;

/// An observed cluster of three nodes, which tests then modify.
struct ObservedCluster {
    desired: DesiredCluster,
    observation: Observation,
    before: RateLimitClusterStatus,
    encryption: Encryption,
}

fn read<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn at(second: i64) -> Time {
    Time(Timestamp::from_second(second).unwrap())
}

impl ObservedCluster {
    /// [`running`](Self::running), while the last pod is being replaced.
    fn replacing() -> Self {
        let mut scene = Self::running();
        scene.observation.pods[2].metadata.deletion_timestamp = Some(at(0));
        scene.before.operation = Some(Operation {
            kind: OperationKind::ReplacePod,
            pod: Some("edge-2".to_owned()),
            replicas: None,
            started_at: at(0),
            waits_for: None,
        });
        scene
    }

    fn running() -> Self {
        let cluster: RateLimitCluster = read(json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster",
            "metadata": {"name": "edge", "namespace": "shop", "uid": "u"}, "spec": {"version": "0.1.0"},
        }));
        let desired = validate(&cluster).unwrap();
        let template = template_name(&desired);
        let pod = |ordinal: usize| {
            read(json!({
                "metadata": {
                    "name": format!("edge-{ordinal}"), "uid": format!("p{ordinal}"),
                    "annotations": {"quorate.dev/template": template},
                },
                "status": {"conditions": [{"type": "Ready", "status": "True"}]},
            }))
        };
        let mut annotations: BTreeMap<_, _> = crate::names::ARGO_CD_ANNOTATIONS.into();
        annotations.insert("quorate.dev/cluster-id", "c1");
        let claim = |ordinal: usize| {
            read(json!({"metadata": {
                "name": format!("data-edge-{ordinal}"), "uid": format!("c{ordinal}"),
                "annotations": annotations,
            }}))
        };
        let set = json!({
            "metadata": {"name": "edge"},
            "spec": {"replicas": 3, "selector": {}, "serviceName": "edge-peers", "template": {}},
        });
        let observation = Observation {
            stateful_set: Some(read(set)),
            pods: (0..3).map(pod).collect(),
            claims: (0..3).map(claim).collect(),
            bootstrap_record: Some(read(json!({"data": {"adopted": "c1"}}))),
            answers: (0..3).map(|ordinal| (format!("edge-{ordinal}"), answer(ordinal))).collect(),
            ..Observation::default()
        };
        Self { desired, observation, before: RateLimitClusterStatus::default(), encryption: Encryption::default() }
    }

    fn leader(&mut self) -> &mut ClusterAnswer {
        &mut self.observation.answers[1].1
    }

    /// No node knows a leader, and the `silent` ones do not respond.
    fn leaderless(mut self, silent: &[usize]) -> Self {
        self.observation.answers.retain(|(pod, _)| silent.iter().all(|ordinal| *pod != format!("edge-{ordinal}")));
        for (_, answer) in &mut self.observation.answers {
            answer.leader = None;
        }
        self
    }

    fn update_at(&self, second: i64) -> StatusUpdate {
        let mut state = ClusterState::new(&self.desired.names, &self.desired.uid, &self.observation, &self.before);
        state.encryption = self.encryption.clone();
        let plan = plan(&self.desired, &template_name(&self.desired), &state);
        status(&self.before, Some(1), &self.desired, &self.observation, &state, &plan, &at(second))
    }

    fn conditions(&self) -> Vec<(ConditionType, ConditionStatus, Reason)> {
        self.update_at(0).findings.iter().map(|f| (f.condition, f.status, f.reason)).collect()
    }
}

/// The response of a node of a cluster whose leader is the second.
fn answer(ordinal: usize) -> ClusterAnswer {
    let member = |ordinal: usize| {
        json!({
            "name": format!("edge-{ordinal}"), "id": format!("{ordinal}"), "role": "Voter", "lag": 12,
            "appliedRevision": 1, "version": "0.1.0", "reachable": true,
        })
    };
    read(json!({
        "clusterId": "c1", "node": format!("{ordinal}"), "leader": "1", "term": 4, "revision": 1,
        "members": (0..3).map(member).collect::<Vec<_>>(), "intents": [], "autopilot": null,
    }))
}

#[test]
fn feature_level_is_that_of_the_leader_if_it_reports_one() {
    let mut cluster = ObservedCluster::running();
    assert_eq!(cluster.update_at(0).status.feature_level, None);
    cluster.leader().feature_level = Some(4);
    assert_eq!(cluster.update_at(1).status.feature_level, Some(4));
}

#[test]
fn running_cluster_reports_its_state() {
    let update = ObservedCluster::running().update_at(0);
    let status = update.status;
    assert_eq!(
        (status.ready.as_deref(), status.leader.as_deref(), status.term),
        (Some("3/3"), Some("edge-1"), Some(4))
    );
    assert_eq!((status.replicas, status.ready_replicas), (3, 3));
    assert_eq!(status.voters, Some(Voters { desired: 3, current: 3, healthy: 3 }));
    assert_eq!(status.version.unwrap().running.as_deref(), Some("0.1.0"));
    assert_eq!(
        status.members.iter().map(|m| (m.pod.as_str(), m.lag)).collect::<Vec<_>>(),
        [("edge-0", Some(0)), ("edge-1", Some(0)), ("edge-2", Some(0))]
    );
    assert_eq!(
        ObservedCluster::running().conditions(),
        [
            (Ready, ConditionStatus::True, Reason::Serving),
            (Progressing, ConditionStatus::False, Reason::Steady),
            (Degraded, ConditionStatus::False, Reason::AsWanted),
            (QuorumHealthy, ConditionStatus::True, Reason::QuorumMet),
            (Upgradeable, ConditionStatus::True, Reason::SameVersion),
            (Encrypted, ConditionStatus::False, Reason::Plain),
        ]
    );
}

#[test]
fn cluster_is_progressing_while_keys_are_replaced() {
    let encryption = Encryption { is_rotating: true, missing: vec!["edge-2".to_owned()], ..Encryption::default() };
    let update = ObservedCluster { encryption, ..ObservedCluster::running() }.update_at(0);
    let progressing = update.findings.iter().find(|finding| finding.condition == Progressing).unwrap();
    assert_eq!((progressing.status, progressing.reason), (ConditionStatus::True, Reason::ChangingEncryption));
    assert!(progressing.message.contains("edge-2"), "{}", progressing.message);
}

#[test]
fn unchanged_cluster_keeps_its_status() {
    let mut scene = ObservedCluster::running();
    scene.before = scene.update_at(0).status;
    scene.leader().members[0].lag = Some(999);
    assert_eq!(scene.update_at(60).status, scene.before, "neither time nor a small lag changes the status");
    scene.leader().members[0].lag = Some(1001);
    assert_eq!(scene.update_at(60).status.members[0].lag, Some(1000));
}

#[test]
fn lag_of_a_member_is_reported_in_a_few_steps() {
    let mut scene = ObservedCluster::running();
    let mut reported = Vec::new();
    // The member falls behind, oscillates, and catches up.
    let falls = (0..=40).map(|step| step * 500);
    let wavers = (0..40).map(|step| 10_000 + 4_000 * (step % 2) - 2_000);
    let catches_up = (0..=40).map(|step| 20_000 - step * 500);
    for lag in falls.chain(wavers).chain(catches_up) {
        scene.leader().members[2].lag = Some(lag);
        scene.before = scene.update_at(60).status;
        let lag = scene.before.members[2].lag.unwrap();
        if reported.last() != Some(&lag) {
            reported.push(lag);
        }
    }
    assert_eq!(reported, [0, 1_000, 10_000, 1_000, 0]);
}

#[test]
fn cluster_with_an_unreachable_member_is_degraded_and_ready() {
    let mut scene = ObservedCluster::running();
    scene.leader().members[2].reachable = false;
    let update = scene.update_at(0);
    assert_eq!(update.status.ready.as_deref(), Some("2/3"));
    assert!(scene.conditions().contains(&(Degraded, ConditionStatus::True, Reason::MemberUnhealthy)));
    assert!(scene.conditions().contains(&(Ready, ConditionStatus::True, Reason::Serving)));
    let degraded = update.findings.iter().find(|f| f.condition == Degraded).unwrap();
    assert!(degraded.message.contains("edge-2"), "{}", degraded.message);
}

#[test]
fn cluster_is_not_degraded_by_a_member_that_is_being_replaced() {
    let mut scene = ObservedCluster::replacing();
    scene.leader().members[2].reachable = false;
    assert!(scene.conditions().contains(&(Degraded, ConditionStatus::False, Reason::AsWanted)));
    let update = scene.update_at(601);
    assert!(
        update.findings.iter().any(|finding| finding.reason == Reason::RolloutStalled),
        "it is degraded after the progress deadline"
    );
    assert_eq!(update.status.operation.unwrap().started_at, at(0), "the start of the operation is kept");
}

#[test]
fn time_for_which_pods_drain_does_not_count_against_the_progress_deadline() {
    let mut scene = ObservedCluster::replacing();
    scene.desired.spec.drain_delay = Some("5m".parse().unwrap());
    scene.desired.spec.stream_drain_timeout = Some("10m".parse().unwrap());
    let stalls_at = |seconds| scene.update_at(seconds).findings.iter().any(|it| it.reason == Reason::RolloutStalled);
    assert_eq!([601, 1800, 1801].map(stalls_at), [false, false, true]);
}

#[test]
fn wait_for_streams_does_not_excuse_a_new_pod_that_fails() {
    let mut scene = ObservedCluster::replacing();
    scene.desired.spec.stream_drain_timeout = Some("1h".parse().unwrap());
    scene.leader().members[2].reachable = false;
    let is_degraded = |scene: &ObservedCluster, seconds| {
        scene.update_at(seconds).findings.iter().any(|it| it.reason == Reason::MemberUnhealthy)
    };
    scene.observation.pods[2].metadata.creation_timestamp = Some(at(-1));
    assert!(!is_degraded(&scene, 3600), "the old pod may still have streams");
    let successor = &mut scene.observation.pods[2].metadata;
    successor.creation_timestamp = Some(at(10));
    successor.deletion_timestamp = None;
    successor.annotations = Some([("quorate.dev/template".to_owned(), template_name(&scene.desired))].into());
    assert_eq!([70, 71].map(|seconds| is_degraded(&scene, seconds)), [false, true]);
}

#[test]
fn paused_operation_does_not_stall_until_long_after_it_resumed() {
    let mut scene = ObservedCluster::replacing();
    let stalls = |update: &StatusUpdate| update.findings.iter().any(|finding| finding.reason == Reason::RolloutStalled);
    scene.desired.spec.paused = true;
    let update = scene.update_at(5000);
    assert!(!stalls(&update));
    assert_eq!(update.status.operation.as_ref().unwrap().started_at, at(0));
    scene.before = update.status;
    scene.desired.spec.paused = false;
    let update = scene.update_at(6000);
    assert!(!stalls(&update));
    assert_eq!(update.status.operation.as_ref().unwrap().started_at, at(6000));
    scene.before = update.status;
    assert_eq!(scene.update_at(6300).status.operation.unwrap().started_at, at(6000));
    assert!(stalls(&scene.update_at(6601)));
}

#[test]
fn members_with_different_versions_are_not_upgradeable() {
    let mut scene = ObservedCluster::running();
    scene.leader().members[2].version = Some("0.2.0".to_owned());
    assert!(scene.conditions().contains(&(Upgradeable, ConditionStatus::False, Reason::RollingOut)));
    scene.leader().members[2].version = None;
    assert!(
        scene.conditions().contains(&(Upgradeable, ConditionStatus::True, Reason::SameVersion)),
        "an unknown version does not count"
    );
}

#[test]
fn adopted_cluster_without_its_data_is_not_bootstrapping() {
    let mut scene = ObservedCluster::running();
    for (_, answer) in &mut scene.observation.answers {
        (answer.leader, answer.cluster_id) = (None, String::new());
        answer.members.clear();
    }
    for claim in &mut scene.observation.claims {
        claim.metadata.annotations = None;
    }
    let conditions = scene.conditions();
    for (condition, status) in
        [(Ready, ConditionStatus::False), (Degraded, ConditionStatus::True), (QuorumHealthy, ConditionStatus::False)]
    {
        assert!(conditions.contains(&(condition, status, Reason::FounderLost)), "{conditions:?}");
    }
}

#[test]
fn missing_leader_with_a_majority_is_not_a_lost_quorum() {
    let electing = ObservedCluster::running().leaderless(&[1]);
    assert!(electing.conditions().contains(&(Ready, ConditionStatus::False, Reason::NoLeader)));
    assert_eq!(electing.update_at(0).status.leader, None);
    let lost = ObservedCluster::running().leaderless(&[1, 2]);
    assert!(lost.conditions().contains(&(QuorumHealthy, ConditionStatus::False, Reason::QuorumLost)));
    let update = lost.update_at(0);
    assert!(update.findings.iter().any(|finding| finding.message.contains("missing: edge-1, edge-2")), "{update:?}");
}

#[test]
fn leader_whose_voters_miss_one_question_has_not_lost_its_quorum() {
    let mut scene = ObservedCluster::running();
    for follower in [0, 2] {
        let member = &mut scene.leader().members[follower];
        member.reachable = false;
        member.lag = None;
    }
    let findings = scene.update_at(0).findings;
    assert!(findings.iter().all(|it| it.reason != Reason::QuorumLost), "{findings:?}");
    for condition in [Ready, QuorumHealthy, Degraded] {
        let finding = findings.iter().find(|it| it.condition == condition).unwrap();
        assert_eq!((finding.status, finding.reason), (ConditionStatus::Unknown, Reason::Unreachable));
        assert!(finding.message.contains("missing: edge-0, edge-2"), "{finding:?}");
    }

    let member = &mut scene.leader().members[0];
    member.reachable = true;
    member.lag = Some(5000);
    assert!(scene.conditions().contains(&(QuorumHealthy, ConditionStatus::False, Reason::QuorumLost)));
}

#[test]
fn ready_pods_that_do_not_respond_are_reported_as_unreachable() {
    let mut scene = ObservedCluster::running().leaderless(&[0, 1, 2]);
    scene.before = ObservedCluster::running().update_at(0).status;
    assert!(scene.conditions().contains(&(Ready, ConditionStatus::Unknown, Reason::Unreachable)));
    assert_eq!(scene.update_at(0).status.members, scene.before.members, "the known state is kept");
}

#[test]
fn empty_disk_of_an_existing_member_is_reported_as_lost() {
    let mut scene = ObservedCluster::running();
    let stranger = &mut scene.observation.answers[2].1;
    (stranger.node.0, stranger.cluster_id, stranger.leader) = (77, String::new(), None);
    stranger.members.clear();
    scene.leader().members[2].reachable = false;
    assert!(scene.conditions().contains(&(Degraded, ConditionStatus::True, Reason::DiskLost)));
    assert!(scene.conditions().contains(&(Upgradeable, ConditionStatus::False, Reason::DiskLost)));
}

#[test]
fn cluster_without_objects_is_bootstrapping() {
    let mut scene = ObservedCluster::running();
    scene.observation = Observation::default();
    let update = scene.update_at(5);
    assert!(scene.conditions().contains(&(Ready, ConditionStatus::False, Reason::Founding)));
    let operation = update.status.operation.unwrap();
    assert_eq!((operation.kind, operation.started_at), (OperationKind::Found, at(5)));
    assert_eq!(update.status.ready.as_deref(), Some("0/3"));
}

#[test]
fn invalid_spec_keeps_the_rest_of_the_status() {
    let before = ObservedCluster::running().update_at(0).status;
    let errors = [quorate_crds::FieldError::new("spec.replicas", "4 is not odd")];
    let update = after_error(&before, Some(2), conditions::invalid_spec(&errors), &at(1));
    assert_eq!((update.status.leader, update.status.observed_generation), (before.leader, Some(2)));
    assert!(update.findings.iter().all(|finding| finding.message.contains("spec.replicas")));
    let stalled = update.status.conditions.iter().find(|condition| condition.type_ == "Stalled");
    assert_eq!(stalled.map(|condition| condition.reason.as_str()), Some("InvalidSpec"));
}

#[test]
fn rejected_change_is_stalled_after_the_grace_time_for_which_the_cluster_is_requeued() {
    let mut status = ObservedCluster::running().update_at(0).status;
    assert_eq!(until_stalled(&status, at(0).0), Duration::MAX);
    for (second, expected, delay) in
        [(10, "Reconciling", Duration::from_mins(1)), (69, "Reconciling", WAITING), (70, "Stalled", Duration::MAX)]
    {
        status = after_error(&status, Some(1), conditions::api_error("edge", "no"), &at(second)).status;
        let last = status.conditions.last().unwrap();
        assert_eq!((last.type_.as_str(), last.reason.as_str()), (expected, "Refused"));
        assert_eq!(until_stalled(&status, at(second).0), delay);
    }
}

#[test]
fn versions_are_compared_by_their_numbers() {
    let mut members = ObservedCluster::running().update_at(0).status.members;
    for (member, version) in members.iter_mut().zip(["0.10.0", "0.9.1", "1.0.0-rc1"]) {
        member.version = Some(version.to_owned());
    }
    assert_eq!(lowest_version(&members).as_deref(), Some("0.9.1"));
}

#[test]
fn clock_that_was_set_back_does_not_stall_an_operation() {
    let mut scene = ObservedCluster::running();
    scene.observation = Observation::default();
    scene.before = scene.update_at(100_000).status;
    assert!(
        scene
            .update_at(100_000 - SignedDuration::from_hours(5).as_secs())
            .findings
            .iter()
            .all(|f| f.reason != Reason::RolloutStalled)
    );
}
