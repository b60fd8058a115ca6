use super::*;
use crate::{parse_override, parse_policy};

const POLICY: &str = r#"{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaPolicy","metadata":{"name":"search"},
    "spec":{"limits":[{"name":"daily","algorithm":"FixedWindow","limit":100,"window":"24h"}]}}"#;

#[test]
fn list_that_get_returns_can_be_sent_back() {
    let view = POLICY.replace(r#""spec":"#, r#""revision":31,"owner":"api","spec":"#);
    let policy = parse_policy(POLICY.as_bytes(), false).unwrap();
    let list = format!("\u{feff}{{\"revision\":31,\"policies\":[{view}]}}");
    assert_eq!(parse_policy_set(list.as_bytes()).unwrap().policies, [policy]);
    assert_eq!(parse_policy_set(br#"{"policies":null}"#).unwrap().policies, []);
}

#[test]
fn policy_set_is_parsed_with_its_owner() {
    for (owner, expected) in
        [("", Owner::Api), (r#""owner":"operator","#, Owner::Operator), (r#""owner":"files","#, Owner::Files)]
    {
        let other = POLICY.replace("search", "other");
        let ParsedSet { owner, policies, .. } =
            parse_policy_set(format!(r#"{{{owner}"policies":[{POLICY},{other}]}}"#).as_bytes()).unwrap();
        let names: Vec<_> = policies.iter().map(|policy| policy.name.name.as_str()).collect();
        assert_eq!((owner, names), (expected, vec!["search", "other"]));
    }
    let set = parse_policy_set(br#"{"policies":[],"clusterId":"c1"}"#).unwrap();
    assert_eq!((set.owner, set.cluster_id.as_deref(), set.policies.len()), (Owner::Api, Some("c1"), 0));
}

#[test]
fn policy_set_with_errors_is_refused_with_all_of_them() {
    let slow = POLICY.replace("24h", "0s").replace("search", "slow");
    let set = format!(r#"{{"owner":"builtin","policies":[{POLICY},{slow},7,{POLICY}]}}"#);
    let errors: Vec<_> = set_errors(&set).iter().map(ToString::to_string).collect();
    assert_eq!(
        errors,
        [
            "owner: builtin is reserved for the limiter; use api, files or operator",
            "policies[1].spec.limits[0].window: 0s is too short; give at least 1ms",
            "policies[2]: is not an object; write a QuotaPolicy with apiVersion, kind, metadata and spec",
            "policies[3].metadata.name: default/search is a duplicate; keep one of them",
        ]
    );
    for (set, message) in [
        (r#"{"policies":[],"force":true}"#, "force: is not a known field; known are owner, clusterId, policies"),
        (r#"{"owner":"me","policies":[]}"#, "owner: must be one of builtin, files, api, operator"),
        ("{}", "missing field `policies`"),
        ("7", "must be an object with `owner`, `clusterId` and `policies`"),
        ("[]", r#"is a list; send it as {"policies": […]}"#),
    ] {
        let errors = set_errors(set);
        assert!(errors[0].to_string().starts_with(message), "{set}: {errors:?}");
    }
}

fn set_errors(set: &str) -> Vec<FieldError> {
    match parse_policy_set(set.as_bytes()) {
        Err(SetError::Invalid(errors)) => errors,
        other => panic!("not refused field by field: {other:?}"),
    }
}

/// 32 bytes of an override expand to sixteen limits with long names.
#[test]
fn policy_set_that_expands_beyond_the_maximum_size_is_refused() {
    let limits: Vec<_> = (0..16)
        .map(|i| format!(r#"{{"name":"{}-{i:02}","algorithm":"FixedWindow","limit":1,"window":"1s"}}"#, "n".repeat(58)))
        .collect();
    let name = format!("{}-00", "n".repeat(58));
    let overrides: Vec<_> = (0..256)
        .map(|i| format!(r#"{{"match":[{{"key":"k","exact":"{i}"}}],"limits":[{{"name":"{name}","limit":2}}]}}"#))
        .collect();
    let policy = |i| {
        let limits = limits.join(",");
        let overrides = overrides.join(",");
        format!(
            r#"{{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaPolicy","metadata":{{"name":"p{i}"}},
                "spec":{{"limits":[{limits}],"overrides":[{overrides}]}}}}"#
        )
    };
    let set = |count| format!(r#"{{"policies":[{}]}}"#, (0..count).map(policy).collect::<Vec<_>>().join(","));
    let fits = parse_policy_set(set(64).as_bytes()).unwrap().policies;
    assert!(fits.iter().all(|policy| policy.encoded_bytes() > 290_000), "{}", fits[0].encoded_bytes());
    let refused = parse_policy_set(set(200).as_bytes()).unwrap_err();
    assert!(
        matches!(refused, SetError::TooLarge(size) if size.bytes > size.max && size.max == 32 << 20),
        "{refused:?}"
    );
}

fn quota_override(name: &str) -> String {
    format!(
        r#"{{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaOverride","metadata":{{"name":"{name}"}},
            "spec":{{"policyRef":{{"name":"search"}},"match":[{{"key":"client_id","exact":"a"}}],"exempt":true}}}}"#
    )
}

#[test]
fn set_has_overrides_only_if_it_names_them() {
    // A policy and an override may have the same name.
    let search = quota_override("search");
    let other = quota_override("other");
    for (fields, count) in [
        (format!("[{POLICY}]"), None),
        (format!(r#"[{POLICY}],"overrides":null"#), None),
        (format!(r#"[{POLICY}],"overrides":[]"#), Some(0)),
        (format!("[{search},{POLICY}]"), Some(1)),
        (format!(r#"[{search},{POLICY}],"overrides":[{other}]"#), Some(2)),
    ] {
        let set = parse_policy_set(format!(r#"{{"policies":{fields}}}"#).as_bytes()).unwrap();
        assert_eq!((set.policies.len(), set.overrides.map(|all| all.len())), (1, count), "{fields}");
    }
    let errors = set_errors(&format!(r#"{{"owner":"direct","policies":[{search}],"overrides":[{search},{POLICY}]}}"#));
    let paths: Vec<_> = errors.iter().map(|error| error.path.as_str()).collect();
    assert_eq!(paths, ["owner", "overrides[0].metadata.name", "overrides[1].kind"]);
}

#[test]
fn batch_takes_what_get_returns_and_both_forms_of_a_name() {
    let definition = parse_override(quota_override("a").as_bytes(), false).unwrap();
    let stored = quorate_limits::StoredOverride { definition, owner: Owner::Api, revision: 3, is_expired: false };
    let view = serde_json::to_string(&crate::overrides::OverrideView::of(&stored, None, &[])).unwrap();
    assert!(view.contains(r#""revision":3,"owner":"api","status":{"state":"PolicyNotFound","message":"#), "{view}");
    let body = format!(r#"{{"put":[{view}],"delete":["shop/b",{{"namespace":"shop","name":"c"}}]}}"#);
    let name = |name: &str| PolicyName { namespace: "shop".to_owned(), name: name.to_owned() };
    let change =
        OverrideChange { owner: Owner::Direct, put: vec![stored.definition], delete: vec![name("b"), name("c")] };
    assert_eq!(parse_override_batch(body.as_bytes()), Ok(ParsedBatch { cluster_id: None, change }));
    let empty = parse_override_batch(br#"{"owner":"operator","clusterId":"c1","put":null}"#).unwrap();
    assert_eq!((empty.change.owner, empty.cluster_id.as_deref()), (Owner::Operator, Some("c1")));
}

#[test]
fn batch_with_errors_is_refused_with_all_of_them() {
    let one = quota_override("a");
    let body =
        format!(r#"{{"owner":"files","put":[{one},{one},7],"delete":["default/a","b","shop/B",{{"name":"c"}}]}}"#);
    let errors = parse_override_batch(body.as_bytes()).unwrap_err();
    let starts = [
        "owner: cannot write a batch",
        "put[1].metadata.name: default/a is a duplicate",
        "put[2]: is not an object; write a QuotaOverride",
        "delete[0]: default/a is a duplicate",
        "delete[1]: is not a name; write it like \"shop/acme\"",
        "delete[2]: \"B\" is not a DNS name",
        "delete[3]: is not a name",
    ];
    assert_eq!(errors.len(), starts.len(), "{errors:?}");
    for (error, start) in errors.iter().zip(starts) {
        assert!(error.to_string().starts_with(start), "{error}");
    }
}
