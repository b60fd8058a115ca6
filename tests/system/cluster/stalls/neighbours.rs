//! DNS, the trace collector, reloaded files and readers of responses all stall at the same time.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use bytes::Bytes;
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_harness::accounts::{ACCOUNTS, EVENTS, account_policy, credit};
use quorate_harness::certificates::{build_encrypted, new_token};
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, Signal, TIMEOUT, eventually};
use quorate_harness::files::repository_path;
use quorate_harness::load::Load;
use serde_json::json;
use tokio::net::unix::pipe;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;

use super::{create_pipe, expect_healthy};

/// Makes every lookup by the system's resolver hang on this node.
fn hang_lookups(cluster: &Cluster, node: &Node) {
    let source = repository_path("tests/system/cluster/stalls/hanging_lookups.c");
    let library = cluster.dir().join("hanging.so");
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status().unwrap().success());
    node.set("LD_PRELOAD", library.display().to_string());
}

/// A response of which the client accepts one byte: its HTTP/2 window has no room for more.
async fn unread_response(address: SocketAddr, path: &str, authorization: &str) -> Response<Incoming> {
    let stream = TokioIo::new(TcpStream::connect(address).await.unwrap());
    let mut builder = http2::Builder::new(TokioExecutor::new());
    let (mut sender, connection) = builder.initial_stream_window_size(1).handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let request = Request::get(format!("http://{address}{path}")).header("authorization", authorization);
    let response = timeout(TIMEOUT, sender.send_request(request.body(Empty::<Bytes>::new()).unwrap())).await;
    let response = response.expect(path).unwrap();
    assert_eq!(response.status(), 200, "{path}");
    response
}

/// Puts pipes in place of a node's tokens, certificate and policies. The result keeps the node reading the last.
async fn stall_files(cluster: &Cluster, node: &Node) -> pipe::Sender {
    for file in ["tokens", "certs/node/tls.crt", "policies/p.json"] {
        create_pipe(&cluster.dir().join(file));
    }
    eventually(TIMEOUT, "tokens and certificate are refused", async || match node.log() {
        log if log.matches("it is not a file").count() == 2 => Ok(()),
        log => Err(log),
    })
    .await;
    node.signal(Signal::HUP);
    eventually(TIMEOUT, "the node opens the policy file", async || {
        pipe::OpenOptions::new().open_sender(cluster.dir().join("policies/p.json")).map_err(|error| error.to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn dns_collector_files_and_readers_stall_decisions_and_health_go_on() {
    let builder = ClusterBuilder::new(2).set("TOKENS_FILE", "{dir}/tokens").set("POLICIES", "{dir}/policies");
    // The queue of spans overflows soon.
    let builder = builder.set("TRACE_ONE_IN", "1").set("OTEL_BSP_SCHEDULE_DELAY", "50");
    let cluster = build_encrypted(builder.set("OTEL_BSP_MAX_QUEUE_SIZE", "16")).await;
    let (token, line) = new_token("test", "decide,read,member");
    let authorization = format!("Bearer {token}");
    let authorized = |client: Client| client.header("authorization", authorization.as_bytes()).with_timeout(TIMEOUT);
    fs::write(cluster.dir().join("tokens"), line).unwrap();
    fs::create_dir(cluster.dir().join("policies")).unwrap();
    fs::write(cluster.dir().join("policies/p.json"), account_policy(&json!([credit(10)]), &[]).to_string()).unwrap();

    let dns = UdpSocket::bind((cluster.spare_address(100), 5353)).await.unwrap();
    let collector = TcpListener::bind((cluster.spare_address(100), 4318)).await.unwrap();
    let [first, second] = cluster.nodes() else { unreachable!() };
    for node in [first, second] {
        node.set("CLUSTERS", format!("{},{},nodes.test.:21011", first.gossip(), second.gossip()));
        node.set("BOOTSTRAP_EXPECT", "2");
        node.set("DNS_SERVER", dns.local_addr().unwrap().to_string());
    }
    first.set("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", collector.local_addr().unwrap()));
    second.set("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector.test:4318");
    hang_lookups(&cluster, second);
    cluster.start_nodes(..).await;

    timeout(TIMEOUT, dns.recv(&mut [0; 512])).await.expect("a node asks the silent DNS server").unwrap();
    let _export = timeout(TIMEOUT, collector.accept()).await.expect("a node calls the silent collector").unwrap();
    eventually(TIMEOUT, "the lookup of the collector hangs", async || {
        let lookups = fs::read_to_string(cluster.dir().join("lookups")).unwrap_or_default();
        if lookups.contains("collector.test") { Ok(()) } else { Err(lookups) }
    })
    .await;
    let _policy_file = stall_files(&cluster, first).await;
    let mut unread = vec![unread_response(first.admin(), "/v1/backup", &authorization).await];
    for (address, path) in [
        (first.health(), "/metrics"),
        (first.data(), "/metrics"),
        (first.data(), "/v1/policies"),
        (first.data(), ACCOUNTS),
        (first.data(), EVENTS),
    ] {
        unread.push(unread_response(address, path, &authorization).await);
        // Other readers are not kept waiting either.
        authorized(Client::new(address)).get(path).await.unwrap().expect_status(200);
    }

    let load = Load { connections: 4, requests: 100, ..Load::increments(cluster.addresses(), "alice") };
    let history = load.start_as(authorized).finish().await;
    assert_eq!(history.admitted(), 100, "{:?}", history.errors());
    for node in [first, second] {
        expect_healthy(node.data()).await;
        expect_healthy(node.health()).await;
    }
    tokio::join!(first.stop(), second.stop());
}
