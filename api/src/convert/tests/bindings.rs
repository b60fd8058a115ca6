//! The rules of a `QuotaBinding`.

use quorate_limits::binding::{Binding, CostSource, KeySource, Measure, ModelUsage, Weights};

use super::repeated;
use crate::{BindingDocument, parse_binding};

const KEYS: &str = "keys: [{key: path, from: Path}]";

fn parse(spec: &str) -> Result<Binding, Vec<String>> {
    let text = format!(
        "{{apiVersion: quorate.dev/v1alpha1, kind: QuotaBinding, metadata: {{name: api, namespace: shop}}, spec: {{{spec}}}}}"
    );
    parse_binding(text.as_bytes(), true)
        .map(|it| it.binding)
        .map_err(|errors| errors.iter().map(ToString::to_string).collect())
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
    let json = CostSource::ResponseJson;
    let header = CostSource::ResponseHeader;
    assert_eq!(costs, [("tokens", 4000, json("/Usage/a~1b".to_owned())), ("usd", 1, header("x-cost".to_owned()))]);
    let json = serde_json::to_vec(&BindingDocument::from(&binding)).unwrap();
    assert_eq!(parse_binding(&json, false).unwrap().binding, binding);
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
        ("{key: a, from: HeaderDigest, names: []}", "[0].names: has 0 entries; give 1 to 8"),
        ("{key: a, from: HeaderDigest, names: [a, 'b c']}", r#"[0].names[1]: "b c" is not a valid header name"#),
        ("{key: a, from: HeaderDigest, name: a, names: [b]}", "[0].names: is only valid for HeaderDigest, instead of"),
        ("{key: a, from: Path, names: [b]}", "[0].names: is only valid for HeaderDigest"),
        ("{key: a, from: Constant}", "[0].value: is missing"),
        ("{key: a, from: Constant, value: 5}", "[0].value: must be a string; put it in quotes"),
        ("{key: a, from: Method, value: GET}", "[0].value: is only valid for Constant"),
        ("{key: a, from: header, name: n}", "[0].from: must be one of Claim, Header, Address"),
    ] {
        assert_one_error(&format!("keys: [{keys}]"), &format!("spec.keys{expected}"));
    }
}

#[test]
fn several_headers_of_a_digest_reach_the_binding_and_come_back() {
    let binding = parse("keys: [{key: a, from: HeaderDigest, names: [Authorization, X-Api-Key]}]").unwrap();
    assert_eq!(binding.keys[0].source.digested_headers().unwrap(), ["authorization", "x-api-key"]);
    let json = serde_json::to_vec(&BindingDocument::from(&binding)).unwrap();
    assert_eq!(parse_binding(&json, false).unwrap().binding, binding);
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
        ("reserve: 1, ", "", ".reserve: is missing; give the amount"),
        ("unit: t", "unit: a b", r#".unit: "a b" is not a valid unit"#),
        ("/n", "usage.total", r#".name: "usage.total" is not a JSON pointer; put a slash"#),
        ("/n", "/a~", r#".name: "/a~" is not a JSON pointer; within"#),
        ("/n", "/a~~0", r#".name: "/a~~0" is not a JSON pointer; within"#),
        ("/n", "''", ".name: is empty"),
        (", name: /n", "", ".name: is missing"),
        ("/n", "/n, value: 5", ".value: is only valid for Constant"),
        ("/n", "/n, atLeast: 5", ".atLeast: is only valid for ModelUsage"),
        ("/n", "/n, weights: [{input: 1, output: 1}]", ".weights: is only valid for ModelUsage"),
        ("ResponseJson", "ModelUsage", r#".name: "/n" is not a kind of tokens; write total, input"#),
        ("ResponseJson, name: /n", "ModelUsage, atLeast: -1", ".atLeast: -1 is out of bounds; give 0 to"),
        ("ResponseJson, name: /n", "Constant, value: 5", ".reserve: is not valid for Constant"),
        ("reserve: 1, from: ResponseJson", "from: Constant, value: 5", ".name: is not valid for Constant"),
        ("reserve: 1, from: ResponseJson, name: /n", "from: Constant", ".value: is missing"),
        ("reserve: 1, from: ResponseJson, name: /n", "from: Constant, value: 0", ".value: 0 is out of bounds"),
        ("ResponseJson", "ResponseHeader", r#".name: "/n" is not a valid header name"#),
    ] {
        assert_one_error(&with_cost(&valid.replace(old, new)), &format!("spec.costs[0]{expected}"));
    }
    assert_one_error(&with_cost(&format!("{valid}}}, {{{valid}")), r#"spec.costs[1].unit: "t" is a duplicate"#);
}

#[test]
fn sources_for_models_reach_the_binding_and_come_back() {
    let binding = parse(
        "keys: [{key: a, from: HeaderDigest, name: Authorization}], askForUsage: no, allowUnmetered: true,
         costs: [{unit: a, reserve: 4000, from: ModelUsage}, {unit: b, reserve: 1, from: ModelUsage, name: input, atLeast: 0},
           {unit: c, reserve: 1, from: ModelUsage, name: output}, {unit: d, reserve: 1, from: ModelUsage, name: cached},
           {unit: e, from: Constant, value: 5}, {unit: f, reserve: 9, from: ModelUsage, weights: [
             {model: small-, input: 0.07, cached: 0.000001, output: 2}, {input: 0.0416666, output: 999999999.999999, cacheWrite: 0}]}]",
    )
    .unwrap();
    assert_eq!(binding.keys[0].source, KeySource::HeaderDigest("authorization".to_owned()));
    let usage = |measure, at_least| {
        CostSource::ModelUsage(ModelUsage { measure, at_least, asks_for_usage: false, allows_unmetered: true })
    };
    let rows = vec![
        Weights { model: "small-".to_owned(), input: 70_000, output: 2_000_000, cached: 1, cache_write: 70_000 },
        Weights { model: String::new(), input: 41_667, output: 999_999_999_999_999, cached: 41_667, cache_write: 0 },
    ];
    let expected = [
        (4000, usage(Measure::Total, 4000)),
        (1, usage(Measure::Input, 0)),
        (1, usage(Measure::Output, 1)),
        (1, usage(Measure::Cached, 1)),
        (5, CostSource::Constant),
        (9, usage(Measure::Weights(rows), 9)),
    ];
    assert_eq!(binding.costs.iter().map(|it| (it.reserve, it.source.clone())).collect::<Vec<_>>(), expected);
    let json = serde_json::to_vec(&BindingDocument::from(&binding)).unwrap();
    assert_eq!(parse_binding(&json, false).unwrap().binding, binding);
}

#[test]
fn invalid_weights_are_refused_with_their_path_and_the_remedy() {
    let rows = |count| repeated(count, |i| format!("{{model: m{i}, input: 1, output: 1}}"));
    let with = |rows: &str| with_cost(&format!("unit: t, reserve: 1, from: ModelUsage, weights: [{rows}]"));
    let default = "{input: 1, output: 1}";
    parse(&with(&format!("{}, {default}", rows(63)))).unwrap();
    for (rows, expected) in [
        (format!("{}, {default}", rows(64)), ": has 65 entries; give at most 64"),
        (rows(1), ": needs exactly one row without model"),
        (String::new(), ": needs exactly one row without model"),
        (format!("{default}, {default}"), ": needs exactly one row without model"),
        (format!("{0}, {0}, {default}", rows(1)), r#"[1].model: "m0" is a duplicate"#),
        (format!("{{model: '', input: 1, output: 1}}, {default}"), "[0].model: is empty"),
        ("{input: -0.5, output: 1}".to_owned(), "[0].input: -0.5 is out of bounds; give 0 to"),
        ("{input: 1, output: 1000000001}".to_owned(), "[0].output: 1000000001 is out of bounds"),
        ("{input: 1, output: 1, cached: 0.0000009}".to_owned(), "[0].cached: 9e-7 is less than a millionth"),
        ("{input: 1}".to_owned(), "[0]: missing field `output`"),
    ] {
        assert_one_error(&with(&rows), &format!("spec.costs[0].weights{expected}"));
    }
    let with_name = with(default).replace("weights", "name: input, weights");
    assert_one_error(&with_name, "spec.costs[0].name: is not valid next to weights");
}

#[test]
fn options_for_models_need_a_cost_that_they_affect() {
    for (field, value) in [("askForUsage", false), ("allowUnmetered", true)] {
        assert_one_error(
            &format!("{KEYS}, {field}: {value}"),
            &format!("spec.{field}: is only valid with a cost from"),
        );
        assert_eq!(parse(&format!("{KEYS}, {field}: {}", !value)), parse(KEYS));
    }
}
