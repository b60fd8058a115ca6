//! Requests as HTTP libraries and people really send them.

use hyper::Method;
use quorate_harness::client::check_body;
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

async fn send(node: &Node, path: &str, body: &Value) -> TcpStream {
    let (mut stream, body) = (TcpStream::connect(node.data()).await.unwrap(), body.to_string());
    let request = format!("POST {path} HTTP/1.1\r\nhost: node\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

async fn close_and_read(mut stream: TcpStream) -> String {
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_closes_its_sending_side_is_answered_but_waits_in_no_queue() {
    let cluster = ClusterBuilder::new(1).set("DEFAULT_LIMIT", "100/1d").start().await;
    let node = cluster.node(0);
    let mut hold = check_body(&[("client_id", "a")], 1);
    hold["ttl"] = "120000ms".into();
    for (path, body) in [
        ("/rate/increment?client_id=a", json!({})),
        ("/v1/check", check_body(&[("client_id", "a")], 1)),
        ("/v1/holds", hold),
        ("/v1/locks/job", json!({"owner": "first", "ttl": "5m"})),
    ] {
        for _ in 0..5 {
            let response = close_and_read(send(node, path, &body).await).await;
            assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
        }
    }
    let waiting = async |count: u64| {
        eventually(TIMEOUT, "the length of the queue", async || {
            let lock: Value = node.client().get("/v1/locks/job").await.unwrap().json();
            if lock["waiting"] == count { Ok(()) } else { Err(lock.to_string()) }
        })
        .await;
    };
    let waiter = send(node, "/v1/locks/job", &json!({"owner": "second", "ttl": "5m", "wait": "1m"})).await;
    waiting(1).await;
    let response = close_and_read(waiter).await;
    assert!(response.starts_with("HTTP/1.1 408") && response.contains("keep it open until the response"), "{response}");
    waiting(0).await;

    // It waits for the settlement of the five reservations.
    let mut check = check_body(&[("client_id", "a")], 90);
    check["wait"] = "1m".into();
    let response = close_and_read(send(node, "/v1/check", &check).await).await;
    assert!(response.starts_with("HTTP/1.1 408"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn request_behind_one_that_waits_is_answered() {
    let cluster = ClusterBuilder::new(1).start().await;
    let node = cluster.node(0);
    node.client().post("/v1/locks/job", &json!({"owner": "first", "ttl": "5m"})).await.unwrap().expect_status(200);
    let mut stream = send(node, "/v1/locks/job", &json!({"owner": "second", "ttl": "5m", "wait": "1m"})).await;
    let lock = eventually(TIMEOUT, "the request waits", async || {
        let lock: Value = node.client().get("/v1/locks/job").await.unwrap().json();
        if lock["waiting"] == 1 { Ok(lock) } else { Err(lock.to_string()) }
    })
    .await;
    stream.write_all(b"GET /health HTTP/1.1\r\nhost: node\r\n\r\n").await.unwrap();
    let release = format!("/v1/locks/job?owner=first&token={}", lock["token"]);
    node.client().send(Method::DELETE, &release, "".into()).await.unwrap().expect_status(200);
    let responses = close_and_read(stream).await;
    assert_eq!(responses.matches("HTTP/1.1 200").count(), 2, "{responses}");
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_is_the_id_of_a_check_or_reservation_but_not_of_a_gateway() {
    let cluster = ClusterBuilder::new(1).set("DEFAULT_LIMIT", "10/1d").start().await;
    let node = cluster.node(0);
    let used = async || 10 - node.client().v1_check(&[("client_id", "a")], 0).await.unwrap().limits[0].remaining;
    let post = async |key: &str, path: &str, body: &Value| {
        let mut client = node.client().header("idempotency-key", key.as_bytes()).header("x-client-id", b"a");
        client.post(path, body).await.unwrap().expect_status(200)
    };
    let mut body = check_body(&[("client_id", "a")], 1);
    (body["hits"], body["partial"], body["domain"]) = (2.0.into(), Value::Null, Value::Null);
    post("one", "/v1/check", &body).await;
    post("\"one\"", "/v1/check", &body).await;
    body["id"] = "one".into();
    post("another", "/v1/check", &body).await;
    assert_eq!(used().await, 2);

    (body["id"], body["ttl"]) = (Value::Null, "1m".into());
    let long = "k".repeat(255);
    let first: Value = post(&long, "/v1/holds", &body).await.json();
    assert_eq!(post(&long, "/v1/holds", &body).await.json::<Value>()["hold"]["id"], first["hold"]["id"]);
    assert_eq!(used().await, 4);

    for path in ["/v1/authorize?timeout=3s", "/rate/increment?client_id=a"].repeat(2) {
        post("three", path, &json!({})).await;
    }
    assert_eq!(used().await, 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_method_or_path_leads_to_the_right_one() {
    let cluster = ClusterBuilder::new(1).set("UI", "TRUE").start().await;
    let node = cluster.node(0);
    for (method, path, hint) in [
        (Method::GET, "/rate/increment", "there is no GET /rate/increment on this port; use POST"),
        (Method::POST, "/rate/check", "there is no POST /rate/check on this port; use GET\""),
        (Method::GET, "/", "The page is at /ui"),
        (Method::PUT, "/v1/policies/a/b", "are changed on the admin port"),
    ] {
        let response = node.client().send(method, path, "".into()).await.unwrap().expect_status(404);
        assert!(response.text().contains(hint), "{}", response.text());
    }
    for (path, page) in [("/", "ui"), ("/ui/", "../ui")] {
        assert_eq!(
            node.client().header("accept", b"text/html").get(path).await.unwrap().expect_status(307).header("location"),
            page
        );
    }
    assert!(node.admin_client().get("/").await.unwrap().text().contains("The data port has a page at /ui"));
}
