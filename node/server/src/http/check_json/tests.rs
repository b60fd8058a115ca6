use quorate_limits::{LimitState, OnUnavailable, OverflowRole, Total};
use quorate_node_replica::admission::{Unavailable, UnavailableReason};
use quorate_node_replica::testing::{admits, exceeded, policy, shadow, verdict};
use serde_json::{Value, json};

use super::*;
use crate::http::testing::whole;

/// Also checks that the bytes are those of the API's type.
fn answer_with(request: &Request, verdict: &Verdict, granted: &Granted) -> CheckAnswer {
    let mut json = vec![];
    write_answer(&mut json, request, verdict, granted);
    let answer = serde_json::from_slice(&json).unwrap();
    assert_eq!(String::from_utf8(json).unwrap(), serde_json::to_string(&answer).unwrap());
    answer
}

fn to_answer(request: &Request, verdict: &Verdict) -> CheckAnswer {
    answer_with(request, verdict, &Granted::default())
}

/// The fields of a schema in `openapi.json` that an object lacks.
fn fields_missing_in(object: &Value, schema: &str) -> Vec<String> {
    let document: Value = serde_json::from_str(include_str!("../openapi.json")).unwrap();
    let described = document["components"]["schemas"][schema]["properties"].as_object().unwrap();
    let mut missing: Vec<_> = described.keys().filter(|name| object.get(name).is_none()).cloned().collect();
    missing.sort();
    missing
}

#[test]
fn answer_has_every_optional_field_in_its_place() {
    let mut plan = policy("p", &[("month", 100, 60_000)]);
    (plan.limits[0].soft, plan.limits[0].unit) = (true, Some("tokens".into()));
    let total = Total::OfAccount { used: 7, allowance: 120, is_skipped: true };
    let verdict = verdict(vec![plan], vec![LimitState { total, end_minute: 30_000_000, ..admits(113, 1) }]);
    let check = json!({"descriptors": [[{"key": "client_id", "value": "a"}]], "costs": {"usd": 1}});
    let request = bounded(serde_json::from_value(check).unwrap()).unwrap();
    let granted = Granted { hits: Some(3), hold: Some(HoldAnswer { id: "ab".to_owned(), expires_in_seconds: 1.5 }) };
    let expected = json!({
        "admitted": true, "granted": 3, "hold": {"id": "ab", "expiresInSeconds": 1.5},
        "limits": [{
            "policy": "test/p", "name": "month", "limit": 120, "remaining": 113, "used": 7, "unit": "tokens", "soft": true,
            "skipped": true, "resetSeconds": 1, "resetAt": "2027-01-15T08:00:00Z",
        }],
        "unusedCosts": ["usd"], "revision": 1,
    });
    assert_eq!(serde_json::to_value(answer_with(&request, &verdict, &granted)).unwrap(), expected);
    // The next tests have these. Any other is a field that was added to the type, but not to the writer.
    assert_eq!(fields_missing_in(&expected, "CheckAnswer"), ["deniedBy", "retryAfterMs", "unavailable", "unmatched"]);
    assert_eq!(fields_missing_in(&expected["limits"][0], "LimitState"), ["blockedSeconds", "overflowTo"]);
}

#[test]
fn answer_names_the_balance_that_a_limit_overflows_to() {
    let plan = policy("p", &[("month", 100, 60_000), ("packs", 50, 60_000)]);
    let roles = [OverflowRole::Allowance { credit_offset: 1 }, OverflowRole::Credit { is_soft: false }];
    let states = roles.map(|role| LimitState { overflow: Some(role), ..admits(1, 1) });
    let answer = to_answer(&Request::of_client("a"), &verdict(vec![plan], states.to_vec()));
    let balances: Vec<_> = answer.limits.iter().map(|limit| limit.overflow_to.as_deref()).collect();
    assert_eq!(balances, [Some("packs"), None]);
}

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

#[test]
fn denial_has_its_block_and_its_wait_rounded_up_unless_no_wait_helps() {
    let of = |state| to_answer(&Request::of_client("a"), &verdict(vec![policy("p", &[("a", 5, 1000)])], vec![state]));
    let blocked = of(LimitState { retry_ns: 1_500_000_001, blocked_seconds: 2, ..exceeded(0, None) });
    assert_eq!((blocked.retry_after_ms, blocked.limits[0].blocked_seconds), (Some(1501), Some(2)));
    assert_eq!(of(exceeded(5, None)).retry_after_ms, None);
}

#[test]
fn answer_without_a_policy_is_unmatched() {
    assert!(to_answer(&Request::of_client("a"), &verdict(vec![], vec![])).unmatched);
}

#[tokio::test]
async fn missing_decision_is_503_unless_the_policies_allow_the_request() {
    let unavailable = |on_unavailable| Unavailable { reason: UnavailableReason::NotJoined, on_unavailable };
    let allow = || answer::json(StatusCode::OK, &allowed(7));
    let denied = whole(answer::undecided(&unavailable(OnUnavailable::Deny), allow)).await;
    assert_eq!(denied.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(denied.json(), json!({ "error": "this node has not joined a cluster yet", "code": "not_joined" }));
    let allowed = whole(answer::undecided(&unavailable(OnUnavailable::Allow), allow)).await;
    assert_eq!(allowed.status, StatusCode::OK);
    assert_eq!(allowed.json(), json!({ "admitted": true, "limits": [], "revision": 7, "unavailable": true }));
    assert_eq!(allowed.header("x-ratelimit-decision"), "allow-unavailable");
}
