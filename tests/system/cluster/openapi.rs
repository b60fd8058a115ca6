//! The harness compares the responses of all tests with `openapi.json`. These tests make sure that it sees every operation.

use bytes::Bytes;
use quorate_harness::client::{Client, HttpResponse, check_body, policy};
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually};
use serde_json::{Value, json};

/// Sends a request such as `GET /ready`, and requires success.
async fn send(client: &mut Client, request: &str, body: &Value) -> HttpResponse {
    let (method, path) = request.split_once(' ').unwrap();
    let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
    let response = client.send(method.parse().unwrap(), path, body).await.unwrap();
    assert!(response.status < 300, "{request}: {} {}", response.status, response.text());
    response
}

async fn send_all(client: &mut Client, requests: &[&str]) {
    for request in requests {
        send(client, request, &Value::Null).await;
    }
}

async fn start_without_a_cluster(nodes: &[Node]) -> Vec<Value> {
    let mut members = vec![];
    nodes.iter().for_each(Node::start);
    for node in nodes {
        let status = async || node.admin_client().get("/v1/cluster").await.map_err(|error| error.to_string());
        let status: Value = eventually(TIMEOUT, "the node responds", status).await.json();
        members.push(json!({"id": status["node"], "name": node.name()}));
    }
    members
}

/// Repeats a request until the cluster's state allows it.
async fn post_until_accepted(what: &str, mut client: impl AsyncFnMut() -> Client, path: &str, body: &Value) {
    eventually(TIMEOUT, what, async || match client().await.post(path, body).await.unwrap() {
        response if response.status == 200 => Ok(()),
        response => Err(response.text()),
    })
    .await;
}

fn object(kind: &str, spec: &Value) -> Value {
    json!({"apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": {"name": "p"}, "spec": spec})
}

async fn write_objects(admin: &mut Client) {
    let month =
        json!({"name": "month", "algorithm": "CalendarWindow", "period": "Month", "limit": 100, "overflowTo": "packs"});
    let packs = json!({"name": "packs", "algorithm": "Balance", "limit": 10});
    let tokens = json!({"name": "tokens", "algorithm": "Balance", "limit": 10, "unit": "tokens", "soft": true});
    let mut policy = policy("p", "", &json!([month, packs, tokens]));
    policy["spec"]["accounts"] = json!({"thresholds": [1], "grace": "1h"});
    send(admin, "POST /v1/policies:apply", &json!({"policies": [policy]})).await;
    send(admin, "PUT /v1/policies/default/p", &policy).await;
    let limits = json!([{"name": "month", "limit": 200}]);
    let spec = json!({"policyRef": {"name": "p"}, "match": [{"key": "client_id", "exact": "a"}], "limits": limits});
    send(admin, "POST /v1/overrides:batch", &json!({"put": [object("QuotaOverride", &spec)]})).await;
    send(admin, "PUT /v1/overrides/default/p", &object("QuotaOverride", &spec)).await;
    let spec = json!({"keys": [{"key": "client_id", "from": "Header", "name": "x-client-id"}]});
    send(admin, "PUT /v1/bindings/default/p", &object("QuotaBinding", &spec)).await;
}

async fn decide(node: &Node) {
    let data = &mut node.client().header("x-client-id", b"a");
    let mut check = check_body(&[("client_id", "a")], 5);
    check["costs"] = json!({"tokens": 20, "unknown": 1});
    post_until_accepted("the cluster has a date", async || node.client(), "/v1/check", &check).await;
    send(data, "POST /v1/check", &json!({"checks": [check, check_body(&[("client_id", "a")], 1000)]})).await;
    send(data, "POST /v1/check", &json!({"requests": [check, {"descriptors": []}]})).await;
    send(data, "POST /v1/report", &check).await;
    let mut late = check.clone();
    late["time"] = "2020-01-01T00:00:00Z".into();
    assert_eq!(send(data, "POST /v1/report", &late).await.json::<Value>()["late"], true);
    send(&mut node.admin_client(), "POST /v1/explain", &check).await;
    send(data, "POST /v1/reset", &json!({"descriptors": check["descriptors"], "policy": "default/p"})).await;
    let simple = ["POST /rate/increment?client_id=a", "GET /rate/check?client_id=a", "POST /rate/reset?client_id=a"];
    send_all(data, &simple).await;
    send_all(data, &["GET /v1/authorize?timeout=3s", "GET /v1/bindings/default/p/authorize"]).await;

    check["ttl"] = "1h".into();
    let reserved: Value = send(data, "POST /v1/holds", &check).await.json();
    let hold = format!("/v1/holds/{}", reserved["hold"]["id"].as_str().unwrap());
    send(&mut node.admin_client(), "GET /v1/holds", &Value::Null).await;
    send(data, &format!("GET {hold}"), &Value::Null).await;
    send(data, &format!("POST {hold}/renew"), &json!({"ttl": "1h"})).await;
    send(data, &format!("POST {hold}/settle"), &json!({"hits": 1, "costs": {"tokens": 1}})).await;
    send(data, &format!("DELETE {hold}"), &Value::Null).await;

    let bucket: Value = send(data, "POST /bucket", &json!({"name": "a"})).await.json();
    let id = bucket["id"].as_str().unwrap().as_bytes();
    send(&mut node.client().header("x-api-id", id), "GET /example", &Value::Null).await;
}

async fn use_a_lock(data: &mut Client) {
    let lock: Value = send(data, "POST /v1/locks/l", &json!({"owner": "o", "ttl": "1h"})).await.json();
    send(data, "PUT /v1/locks/l", &json!({"owner": "o", "token": lock["token"], "ttl": "1h"})).await;
    send(data, "POST /v1/owners/o/renew", &json!({"ttl": "1h"})).await;
    let release = format!("DELETE /v1/locks/l?owner=o&token={}", lock["token"]);
    send_all(data, &["GET /v1/locks", "GET /v1/locks/l", "GET /v1/owners/o", &release, "DELETE /v1/owners/o"]).await;
}

async fn read_and_delete(admin: &mut Client) {
    let grant = json!({"id": "1", "client": {"client_id": "a"}, "name": "month", "grant": 1, "note": "goodwill"});
    send(admin, "POST /v1/accounts/default/p:adjust", &grant).await;
    let refund =
        json!({"id": "2", "client": {"client_id": "a"}, "name": "month", "refund": 1, "time": "2999-01-01T00:00:00Z"});
    assert_eq!(send(admin, "POST /v1/accounts/default/p:adjust", &refund).await.json::<Value>()["before"]["drawn"], 0);
    send(admin, "PUT /v1/settings", &json!({"countersMax": 1000})).await;
    let requests = [
        "GET /v1/accounts/default/p?key.client_id=a",
        "GET /v1/accounts/default/p?endedBy=2999-01-01T00:00:00Z",
        "GET /v1/accounts/default/p/adjustments",
        "GET /v1/events/default",
        "GET /v1/policies",
        "GET /v1/policies/default/p",
        "GET /v1/overrides",
        "GET /v1/overrides/default/p",
        "GET /v1/overrides:digests",
        "GET /v1/bindings",
        "GET /v1/bindings/default/p",
        "GET /v1/buckets",
        "GET /v1/explain?binding=default/p&client_id=a",
        "GET /v1/usage",
        "GET /v1/usage/default/p",
        "GET /v1/denied",
        "GET /v1/cluster",
        "GET /v1/settings",
        "GET /v1/backup?dryRun=true",
        "DELETE /v1/accounts/default/p?key.client_id=a",
        "DELETE /v1/buckets/a",
        "DELETE /v1/bindings/default/p",
        "DELETE /v1/overrides/default/p",
        "DELETE /v1/policies/default/p",
    ];
    send_all(admin, &requests).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn successful_response_of_every_operation_is_as_described() {
    let builder = |nodes| ClusterBuilder::new(nodes).set("BOOTSTRAP_EXPECT", "0");
    let cluster = builder(3).build().await;
    let members = json!({"members": start_without_a_cluster(cluster.nodes()).await});
    let node = cluster.node(0);
    post_until_accepted("the nodes see each other", async || node.admin_client(), "/v1/cluster/bootstrap", &members)
        .await;
    cluster.wait_until_ready().await;
    eventually(TIMEOUT, "the cluster has its feature level", async || {
        let status: Value = node.client().get("/v1/cluster").await.unwrap().json();
        let is_raised = status["featureLevel"].as_u64().is_some_and(|level| level >= 5);
        is_raised.then_some(()).ok_or_else(|| status.to_string())
    })
    .await;

    write_objects(&mut node.admin_client()).await;
    decide(node).await;
    use_a_lock(&mut node.client()).await;
    send_all(&mut node.client(), &["GET /health", "GET /metrics", "GET /raft/stats", "GET /openapi.json"]).await;
    let backup = send(&mut node.admin_client(), "GET /v1/backup", &Value::Null).await.body;
    read_and_delete(&mut node.admin_client()).await;
    let leader = async || cluster.node(cluster.leader().await).admin_client();
    post_until_accepted("a voter has caught up", leader, "/v1/cluster/transfer-leader", &Value::Null).await;
    let last = members["members"][2]["id"].as_str().unwrap();
    send(&mut node.admin_client(), &format!("PUT /v1/cluster/members/{last}/decommission"), &Value::Null).await;

    let restored = builder(1).with_lock_of(&cluster).build().await;
    start_without_a_cluster(restored.nodes()).await;
    let mut admin = restored.node(0).admin_client();
    admin.send(hyper::Method::POST, "/v1/restore?members=1", backup).await.unwrap().expect_status(200);

    let mut unchecked = restored.node(0).unchecked_operations();
    for node in cluster.nodes() {
        unchecked = &unchecked & &node.unchecked_operations();
    }
    assert!(unchecked.is_empty(), "add requests for {unchecked:?} to this test");
}

#[tokio::test(flavor = "multi_thread")]
#[should_panic(expected = "responses differ from openapi.json")]
async fn undescribed_response_in_a_background_task_fails_the_test() {
    let cluster = ClusterBuilder::new(1).start().await;
    let node = cluster.node(0);
    node.kill();
    // A server takes the node's place, and misspells a field.
    let listener = tokio::net::TcpListener::bind(node.data()).await.unwrap();
    let health = axum::routing::get(async || axum::Json(json!({"status": "ok", "wraning": "text"})));
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/health", health)).into_future());
    let mut client = node.client();
    let _ = tokio::spawn(async move { client.get("/health").await }).await;
}
