//! `QuotaOverride`s and calendar limits, and clusters that accept them.

use bytes::Bytes;
use chrono::{Datelike as _, NaiveDate, Utc};
use hyper::Method;
use serde_json::{Value, json};

use crate::client::HttpResponse;
use crate::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};

/// An override of the namespace `default` for the client with the same name. `fields` are added to its spec.
pub fn quota_override(policy: &str, client: &str, fields: &Value) -> Value {
    let mut spec = json!({"policyRef": {"name": policy}, "match": [{"key": "client_id", "exact": client}]});
    for (field, value) in fields.as_object().expect("fields of a spec") {
        spec[field] = value.clone();
    }
    json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaOverride", "metadata": {"name": client}, "spec": spec})
}

/// An override that changes the limit `only`.
pub fn with_limit(policy: &str, client: &str, limit: u64) -> Value {
    quota_override(policy, client, &json!({"limits": [{"name": "only", "limit": limit}]}))
}

pub fn exemption(policy: &str, client: &str) -> Value {
    quota_override(policy, client, &json!({"exempt": true}))
}

pub async fn try_put_override(node: &Node, document: &Value) -> HttpResponse {
    let metadata = &document["metadata"];
    let (namespace, name) = (metadata["namespace"].as_str().unwrap_or("default"), metadata["name"].as_str().unwrap());
    change(node, Method::PUT, &format!("/v1/overrides/{namespace}/{name}"), document.to_string().into()).await
}

pub async fn put_override(node: &Node, document: &Value) {
    try_put_override(node, document).await.expect_status(200);
}

pub async fn delete_override(node: &Node, name: &str) -> HttpResponse {
    change(node, Method::DELETE, &format!("/v1/overrides/default/{name}"), Bytes::new()).await
}

pub async fn send_batch(node: &Node, batch: &Value) -> HttpResponse {
    change(node, Method::POST, "/v1/overrides:batch", batch.to_string().into()).await
}

pub async fn apply_set(node: &Node, set: &Value) -> HttpResponse {
    change(node, Method::POST, "/v1/policies:apply", set.to_string().into()).await
}

async fn change(node: &Node, method: Method, path: &str, body: Bytes) -> HttpResponse {
    node.admin_client().send(method, path, body).await.expect("the node responds")
}

/// Waits until a node knows the date of its cluster, and returns it in RFC 3339.
pub async fn date(node: &Node) -> String {
    eventually(TIMEOUT, "the cluster has a date", async || {
        let status: Value = node.client().get("/v1/cluster").await.map_err(|error| error.to_string())?.json();
        status["date"].as_str().map(str::to_owned).ok_or_else(|| status.to_string())
    })
    .await
}

/// Starts a cluster with these policies, and waits until all nodes have a date.
pub async fn dated_cluster(builder: ClusterBuilder, policies: &[Value]) -> Cluster {
    let cluster = builder.start().await;
    for node in cluster.nodes() {
        date(node).await;
    }
    apply_set(cluster.node(0), &json!({"policies": policies})).await.expect_status(200);
    cluster
}

/// A day on which monthly windows begin. It is days away, so that no window ends during a test.
pub struct BillingDay {
    pub starts_on: u32,
    /// When it comes next, as in `2027-01-09`.
    pub next: String,
}

impl BillingDay {
    /// The one that is about `days` (2 to 24) after today.
    pub fn in_days(days: u32) -> Self {
        let today = Utc::now().date_naive();
        let is_in_every_month = |day: &NaiveDate| day.day() <= 28;
        let next = today.iter_days().skip(days as usize).find(is_in_every_month).expect("days go on");
        Self { starts_on: next.day(), next: next.to_string() }
    }

    /// A calendar limit named `only`, in UTC.
    pub fn limit(&self, limit: u64) -> Value {
        let starts_on = self.starts_on;
        json!({"name": "only", "algorithm": "CalendarWindow", "limit": limit, "period": "Month", "startsOn": starts_on})
    }

    /// When the current window of [`limit`](Self::limit) ends.
    pub fn reset_at(&self) -> String {
        format!("{}T00:00:00Z", self.next)
    }
}
