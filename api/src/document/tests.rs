use super::*;

const POLICY: &str = r#"{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaPolicy","metadata":{"name":"search"},
    "spec":{"limits":[{"name":"daily","algorithm":"FixedWindow","limit":100,"window":"24h"}]}}"#;

fn errors(text: &str, is_yaml: bool) -> Vec<String> {
    parse_policy(text.as_bytes(), is_yaml).unwrap_err().iter().map(ToString::to_string).collect()
}

#[test]
fn malformed_json_or_yaml_document_is_refused_with_the_field() {
    for (old, new, message) in [
        (
            r#""kind":"QuotaPolicy""#,
            r#""kind":"ConfigMap""#,
            r#"kind: "ConfigMap" is not supported here; write QuotaPolicy"#,
        ),
        ("v1alpha1", "v1", r#"apiVersion: "quorate.dev/v1" is not supported here; write quorate.dev/v1alpha1"#),
        (r#""kind":"QuotaPolicy","#, "", "kind: is missing; write QuotaPolicy"),
        (r#""kind":"QuotaPolicy""#, r#""kind":7"#, "kind: is not a string; write QuotaPolicy"),
        (r#""metadata":{"name":"search"},"#, "", "missing field `metadata`"),
        (
            r#""spec":"#,
            r#""specs":"#,
            "specs: is not a known field; known are apiVersion, kind, metadata, spec, status",
        ),
        (
            r#"{"name":"search"}"#,
            r#"{"name":"search","namspace":"a"}"#,
            "metadata.namspace: is not a known field; known are name, namespace, ",
        ),
        (r#"{"name":"search"}"#, r#"{"name":5}"#, "metadata.name: must be a string; put it in quotes"),
        (r#"{"limits":"#, r#"{"limit":1,"limits":"#, "spec.limit: is not a known field; known are clusterRef, "),
        (r#""limit":100"#, r#""limit":100,"brust":1"#, "spec.limits[0].brust: is not a known field; known are name, "),
        (r#""limit":100"#, r#""limit":"100""#, "spec.limits[0].limit: must be a whole number, without quotes"),
        (r#""limit":100"#, r#""limit":1.5"#, "spec.limits[0].limit: must be a whole number"),
        (r#""limit":100,"#, "", "spec.limits[0]: missing field `limit`"),
        (
            r#""24h""#,
            r#""1 day""#,
            r#"spec.limits[0].window: "1 day" is not a duration; write it like 90s, 1h30m or 500ms"#,
        ),
        (
            "FixedWindow",
            "Fixed",
            "spec.limits[0].algorithm: must be one of FixedWindow, SlidingWindow, TokenBucket, Concurrency",
        ),
        (
            r#"{"limits":"#,
            r#"{"clusterRef":{"nme":"a"},"limits":"#,
            "spec.clusterRef.nme: is not a known field; known are name, namespace",
        ),
        (r#"{"limits":"#, r#"{"match":{"key":"a"},"limits":"#, "spec.match: must be a list"),
        (
            r#"{"limits":"#,
            r#"{"match":["acme"],"limits":"#,
            "spec.match[0]: must be an object like {key: client_id, exact: acme}",
        ),
        (r#"{"limits":"#, r#"{"match":[{"key":"a","exat":"a"}],"limits":"#, "spec.match[0].exat: is not a known field"),
        (
            r#"{"limits":"#,
            r#"{"overrides":[{"match":[],"limits":[{"name":"a","algorithm":"FixedWindow"}]}],"limits":"#,
            "spec.overrides[0].limits[0].algorithm: is not a known field",
        ),
        (r#"{"limits":"#, r#"{"overrides":[{"mtch":[]}],"limits":"#, "spec.overrides[0].mtch: is not a known field"),
    ] {
        assert!(POLICY.contains(old), "{old}");
        let text = POLICY.replacen(old, new, 1);
        for is_yaml in [false, true] {
            let errors = errors(&text, is_yaml);
            assert!(errors.len() == 1 && errors[0].starts_with(message), "{new}, YAML {is_yaml}: {errors:?}");
        }
    }
}

#[test]
fn body_that_is_not_an_object_is_refused() {
    for text in ["", "null", "[7]", "7", "# only a comment"] {
        let message = "is not an object; write a QuotaPolicy with apiVersion, kind, metadata and spec";
        assert_eq!(errors(text, true), [message], "{text}");
    }
    assert_eq!(errors("", false), ["the body is empty"]);
}

#[test]
fn long_text_of_a_body_is_truncated_in_the_message() {
    let text = POLICY.replace("\"limit\":", &format!("\"{}\":", "x".repeat(500_000)));
    let errors = errors(&text, false);
    assert!(errors[0].len() < 2_000, "{} bytes", errors[0].len());
}

#[test]
fn policy_with_metadata_of_the_api_server_is_parsed() {
    let metadata = r#"{"name":"search","uid":"u","generation":1,"resourceVersion":"7","creationTimestamp":"2026-01-01T00:00:00Z",
        "labels":{"a":"b"},"annotations":{"c":"d"},"managedFields":[{"manager":"kubectl"}]}"#;
    let text = POLICY.replace(r#"{"name":"search"}"#, metadata).replace(r#""spec":"#, r#""status":{"x":[]},"spec":"#);
    assert_eq!(parse_policy(text.as_bytes(), false).unwrap(), parse_policy(POLICY.as_bytes(), false).unwrap());
}

#[test]
fn what_get_returns_can_be_sent_back() {
    let view = POLICY.replace(r#""spec":"#, r#""revision":31,"owner":"api","spec":"#);
    let policy = parse_policy(POLICY.as_bytes(), false).unwrap();
    for (form, bytes) in crate::text::saved_forms(&view) {
        assert_eq!(
            [true, false].map(|is_yaml| parse_policy(&bytes, is_yaml).unwrap()),
            [policy.clone(), policy.clone()],
            "{form}"
        );
    }
}
