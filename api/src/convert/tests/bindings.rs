//! The rules of a `QuotaBinding`.

use quorate_limits::binding::{Binding, CostSource, KeySource};

use super::repeated;
use crate::{BindingDocument, parse_binding};

const KEYS: &str = "keys: [{key: path, from: Path}]";

fn parse(spec: &str) -> Result<Binding, Vec<String>> {
    let text = format!(
        "{{apiVersion: quorate.dev/v1alpha1, kind: QuotaBinding, metadata: {{name: api, namespace: shop}}, spec: {{{spec}}}}}"
    );
    parse_binding(text.as_bytes(), true).map_err(|errors| errors.iter().map(ToString::to_string).collect())
}

fn assert_one_error(spec: &str, expected: &str) {
    let errors = parse(spec).unwrap_err();
    assert!(errors.len() == 1 && errors[0].starts_with(expected), "{spec}: {errors:?}");
}

fn with_cost(fields: &str) -> String {
    format!("{KEYS}, costs: [{{{fields}}}]")
}

#[test]
fn all_fields_reach_the_binding_and_come_back() {
    let binding = parse(
        "clusterRef: {name: edge}, domain: api, failOpen: yes, timeout: 1500ms,
         targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: api}, {name: web.v2}],
         keys: [{key: a, from: Claim, name: 'https://example.com/Org'}, {key: b, from: Header, name: X-Client-Id},
           {key: c, from: Address}, {key: d, from: Path}, {key: e, from: Method}, {key: f, from: Host},
           {key: g, from: Route}, {key: h, from: Constant, value: Web}],
         costs: [{unit: tokens, reserve: 4_000, from: ResponseJson, name: /Usage/a~1b},
           {unit: usd, reserve: 1, from: ResponseHeader, name: X-Cost}]",
    )
    .unwrap();
    assert_eq!((&*binding.domain, binding.timeout.as_millis()), ("api", 1500));
    assert_eq!(binding.routes, ["api", "web.v2"]);
    let sources = [
        KeySource::Claim("https://example.com/Org".to_owned()),
        KeySource::Header("x-client-id".to_owned()),
        KeySource::Address,
        KeySource::Path,
        KeySource::Method,
        KeySource::Host,
        KeySource::Route,
        KeySource::Constant("Web".to_owned()),
    ];
    assert_eq!(binding.keys.iter().map(|it| it.source.clone()).collect::<Vec<_>>(), sources);
    assert_eq!(binding.keys.iter().map(|it| &*it.key).collect::<String>(), "abcdefgh");
    let costs: Vec<_> = binding.costs.iter().map(|it| (&*it.unit, it.reserve, it.source.clone())).collect();
    let (json, header) = (CostSource::ResponseJson, CostSource::ResponseHeader);
    assert_eq!(costs, [("tokens", 4000, json("/Usage/a~1b".to_owned())), ("usd", 1, header("x-cost".to_owned()))]);
    let json = serde_json::to_vec(&BindingDocument::from(&binding)).unwrap();
    assert_eq!(parse_binding(&json, false), Ok(binding));
}

#[test]
fn absent_and_empty_fields_get_the_defaults() {
    let binding = parse(KEYS).unwrap();
    assert_eq!((&*binding.domain, binding.timeout.as_millis()), ("default", 3000));
    assert!(binding.routes.is_empty() && binding.costs.is_empty());
    assert_eq!(parse(&format!("{KEYS}, targetRefs: ~, domain: ~, failOpen: ~, timeout: ~, costs: ~")), Ok(binding));
}

#[test]
fn lists_and_timeouts_are_accepted_up_to_their_bounds() {
    let keys = |count| format!("keys: [{}]", repeated(count, |i| format!("{{key: k{i}, from: Path}}")));
    let routes = |count| format!("{KEYS}, targetRefs: [{}]", repeated(count, |i| format!("{{name: r{i}}}")));
    let cost = |i| format!("{{unit: u{i}, reserve: 1000000000000000, from: ResponseHeader, name: n}}");
    let costs = |count| format!("{KEYS}, costs: [{}]", repeated(count, cost));
    let timeout = |millis: u32| format!("{KEYS}, timeout: {millis}ms");
    for spec in [keys(16), routes(16), costs(8), timeout(10), timeout(10_000)] {
        parse(&spec).unwrap();
    }
    assert_one_error(&keys(0), "spec.keys: has 0 entries; give 1 to 16");
    assert_one_error(&keys(17), "spec.keys: has 17 entries; give 1 to 16");
    assert_one_error(&routes(17), "spec.targetRefs: has 17 entries; give at most 16");
    assert_one_error(&costs(9), "spec.costs: has 9 entries; give at most 8");
    assert_one_error(&timeout(9), "spec.timeout: 9ms is out of bounds; give 10ms to 10s");
    assert_one_error(&timeout(10_001), "spec.timeout: 10s1ms is out of bounds");
}

#[test]
fn invalid_key_is_refused_with_its_path_and_the_remedy() {
    let long = format!("{{key: a, from: Claim, name: {}}}", "é".repeat(129));
    for (keys, expected) in [
        ("{key: a, from: Path}, {key: a, from: Host}", r#"[1].key: "a" is a duplicate"#),
        ("{key: '', from: Path}", "[0].key: is empty"),
        ("{key: a, from: Claim}", "[0].name: is missing; name the claim"),
        ("{key: a, from: Header}", "[0].name: is missing; name the header"),
        ("{key: a, from: Header, name: ''}", "[0].name: is empty"),
        (&long, r#"[0].name: "éé"#),
        ("{key: a, from: Header, name: 'X-Id:'}", r#"[0].name: "X-Id:" is not a valid header name; write it like"#),
        ("{key: a, from: Header, name: ':path'}", r#"[0].name: ":path" is not a valid header name; write from: Path"#),
        ("{key: a, from: Path, name: p}", "[0].name: is only valid for Claim and Header"),
        ("{key: a, from: Constant}", "[0].value: is missing"),
        ("{key: a, from: Constant, value: 5}", "[0].value: must be a string; put it in quotes"),
        ("{key: a, from: Method, value: GET}", "[0].value: is only valid for Constant"),
        ("{key: a, from: header, name: n}", "[0].from: must be one of Claim, Header, Address"),
    ] {
        assert_one_error(&format!("keys: [{keys}]"), &format!("spec.keys{expected}"));
    }
}

#[test]
fn only_whole_routes_of_the_same_namespace_are_targets() {
    for (targets, expected) in [
        ("{kind: Gateway, name: a}", r#"[0].kind: "Gateway" is not supported"#),
        ("{group: '', name: a}", r#"[0].group: "" is not supported"#),
        ("{name: a, namespace: shop}", "[0].namespace: is not supported"),
        ("{name: a, sectionName: rule}", "[0].sectionName: is not supported"),
        ("{name: shop/a}", r#"[0].name: "shop/a" has a namespace"#),
        ("{name: A}", r#"[0].name: "A" is not a DNS name"#),
        ("{name: a}, {name: a}", r#"[1].name: "a" is a duplicate"#),
    ] {
        assert_one_error(&format!("{KEYS}, targetRefs: [{targets}]"), &format!("spec.targetRefs{expected}"));
    }
}

#[test]
fn invalid_cost_is_refused_with_its_path_and_the_remedy() {
    let valid = "unit: t, reserve: 1, from: ResponseJson, name: /n";
    for (old, new, expected) in [
        ("reserve: 1", "reserve: 0", ".reserve: 0 is out of bounds; give 1 to"),
        ("reserve: 1", "reserve: -1", ".reserve: -1 is out of bounds"),
        ("reserve: 1", "reserve: 1000000000000001", ".reserve: 1000000000000001 is out of bounds"),
        ("reserve: 1, ", "", ": missing field `reserve`"),
        ("unit: t", "unit: a b", r#".unit: "a b" is not a valid unit"#),
        ("/n", "usage.total", r#".name: "usage.total" is not a JSON pointer; put a slash"#),
        ("/n", "/a~", r#".name: "/a~" is not a JSON pointer; within"#),
        ("/n", "/a~~0", r#".name: "/a~~0" is not a JSON pointer; within"#),
        ("/n", "''", ".name: is empty"),
        ("ResponseJson", "ResponseHeader", r#".name: "/n" is not a valid header name"#),
    ] {
        assert_one_error(&with_cost(&valid.replace(old, new)), &format!("spec.costs[0]{expected}"));
    }
    assert_one_error(&with_cost(&format!("{valid}}}, {{{valid}")), r#"spec.costs[1].unit: "t" is a duplicate"#);
}
