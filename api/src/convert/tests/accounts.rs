//! Units, soft limits, balances, accounts and priorities.

use quorate_limits::feature_level::{ACCOUNTS, CLIENT_QUOTAS, INVOICES};
use quorate_limits::{AccountOptions, Algorithm, Overflow};

use super::client_quotas::{assert_one_error, object, parse_and_back};
use super::*;

const MONTHLY: &str = "name: monthly, algorithm: CalendarWindow, limit: 100, period: Month";
const CREDIT: &str = "name: credit, algorithm: Balance, limit: 0";
const ACME: &str = "match: [{key: client_id, exact: acme}]";

#[test]
fn all_fields_reach_the_policy_and_come_back() {
    let policy = parse_and_back(&format!(
        "{{limits: [{{{CREDIT}, unit: usd-micro}}, {{{MONTHLY}, unit: Tokens_v1.5, soft: true}}],
          accounts: {{thresholds: [1000, 1, 80], keepPeriods: 13}},
          overrides: [
            {{{ACME}, priority: -2147483648, limits: [{{name: credit, limit: 7, soft: true}}, {{name: monthly, soft: false}}]}},
            {{{ACME}, priority: 2147483647, limits: [{{name: credit, soft: false}}]}}]}}"
    ));
    let credit = Limit { unit: Some("usd-micro".into()), ..limit_of("credit", Algorithm::Balance, 0, 0, 0) };
    assert_eq!(policy.limits[0], credit);
    assert_eq!((policy.limits[1].unit.as_deref(), policy.limits[1].soft), (Some("Tokens_v1.5"), true));
    assert_eq!(
        policy.options.accounts,
        Some(AccountOptions { thresholds: vec![1, 80, 1000], keep_periods: 13, ..AccountOptions::default() })
    );
    let [low, high] = &policy.overrides[..] else { panic!("{policy:?}") };
    assert_eq!((low.priority, high.priority), (i32::MIN, i32::MAX));
    let hard = Limit { soft: false, ..policy.limits[1].clone() };
    assert_eq!(low.limits, [Limit { limit: 7, burst: 7, soft: true, ..credit }, hard]);
    assert_eq!(high.limits, policy.limits);
}

#[test]
fn overflow_and_grace_come_back_and_need_level_5() {
    let options = |limits: &str, accounts: &str| {
        let policy = parse_and_back(&format!("{{limits: [{limits}], accounts: {{{accounts}}}}}"));
        let options = policy.options.accounts.clone().unwrap();
        (options.overflows, options.grace_seconds, policy.feature_level())
    };
    let overflowing = format!("{{{CREDIT}}}, {{{MONTHLY}, overflowTo: credit}}");
    assert_eq!(options(&overflowing, ""), (vec![Overflow { allowance: 1, credit: 0 }], 0, INVOICES));
    assert_eq!(options(&format!("{{{MONTHLY}}}"), "grace: 1h500ms"), (vec![], 3601, INVOICES));
    assert_eq!(options(&format!("{{{MONTHLY}}}"), "grace: 0s"), (vec![], 0, ACCOUNTS));
}

#[test]
fn empty_accounts_keep_two_periods_and_use_for_35_days() {
    let kept_days = |fields: &str| {
        let policy = parse_and_back(&format!("{{limits: [{{{MONTHLY}}}], {fields}}}"));
        let kept_ns = PolicyDocument::from(&policy).spec.kept_use().map(Duration::as_nanos);
        assert_eq!(kept_ns.unwrap_or(0), policy.keep_use_ns());
        (policy.options.accounts, kept_ns.map(|nanos| nanos / 86_400_000_000_000))
    };
    let defaults = Some(AccountOptions { thresholds: vec![], keep_periods: 2, ..AccountOptions::default() });
    assert_eq!(kept_days("accounts: {}"), (defaults.clone(), Some(35)));
    assert_eq!(kept_days("accounts: {thresholds: null, keepPeriods: null}, keepUseFor: 0s"), (defaults, Some(0)));
    assert_eq!(kept_days("accounts: null"), (None, None));
}

#[test]
fn defaults_that_are_written_out_need_no_newer_members() {
    for soft in ["false", "no", "null"] {
        let inline = format!("{{{ACME}, priority: 0, limits: [{{name: monthly, limit: 1, soft: {soft}}}]}}");
        let policy = parse_and_back(&format!("{{limits: [{{{MONTHLY}, soft: {soft}}}], overrides: [{inline}]}}"));
        assert_eq!(policy.feature_level(), CLIENT_QUOTAS, "{soft}");
    }
}

#[test]
fn invalid_limit_is_refused_with_its_field() {
    let long = "u".repeat(64);
    for (limit, expected) in [
        (format!("{MONTHLY}, unit: ''"), r#"unit: "" is not a valid unit; use 1 to 63 letters"#),
        (format!("{MONTHLY}, unit: {long}"), "unit: \"uuu"),
        (format!("{MONTHLY}, unit: 'a b'"), r#"unit: "a b" is not a valid unit"#),
        (format!("{MONTHLY}, unit: µs"), r#"unit: "µs" is not a valid unit"#),
        (
            "name: a, algorithm: Concurrency, limit: 1, holdTimeout: 1m, unit: u".to_owned(),
            "unit: is not valid for Conc",
        ),
        ("name: a, algorithm: FixedWindow, limit: 1, window: 1m, soft: true".to_owned(), "soft: is only valid for Cal"),
        (format!("{CREDIT}, window: 1h"), "window: is not valid for Balance"),
        (format!("{CREDIT}, holdTimeout: 1h"), "holdTimeout: is only valid for Concurrency"),
        (format!("{CREDIT}, period: Day"), "period: is only valid for CalendarWindow"),
        (format!("{CREDIT}, burst: 1"), "burst: is only valid for TokenBucket"),
    ] {
        let spec = format!("{{limits: [{{{limit}}}, {{name: b, algorithm: Balance, limit: 1}}], accounts: {{}}}}");
        assert_one_error(parse(&spec), &format!("spec.limits[0].{expected}"));
    }
    parse_and_back(&limits_with(&format!("{{{MONTHLY}, unit: {}}}", &long[1..])));
}

#[test]
fn invalid_accounts_are_refused_with_their_field() {
    assert_one_error(parse(&limits_with(&format!("{{{CREDIT}}}"))), "spec.accounts: is required for a Balance");
    assert_one_error(parse(&format!("{{limits: [{DAILY}], accounts: {{}}}}")), "spec.accounts: needs a CalendarWindow");
    for (accounts, expected) in [
        ("{thresholds: [0]}", ".thresholds[0]: 0 is out of bounds; give a percentage from 1 to 1000"),
        ("{thresholds: [80, 1001]}", ".thresholds[1]: 1001 is out of bounds"),
        ("{thresholds: [80, 100, 80]}", ".thresholds[2]: 80 is a duplicate"),
        ("{thresholds: [1, 2, 3, 4, 5, 6, 7, 8, 9]}", ".thresholds: has 9 entries; give at most 8"),
        ("{keepPeriods: 0}", ".keepPeriods: 0 is out of bounds; give 1 to 13"),
        ("{keepPeriods: 14}", ".keepPeriods: 14 is out of bounds"),
        ("true", ": must be an object such as {}"),
    ] {
        let spec = format!("{{limits: [{{{CREDIT}}}], accounts: {accounts}}}");
        assert_one_error(parse(&spec), &format!("spec.accounts{expected}"));
    }
}

#[test]
fn leased_policy_has_no_unit_soft_limit_or_accounts() {
    for (fields, expected) in [
        (format!("limits: [{{{MONTHLY}, unit: u}}]"), "unit"),
        (format!("limits: [{{{MONTHLY}, soft: yes}}]"), "soft"),
        (format!("limits: [{{{MONTHLY}}}], overrides: [{{{ACME}, limits: [{{name: monthly, soft: true}}]}}]"), "soft"),
        (format!("limits: [{{{CREDIT}, unit: u}}], accounts: {{}}"), "unit or accounts"),
    ] {
        let expected = format!("spec.consistency: Leased cannot be combined with {expected}, because");
        assert_one_error(parse(&format!("{{consistency: Leased, {fields}}}")), &expected);
    }
}

#[test]
fn invalid_inline_override_is_refused_with_its_field() {
    for (fields, expected) in [
        ("limits: [{name: daily, soft: true}]", "limits[0].soft: is only valid for CalendarWindow and Balance"),
        ("limits: [{name: credit, window: 1h}]", "limits[0].window: is not valid for Balance"),
        ("limits: [{name: credit, unit: u}]", "limits[0].unit: cannot be changed by an override"),
        ("exempt: true, priority: 2147483648", "priority: is out of bounds"),
    ] {
        let spec = format!("{{limits: [{DAILY}, {{{CREDIT}}}], accounts: {{}}, overrides: [{{{ACME}, {fields}}}]}}");
        assert_one_error(parse(&spec), &format!("spec.overrides[0].{expected}"));
    }
    let twin = format!("{{{ACME}, exempt: true, priority: 3}}");
    assert_one_error(parse(&overrides_with(&format!("{twin}, {twin}"))), "spec.overrides[1].match: is the same as in");
}

#[test]
fn quota_override_has_a_priority_and_soft_but_no_unit() {
    let with = |fields: &str| object(&format!("policyRef: {{name: p}}, {ACME}, {fields}"));
    let both =
        with("priority: -5, limits: [{name: a, soft: true}, {name: b, soft: false}, {name: c, limit: 1}]").unwrap();
    let soft: Vec<_> = both.limits.iter().map(|values| values.soft).collect();
    assert_eq!((both.priority, soft, both.feature_level()), (-5, vec![Some(true), Some(false), None], ACCOUNTS));
    assert_eq!(
        with("priority: null, limits: [{name: a, limit: 1, soft: null}]").unwrap().feature_level(),
        CLIENT_QUOTAS
    );
    assert_one_error(with("limits: [{name: a, unit: u}]"), "spec.limits[0].unit: cannot be changed by an override");
}
