use serde_json::{Value, from_value, json};

use super::*;

fn read<T: serde::de::DeserializeOwned>(value: Value) -> T {
    from_value(value).unwrap()
}

fn answer(node: &str, leader: Option<&str>, term: u64) -> ClusterAnswer {
    let member = |name: &str, id: &str, role: &str, lag: Value, reachable: bool| {
        json!({
            "name": name, "id": id, "role": role, "lag": lag, "appliedRevision": 1, "version": "0.1.0",
            "reachable": reachable,
        })
    };
    read(json!({
        "clusterId": "c1", "node": node, "leader": leader, "term": term, "revision": 1, "intents": [],
        "autopilot": null,
        "members": [
            member("edge-0", "10", "Voter", json!(0), true),
            member("edge-1", "11", "Voter", json!(1001), true),
            member("edge-2", "12", "Learner", json!(null), false),
        ],
    }))
}

/// The state without a previous status.
fn state(observation: &Observation) -> ClusterState {
    ClusterState::new(&Names::new("edge"), "u", observation, &RateLimitClusterStatus::default())
}

fn answers(answers: &[(&str, &ClusterAnswer)]) -> Vec<(String, ClusterAnswer)> {
    answers.iter().map(|(pod, answer)| ((*pod).to_owned(), (*answer).clone())).collect()
}

#[test]
fn objects_and_responses_are_combined_to_one_state() {
    let spec = json!({"replicas": 3, "selector": {}, "serviceName": "edge-peers", "template": {}});
    let pods = vec![
        read(json!({
            "metadata": {"name": "edge-0", "uid": "p0", "annotations": {"quorate.dev/template": "t1"}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        })),
        read(json!({
            "metadata": {"name": "edge-1", "uid": "p1", "deletionTimestamp": "2026-01-01T00:00:00Z"},
            "status": {"conditions": [{"type": "Ready", "status": "False"}]},
        })),
        read(json!({"metadata": {"name": "edge-canary", "uid": "p2"}})),
    ];
    let claim = json!({"name": "data-edge-0", "uid": "c0", "annotations": {"quorate.dev/cluster-id": "c1"}});
    let observation = Observation {
        stateful_set: Some(read(json!({"metadata": {"name": "edge"}, "spec": spec}))),
        pods,
        claims: vec![read(json!({"metadata": claim}))],
        bootstrap_record: Some(read(json!({"data": {"members": r#"{"edge-0":"0000000000000010"}"#}}))),
        answers: answers(&[("edge-0", &answer("10", Some("10"), 7))]),
        ..Observation::default()
    };
    let status = read(json!({
        "clusterId": "c1",
        "operation": {"kind": "ReplacePod", "pod": "edge-1", "startedAt": "2026-01-01T00:00:00Z"},
    }));
    let state = ClusterState::new(&Names::new("edge"), "u", &observation, &status);
    let node = NodeState { id: 0x10, cluster: Some("c1".to_owned()), has_data: true, retired: false };
    let text = ToOwned::to_owned;
    assert_eq!(
        state.pods,
        BTreeMap::from([
            (
                0,
                PodState {
                    uid: text("p0"),
                    template: text("t1"),
                    ready: true,
                    terminating: false,
                    node: Some(node),
                    ..PodState::default()
                }
            ),
            (
                1,
                PodState {
                    uid: text("p1"),
                    template: text(""),
                    ready: false,
                    terminating: true,
                    ..PodState::default()
                }
            ),
        ])
    );
    let claim = ClaimState {
        class: None,
        uid: text("c0"),
        cluster: Some(text("c1")),
        is_blank: false,
        is_protected_from_argo_cd: false,
        is_deleted_with_cluster: false,
        terminating: false,
    };
    assert_eq!(state.claims[&0], claim);
    assert_eq!(state.bootstrap, Some(BootstrapRecord::Members(BTreeMap::from([(0x10, text("edge-0"))]))));
    assert_eq!((state.replicas, state.operation), (Some(3), Some(InFlight::ReplacePod(1))));
    let membership = state.membership.unwrap();
    assert_eq!((membership.leader, membership.term), (0x10, 7));
    assert_eq!(membership.members.iter().map(MemberState::healthy).collect::<Vec<_>>(), [true, false, false]);
    assert_eq!(state.voters, BTreeMap::from([(0x10, 0), (0x11, 1)]));
}

#[test]
fn leader_with_the_higher_term_counts_and_a_follower_does_not() {
    let old = answer("10", Some("10"), 7);
    let new = answer("11", Some("11"), 8);
    let follower = answer("12", Some("10"), 9);
    let all = answers(&[("edge-0", &old), ("edge-1", &new), ("edge-2", &follower)]);
    let follower = Observation { answers: all[2..].to_vec(), ..Observation::default() };
    let membership = state(&Observation { answers: all, ..Observation::default() }).membership;
    assert_eq!(membership.unwrap().leader, 0x11);
    let state = state(&follower);
    let voters = BTreeMap::from([(0x10, 0), (0x11, 1)]);
    assert_eq!((state.membership, state.voters), (None, voters), "a follower also knows the voters");
}

#[test]
fn lagging_member_is_healthy_again_only_well_below_the_bound() {
    let healthy = |lag: u64, lag_before: i64| {
        let mut leader = answer("10", Some("10"), 7);
        leader.members[1].lag = Some(lag);
        let member = json!({"id": "11", "pod": "edge-1", "role": "Voter", "reachable": true, "lag": lag_before});
        let observation = Observation { answers: answers(&[("edge-0", &leader)]), ..Observation::default() };
        let status = read(json!({"members": [member]}));
        let state = ClusterState::new(&Names::new("edge"), "u", &observation, &status);
        state.membership.unwrap().members[1].healthy()
    };
    assert_eq!([1000, 1001].map(|lag| healthy(lag, 0)), [true, false]);
    assert_eq!([500, 501, 1000].map(|lag| healthy(lag, 1000)), [true, false, false]);
}

#[test]
fn node_that_was_removed_from_the_membership_is_retired() {
    let leader = answer("10", Some("10"), 7);
    let gone = answer("99", None, 7);
    let pods = vec![read(json!({"metadata": {"name": "edge-2", "uid": "p2"}}))];
    let retired = |all: &[(&str, &ClusterAnswer)]| {
        let state = state(&Observation { pods: pods.clone(), answers: answers(all), ..Observation::default() });
        state.pods[&2].node.as_ref().unwrap().retired
    };
    assert!(retired(&[("edge-0", &leader), ("edge-2", &gone)]));
    assert!(!retired(&[("edge-2", &gone)]), "only the leader knows the membership");
    let fresh = ClusterAnswer { cluster_id: String::new(), ..gone.clone() };
    assert!(!retired(&[("edge-0", &leader), ("edge-2", &fresh)]), "it is about to join");
    let invited = ClusterAnswer { members: Vec::new(), ..gone.clone() };
    assert!(!retired(&[("edge-0", &leader), ("edge-2", &invited)]), "it is joining");
    let learner = answer("12", None, 7);
    assert!(!retired(&[("edge-0", &leader), ("edge-2", &learner)]));
}
