//! Each protocol gets one request on each of three nodes. Against a limit of two, the third is denied.

use std::sync::Arc;

use quorate_harness::client::{HttpResponse, Outcome};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT};
use quorate_harness::grpc::{GrpcConnection, OK, OVER_LIMIT, RateLimitRequest};
use quorate_harness::overrides::apply_set;
use quorate_harness::redis::{Connection, wait_for_keys};
use serde_json::{Value, json};

async fn cluster() -> Arc<Cluster> {
    ClusterBuilder::new(3).portable().redis().set("DEFAULT_LIMIT", "2/24h").shared().await
}

async fn on_each_node<T>(cluster: &Cluster, request: impl AsyncFn(&Node) -> T) -> [T; 3] {
    [request(cluster.node(0)).await, request(cluster.node(1)).await, request(cluster.node(2)).await]
}

async fn get(node: &Node, path: &str, header: &'static str, value: &str) -> HttpResponse {
    node.client().header(header, value.as_bytes()).get(path).await.unwrap()
}

async fn grpc(node: &Node) -> GrpcConnection {
    GrpcConnection::open(node.grpc()).await.unwrap().with_timeout(TIMEOUT)
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_increment_admits_the_limit() {
    let outcomes = on_each_node(&*cluster().await, async |node| node.client().increment("rate").await).await;
    assert_eq!(outcomes, [Outcome::Admitted, Outcome::Admitted, Outcome::Denied]);
}

#[tokio::test(flavor = "multi_thread")]
async fn check_admits_the_limit() {
    let check = async |node: &Node| node.client().v1_check(&[("client_id", "check")], 1).await.unwrap().admitted;
    assert_eq!(on_each_node(&*cluster().await, check).await, [true, true, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn authorize_admits_the_limit() {
    let authorize = async |node: &Node| get(node, "/v1/authorize?timeout=3s", "x-client-id", "authorize").await.status;
    assert_eq!(on_each_node(&*cluster().await, authorize).await, [200, 200, 429]);
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_admits_the_limit() {
    let cluster = cluster().await;
    let bucket: Value = cluster.node(0).client().post("/bucket", &json!({"name": "client123"})).await.unwrap().json();
    let example = async |node: &Node| get(node, "/example", "x-api-id", bucket["id"].as_str().unwrap()).await.status;
    // Its built-in policy admits 100.
    let others = json!({"domain": "bucket", "descriptors": [[{"key": "api_id", "value": bucket["id"]}]], "hits": 98});
    cluster.node(0).client().post("/v1/check", &others).await.unwrap().expect_status(200);
    assert_eq!(on_each_node(&cluster, example).await, [200, 200, 429]);
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_limit_service_of_envoy_admits_the_limit() {
    let request = RateLimitRequest::of_client("envoy");
    let call = async |node: &Node| grpc(node).await.should_rate_limit(&request).await.overall_code;
    assert_eq!(on_each_node(&*cluster().await, call).await, [OK, OK, OVER_LIMIT]);
}

#[tokio::test(flavor = "multi_thread")]
async fn external_processing_of_envoy_admits_the_limit() {
    let cluster = cluster().await;
    let keys = json!([{"key": "client_id", "from": "Header", "name": "x-client-id"}]);
    let binding = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaBinding", "metadata": {"name": "api"},
        "spec": {"domain": "default", "timeout": "5s", "keys": keys},
    });
    // Bindings need a feature level that the cluster reaches just after its bootstrap.
    wait_for_keys(cluster.node(0)).await;
    apply_set(cluster.node(0), &json!({"policies": [], "bindings": [binding]})).await.expect_status(200);
    let is_admitted = async |node: &Node| grpc(node).await.process_headers("default/api", "processed").await.is_none();
    assert_eq!(on_each_node(&cluster, is_admitted).await, [true, true, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_clients_share_a_counter() {
    let increment = async |node: &Node| {
        wait_for_keys(node).await;
        Connection::open(node.redis_address()).await.call("INCR visits").await
    };
    assert_eq!(on_each_node(&*cluster().await, increment).await, [":1", ":2", ":3"]);
}
