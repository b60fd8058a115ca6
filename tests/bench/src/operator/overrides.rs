//! Creates more `QuotaOverrides` than the API server could validate in the time of a benchmark.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_harness::cluster::poll_every;
use serde_json::{Value, json};

use super::api::{Api, CLUSTERS, DEADLINE, OVERRIDES, POLL, has_condition};
use super::control_plane::ControlPlane;

/// The name of the first override of each cluster, and of its client.
const FIRST: &str = "customer-000000";
/// The most operations of a transaction in etcd.
const AT_ONCE: usize = 128;

/// Creates one override as `kubectl apply` does, and returns it with the status that the operator gives it.
pub async fn create_first(api: &mut Api, cluster: &str) -> Result<Value, String> {
    let mut object = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaOverride", "metadata": {"name": FIRST},
        "spec": {
            "policyRef": {"name": "policy-0"},
            "match": [{"key": "org", "exact": FIRST}],
            "limits": [{"name": "daily", "limit": 1_000_000}],
        },
    });
    let applied = object.to_string();
    object["metadata"]["annotations"] = json!({"kubectl.kubernetes.io/last-applied-configuration": applied});
    api.create(&OVERRIDES.of(cluster), object.to_string()).await?;
    let is_enforced = async || {
        let object = api.get(&OVERRIDES.named(cluster, FIRST)).await?;
        has_condition(&object, "Enforced", "True").map(|()| object)
    };
    Ok(poll_every(POLL, DEADLINE, "the override is enforced", is_enforced).await)
}

/// Writes copies of the first override to etcd, until its namespace has `count`.
pub async fn copy(control_plane: &ControlPlane, mut first: Value, count: u32) -> Result<(), String> {
    first["metadata"].as_object_mut().and_then(|metadata| metadata.remove("resourceVersion"));
    let text = |field: &str| first["metadata"][field].as_str().unwrap_or_default();
    let (object, uid, mut etcd) = (first.to_string(), text("uid"), control_plane.etcd());
    let put = |number: &u32| {
        let name = format!("customer-{number:06}");
        let key = format!("/registry/quorate.dev/quotaoverrides/{}/{name}", text("namespace"));
        let value = object.replace(FIRST, &name).replace(uid, &format!("{uid:.24}{number:012}"));
        json!({"requestPut": {"key": BASE64_STANDARD.encode(key), "value": BASE64_STANDARD.encode(value)}})
    };
    for numbers in (1..count).collect::<Vec<_>>().chunks(AT_ONCE) {
        let transaction = json!({"success": numbers.iter().map(put).collect::<Vec<_>>()});
        let response = etcd.post("/v3/kv/txn", &transaction).await.map_err(|error| format!("etcd: {error}"))?;
        if response.status != 200 {
            return Err(format!("etcd: {}", response.text()));
        }
    }
    Ok(())
}

pub async fn await_count(api: &mut Api, cluster: &str, count: u32) {
    poll_every(POLL, DEADLINE, "the cluster has all overrides", async || {
        let status = api.get(&CLUSTERS.named(cluster, cluster)).await?["status"]["policies"]["overrides"].take();
        if status["count"] == count { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}
