//! Objects as JSON, as users write and read them. This module uses no type of the product, so that a renamed field
//! fails a test.

use serde_json::{Value, json};

/// The `apiVersion` of the project's resources.
pub const API_VERSION: &str = "quorate.dev/v1alpha1";
/// The namespace of the operator.
pub const NAMESPACE: &str = "quorate-system";
/// The name of the operator's `Deployment`, `ServiceAccount` and roles.
pub const OPERATOR: &str = "quorate-operator";
/// The version of the images under test.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The port of a limiter and of its Service.
pub const HTTP_PORT: u16 = 8080;

/// The next patch version. The same image is loaded under this tag too, as the target of upgrades.
pub fn next_version() -> String {
    let (minor, patch) = VERSION.rsplit_once('.').expect("three numbers");
    format!("{minor}.{}", patch.parse::<u64>().expect("a number") + 1)
}

/// A `RateLimitCluster` with this number of limiters. Its claims are deleted with it, and its pods stop quickly.
pub fn cluster(name: &str, replicas: usize) -> Value {
    let mut cluster = cluster_for_clients(name, replicas);
    cluster["spec"]["drainDelay"] = "1s".into();
    cluster
}

/// Like [`cluster`], but with the default drain delay, with which no request of a client may fail.
pub fn cluster_for_clients(name: &str, replicas: usize) -> Value {
    json!({
        "apiVersion": API_VERSION,
        "kind": "RateLimitCluster",
        "metadata": {"name": name},
        "spec": {
            "version": VERSION,
            "replicas": replicas,
            "storage": {"retention": {"onDelete": "Delete"}},
            // Up to twenty limiters share two cores.
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
        },
    })
}

/// A `QuotaPolicy` with one limit, `only`. It counts each client separately and applies to clients whose id starts with
/// `prefix`.
pub fn policy(name: &str, cluster: &str, prefix: &str, limit: u64, window: &str) -> Value {
    json!({
        "apiVersion": API_VERSION,
        "kind": "QuotaPolicy",
        "metadata": {"name": name},
        "spec": {
            "clusterRef": {"name": cluster},
            "match": [{"key": "client_id", "prefix": prefix}],
            "limits": [{"name": "only", "algorithm": "FixedWindow", "limit": limit, "window": window}],
        },
    })
}

/// A `QuotaOverride` that gives the client whose id is its name another limit in such a [`policy`].
pub fn quota_override(name: &str, policy: &str, limit: u64) -> Value {
    json!({
        "apiVersion": API_VERSION,
        "kind": "QuotaOverride",
        "metadata": {"name": name},
        "spec": {
            "policyRef": {"name": policy},
            "match": [{"key": "client_id", "exact": name}],
            "limits": [{"name": "only", "limit": limit}],
        },
    })
}

/// A `QuotaBinding` of these routes to a domain of the cluster `edge`. The header `X-Client-Id` is its `client_id`.
pub fn binding(name: &str, domain: &str, routes: &[&str]) -> Value {
    let target = |route| json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route});
    json!({
        "apiVersion": API_VERSION,
        "kind": "QuotaBinding",
        "metadata": {"name": name},
        "spec": {
            "clusterRef": {"name": "edge"},
            "targetRefs": routes.iter().map(target).collect::<Vec<_>>(),
            "domain": domain,
            "keys": [{"key": "client_id", "from": "Header", "name": "X-Client-Id"}],
        },
    })
}

/// `status.voters` of a cluster with this number of voters, all of them healthy.
pub fn healthy_voters(count: usize) -> Value {
    json!({"desired": count, "current": count, "healthy": count})
}

/// The status, reason and message of an object's condition. `None` if the condition is about an older generation.
pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<(&'a str, &'a str, &'a str)> {
    let condition = object["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)?;
    let observed = condition["observedGeneration"].as_i64().unwrap_or(i64::MAX);
    (observed >= object["metadata"]["generation"].as_i64().unwrap_or_default()).then_some(())?;
    Some((
        condition["status"].as_str()?,
        condition["reason"].as_str()?,
        condition["message"].as_str().unwrap_or_default(),
    ))
}

/// Checks that a condition has this status.
pub fn has_condition(object: &Value, kind: &str, status: &str) -> Result<(), String> {
    match condition(object, kind) {
        Some((is, ..)) if is == status => Ok(()),
        _ => Err(format!("{kind} is not {status}; status: {}", object["status"])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_of_an_older_generation_is_ignored() {
        let mut object = json!({
            "metadata": {"generation": 2},
            "status": {"conditions": [{"type": "Ready", "status": "True", "reason": "R", "observedGeneration": 2}]},
        });
        assert_eq!(condition(&object, "Ready"), Some(("True", "R", "")));
        assert!(has_condition(&object, "Ready", "False").is_err());
        object["metadata"]["generation"] = 3.into();
        assert_eq!(condition(&object, "Ready"), None);
    }
}
