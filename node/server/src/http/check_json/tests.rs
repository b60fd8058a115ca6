use axum::http::StatusCode;
use quorate_limits::OnUnavailable;
use quorate_node_replica::admission::{Unavailable, UnavailableReason};
use quorate_node_replica::testing::{admits, exceeded, policy, shadow, verdict};
use serde_json::json;

use super::*;
use crate::http::answer;
use crate::http::testing::whole;

#[test]
fn answer_lists_every_limit_that_can_deny() {
    let verdict = verdict(
        vec![policy("p", &[("minute", 100, 60_000)]), shadow("s", &[("day", 5, 86_400_000)])],
        vec![admits(99, 59_001), exceeded(0, Some(1_000))],
    );
    let expected = json!({
        "admitted": true,
        "limits": [{ "policy": "test/p", "name": "minute", "limit": 100, "remaining": 99, "resetSeconds": 60 }],
        "revision": 1,
    });
    assert_eq!(serde_json::to_value(to_answer(&Request::of_client("a"), &verdict)).unwrap(), expected);
}

#[test]
fn denial_names_the_limit_that_denies_longest() {
    let limits: &[_] = &[("a", 10, 60_000), ("b", 10, 60_000), ("c", 10, 60_000)];
    let denied_by = |states| {
        to_answer(&Request::of_client("a"), &verdict(vec![policy("p", limits)], states))
            .denied_by
            .map(|limit| limit.name)
    };
    assert_eq!(denied_by(vec![exceeded(0, Some(1)), exceeded(0, Some(9)), admits(1, 99)]).as_deref(), Some("b"));
    assert_eq!(denied_by(vec![exceeded(9, None), exceeded(0, Some(9)), admits(1, 99)]).as_deref(), Some("a"));
    assert_eq!(denied_by(vec![admits(1, 1), admits(1, 1), admits(1, 1)]), None);
}

#[tokio::test]
async fn missing_decision_is_503_unless_the_policies_allow_the_request() {
    let unavailable = |on_unavailable| Unavailable { reason: UnavailableReason::NotJoined, on_unavailable };
    let allow = || answer::json(StatusCode::OK, &allowed(7));
    let denied = whole(answer::undecided(&unavailable(OnUnavailable::Deny), allow)).await;
    assert_eq!(denied.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(denied.json(), json!({ "error": "this node has not joined a cluster yet" }));
    let allowed = whole(answer::undecided(&unavailable(OnUnavailable::Allow), allow)).await;
    assert_eq!(allowed.status, StatusCode::OK);
    assert_eq!(allowed.json(), json!({ "admitted": true, "limits": [], "revision": 7, "unavailable": true }));
    assert_eq!(allowed.header("x-ratelimit-decision"), "allow-unavailable");
}
