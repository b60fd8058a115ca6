//! Tests the APIs behind real gateways: Envoy, nginx and Traefik, configured by the recipes in `docs/guides/recipes`.
//!
//! `make test-doors` downloads the programs and runs these tests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod access_logs;
mod apis;
mod binding_authorize;
mod browsers;
mod envoy;
mod ext_proc;
mod fail_open;
mod failover;
mod k6;
mod nginx;
mod shared_quota;
mod spellings;
mod tokens;
mod traefik;

use quorate_harness::client::{Client, HttpResponse, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder};
use quorate_harness::files::repository_text;
use serde_json::{Value, json};

/// The path of requests to gateways. Its query must not influence the descriptor of the client.
const PATH: &str = "/some/path?domain=nobodys";

/// Creates a policy in the domain of the recipes.
async fn put_edge_policy(cluster: &Cluster, hits: u64) {
    put_edge_policy_as(cluster.node(0).admin_client(), hits).await;
}

async fn put_edge_policy_as(mut administrator: Client, hits: u64) {
    let mut edge = policy("edge", "", &json!([limit("FixedWindow", hits, "1h")]));
    edge["spec"]["domain"] = json!("edge");
    administrator.put_policy(&edge).await.unwrap();
}

/// Three nodes of which only the first still runs. In the domain of the recipes, requests of clients `open-…` are
/// admitted without a decision, and those of `shut-…` are not.
async fn cluster_without_quorum() -> Cluster {
    without_quorum(ClusterBuilder::new(3)).await
}

async fn without_quorum(three_nodes: ClusterBuilder) -> Cluster {
    let cluster = three_nodes.start().await;
    lose_quorum(&cluster).await;
    cluster
}

async fn lose_quorum(cluster: &Cluster) {
    for (name, on_unavailable) in [("open", "Allow"), ("shut", "Deny")] {
        let mut policy = policy(name, &format!("{name}-"), &json!([limit("FixedWindow", 1000, "1h")]));
        policy["spec"]["domain"] = json!("edge");
        policy["spec"]["onUnavailable"] = json!(on_unavailable);
        cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
        // This response shows that the first node has applied the policy.
        assert_eq!(remaining(cluster, 0, &format!("{name}-a")).await, 1000);
    }
    cluster.node(1).kill();
    cluster.node(2).kill();
}

/// The remaining quota of a client in the domain of the recipes.
async fn remaining(cluster: &Cluster, node: usize, id: &str) -> u64 {
    let body = json!({"domain": "edge", "hits": 0, "descriptors": [[{"key": "client_id", "value": id}]]});
    let response = cluster.node(node).client().post("/v1/check", &body).await.unwrap();
    response.json::<Value>()["limits"][0]["remaining"].as_u64().unwrap()
}

/// The status, and the limiter's decision.
fn decision(response: &HttpResponse) -> (u16, &str) {
    (response.status, response.header("x-ratelimit-decision"))
}

/// The first code block with this word in the guide about gateways and secured clusters.
fn from_guide(word: &str) -> String {
    let page = repository_text("docs/guides/security-gateways.md");
    page.split("```").find(|block| block.contains(word)).unwrap().split_once('\n').unwrap().1.to_owned()
}
