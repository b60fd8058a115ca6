use super::*;

fn found(fields: &str) -> Vec<String> {
    let spec = format!("{{limits: [{{name: a, algorithm: FixedWindow, limit: 1, window: 1s}}], {fields}}}");
    warnings(&serde_yaml::from_str(&spec).unwrap()).iter().map(ToString::to_string).collect()
}

#[test]
fn what_never_matches_is_named_with_the_cause() {
    for (fields, expected) in [
        (
            "match: [{key: k, exact: a}, {key: k, exact: b}]",
            "spec.match[1]: the policy never applies: all conditions must hold, and \"k\" cannot have both the value \
             \"a\" and the value \"b\"; list the values with in, or write one policy or override for each value",
        ),
        ("match: [{key: k, prefix: b}, {key: k, exact: ab}]", "spec.match[1]: the policy never applies"),
        ("match: [{key: k, prefix: ab}, {key: k, prefix: ac}]", "spec.match[1]: the policy never applies"),
        (
            "overrides: [{match: [{key: k, exact: a}, {key: k, exact: b}], limits: []}]",
            "spec.overrides[0].match[1]: the override never applies",
        ),
        (
            "match: [{key: k, prefix: pro-}], overrides: [{match: [{key: k, exact: acme}], limits: []}]",
            "spec.overrides[0].match[0]: the override never applies",
        ),
        (
            "overrides: [{match: [{key: k, exact: a}, {key: l, any: true}], exempt: true}, \
             {match: [{key: l, any: true}, {key: k, exact: a}], exempt: true, priority: 1}]",
            "spec.overrides[0].match: the override never applies: spec.overrides[1] has the same conditions, and a higher",
        ),
        ("match: [{key: k, in: [a, b]}, {key: k, in: [c, d]}]", "spec.match[1]: the policy never applies"),
        ("match: [{key: k, suffix: .com}, {key: k, suffix: .org}]", "spec.match[1]: the policy never applies"),
        (
            "match: [{key: k, cidr: [10.0.0.0/8], not: true}, {key: k, cidr: [10.1.0.0/16, 10.2.0.0/16]}]",
            "spec.match[1]: the policy never applies: all conditions must hold, and \"k\" cannot have both not an \
             address in [\"10.0.0.0/8\"] and an address in [\"10.1.0.0/16\", …]; remove one of them",
        ),
        ("match: [{key: k, suffix: '*.example.com'}]", "spec.match[0].suffix: \"*.example.com\" is not a pattern"),
        ("match: [{key: k, in: [a, ' b']}]", "spec.match[0].in: \" b\" begins or ends with a space"),
        ("match: [{key: k, exact: “acme”}]", "spec.match[0].exact: \"“acme”\" has typographic quotes"),
        ("match: [{key: k, exact: \"'acme'\"}]", "spec.match[0].exact: \"'acme'\" has quotes"),
        ("match: [{key: k, prefix: /api/*}]", "spec.match[0].prefix: \"/api/*\" is not a pattern"),
        ("match: [{key: k, exact: \"acme\\n\"}]", "spec.match[0].exact: \"acme\\n\" has an invisible character"),
        ("match: [{key: k, exact: 'eu-*-prod'}]", "spec.match[0].exact: \"eu-*-prod\" is not a pattern"),
        ("match: [{key: k, template: '/a '}]", "spec.match[0].template: \"/a \" begins or ends with a space"),
        ("match: [{key: k, template: '/a/<id>'}]", "spec.match[0].template: \"/a/<id>\" has a segment that looks"),
        ("match: [{key: k, template: /a}, {key: k, exact: /b}]", "spec.match[1]: all conditions must hold"),
        ("match: [{key: k, template: /a}, {key: k, template: /b}]", "spec.match[1]: all conditions must hold"),
        (
            "match: [{key: k, template: '/a/{id}'}], countBy: [id]",
            "spec.countBy[0]: \"id\" is not taken from the template",
        ),
        ("domain: 'shop '", "spec.domain: \"shop \" begins or ends with a space"),
        ("countBy: ['tenant, user']", "spec.countBy[0]: \"tenant, user\" is one key"),
    ] {
        let found = found(fields);
        assert!(found.len() == 1 && found[0].starts_with(expected), "{fields}: {found:?}");
    }
}

#[test]
fn pattern_for_paths_in_a_plain_condition_is_pointed_to_template() {
    for text in ["/u/*/orders", "/u/*", "/u/{id}", "/u/:id/a", "/u/<int:id>", "/u/[0-9]+", r"/u/\d+", "^/u", "**/a"] {
        for field in ["exact: '@'", "prefix: '@'", "suffix: '@'", "in: [/a, '@']"] {
            let found = found(&format!("match: [{{key: path, {}}}]", field.replace('@', text)));
            assert!(found.len() == 1 && found[0].contains("template: "), "{field} {text}: {found:?}");
        }
    }
}

#[test]
fn longer_quota_next_to_a_lockout_causes_a_warning() {
    for (other, is_warned) in [
        ("window: 11m", true),
        ("algorithm: CalendarWindow, period: Day", true),
        ("window: 10m", false),
        ("window: 1h, blockFor: 1h", false),
        ("algorithm: Concurrency, holdTimeout: 1h", false),
    ] {
        let spec = format!("{{limits: [{{limit: 5, window: 10m, blockFor: 15m}}, {{name: b, limit: 9, {other}}}]}}");
        let paths: Vec<_> = warnings(&serde_yaml::from_str(&spec).unwrap()).into_iter().map(|it| it.path).collect();
        assert_eq!(paths, Vec::from_iter(is_warned.then_some("spec.limits[1]")), "{other}");
    }
}

#[test]
fn limit_longer_than_a_day_asks_for_keep_use_for() {
    let inline = "overrides: [{match: [{key: k, exact: a}], limits: [{name: a, window: 2d}]}]";
    for (limit, more, advice) in [
        ("algorithm: CalendarWindow, period: Month", "", Some("31d")),
        ("algorithm: CalendarWindow, period: Week", "", Some("7d")),
        ("algorithm: CalendarWindow, period: Year", "", Some("366d")),
        ("algorithm: SlidingWindow, window: 24h1ms", "", Some("2d")),
        ("algorithm: FixedWindow, window: 1h", inline, Some("2d")),
        ("algorithm: CalendarWindow, period: Day", "", None),
        ("algorithm: TokenBucket, window: 24h", "", None),
        ("algorithm: Concurrency, holdTimeout: 24h", "", None),
        ("algorithm: CalendarWindow, period: Month", "keepUseFor: 1h", None),
        ("algorithm: CalendarWindow, period: Month", "keepUseFor: 0s", None),
        ("algorithm: CalendarWindow, period: Month", "accounts: {}", None),
    ] {
        let spec = serde_yaml::from_str(&format!("{{limits: [{{name: a, limit: 1, {limit}}}], {more}}}")).unwrap();
        let found: Vec<_> = warnings(&spec).iter().map(ToString::to_string).collect();
        let expected = advice.map(|days| {
            format!(
                "spec.keepUseFor: is not set, so deleting the policy even for a moment resets the limit a for all \
                 clients; set it to {days}, or to 0s if that is intended (needs version 0.4 on all members)"
            )
        });
        assert_eq!(found, Vec::from_iter(expected), "{limit} {more}");
    }
}

#[test]
fn accounts_that_a_slip_would_delete_cause_a_warning() {
    let spec = "{limits: [{name: a, limit: 1, algorithm: Balance}], accounts: {}, keepUseFor: 0s}";
    let found = warnings(&serde_yaml::from_str(spec).unwrap());
    assert!(found[0].to_string().starts_with("spec.keepUseFor: is less than a day"), "{found:?}");
}

#[test]
fn conditions_that_can_hold_together_cause_no_warning() {
    for fields in [
        "match: [{key: k, template: '/a/{id}/*/**'}, {key: k, exact: /A/1/b}], countBy: []",
        "match: [{key: http.route, exact: '/users/{id}'}, {key: path, exact: '/v1/policies:apply'}]",
        "match: [{key: k, exact: a}, {key: l, exact: b}, {key: k, any: true}]",
        "match: [{key: k, cidr: [10.0.0.0/8]}, {key: k, cidr: [10.1.0.0/16], not: true}]",
        "match: [{key: k, in: [a, b]}, {key: k, exact: a, not: true}, {key: k, exact: c, not: true}]",
        "match: [{key: k, prefix: a}, {key: k, prefix: ab}], overrides: [{match: [{key: k, exact: abc}], limits: []}]",
        "match: [{key: k, exact: 'Acme, Inc.'}, {key: l, prefix: 'Bearer '}, {key: m, exact: ''}, {key: n, exact: O’Neil}]",
    ] {
        assert_eq!(found(fields), [""; 0], "{fields}");
    }
}
