use super::*;
use crate::parse_policy;

const ACME: &str = "match: [{key: client_id, exact: acme}],";

/// `limit` is the algorithm and its values.
fn policy(name: &str, fields: &str, limit: &str) -> Policy {
    let text = format!(
        "{{apiVersion: quorate.dev/v1alpha1, kind: QuotaPolicy, metadata: {{name: {name}, namespace: shop}},
          spec: {{{fields} limits: [{{name: l, algorithm: {limit}}}]}}}}"
    );
    parse_policy(text.as_bytes(), true).unwrap()
}

fn daily(name: &str, fields: &str, limit: u64) -> Policy {
    policy(name, fields, &format!("FixedWindow, limit: {limit}, window: 24h"))
}

fn found(policy: &Policy, general: &Policy) -> Vec<String> {
    let index = PolicyIndex::new([policy, general].into_iter());
    unreachable_limits(policy, index.candidates(policy), |_| false).iter().map(ToString::to_string).collect()
}

#[test]
fn higher_limit_for_one_client_is_reported_with_the_remedy() {
    let acme = daily("acme", ACME, 1_000_000);
    let general = daily("search", "", 10_000);
    assert_eq!(
        found(&acme, &general),
        [
            "spec.limits[0]: the limit l (1000000 per 24h) can never be reached: policy shop/search also applies to these \
          requests, and its limit l is 10000 per 24h; to give these clients more, create a QuotaOverride for shop/search"
        ]
    );
    assert_eq!(found(&general, &acme), [""; 0]);
    assert_eq!(unreachable_limits(&acme, [&general].into_iter(), |_| true), []);
}

#[test]
fn other_policy_must_count_all_requests_of_a_counter() {
    let by_address = |bits: u8| format!("countBy: [ip], addresses: [{{key: ip, ipv4Prefix: {bits}}}],");
    let raised = |what: &str| format!("overrides: [{{match: [{what}], limits: [{{name: l, limit: 5000}}]}}],");
    for (own, general, is_reported) in [
        (ACME, "match: [{key: client_id, in: [acme, globex]}],", true),
        (ACME, "match: [{key: client_id, prefix: x, not: true}],", true),
        (ACME, "match: [{key: client_id, exact: acme, not: true}],", false),
        (ACME, "match: [{key: path, any: true}],", false),
        ("", "match: [{key: client_id, any: true}],", true),
        (ACME, "domain: other,", false),
        (ACME, "enforcement: Shadow,", false),
        (ACME, "overdraft: Allow,", false),
        (ACME, "onExpiry: Refund,", false),
        ("enforcement: Disabled,", "", false),
        ("enforcement: Shadow,", "", true),
        // An organisation's quota above that of its users, and the reverse.
        ("countBy: [org],", "countBy: [org, user],", false),
        ("countBy: [org, user],", "countBy: [org],", true),
        ("countBy: [user], match: [{key: org, exact: acme}],", "countBy: [org],", true),
        ("countBy: [user], match: [{key: org, prefix: a}],", "countBy: [org],", false),
        (&by_address(24), "countBy: [ip],", false),
        (&by_address(24), &by_address(32), false),
        (&by_address(24), &by_address(16), true),
        (ACME, &raised("{key: client_id, exact: globex}"), true),
        (ACME, &raised("{key: client_id, exact: acme}"), false),
        (ACME, &raised("{key: plan, exact: pro}"), false),
        (ACME, "overrides: [{match: [{key: plan, exact: pro}], exempt: true}],", false),
    ] {
        let found = found(&daily("own", own, 1000), &daily("general", general, 10));
        assert_eq!(found.len(), usize::from(is_reported), "{own} and {general}: {found:?}");
    }
}

#[test]
fn limit_is_reported_only_if_no_timing_reaches_it() {
    let window = |algorithm: &str, limit: u64, window: &str| format!("{algorithm}, limit: {limit}, window: {window}");
    let fixed = |limit, length| window("FixedWindow", limit, length);
    let sliding = |limit, length| window("SlidingWindow", limit, length);
    let bucket = |limit, burst: u64| window("TokenBucket", limit, &format!("1s, burst: {burst}"));
    let calendar = |limit: u64, period: &str| format!("CalendarWindow, limit: {limit}, period: {period}");
    let slots = |limit: u64| format!("Concurrency, limit: {limit}, holdTimeout: 1m");
    for (own, general, is_reported) in [
        (fixed(11, "1m"), fixed(10, "1m"), true),
        (fixed(10, "1m"), fixed(10, "1m"), false),
        (sliding(15, "1m"), fixed(10, "1m"), false),
        (sliding(21, "1m"), fixed(10, "1m"), true),
        (fixed(14_000, "24h"), sliding(10, "1m"), false),
        (fixed(15_000, "24h"), sliding(10, "1m"), true),
        (fixed(100, "1s"), sliding(99, "1h"), true),
        (fixed(620, "1m"), bucket(10, 20), false),
        (fixed(621, "1m"), bucket(10, 20), true),
        (bucket(100, 100), bucket(10, 20), true),
        (bucket(5, 100), bucket(10, 20), false),
        (bucket(100, 20), bucket(10, 20), false),
        (bucket(100, 15), fixed(10, "1s"), false),
        (calendar(11, "Month"), calendar(10, "Month"), true),
        (calendar(11, "Month, startsOn: 15"), calendar(10, "Month"), false),
        (calendar(310, "Month"), calendar(10, "Day"), false),
        (calendar(400, "Month"), calendar(10, "Day"), true),
        (slots(11), slots(10), true),
        (slots(11), fixed(1, "1h"), false),
        (fixed(100, "1s"), slots(1), false),
    ] {
        let found = found(&policy("own", ACME, &own), &policy("general", "", &general));
        assert_eq!(found.len(), usize::from(is_reported), "{own} and {general}: {found:?}");
    }
    // Other requests can start the general window earlier.
    let search = |limit| daily("own", "match: [{key: path, exact: /search}],", limit);
    assert_eq!([15, 21].map(|limit| found(&search(limit), &daily("general", "", 10)).len()), [0, 1]);
}

#[test]
fn limit_that_is_soft_adjustable_or_in_another_unit_hides_nothing() {
    let wide = "CalendarWindow, period: Month, limit: 1000";
    let tight = "CalendarWindow, period: Month, limit: 10";
    let own = policy("own", ACME, &format!("{wide}, unit: Tokens"));
    let softened = format!("overrides: [{{{ACME} limits: [{{name: l, soft: true}}]}}],");
    for (fields, limit) in [
        ("", tight.to_owned()),
        ("", format!("{tight}, unit: bytes")),
        ("", format!("{tight}, unit: Tokens, soft: true")),
        (&softened, format!("{tight}, unit: Tokens")),
        ("accounts: {},", format!("{tight}, unit: Tokens")),
        ("accounts: {},", "Balance, limit: 0, unit: Tokens".to_owned()),
    ] {
        assert_eq!(found(&own, &policy("general", fields, &limit)), [""; 0], "{fields} {limit}");
    }
    let general = policy("general", "", &format!("{tight}, unit: Tokens"));
    assert!(found(&own, &general)[0].starts_with("spec.limits[0]: the limit l (1000 Tokens per month) can never"));
    for limit in [&format!("{wide}, unit: Tokens, soft: true"), "Balance, limit: 1000, unit: Tokens"] {
        assert_eq!(found(&policy("own", "accounts: {},", limit), &general), [""; 0], "{limit}");
    }
}

#[test]
fn raised_limit_of_an_inline_override_is_reported() {
    let own = daily("own", &format!("overrides: [{{{ACME} limits: [{{name: l, limit: 500}}]}}],"), 5);
    let found = found(&own, &daily("general", "", 10));
    assert!(found.len() == 1 && found[0].starts_with("spec.overrides[0].limits: the limit l (500 per"), "{found:?}");
}

#[test]
fn policies_for_other_clients_are_not_candidates() {
    let template = daily("own", "match: [{key: path, exact: /}, {key: client_id, exact: acme}],", 100);
    let of_client = |i: usize| {
        let mut policy = template.clone();
        (policy.name.name, policy.matches[1].value) = (format!("p{i}"), ValueMatch::Exact(i.to_string()));
        policy
    };
    let all: Vec<_> = (0..16_000).map(of_client).chain([daily("general", "", 10)]).collect();
    let index = PolicyIndex::new(all.iter());
    assert!(all.iter().all(|policy| index.candidates(policy).count() <= 2));
    assert_eq!(unreachable_limits(&all[15_999], index.candidates(&all[15_999]), |_| false).len(), 1);
}

#[test]
fn shared_counters_and_templates_hide_only_what_they_count() {
    let template = "match: [{key: path, template: '/a/*'}],";
    for (own, general, is_reported) in [
        ("", "countBy: [],", true),
        ("countBy: [],", "countBy: [],", true),
        ("countBy: [],", "", false),
        (template, "", true),
        (template, template, true),
        ("", template, false),
        // The template also matches /A/b.
        (template, "match: [{key: path, prefix: /a/}],", false),
    ] {
        let found = found(&daily("own", own, 1000), &daily("general", general, 10));
        assert_eq!(found.len(), usize::from(is_reported), "{own} and {general}: {found:?}");
        assert!(found.iter().all(|text| text.ends_with("lower this limit, or raise that one")), "{found:?}");
    }
}

#[test]
fn lockout_hides_no_limit_because_logins_reset_it() {
    let lockout = policy("logins", "", "FixedWindow, limit: 5, window: 24h, blockFor: 24h");
    assert_eq!(found(&daily("own", "", 1000), &lockout), [""; 0]);
}
