//! Calendar windows, conditions with several values, addresses, exemptions and `QuotaOverride`.

use quorate_limits::{AddressKey, Calendar, Date, LimitValues, Period, QuotaOverride};

use super::*;
use crate::{OverrideDocument, parse_override};

const MONTHLY: &str = "{name: monthly, algorithm: CalendarWindow, limit: 100, period: Month}";
const ACME: &str = "match: [{key: client_id, exact: acme}]";

/// Also checks that the policy is unchanged after it is written as JSON and read again.
pub(super) fn parse_and_back(spec: &str) -> Policy {
    let policy = parse(spec).unwrap();
    let json = serde_json::to_vec(&PolicyDocument::from(&policy)).unwrap();
    assert_eq!(parse_policy(&json, false).unwrap(), policy, "{spec} and back");
    policy
}

pub(super) fn object(spec: &str) -> Result<QuotaOverride, Vec<String>> {
    let text = format!(
        "{{apiVersion: quorate.dev/v1alpha1, kind: QuotaOverride, metadata: {{name: acme, namespace: shop}}, spec: {{{spec}}}}}"
    );
    let parsed = parse_override(text.as_bytes(), true);
    let parsed = parsed.map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>())?;
    let json = serde_json::to_vec(&OverrideDocument::from(&parsed)).unwrap();
    assert_eq!(parse_override(&json, false).unwrap(), parsed, "{spec} and back");
    Ok(parsed)
}

pub(super) fn assert_one_error<T: std::fmt::Debug>(parsed: Result<T, Vec<String>>, start: &str) {
    let errors = parsed.unwrap_err();
    assert!(errors.len() == 1 && errors[0].starts_with(start), "{start}: {errors:?}");
}

#[test]
fn policy_of_an_earlier_release_is_written_without_new_fields() {
    let inline = format!("{{{ACME}, limits: [{{name: daily, limit: 1}}]}}");
    let json = serde_json::to_string(&PolicyDocument::from(&parse(&overrides_with(&inline)).unwrap())).unwrap();
    for field in [
        "in",
        "suffix",
        "cidr",
        "not",
        "addresses",
        "exempt",
        "period",
        "timeZone",
        "startsOn",
        "unit",
        "soft",
        "priority",
        "accounts",
    ] {
        assert!(!json.contains(&format!("\"{field}\"")), "{json}");
    }
}

#[test]
fn calendar_limit_has_defaults_and_an_override_changes_its_billing_day() {
    let policy = parse_and_back(&format!(
        "{{limits: [{MONTHLY}], overrides: [
            {{{ACME}, limits: [{{name: monthly, timeZone: Europe/Berlin, startsOn: 31}}]}},
            {{match: [{{key: plan, exact: pro}}], limits: [{{name: monthly, startsOn: 1}}]}},
            {{match: [{{key: plan, exact: own}}], exempt: yes}}]}}"
    ));
    let calendar = |zone: &str, starts_on| Some(Calendar { period: Period::Month, time_zone: zone.into(), starts_on });
    let limit = &policy.limits[0];
    assert_eq!((&limit.calendar, limit.window_ns, limit.burst), (&calendar("UTC", 1), Period::Month.nominal_ns(), 100));
    assert_eq!(policy.overrides[0].limits, [Limit { calendar: calendar("Europe/Berlin", 31), ..limit.clone() }]);
    assert_eq!(policy.overrides.iter().map(Override::is_exempt).collect::<Vec<_>>(), [false, false, true]);
}

#[test]
fn invalid_calendar_is_refused_with_the_field() {
    for (values, message) in [
        ("period: Month, timeZone: Europe/Atlantis", "timeZone: \"Europe/Atlantis\" is not a known time zone; give an"),
        ("period: Month, timeZone: '+01:00'", "timeZone: \"+01:00\" is not a known time zone"),
        ("period: Month, startsOn: 32", "startsOn: 32 is out of bounds; give 1 to 31"),
        ("period: Month, startsOn: 0", "startsOn: 0 is out of bounds; give 1 to 31"),
        ("period: Week, startsOn: 8", "startsOn: 8 is out of bounds; give 1 (Monday) to 7 (Sunday)"),
        ("period: Day, startsOn: 1", "startsOn: is only valid for the periods Week and Month; leave it out for Day"),
        ("period: month", "period: must be one of Minute, Hour, Day, Week, Month, Year"),
        ("period: Month, window: 30d", "window: is not valid for CalendarWindow; give period instead"),
        ("period: Month, burst: 5", "burst: is only valid for TokenBucket"),
        ("timeZone: UTC", "period: is required for CalendarWindow"),
    ] {
        let spec = limits_with(&MONTHLY.replace("period: Month", values));
        assert_one_error(parse(&spec), &format!("spec.limits[0].{message}"));
    }
    let spec = limits_with(&DAILY.replace("24h", "24h, timeZone: UTC"));
    assert_one_error(parse(&spec), "spec.limits[0].timeZone: is only valid for CalendarWindow");
    for (fields, message) in [
        ("limits: [{name: monthly, window: 1h}]", "limits[0].window: is not valid for CalendarWindow"),
        ("limits: [{name: monthly, startsOn: 32}]", "limits[0].startsOn: 32 is out of bounds"),
        ("limits: [{name: daily, startsOn: 2}]", "limits[0].startsOn: is only valid for CalendarWindow"),
        ("limits: [{name: daily, limit: 2}], exempt: true", "exempt: cannot be combined with limits"),
        ("exempt: false", "limits: is empty; name the limits that differ, or write exempt: true"),
    ] {
        let spec = format!("{{limits: [{MONTHLY}, {DAILY}], overrides: [{{{ACME}, {fields}}}]}}");
        assert_one_error(parse(&spec), &format!("spec.overrides[0].{message}"));
    }
}

#[test]
fn lists_of_values_are_sets_and_addresses_have_defaults() {
    let policy = parse_and_back(&format!(
        "{{limits: [{DAILY}], countBy: [a, b], addresses: [{{key: a}}, {{key: b, ipv4Prefix: 24, ipv6Prefix: 48}}],
          match: [{{key: k, in: [b, a, b], not: no}}, {{key: l, cidr: [10.0.0.1, 10.0.0.1/32], not: true}}]}}"
    ));
    let networks = ValueMatch::Cidr(vec!["10.0.0.1/32".parse().unwrap()]);
    let values: Vec<_> = policy.matches.into_iter().map(|condition| condition.value).collect();
    assert_eq!(values, [ValueMatch::In(vec!["a".to_owned(), "b".to_owned()]), ValueMatch::Not(Box::new(networks))]);
    let address = |key: &str, ipv4_prefix, ipv6_prefix| AddressKey { key: key.to_owned(), ipv4_prefix, ipv6_prefix };
    assert_eq!(policy.options.addresses, [address("a", 32, 64), address("b", 24, 48)]);
}

#[test]
fn invalid_list_or_address_is_refused_with_its_path() {
    let values = |count| format!("match: [{{key: k, in: [{}]}}]", repeated(count, |i| format!("v{i}")));
    parse_and_back(&format!("{{limits: [{DAILY}], {}}}", values(256)));
    for (fields, message) in [
        (values(257).as_str(), "match[0].in: has 257 entries; give 1 to 256"),
        (&values(0), "match[0].in: has 0 entries; give 1 to 256"),
        (&format!("match: [{{key: k, in: [a, {}]}}]", "ä".repeat(129)), "match[0].in[1]: \"ää"),
        ("match: [{key: k, in: [a, b]}, {key: k, in: [b, a]}]", "match[1]: is a duplicate"),
        ("match: [{key: k, suffix: ''}]", "match[0].suffix: is empty"),
        ("match: [{key: k, not: true}]", "match[0]: has no value"),
        ("match: [{key: k, cidr: 10.0.0.0/8}]", "match[0].cidr: must be a list"),
        ("match: [{key: k, cidr: [10.0.0.0/8, 10.0.0.0/33]}]", "match[0].cidr[1]: \"10.0.0.0/33\" "),
        ("match: [{key: k, cidr: [10.0.0.1/8]}]", "match[0].cidr[0]: \"10.0.0.1/8\" "),
        ("addresses: [{key: ip}]", "addresses[0].key: \"ip\" is not in countBy"),
        ("addresses: [{key: client_id}, {key: client_id}]", "addresses[1].key: \"client_id\" is a duplicate"),
        ("addresses: [{key: client_id, ipv4Prefix: 33}]", "addresses[0].ipv4Prefix: 33 is out of bounds; give 0 to 32"),
        ("addresses: [{key: client_id, ipv6Prefix: -1}]", "addresses[0].ipv6Prefix: -1 is out of bounds"),
    ] {
        assert_one_error(parse(&format!("{{limits: [{DAILY}], {fields}}}")), &format!("spec.{message}"));
    }
}

#[test]
fn override_object_stores_only_what_it_changes() {
    let limits = "limits: [{name: daily, limit: 1_000}, {name: monthly, timeZone: Asia/Kathmandu, startsOn: 15}]";
    let parsed =
        object(&format!("policyRef: {{name: search}}, {ACME}, {limits}, expiresAt: 2027-01-31T01:00:00+01:00"));
    let daily = LimitValues {
        name: "daily".to_owned(),
        limit: Some(1000),
        burst: None,
        time_zone: None,
        starts_on: None,
        soft: None,
    };
    let time_zone = Some("Asia/Kathmandu".into());
    let starts_on = Some(15);
    let monthly =
        LimitValues { name: "monthly".to_owned(), limit: None, burst: None, time_zone, starts_on, soft: None };
    let expected = QuotaOverride {
        name: PolicyName { namespace: "shop".to_owned(), name: "acme".to_owned() },
        policy: "search".to_owned(),
        matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact("acme".to_owned()) }],
        limits: vec![daily, monthly],
        expires_at: Some(Date::from_seconds(1_801_353_600)),
        priority: 0,
    };
    assert_eq!(parsed.unwrap(), expected);
    for date in ["1969-12-31T00:00:00Z", "2001-01-01T00:00:00.5Z", "9999-01-01T00:00:00Z"] {
        assert!(
            object(&format!("policyRef: {{name: p}}, {ACME}, exempt: true, expiresAt: {date}")).unwrap().is_exempt()
        );
    }
}

#[test]
fn invalid_override_object_is_refused_with_the_reason() {
    let valid = format!("policyRef: {{name: search}}, {ACME}, limits: [{{name: daily, limit: 5}}]");
    for (old, new, message) in [
        ("search", "shop/search", "policyRef.name: \"shop/search\" has a namespace; give only the name"),
        ("search", "Search", "policyRef.name: \"Search\" is not a DNS name"),
        (ACME, "match: []", "match: is empty"),
        ("acme", "acme, not: true", "match: has only conditions with not: true"),
        ("limit: 5", "window: 1h", "limits[0].window: cannot be changed by a QuotaOverride, because open reservations"),
        (", limit: 5", "", "limits[0]: changes nothing"),
        ("limit: 5", "limit: -1", "limits[0].limit: -1 is out of bounds"),
        ("limit: 5", "burst: 0", "limits[0].burst: 0 would admit nothing"),
        ("limit: 5", "startsOn: 32", "limits[0].startsOn: 32 is out of bounds"),
        ("limit: 5", "timeZone: Mars", "limits[0].timeZone: \"Mars\" is not a known time zone"),
        ("daily", "Daily", "limits[0].name: \"Daily\" is not a limit's name"),
        ("5}", "5}, {name: daily, limit: 6}", "limits[1].name: \"daily\" is a duplicate"),
        ("5}]", "5}], exempt: true", "exempt: cannot be combined with limits"),
        ("{name: daily, limit: 5}", "", "limits: is empty"),
        ("5}]", "5}], expiresAt: 2027-01-31", "expiresAt: \"2027-01-31\" is not a time in RFC 3339"),
        ("5}]", "5}], expiresAt: 2027-02-30T00:00:00Z", "expiresAt: \"2027-02-30T00:00:00Z\" is not a time"),
    ] {
        assert_one_error(object(&valid.replace(old, new)), &format!("spec.{message}"));
    }
}
