//! Starts the clusters of the part `overrides`, and writes their policies and overrides.

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use serde_json::{Value, json};

use crate::rows::PREFIX;
use crate::servers::HUGE_LIMIT;

/// The prefix of the clients of the policy without overrides.
pub const OTHER_PREFIX: &str = "other-";
/// One for each digit with which the number of a client can begin.
pub const PREFIXES: u32 = 10;
/// The most entries that a node applies as one command.
const BATCH: u32 = 1000;

/// Overrides that together match all clients of the policy `plans`.
#[derive(Clone, Copy)]
pub enum Overrides {
    /// [`PREFIXES`] overrides.
    ByPrefix,
    /// One for each of this many clients.
    ByClient(u32),
}

impl Overrides {
    pub fn count(self) -> u32 {
        match self {
            Self::ByPrefix => PREFIXES,
            Self::ByClient(clients) => clients,
        }
    }

    pub fn path(at: u32) -> String {
        format!("/v1/overrides/bench/{PREFIX}{at}")
    }

    pub fn document(self, at: u32, limit: u64) -> Value {
        let client = format!("{PREFIX}{at}");
        let condition = match self {
            Self::ByPrefix => json!({"key": "client_id", "prefix": client}),
            Self::ByClient(_) => json!({"key": "client_id", "exact": client}),
        };
        json!({
            "apiVersion": "quorate.dev/v1alpha1",
            "kind": "QuotaOverride",
            "metadata": {"name": client, "namespace": "bench"},
            "spec": {
                "policyRef": {"name": "plans"},
                "match": [condition],
                "limits": [{"name": "monthly", "limit": limit}],
            },
        })
    }

    /// The bodies that create them, from the one with the number `from` on.
    pub fn batches(self, from: u32) -> Vec<Bytes> {
        let batch = |first: u32| {
            let put: Vec<_> =
                (first..self.count().min(first + BATCH)).map(|at| self.document(at, HUGE_LIMIT)).collect();
            json!({"put": put}).to_string().into()
        };
        (from..self.count()).step_by(BATCH as usize).map(batch).collect()
    }
}

/// Starts a cluster with the policy `plans`, which has this limit, and another policy that admits everything.
pub async fn cluster(builder: ClusterBuilder, limit: u64) -> Result<Cluster, String> {
    let cluster = builder.start().await;
    wait_for_metric(&cluster, "quorate_date_known", 1).await;
    for (name, prefix, limit) in [("plans", PREFIX, limit), ("other", OTHER_PREFIX, HUGE_LIMIT)] {
        let policy = json!({
            "apiVersion": "quorate.dev/v1alpha1",
            "kind": "QuotaPolicy",
            "metadata": {"name": name, "namespace": "bench"},
            "spec": {
                "match": [{"key": "client_id", "prefix": prefix}],
                "limits": [{"name": "monthly", "algorithm": "CalendarWindow", "limit": limit, "period": "Month"}],
            },
        });
        cluster.node(0).admin_client().put_policy(&policy).await?;
    }
    Ok(cluster)
}

/// Sends the batches to the first node, one after the other.
pub async fn import(cluster: &Cluster, batches: Vec<Bytes>) -> Result<(), String> {
    let mut admin = cluster.node(0).admin_client().with_timeout(TIMEOUT);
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
