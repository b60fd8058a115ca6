use quorate_api::http::ClusterAnswer;
use serde_json::json;

use super::*;
use crate::policy::policies::status::LiveMembers;

fn target(pod: &str) -> Target {
    Target { pod: pod.to_owned(), ip: [127, 0, 0, 1].into(), secured_by: None }
}

/// The response of `edge-0`, which has applied revision 7. `members` contains the role and the applied revision of each
/// member; `None` means unreachable.
fn answer(leader: bool, members: &[(&str, Option<u64>)]) -> ClusterAnswer {
    let members: Vec<_> = members
        .iter()
        .map(|(role, applied)| {
            json!({ "role": role, "lag": 0, "appliedRevision": applied, "version": "0.1.0",
                    "reachable": applied.is_some() })
        })
        .enumerate()
        .map(|(i, mut member)| {
            member["name"] = format!("edge-{i}").into();
            member["id"] = format!("{}", i + 1).into();
            member
        })
        .collect();
    serde_json::from_value(json!({
        "clusterId": "c", "node": "1", "leader": leader.then_some("1"), "term": 1, "revision": 7, "members": members,
        "intents": [], "autopilot": null
    }))
    .unwrap()
}

#[test]
fn live_members_are_the_reachable_voters_and_learners() {
    let pods = ["edge-0", "edge-1", "edge-2", "edge-3"].map(target);
    let response = answer(true, &[("Voter", Some(7)), ("Voter", Some(6)), ("Voter", None), ("Learner", Some(7))]);
    let view = ClusterView::new("c", &pods[0], &pods, &response).unwrap();
    assert_eq!((view.members, view.revision, &view.newest), (LiveMembers(vec![7, 6, 7]), 7, &pods[0]));
    assert_eq!(view.versions, ["0.1.0".to_owned()].into());
}

#[test]
fn policies_are_read_from_the_member_with_the_latest_revision() {
    let pods = ["edge-0", "edge-1", "edge-2"].map(target);
    let response = answer(true, &[("Voter", Some(7)), ("Voter", Some(9)), ("Voter", Some(8))]);
    let view = ClusterView::new("c", &pods[0], &pods, &response).unwrap();
    assert_eq!((view.revision, view.newest), (9, pods[1].clone()));
}

#[test]
fn response_without_a_leader_majority_or_the_right_id_is_rejected() {
    let pods = ["edge-0", "edge-1", "edge-2"].map(target);
    let mut not_joined = answer(true, &[]);
    not_joined.cluster_id = String::new();
    let all = [("Voter", Some(7)), ("Voter", Some(7)), ("Voter", Some(7))];
    let mut elsewhere = answer(true, &all);
    elsewhere.cluster_id = "d".to_owned();
    // The address of a deleted pod now belongs to another pod of its cluster.
    let mut another = answer(true, &all);
    another.node = another.members[1].id;
    for (response, why) in [
        (not_joined, "has not joined a cluster yet"),
        (elsewhere, "belongs to another cluster or pod"),
        (another, "belongs to another cluster or pod"),
        (answer(false, &all), "knows no leader"),
        (answer(true, &[("Voter", Some(7)), ("Voter", None), ("Voter", None)]), "does not reach a majority"),
        (answer(true, &[("Voter", Some(7)), ("Voter", None), ("Learner", Some(7))]), "does not reach a majority"),
    ] {
        let error = ClusterView::new("c", &pods[0], &pods, &response).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn rejection_of_a_set_applies_to_the_policies_that_it_names() {
    let name = |name: &str| PolicyName { namespace: "shop".to_owned(), name: name.to_owned() };
    let a = name("a");
    let b = name("b");
    let fault = |path: &str, message: &str| Fault { path: path.to_owned(), message: message.to_owned() };
    let error = |status, faults| CallError {
        pod: "edge-0".to_owned(),
        address: ([127, 0, 0, 1], 1).into(),
        route: "POST /v1/policies:apply".to_owned(),
        failure: Failure::Refused { status, code: None, message: "no".to_owned(), faults },
    };
    let faults = vec![
        fault("policies[1].spec.limits[0].algorithm", "is unknown"),
        fault("policies[1]", "is not a valid policy"),
        fault("policies[9].spec", "is unknown"),
        fault("owner", "is unknown"),
    ];
    let found = rejected_policies(&error(StatusCode::BAD_REQUEST, faults.clone()), &[a.clone(), b.clone()]);
    let words = "spec.limits[0].algorithm: is unknown; is not a valid policy".to_owned();
    assert_eq!(found, BTreeMap::from([(b.clone(), words)]));
    assert!(rejected_policies(&error(StatusCode::CONFLICT, faults), &[a, b]).is_empty());
}
