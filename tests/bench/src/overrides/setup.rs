//! Starts the clusters of the part `overrides`, and writes their policies and overrides.

use std::ops::Range;

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use serde_json::{Value, json};

use crate::rows::PREFIX;
use crate::servers::HUGE_LIMIT;

/// The prefix of the clients of the policy without overrides.
pub const OTHER_PREFIX: &str = "other-";
/// The most entries that a node applies as one command.
const BATCH: u32 = 1000;

/// The kinds of the policy `plans`.
#[derive(Clone, Copy)]
pub enum Window {
    /// A `CalendarWindow` for a prefix of client ids.
    Calendar,
    /// A `FixedWindow` for all clients.
    Fixed,
}

pub fn path(client: u32) -> String {
    format!("/v1/overrides/bench/{PREFIX}{client}")
}

/// The override of the client with this number, for the policy `plans`.
pub fn document(client: u32, limit: u64) -> Value {
    let client = format!("{PREFIX}{client}");
    json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaOverride",
        "metadata": {"name": client, "namespace": "bench"},
        "spec": {
            "policyRef": {"name": "plans"},
            "match": [{"key": "client_id", "exact": client}],
            "limits": [{"name": "monthly", "limit": limit}],
        },
    })
}

/// The bodies that create an override for each of these clients.
pub fn batches(clients: Range<u32>) -> Vec<Bytes> {
    let batch = |first: u32| {
        let put: Vec<_> = (first..clients.end.min(first + BATCH)).map(|client| document(client, HUGE_LIMIT)).collect();
        json!({"put": put}).to_string().into()
    };
    clients.clone().step_by(BATCH as usize).map(batch).collect()
}

/// Starts a cluster with the policy `plans`, which has this limit, and another policy that admits everything.
pub async fn cluster(builder: ClusterBuilder, window: Window, limit: u64) -> Result<Cluster, String> {
    let cluster = builder.start().await;
    wait_for_metric(&cluster, "quorate_date_known", 1).await;
    for (name, prefix, limit) in [("plans", PREFIX, limit), ("other", OTHER_PREFIX, HUGE_LIMIT)] {
        let mut policy = json!({
            "apiVersion": "quorate.dev/v1alpha1",
            "kind": "QuotaPolicy",
            "metadata": {"name": name, "namespace": "bench"},
            "spec": {
                "match": [{"key": "client_id", "prefix": prefix}],
                "limits": [{"name": "monthly", "algorithm": "CalendarWindow", "limit": limit, "period": "Month"}],
            },
        });
        if matches!(window, Window::Fixed) && prefix == PREFIX {
            let limit = json!({"name": "monthly", "algorithm": "FixedWindow", "limit": limit, "window": "720h"});
            policy["spec"] = json!({"limits": [limit]});
        }
        cluster.node(0).admin_client().put_policy(&policy).await?;
    }
    Ok(cluster)
}

/// Sends the batches to the first node, one after the other.
pub async fn import(cluster: &Cluster, batches: Vec<Bytes>) -> Result<(), String> {
    let mut admin = cluster.node(0).admin_client();
    for batch in batches {
        write(&mut admin, Method::POST, "/v1/overrides:batch", batch).await?;
    }
    Ok(())
}

/// Returns the revision of the overrides.
pub async fn write(admin: &mut Client, method: Method, path: &str, body: Bytes) -> Result<u64, String> {
    let response = admin.send(method, path, body).await.map_err(|error| format!("{path}: {error}"))?;
    let revision = if response.status == 200 { response.json::<Value>()["revision"].as_u64() } else { None };
    revision.ok_or_else(|| format!("{path}: {} {}", response.status, response.text()))
}

pub async fn wait_for_overrides(cluster: &Cluster, count: u32) {
    wait_for_metric(cluster, "quorate_overrides", count.into()).await;
}

async fn wait_for_metric(cluster: &Cluster, name: &str, expected: u64) {
    for node in cluster.nodes() {
        eventually(TIMEOUT, &format!("{name} of {} is {expected}", node.name()), async || {
            let value = node.client().metric(name).await?;
            if value == expected { Ok(()) } else { Err(value.to_string()) }
        })
        .await;
    }
}
