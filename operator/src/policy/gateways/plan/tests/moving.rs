//! A route changes from one binding or cluster to another.

use super::*;

#[test]
fn route_moves_to_another_cluster_once_that_has_the_binding() {
    let other = with(enforced().of_kind("RateLimitCluster").remove(0), &json!({ "metadata": { "name": "next" } }));
    let moving = enforced().add(other).binding(&json!({ "clusterRef": { "name": "next" } }));
    let waiting = moving.clone().delivery(stored(false));
    check([
        ("grant first", waiting.clone(), "Spreading, create quorate.next.web"),
        ("the old cluster decides meanwhile", waiting.clone().settled(), "Spreading"),
        ("then the policy", waiting.settled().delivery(stored(true)), "WaitingForGateway, update quorate-r"),
    ]);
    let grants = moving.settled().of_kind("ReferenceGrant");
    assert_eq!(grants.iter().map(|grant| &grant["metadata"]["name"]).collect::<Vec<_>>(), ["quorate.next.web"]);
}

#[test]
fn requests_may_fail_once_the_cluster_that_their_binding_has_left_is_created_again() {
    let mistyped = json!({ "spec": { "clusterRef": { "name": "egde" } } });
    let older = enforced().add(binding("web/b", &["r"], 0)).settled().change("quotabindings/b", &mistyped);
    for world in [enforced(), older] {
        let left = world.change("quotabindings/a", &mistyped).delivery(rejected(Reason::ClusterNotFound));
        assert!(left.message().contains("HTTPRoute r follow another binding"), "{}", left.message());
        let cluster = left.of_kind("RateLimitCluster").remove(0);
        let message = left.add_newer(cluster).message();
        assert!(message.contains("HTTPRoute r may fail"), "{message}");
    }
}

#[test]
fn older_binding_has_the_route_and_takes_it_over_without_a_gap() {
    let renamed = enforced().without("/a").add(binding("web/b", &["r"], 2));
    let conflicts = [("r".to_owned(), "a has it".to_owned())].into();
    let outdated = Delivery::Stored { conflicts, is_on_every_member: true, warnings: Vec::new() };
    check([
        ("before the nodes know", renamed.delivery(outdated), "Conflicted"),
        ("newer", enforced().add(binding("web/b", &["r"], 2)), "OnEveryMember, Conflicted"),
        ("older", enforced().add(binding("web/b", &["r"], 0)), "Conflicted, WaitingForGateway, update quorate-r"),
    ]);
}
