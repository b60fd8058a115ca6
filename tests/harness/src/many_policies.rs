//! More policies than metrics have labels for.

use serde_json::{Value, json};

use crate::client::{check_body, limit, policy};
use crate::cluster::Cluster;

/// Replaces the policies of the admin API with 2000, `{name}-0` and so on. Each node then admits one request by each.
pub async fn use_many_policies(cluster: &Cluster, name: &str) {
    let names: Vec<String> = (0..2000).map(|number| format!("{name}-{number}")).collect();
    let limits = json!([limit("FixedWindow", 100, "24h")]);
    let policies: Vec<Value> = names.iter().map(|name| policy(name, &format!("{name}:"), &limits)).collect();
    let set = json!({ "policies": policies });
    cluster.node(0).admin_client().post("/v1/policies:apply", &set).await.unwrap().expect_status(200);
    let checks: Vec<Value> = names.iter().map(|name| check_body(&[("client_id", &format!("{name}:a"))], 1)).collect();
    for node in cluster.nodes() {
        for checks in checks.chunks(500) {
            let response = node.client().post("/v1/check", &json!({ "checks": checks })).await.unwrap().text();
            assert_eq!(response.matches(r#""admitted":true"#).count(), checks.len());
        }
    }
}
