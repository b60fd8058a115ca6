use super::*;
use quorate_api::spec::OnUnavailable;

#[expect(clippy::needless_pass_by_value, reason = "callers write it in place")]
fn policy(spec: Value) -> FromApiServer<QuotaPolicy> {
    serde_json::from_value(json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy",
        "metadata": { "name": "p", "namespace": "shop" }, "spec": spec,
    }))
    .unwrap()
}

#[expect(clippy::needless_pass_by_value, reason = "callers write them in place")]
fn cluster(spec: Value, status: Value) -> FromApiServer<RateLimitCluster> {
    serde_json::from_value(json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster",
        "metadata": { "name": "edge", "namespace": "shop" }, "spec": spec, "status": status,
    }))
    .unwrap()
}

fn limits() -> Value {
    json!([{ "name": "minute", "algorithm": "FixedWindow", "limit": 1, "window": "1m" }])
}

#[test]
fn object_of_this_version_is_parsed_completely() {
    let read = policy(json!({ "clusterRef": { "name": "edge" }, "limits": limits(), "onUnavailable": "Allow" }));
    assert!(read.is_whole());
    assert_eq!((read.spec.limits.len(), read.spec.on_unavailable), (1, OnUnavailable::Allow));
}

#[test]
fn unknown_fields_and_values_are_reported_and_the_rest_is_parsed() {
    let mut newer = limits();
    newer[0]["jitter"] = json!("1s");
    let read = policy(json!({
        "clusterRef": { "name": "edge", "kind": "New" }, "limits": newer, "onUnavailable": "Perhaps", "empty": null,
        "durability": { "mode": "Memory" },
    }));
    let mut unknown = read.unknown().to_vec();
    unknown.sort();
    let expected =
        ["spec.clusterRef.kind", "spec.durability", "spec.limits[0].jitter", "spec.onUnavailable: \"Perhaps\""];
    assert_eq!((unknown, read.errors()), (expected.map(ToOwned::to_owned).to_vec(), &[][..]));
    assert_eq!((read.spec.limits.len(), read.spec.on_unavailable), (1, OnUnavailable::Deny));
    assert!(!read.is_whole());
}

#[test]
fn unknown_algorithm_does_not_pass_for_the_default() {
    let mut newer = limits();
    newer[0]["algorithm"] = json!("Calendar");
    let read = policy(json!({ "clusterRef": { "name": "edge" }, "limits": newer }));
    assert_eq!(read.unknown(), ["spec.limits[0].algorithm: \"Calendar\""]);
    assert!(!read.is_whole() && read.errors().is_empty() && read.spec.cluster_ref.is_some());
}

#[test]
fn binding_with_an_unknown_source_keeps_its_cluster_and_routes() {
    let read: FromApiServer<QuotaBinding> = serde_json::from_value(json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding",
        "metadata": { "name": "api", "namespace": "shop" }, "status": { "observedGeneration": -1 },
        "spec": {
            "clusterRef": { "name": "edge" }, "domain": "api", "keys": [{ "key": "session", "from": "Cookie" }],
            "targetRefs": [{ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "web" }],
        },
    }))
    .unwrap();
    assert_eq!(read.unknown(), ["spec.keys[0].from: \"Cookie\""]);
    assert!(read.spec.keys.is_empty() && read.spec.cluster_ref.is_some());
    assert_eq!(read.spec.target_refs[0].name, "web");
}

#[test]
fn resources_of_any_name_and_spelling_are_parsed() {
    let limits = json!({ "cpu": 0.5, "memory": 1024, "hugepages-2Mi": "4Mi" });
    let read = cluster(json!({ "version": "0.3.0", "resources": { "limits": limits } }), Value::Null);
    assert!(read.is_whole(), "{read:?}");
    assert_eq!(json!(read.spec.resources.limits), json!({ "cpu": "0.5", "memory": "1024", "hugepages-2Mi": "4Mi" }));
}

#[test]
fn invalid_fields_are_reported_and_the_rest_is_parsed() {
    let read = policy(json!({ "clusterRef": "edge", "limits": limits(), "domain": 7 }));
    let paths: Vec<_> = read.errors().iter().map(|error| error.path.as_str()).collect();
    assert_eq!(paths.len(), 2, "{:?}", read.errors());
    assert!(paths.contains(&"spec.clusterRef") && paths.contains(&"spec.domain"));
    assert!(!read.has_read("spec.clusterRef") && read.has_read("spec.limits") && read.has_read("spec.cluster"));
    for nothing in [Value::Null, json!("x"), json!({}), json!({ "limits": 1 })] {
        let read = policy(nothing.clone());
        assert!(read.spec.limits.is_empty() && read.errors().len() == 1, "{nothing}: {:?}", read.errors());
    }
}

#[test]
fn cluster_with_an_invalid_spec_keeps_what_its_policies_need() {
    let spec = json!({ "version": 1, "replicas": "three", "allowedNamespaces": ["guest"], "paused": true });
    let read = cluster(spec, json!({ "clusterId": "c1" }));
    assert_eq!((read.spec.allowed_namespaces.as_slice(), read.spec.paused), (&["guest".to_owned()][..], true));
    assert_eq!(read.status.as_ref().unwrap().cluster_id.as_deref(), Some("c1"));
    assert_eq!(read.errors().len(), 2, "{:?}", read.errors());
}

#[test]
fn status_of_a_newer_operator_loses_only_unknown_fields() {
    let status = json!({
        "clusterId": "c1", "newer": true, "operation": { "kind": "MoveToMars", "startedAt": "2026-01-01T00:00:00Z" },
        "members": [{ "id": "1", "pod": "edge-0", "role": "Observer", "reachable": true }],
    });
    let read = cluster(json!({ "version": "0.1.0" }), status);
    assert!(read.is_whole(), "an unknown default is not an error");
    let status = read.status.as_ref().unwrap();
    assert_eq!((status.cluster_id.as_deref(), &status.operation, status.members.len()), (Some("c1"), &None, 0));
    assert!(cluster(json!({ "version": "0.1.0" }), json!("x")).status.is_none());
}

#[test]
fn number_of_reported_unknown_fields_is_limited() {
    let mut spec = json!({ "limits": limits() });
    for number in 0..1000 {
        spec[format!("f{}{number}", "x".repeat(200))] = 1.into();
    }
    let read = policy(spec);
    assert_eq!(read.unknown().len(), REPORTED_MAX);
    assert!(read.unknown().iter().all(|name| name.chars().count() <= NAME_CHARS_MAX));
}

#[test]
fn object_with_invalid_metadata_is_an_error() {
    let broken = json!({ "metadata": { "name": 1 }, "spec": { "limits": limits() } });
    assert!(serde_json::from_value::<FromApiServer<QuotaPolicy>>(broken).is_err());
}
