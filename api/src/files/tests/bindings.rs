//! Bindings in files and sets, and their warnings.

use super::*;
use crate::{binding_warnings, parse_binding, parse_policy, parse_policy_set};

const CLIENT: &str = "{key: client_id, from: Header, name: X-Client-Id}";
const DAILY: &str = "name: daily, algorithm: FixedWindow, limit: 10, window: 24h";

fn document(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "apiVersion: quorate.dev/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}, namespace: shop}}\nspec: {{{spec}}}\n"
    )
}

fn binding(name: &str, more: &str) -> String {
    document("QuotaBinding", name, &format!("keys: [{CLIENT}], {more}"))
}

fn files(documents: &[&str]) -> Result<PolicyFiles, Vec<String>> {
    parse_files([("a.yaml", documents.join("---\n").as_bytes())]).map_err(|errors| words(&errors))
}

/// The warnings of a binding with this spec, next to a policy with that one.
fn warned(binding: &str, policy: &str) -> Vec<String> {
    let binding = parse_binding(document("QuotaBinding", "api", binding).as_bytes(), true).unwrap().binding;
    let policy = parse_policy(document("QuotaPolicy", "p", policy).as_bytes(), true).unwrap();
    binding_warnings(&binding, [&policy]).iter().map(ToString::to_string).collect()
}

fn assert_one(found: &[String], expected: &str) {
    assert!(found.len() == 1 && found[0].contains(expected), "{expected}: {found:?}");
}

#[test]
fn binding_may_have_the_name_of_a_policy_but_not_of_another_binding() {
    let read = files(&[POLICY, &binding("search", "")]).unwrap();
    assert_eq!((read.policies.len(), read.bindings.len()), (1, 1));
    assert!(read.warnings.is_empty() && read.binding_misfits.is_empty(), "{read:?}");
    let errors = files(&[&binding("a", ""), &binding("a", "")]).unwrap_err();
    assert_one(&errors, "document 2: metadata.name: shop/a is already in a.yaml, document 1");
}

#[test]
fn second_binding_for_a_route_is_an_error_that_names_both_places() {
    let first = binding("a", "targetRefs: [{name: r}]");
    let second = binding("b", "targetRefs: [{name: q}, {name: r}]");
    assert_one(
        &files(&[&first, &second]).unwrap_err(),
        "document 2: spec.targetRefs[1].name: the route shop/r already has the binding shop/a in a.yaml, document 1",
    );
    assert_eq!(files(&[&first, &second.replace("shop", "blog")]).unwrap().bindings.len(), 2);
}

#[test]
fn typo_in_the_kind_or_group_of_a_binding_is_an_error() {
    let valid = binding("a", "");
    assert_one(&files(&[POLICY, &valid.replace("Binding", "Bindng")]).unwrap_err(), "write QuotaBinding");
    assert_one(&files(&[POLICY, &valid.replace("quorate.dev", "qorate.dev")]).unwrap_err(), "apiVersion: ");
}

#[test]
fn empty_export_means_no_bindings() {
    let read = files(&[r#"{"revision": 3, "bindings": []}"#]).unwrap();
    assert_eq!(read, PolicyFiles { has_binding_export: true, ..PolicyFiles::default() });
}

#[test]
fn skipped_file_names_its_bindings() {
    let folder = folder_with(&[("a.yaml", POLICY), ("b.yaml.off", &binding("api", ""))]);
    let skipped = read_policies(&[folder.path()], false).unwrap().skipped;
    assert!(skipped[0].may_contain_binding("shop/api") && !skipped[0].may_contain("shop/api"), "{skipped:?}");
}

#[test]
fn fail_open_without_a_cluster_is_reported_as_idle() {
    assert_one(&words(&files(&[&binding("a", "failOpen: true")]).unwrap().warnings), "spec.failOpen: has no effect");
    assert_eq!(files(&[&binding("a", "failOpen: true, clusterRef: {name: edge}")]).unwrap().warnings, []);
}

#[test]
fn set_changes_bindings_only_if_it_names_them() {
    let object = r#"{"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding", "metadata": {"name": "a"},
        "spec": {"keys": [{"key": "p", "from": "Path"}]}}"#;
    let read = |body: &str| {
        let set = parse_policy_set(body.replace('@', object).as_bytes())?;
        Ok::<_, crate::SetError>((set.bindings.map(|all| all.len()), set.has_only_overrides))
    };
    assert_eq!(read(r#"{"policies": []}"#), Ok((None, false)));
    assert_eq!(read(r#"{"bindings": []}"#), Ok((Some(0), true)));
    assert_eq!(read(r#"{"policies": [@]}"#), Ok((Some(1), true)));
    assert_eq!(read(r#"{"policies": [], "bindings": [@]}"#), Ok((Some(1), false)));
    let twice = FieldError::new("bindings[0].metadata.name", "default/a is a duplicate; keep one of them");
    assert_eq!(read(r#"{"policies": [@], "bindings": [@]}"#), Err(crate::SetError::Invalid(vec![twice])));
}

#[test]
fn binding_that_no_policy_can_match_is_reported_with_the_cause() {
    let keys = format!(
        "keys: [{CLIENT}, {{key: tier, from: Constant, value: web}}, {{key: path, from: Path}}, {{key: host, from: Host}},
         {{key: route, from: Route}}, {{key: method, from: Method}}]"
    );
    let with = |more: &str| warned(&keys, &format!("limits: [{{{DAILY}}}], {more}"));
    for (policy, expected) in [
        ("domain: other", r#"spec.domain: no policy has the domain "default""#),
        (
            "countBy: [org]",
            r#"spec.keys: no policy of the domain "default" can match, so nothing is counted: shop/p needs"#,
        ),
        ("match: [{key: plan, any: true}]", r#"needs the key "plan"; add it to keys"#),
        ("enforcement: Disabled", "shop/p is disabled"),
        ("match: [{key: tier, exact: app}]", r#"is always "web""#),
        ("match: [{key: path, prefix: v1/}]", "is a path such as /search"),
        ("match: [{key: host, in: [Shop.example, 'shop.example:80']}]", "in lower case, without the port"),
        ("match: [{key: route, exact: api}]", "is a route as namespace/name"),
        ("match: [{key: method, exact: get}]", "is a method such as GET"),
    ] {
        assert_one(&with(policy), expected);
    }
    let fitting = "match: [{key: plan, exact: free, not: true}, {key: tier, prefix: w}, {key: path, prefix: /v1},
        {key: host, in: [A, a]}, {key: route, exact: shop/api}, {key: method, exact: GET}]";
    assert_eq!(with(fitting), [""; 0]);
}

#[test]
fn costs_are_compared_with_the_limits_that_can_match() {
    let costs =
        |reserve| format!("keys: [{CLIENT}], costs: [{{unit: t, reserve: {reserve}, from: ResponseJson, name: /n}}]");
    let hits = format!("limits: [{{{DAILY}}}]");
    let tokens = format!("limits: [{{{DAILY}, unit: t}}]");
    assert_one(&warned(&costs(1), &hits), r#"spec.costs[0].unit: no matching limit has the unit "t""#);
    assert_one(&warned(&costs(11), &tokens), "spec.costs[0].reserve: 11 is more than the limit daily of shop/p");
    assert_one(&warned(&format!("keys: [{CLIENT}]"), &tokens), r#"spec.costs: has no cost in "t""#);
    assert_eq!(warned(&costs(10), &tokens), [""; 0]);
    assert_eq!(warned(&costs(11), &format!("{tokens}, overdraft: Allow")), [""; 0]);
}

#[test]
fn policy_or_override_that_a_binding_cannot_serve_is_reported_next_to_one_that_it_can() {
    let costs = format!("keys: [{CLIENT}], costs: [{{unit: t, reserve: 10, from: ResponseJson, name: /n}}]");
    let with_override = |key: &str, limit: u64| {
        let own = format!("{{match: [{{key: {key}, exact: a}}], limits: [{{name: daily, limit: {limit}}}]}}");
        warned(&costs, &format!("limits: [{{{DAILY}, unit: t}}], overrides: [{own}]"))
    };
    assert_one(&with_override("plan", 20), r#"an override of shop/p never applies: it needs the key "plan""#);
    assert_one(
        &with_override("client_id", 9),
        "10 is more than an override of the limit daily of shop/p ever admits (9)",
    );
    assert_eq!(with_override("client_id", 10), [""; 0]);

    let by_org = document("QuotaPolicy", "orgs", &format!("countBy: [org], limits: [{{{DAILY}}}]"));
    let read = files(&[POLICY, &by_org, &binding("a", "")]).unwrap();
    assert_one(&words(&read.binding_misfits), r#"shop/orgs counts none of its requests: it needs the key "org""#);
}

#[test]
fn policy_that_never_applies_is_reported_next_to_a_general_one_unless_it_is_meant_for_others() {
    let keys = format!(
        "targetRefs: [{{name: r}}], keys: [{CLIENT}, {{key: host, from: Host}}, {{key: tier, from: Constant, value: web}},
         {{key: route, from: Route}}]"
    );
    let misfits = |fields: &str| {
        let special = document("QuotaPolicy", "special", &format!("limits: [{{{DAILY}}}], {fields}"));
        words(&files(&[POLICY, &special, &document("QuotaBinding", "a", &keys)]).unwrap().binding_misfits)
    };
    for (fields, expected) in [
        ("match: [{key: host, exact: 'shop.example:8443'}]", "without the port"),
        ("match: [{key: host, suffix: ':8443'}]", "without the port"),
        ("match: [{key: host, exact: '[::1]:8443'}]", "without the port"),
        ("match: [{key: host, exact: shop.example}], countBy: [org]", r#"needs the key "org""#),
        ("match: [{key: org, prefix: a}], countBy: [org]", r#"needs the key "org""#),
        ("match: [{key: uri, template: '/a/*'}], countBy: []", r#"needs the key "uri""#),
        ("match: [{key: route, exact: shop/r}], countBy: [org]", r#"needs the key "org""#),
    ] {
        assert_one(&misfits(fields), "shop/special counts none of its requests: it ");
        assert_one(&misfits(fields), expected);
    }
    for fields in [
        "match: [{key: host, exact: '[::1]'}]",
        "match: [{key: job, exact: export}]",
        "match: [{key: tier, exact: app}], countBy: [org]",
        "match: [{key: route, exact: shop/other}], countBy: [org]",
    ] {
        assert_eq!(misfits(fields), [""; 0], "{fields}");
    }
}

#[test]
fn secret_in_a_plain_header_and_wildcards_are_reported() {
    let hits = format!("limits: [{{{DAILY}}}]");
    let tokens = format!("onExpiry: Refund, limits: [{{{DAILY}, unit: t}}]");
    for name in ["Authorization", "X-Api-Key"] {
        let keys = |from| format!("keys: [{{key: client_id, from: {from}, name: {name}}}]");
        assert_one(&warned(&keys("Header"), &hits), "use from: HeaderDigest");
        assert_eq!(warned(&keys("HeaderDigest"), &hits), [""; 0]);
    }
    let by_digest = "keys: [{key: client_id, from: HeaderDigest, name: Authorization}]";
    let with_override = |value: &str| {
        let own = format!("{{match: [{{key: client_id, in: [{value}]}}], limits: [{{name: daily, limit: 20}}]}}");
        warned(by_digest, &format!("{hits}, overrides: [{own}]"))
    };
    for found in
        [with_override("sk-alice"), warned(by_digest, &format!("{hits}, match: [{{key: client_id, exact: sk-alice}}]"))]
    {
        assert_one(&found, "because that key is a digest");
        assert!(!found[0].contains("sk-alice"));
    }
    assert_eq!(with_override(&"a".repeat(32)), [""; 0]);
    for (source, expected) in [
        ("ResponseJson, name: '/*/n'", "spec.costs[0].name: * and - match no element"),
        ("ResponseJson, name: /-/n", "spec.costs[0].name: * and - match no element"),
        (
            "ModelUsage, weights: [{input: 1, output: 1}, {model: 'a-*', input: 1, output: 1}]",
            "weights[1].model: * is no",
        ),
    ] {
        assert_one(
            &warned(&format!("keys: [{CLIENT}], costs: [{{unit: t, reserve: 1, from: {source}}}]"), &tokens),
            expected,
        );
    }
}

#[test]
fn host_header_and_dotted_pointer_are_reported() {
    let hits = format!("limits: [{{{DAILY}}}]");
    assert_one(&warned("keys: [{key: client_id, from: Header, name: Host}]", &hits), "X-Forwarded-Host");
    let dotted = format!("keys: [{CLIENT}], costs: [{{unit: t, reserve: 1, from: ResponseJson, name: /usage.total}}]");
    assert_one(&warned(&dotted, &format!("limits: [{{{DAILY}, unit: t}}]")), "spec.costs[0].name: a dot is part");
}

#[test]
fn key_from_a_header_that_clients_extend_is_reported() {
    let keys = "keys: [{key: client_id, from: Header, name: X-Forwarded-For}]";
    assert_one(&warned(keys, &format!("limits: [{{{DAILY}}}]")), "spec.keys[0].name: X-Forwarded-For is a list");
}

#[test]
fn warning_of_a_binding_has_its_effect() {
    use crate::MistakeEffect::{CountsNothing, DeniesEverything, Other};
    let policy = document("QuotaPolicy", "p", &format!("countBy: [client_id], limits: [{{{DAILY}, unit: tokens}}]"));
    let policy = parse_policy(policy.as_bytes(), true).unwrap();
    for (text, effect) in [
        (binding("a", "domain: other"), CountsNothing),
        (document("QuotaBinding", "a", "keys: [{key: path, from: Path}]"), CountsNothing),
        (binding("a", "costs: [{unit: tokens, reserve: 11, from: ResponseJson, name: /total}]"), DeniesEverything),
        (binding("a", ""), Other),
    ] {
        let found = binding_warnings(&parse_binding(text.as_bytes(), true).unwrap().binding, [&policy]);
        assert_eq!(found.iter().map(|it| it.effect).collect::<Vec<_>>(), [effect], "{text}");
    }
}

#[test]
fn reserve_that_a_failed_node_would_charge_is_reported() {
    let limits = "limits: [{name: daily, algorithm: CalendarWindow, period: Day, limit: 10, unit: t}]";
    for (source, fields, expected) in [
        ("ModelUsage, reserve: 5", "", 1),
        ("ModelUsage, reserve: 5", "onExpiry: Refund", 0),
        ("ResponseJson, name: /n, reserve: 5", "accounts: {}", 1),
        ("ResponseJson, name: /n, reserve: 5", "", 0),
        ("Constant, value: 5", "accounts: {}", 0),
    ] {
        let spec = format!("keys: [{CLIENT}], costs: [{{unit: t, from: {source}}}]");
        let found = warned(&spec, &format!("{limits}, {fields}"));
        assert_eq!(found.len(), expected, "{source}, {fields}: {found:?}");
        assert!(found.iter().all(|it| it.contains("shop/p") && it.contains("onExpiry: Refund")), "{found:?}");
    }
}

#[test]
fn weights_whose_unit_is_too_large_are_reported() {
    let of_row = |row: &str| {
        let costs = format!("costs: [{{unit: t, reserve: 1, from: ModelUsage, weights: [{{{row}}}]}}]");
        words(&files(&[&binding("a", &costs)]).unwrap().warnings)
    };
    assert_one(&of_row("input: 1.25e-06, output: 1"), "weights[0].input: 0.00000125 is stored as 0.000001");
    assert_one(&of_row("input: 1, output: 1, cacheWrite: 0.0000375"), "weights[0].cacheWrite: 0.0000375 is stored as");
    assert_one(&of_row("input: 0.000003, output: 0.000015"), "weights[0]: 1000 tokens cost less than 1");
    for row in
        ["input: 0.30000000000000004, output: 0.6666667", "input: 0, output: 0", "input: 0.000001, output: 0.001"]
    {
        assert_eq!(of_row(row), [""; 0], "{row}");
    }
}
