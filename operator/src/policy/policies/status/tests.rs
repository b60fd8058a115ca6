use quorate_crds::{QuotaPolicy, QuotaPolicySpec};

use super::*;
use crate::policy::cache::describe::limits_text;
use crate::testing::policies::{at, policy};

fn summary(policy: &QuotaPolicy, current: Option<&QuotaPolicyStatus>) -> PolicySummary {
    PolicySummary { status: current.cloned(), ..PolicySummary::of(&policy.clone().into()) }
}

fn update(
    policy: &QuotaPolicy,
    current: Option<&QuotaPolicyStatus>,
    state: &PolicyState<'_>,
    second: i64,
) -> PolicyStatusUpdate {
    policy_status(&summary(policy, current), state, counted(Some(0)), &at(second))
}

/// The numbers of a cluster whose nodes have never restarted.
fn counted(denied: Option<u64>) -> DeniedRequests {
    DeniedRequests { total: denied, since_start: denied }
}

fn accepted(revision: u64, members: &LiveMembers) -> PolicyState<'_> {
    PolicyState::Accepted { revision, members: Some(members) }
}

#[test]
fn state_of_a_policy_is_reported_as_conditions_and_columns() {
    let rejection = Rejection::new(Reason::NamespaceNotAllowed, "no");
    let all = LiveMembers(vec![7, 8, 7]);
    let two = LiveMembers(vec![7, 6, 7]);
    let none = LiveMembers(vec![]);
    let not_sent = PolicyState::NotSent { why: "no pod responds" };
    let rejected = PolicyState::Rejected { rejection: &rejection, previous: PreviousVersion::None };
    let not_managed = Rejection::new(Reason::NotManaged, "no");
    let unwatched = PolicyState::Rejected { rejection: &not_managed, previous: PreviousVersion::None };
    for (state, enforcement, accepted, enforced, on) in [
        (&accepted(7, &all), Enforcement::Enforce, ("True", "Valid"), ("True", "OnEveryMember"), Some("3/3")),
        (&accepted(7, &all), Enforcement::Shadow, ("True", "Valid"), ("True", "OnEveryMember"), Some("3/3")),
        (&accepted(7, &all), Enforcement::Disabled, ("True", "Valid"), ("False", "Disabled"), None),
        (&accepted(7, &two), Enforcement::Enforce, ("True", "Valid"), ("False", "Spreading"), Some("2/3")),
        (&accepted(7, &none), Enforcement::Enforce, ("True", "Valid"), ("False", "Spreading"), Some("0/0")),
        (
            &PolicyState::Accepted { revision: 7, members: None },
            Enforcement::Enforce,
            ("True", "Valid"),
            ("False", "Spreading"),
            None,
        ),
        (&not_sent, Enforcement::Enforce, ("Unknown", "NotSent"), ("False", "NotSent"), None),
        (&rejected, Enforcement::Enforce, ("False", "NamespaceNotAllowed"), ("False", "NamespaceNotAllowed"), None),
        (&unwatched, Enforcement::Enforce, ("Unknown", "NotManaged"), ("Unknown", "NotManaged"), None),
    ] {
        let mut policy = policy("shop/search", "edge", 100);
        policy.spec.enforcement = enforcement;
        let PolicyStatusUpdate { status, findings } = update(&policy, None, state, 1);
        let own = status.conditions.iter().take(2);
        let conditions: Vec<_> = own.map(|c| (c.status.as_str(), c.reason.as_str())).collect();
        assert_eq!(conditions, [accepted, enforced], "{state:?}");
        assert_eq!(status.enforced_on.as_deref(), on, "{state:?}");
        assert!(status.conditions.iter().all(|c| c.observed_generation == Some(1)));
        assert_eq!(findings.map(|finding| finding.condition), [ConditionType::Accepted, ConditionType::Enforced]);
        assert_eq!(status.revision.is_some(), matches!(state, PolicyState::Accepted { .. }));
    }
}

#[test]
fn rejection_reports_whether_the_previous_version_is_in_force() {
    let rejection = Rejection::new(Reason::Invalid, "spec.limits[0].limit: -1 is out of bounds");
    let policy = policy("shop/search", "edge", 1);
    let message = |previous| {
        update(&policy, None, &PolicyState::Rejected { rejection: &rejection, previous }, 1).status.conditions[0]
            .message
            .clone()
    };
    assert_eq!(message(PreviousVersion::None), rejection.message);
    assert!(message(PreviousVersion::InForce).ends_with("The previous version stays in force"));
    assert!(
        message(PreviousVersion::DisabledSince(at(0).0)).ends_with("keeps its counters until 1970-01-02T00:00:00Z")
    );
}

#[test]
fn policy_with_a_concurrency_limit_warns_that_gateways_take_no_slots() {
    let mut policy = policy("shop/search", "edge", 100);
    let members = LiveMembers(vec![7]);
    let message = |policy: &QuotaPolicy| update(policy, None, &accepted(7, &members), 1).findings[0].message.clone();
    assert_eq!(message(&policy), "RateLimitCluster shop/edge accepts the policy");
    let slots = serde_json::json!({ "name": "slots", "algorithm": "Concurrency", "limit": 5, "holdTimeout": "1m" });
    policy.spec.limits.push(serde_json::from_value(slots).unwrap());
    assert!(message(&policy).contains("accepts the policy. Only reservations take slots"), "{}", message(&policy));
}

#[test]
fn policy_that_never_matches_is_accepted_with_a_warning() {
    let mut policy = policy("shop/search", "edge", 100);
    let members = LiveMembers(vec![7]);
    policy.spec.count_by = vec!["tenant, user".to_owned()];
    let [found, _] = update(&policy, None, &accepted(7, &members), 1).findings;
    assert_eq!((found.status, found.reason), (True, Reason::Valid));
    assert!(found.message.contains(r#"policy. Warning: spec.countBy[0]: "tenant, user" is one key"#), "{found:?}");
}

#[test]
fn warnings_of_a_policy_are_listed_while_it_is_accepted() {
    let mut policy = policy("shop/search", "edge", 100);
    let members = LiveMembers(vec![7]);
    assert!(update(&policy, None, &accepted(7, &members), 1).status.warnings.is_empty());
    policy.spec.count_by = vec!["tenant, user".to_owned()];
    policy.spec.limits[0].algorithm = quorate_api::spec::Algorithm::Concurrency;
    let status = update(&policy, None, &accepted(7, &members), 1).status;
    let [mistake, slots] = &status.warnings[..] else { panic!("{status:?}") };
    assert_eq!([&mistake.reason, &slots.reason], ["LikelyMistake", "SlotsNeedReservations"]);
    let ending = format!("accepts the policy. Warning: {}. {}", mistake.message, slots.message);
    assert!(status.conditions[0].message.ends_with(&ending), "{status:?}");
    assert!(update(&policy, Some(&status), &PolicyState::NotSent { why: "" }, 2).status.warnings.is_empty());
}

#[test]
fn number_of_denied_requests_previous_while_nobody_counts() {
    let policy = policy("shop/search", "edge", 100);
    let members = LiveMembers(vec![7, 7, 7]);
    let denied = |current: Option<&QuotaPolicyStatus>, state: &PolicyState<'_>, denied| {
        policy_status(&summary(&policy, current), state, counted(denied), &at(1)).status
    };
    let before = denied(None, &accepted(7, &members), Some(12));
    let rejection = Rejection::new(Reason::Invalid, "no");
    let rejected = PolicyState::Rejected { rejection: &rejection, previous: PreviousVersion::InForce };
    for state in [&rejected, &PolicyState::NotSent { why: "no" }, &accepted(7, &members)] {
        assert_eq!(denied(Some(&before), state, None).denied_requests, Some(10), "{state:?}");
    }
    assert_eq!(denied(None, &rejected, Some(0)).denied_requests, None, "it was never in force");
}

#[test]
fn unchanged_status_is_not_written() {
    let policy = policy("shop/search", "edge", 100);
    let members = LiveMembers(vec![7, 7, 7]);
    let first = changed_status(None, update(&policy, None, &accepted(7, &members), 1).status, false).unwrap();
    assert_eq!(first.limits.as_deref(), Some("100/1m"));
    for settled in [false, true] {
        assert_eq!(
            changed_status(Some(&first), update(&policy, Some(&first), &accepted(7, &members), 99).status, settled),
            None
        );
    }
    let denied =
        policy_status(&summary(&policy, Some(&first)), &accepted(7, &members), counted(Some(12)), &at(99)).status;
    assert_eq!(changed_status(Some(&first), denied, false).unwrap().denied_requests, Some(10));
}

#[test]
fn joining_or_leaving_member_is_reported_after_a_while() {
    let policy = policy("shop/search", "edge", 100);
    let all = LiveMembers(vec![7, 7, 7]);
    let enforced = update(&policy, None, &accepted(7, &all), 1).status;
    for blip in [LiveMembers(vec![7, 7]), LiveMembers(vec![7, 7, 0])] {
        let next = update(&policy, Some(&enforced), &accepted(7, &blip), 5).status;
        assert_eq!(changed_status(Some(&enforced), next.clone(), false), None, "{blip:?}");
        assert_eq!(changed_status(Some(&enforced), next.clone(), true), Some(next));
    }
    let silence = update(&policy, Some(&enforced), &PolicyState::Accepted { revision: 7, members: None }, 5).status;
    assert_eq!(changed_status(Some(&enforced), silence, false), None);
}

#[test]
fn change_of_a_policy_and_its_completion_are_reported_immediately() {
    let mut policy = policy("shop/search", "edge", 100);
    let members = LiveMembers(vec![7, 7, 7]);
    let enforced = update(&policy, None, &accepted(7, &members), 1).status;
    policy.metadata.generation = Some(2);
    let spreading = update(&policy, Some(&enforced), &accepted(8, &members), 5).status;
    let spreading = changed_status(Some(&enforced), spreading, false).expect("the generation has changed");
    assert_eq!(spreading.enforced_on.as_deref(), Some("0/3"));
    let done = update(&policy, Some(&spreading), &accepted(8, &LiveMembers(vec![8, 8, 9])), 6).status;
    let done = changed_status(Some(&spreading), done, false).expect("now in force");
    assert_eq!((done.enforced_on.as_deref(), done.observed_generation), (Some("3/3"), Some(2)));
    let rejection = Rejection::new(Reason::ClusterDeleted, "gone");
    let gone = update(
        &policy,
        Some(&done),
        &PolicyState::Rejected { rejection: &rejection, previous: PreviousVersion::None },
        7,
    )
    .status;
    assert_eq!(changed_status(Some(&done), gone, false).unwrap().enforced_on, None);
}

#[test]
fn limits_are_shown_as_people_write_them() {
    let spec = |limits: serde_json::Value, more: serde_json::Value| -> QuotaPolicySpec {
        let mut spec = serde_json::json!({ "limits": limits });
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(spec).unwrap()
    };
    let limit = |algorithm: &str, limit: i64, window: &str, burst: Option<i64>| {
        let mut limit = serde_json::json!({ "name": "l", "algorithm": algorithm, "limit": limit, "window": window });
        if let Some(burst) = burst {
            limit["burst"] = burst.into();
        }
        limit
    };
    let plain = serde_json::json!({});
    let two = serde_json::json!([limit("FixedWindow", 100, "1m", None), limit("TokenBucket", 10, "1s", Some(20))]);
    assert_eq!(limits_text(&spec(two, plain.clone())), "100/1m, 10/1s burst 20");
    let shadow = serde_json::json!({ "enforcement": "Shadow", "overrides": [
        { "match": [{ "key": "client_id", "exact": "a" }], "limits": [{ "name": "l", "limit": 1 }] }] });
    let one = serde_json::json!([limit("TokenBucket", 10, "1s", Some(10))]);
    assert_eq!(limits_text(&spec(one, shadow)), "10/1s (1 override, shadow)");
    let many: Vec<_> = (0..16).map(|_| limit("TokenBucket", 1_000_000_000_000_000, "8783h59m59s", Some(1))).collect();
    let text = limits_text(&spec(many.into(), plain));
    assert!(text.len() < 256 && text.ends_with(" more"), "{text}");
}

#[test]
fn status_shows_the_limit_of_every_algorithm() {
    use quorate_api::spec::Algorithm::{Balance, CalendarWindow, Concurrency, FixedWindow, SlidingWindow, TokenBucket};
    use serde_json::json;

    for algorithm in [FixedWindow, SlidingWindow, TokenBucket, Concurrency, CalendarWindow, Balance] {
        let cases = match algorithm {
            FixedWindow | SlidingWindow => vec![
                (json!({ "window": "90s" }), "10000/1m30s"),
                (json!({ "window": "1m", "unit": "tokens" }), "10000 tokens/1m"),
            ],
            Balance => vec![
                (json!({}), "10000 balance (accounts)"),
                (json!({ "unit": "usd-micro", "soft": true }), "10000 usd-micro balance soft (accounts)"),
            ],
            TokenBucket => vec![(json!({ "window": "1s", "burst": 5 }), "10000/1s burst 5")],
            Concurrency => vec![(json!({ "holdTimeout": "1m" }), "10000 at once")],
            CalendarWindow => vec![
                (json!({ "period": "Minute" }), "10000/Minute"),
                (json!({ "period": "Hour" }), "10000/Hour"),
                (json!({ "period": "Day", "timeZone": "UTC" }), "10000/Day"),
                (json!({ "period": "Week", "startsOn": 1 }), "10000/Week"),
                (json!({ "period": "Month" }), "10000/Month"),
                (
                    json!({ "period": "Month", "timeZone": "Asia/Tokyo", "startsOn": 15 }),
                    "10000/Month Asia/Tokyo from day 15",
                ),
                (json!({ "period": "Month", "unit": "tokens", "soft": true }), "10000 tokens/Month soft"),
                (json!({ "period": "Year" }), "10000/Year"),
            ],
        };
        for (mut limit, expected) in cases {
            (limit["name"], limit["algorithm"], limit["limit"]) = (json!("l"), json!(algorithm), json!(10_000));
            let mut policy = policy("shop/a", "edge", 1);
            policy.spec.limits = vec![serde_json::from_value(limit).unwrap()];
            policy.spec.accounts = (algorithm == Balance).then(quorate_api::spec::AccountsSpec::default);
            let summary = summary(&policy, None);
            let members = LiveMembers(vec![7]);
            assert!(summary.content.is_ok(), "{:?}", summary.content);
            let status = policy_status(&summary, &accepted(7, &members), DeniedRequests::default(), &at(1)).status;
            assert_eq!(status.limits.as_deref(), Some(expected));
            assert_eq!(status.conditions[0].message.contains("take slots"), algorithm == Concurrency);
        }
    }
}

#[test]
fn number_of_denied_requests_is_rounded_down() {
    for (denied, rounded) in
        [(0, 0), (1, 1), (4, 2), (5, 5), (9, 5), (10, 10), (199, 100), (999, 500), (54_321, 50_000)]
    {
        assert_eq!(rounded_down(denied), rounded);
        assert_eq!(rounded_down(rounded.unsigned_abs()), rounded);
    }
    assert_eq!(rounded_down(u64::MAX), i64::MAX);
}

#[test]
fn denied_is_the_rounded_count_since_the_nodes_started_as_text() {
    let policy = policy("shop/search", "edge", 100);
    let members = LiveMembers(vec![7, 7, 7]);
    for (since_start, text) in [
        (None, None),
        (Some(0), Some("0")),
        (Some(4), Some("2+")),
        (Some(999), Some("500+")),
        (Some(1_000), Some("1k+")),
        (Some(54_321), Some("50k+")),
        (Some(2_000_000), Some("2M+")),
        (Some(7_000_000_000), Some("5G+")),
    ] {
        let denied = DeniedRequests { total: Some(10_000_000_000), since_start };
        let status = policy_status(&summary(&policy, None), &accepted(7, &members), denied, &at(1)).status;
        assert_eq!((status.denied.as_deref(), status.denied_requests), (text, Some(10_000_000_000)));
    }
    assert!(denied_text(u64::MAX).len() <= 16, "the schema allows 16 characters");
}
