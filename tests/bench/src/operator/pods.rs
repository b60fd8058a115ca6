//! Does for a new `RateLimitCluster` what the `StatefulSet` controller and the kubelet would: creates its claims and
//! pods, and starts a real node for each pod. It does not follow later changes.

use std::fs;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, poll_every};
use serde_json::{Value, json};

use super::api::{Api, CLAIMS, CLUSTERS, DEADLINE, NAMESPACES, PODS, POLL, SECRETS, STATEFUL_SETS, has_condition};

/// Nodes with the settings of pods on which the operator relies. Their other ports are those of the harness.
pub fn nodes(count: u8) -> ClusterBuilder {
    ClusterBuilder::new(count)
        .set("ADMIN_PORT", "8180")
        .set("BOOTSTRAP_EXPECT", "0")
        // With huge pages an idle node takes more memory, and hundreds of them run here.
        .set("MIMALLOC_ALLOW_THP", "0")
        .set("PEER_TLS_DIR", "{dir}/keys")
        .set("ADMIN_TLS_DIR", "{dir}/keys")
        .set("GOSSIP_KEYS_FILE", "{dir}/keys/gossip-keys")
}

/// Creates the resource `name` in a new namespace of the same name, and runs its pods on `nodes` until they are ready.
pub async fn run(api: &mut Api, name: &str, version: &str, nodes: &Cluster) -> Result<(), String> {
    let replicas = nodes.nodes().len();
    let cluster = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster", "metadata": {"name": name},
        "spec": {"version": version, "replicas": replicas},
    });
    api.create(NAMESPACES, json!({"metadata": {"name": name}}).to_string()).await?;
    api.create(&CLUSTERS.of(name), cluster.to_string()).await?;
    let path = STATEFUL_SETS.named(name, name);
    let set = poll_every(POLL, DEADLINE, "the operator creates the StatefulSet", async || api.get(&path).await).await;
    mount_keys(api, name, &set, &nodes.dir().join("keys")).await?;
    let pods = || nodes.nodes().iter().enumerate().map(|(ordinal, node)| (format!("{name}-{ordinal}"), node));
    for (pod, node) in pods() {
        node.set("NODE_ID", &pod);
        node.start();
        create_pod(api, name, &set, &pod).await?;
        report_pod(api, name, &pod, node, "False").await?;
    }
    for (pod, node) in pods() {
        poll_every(POLL, DEADLINE, &format!("pod {pod} is ready"), async || {
            assert!(node.is_running(), "pod {pod} has exited");
            let response = node.client().get("/ready").await.map_err(|error| error.to_string())?;
            if response.status == 200 { Ok(()) } else { Err(response.text()) }
        })
        .await;
        report_pod(api, name, &pod, node, "True").await?;
    }
    let status = json!({"status": {"replicas": replicas, "readyReplicas": replicas, "availableReplicas": replicas}});
    api.patch(&format!("{path}/status"), &status).await.map(drop)
}

/// Waits until the condition `Ready` of the cluster has this status.
pub async fn await_ready(api: &mut Api, name: &str, status: &str) {
    poll_every(POLL, DEADLINE, &format!("Ready of {name} is {status}"), async || {
        has_condition(&api.get(&CLUSTERS.named(name, name)).await?, "Ready", status)
    })
    .await;
}

async fn mount_keys(api: &mut Api, namespace: &str, set: &Value, dir: &Path) -> Result<(), String> {
    let mut volumes = set["spec"]["template"]["spec"]["volumes"].as_array().into_iter().flatten();
    let name = volumes.find(|volume| volume["name"] == "keys").and_then(|keys| keys["secret"]["secretName"].as_str());
    let path = SECRETS.named(namespace, name.ok_or("the pods have no volume `keys`")?);
    let secret = poll_every(POLL, DEADLINE, "the operator creates the keys", async || api.get(&path).await).await;
    fs::create_dir(dir).map_err(|error| error.to_string())?;
    for (file, content) in secret["data"].as_object().into_iter().flatten() {
        let bytes = BASE64_STANDARD.decode(content.as_str().unwrap_or_default()).map_err(|error| error.to_string())?;
        fs::write(dir.join(file), bytes).map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Creates a pod of the `StatefulSet`, and its claim, which is bound.
async fn create_pod(api: &mut Api, namespace: &str, set: &Value, name: &str) -> Result<(), String> {
    let mut claim = set["spec"]["volumeClaimTemplates"][0].clone();
    let volume = claim["metadata"]["name"].as_str().ok_or("the StatefulSet has no claims")?.to_owned();
    let claim_name = format!("{volume}-{name}");
    claim["metadata"]["name"] = json!(claim_name);
    api.create(&CLAIMS.of(namespace), claim.to_string()).await?;
    let bound = json!({"status": {"phase": "Bound", "capacity": claim["spec"]["resources"]["requests"]}});
    api.patch(&CLAIMS.named(namespace, &format!("{claim_name}/status")), &bound).await?;

    let mut pod = set["spec"]["template"].clone();
    pod["metadata"]["name"] = json!(name);
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1", "kind": "StatefulSet", "controller": true,
        "name": set["metadata"]["name"], "uid": set["metadata"]["uid"],
    }]);
    pod["spec"]["nodeName"] = json!(name);
    let volumes = pod["spec"]["volumes"].as_array_mut().ok_or("the pods have no volumes")?;
    volumes.push(json!({"name": volume, "persistentVolumeClaim": {"claimName": claim_name}}));
    api.create(&PODS.of(namespace), pod.to_string()).await.map(drop)
}

async fn report_pod(api: &mut Api, namespace: &str, name: &str, node: &Node, ready: &str) -> Result<(), String> {
    let status = json!({
        "phase": "Running", "podIP": node.ip(), "podIPs": [{"ip": node.ip()}],
        "conditions": [{"type": "Ready", "status": ready}],
    });
    api.patch(&PODS.named(namespace, &format!("{name}/status")), &json!({"status": status})).await.map(drop)
}
