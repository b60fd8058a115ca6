//! `QuotaOverride`s on real nodes.

mod administration;
mod decisions;
mod protocols;
mod sets;

use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

/// The policy `p`, which gives every client 10 hits a day.
fn ten_a_day() -> Value {
    policy("p", "", &json!([limit("FixedWindow", 10, "24h")]))
}

async fn cluster(nodes: u8) -> Cluster {
    dated_cluster(ClusterBuilder::new(nodes), &[ten_a_day()]).await
}

/// The limit of a client, and what is left of it. `None` if no limit applies.
async fn quota(node: &Node, client: &str) -> Option<(u64, u64)> {
    let answer = node.client().v1_check(&[("client_id", client)], 0).await.unwrap();
    answer.limits.first().map(|limit| (limit.limit, limit.remaining))
}

async fn is_admitted(node: &Node, client: &str, hits: i64) -> bool {
    node.client().v1_check(&[("client_id", client)], hits).await.unwrap().admitted
}

async fn get(node: &Node, path: &str) -> Value {
    node.client().get(path).await.unwrap().expect_status(200).json()
}
