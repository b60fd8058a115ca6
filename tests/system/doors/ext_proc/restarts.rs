//! Nodes restart and leave while a model answers. Each call is charged its true tokens.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use axum::routing::post;
use axum::{Json, Router};
use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, Full};
use hyper::Request;
use hyper::body::Incoming;
use quorate_client::hashed_key;
use quorate_harness::accounts::{account_policy, periods};
use quorate_harness::client::Client;
use quorate_harness::cluster::{ClusterBuilder, Node, Signal, TIMEOUT, eventually, figure, is_nightly, pause};
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::overrides::date;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::backend::{Model, events};
use super::providers::DONE;
use super::scene::{PATIENT, Scene, binding, monthly, with_files};

const CHAT: &str = "/v1/chat/completions";
const STREAMS: u64 = 50;
const INPUT: u64 = 500;
const RESERVE: u64 = 200_000;
const WORD: &str = "data: {\"choices\":[{\"index\":0,\"delta\":{\"content\":\"word \"}}]}\n\n";

/// Sends a word each second, until the test finishes the model's name. Then it reports `max_tokens` as its output.
async fn chat(State(model): State<Arc<Model>>, Json(call): Json<Value>) -> Response {
    let words = stream::repeat(WORD).then(async |word| {
        pause(Duration::from_secs(1)).await;
        word
    });
    let words = stream::iter([WORD]).chain(words.take_until(model.until_finished(call["model"].as_str().unwrap())));
    let usage = json!({"choices": [], "usage": {"prompt_tokens": INPUT, "completion_tokens": call["max_tokens"]}});
    events(words.map(Bytes::from).chain(stream::iter([format!("data: {usage}\n\n{DONE}").into()])))
}

async fn start(nodes: ClusterBuilder) -> Scene {
    let policy = account_policy(&monthly(100_000, 10 * RESERVE).into(), &[]);
    let binding = binding(&json!({
        "keys": [{"key": "client_id", "from": "HeaderDigest", "name": "Authorization"}],
        "costs": [{"unit": "tokens", "reserve": RESERVE, "from": "ModelUsage"}],
    }));
    let cluster = with_files(nodes.under_load(), &[policy, binding]).await;
    cluster.start_nodes(..).await;
    for node in cluster.nodes() {
        date(node).await;
    }
    let model = Model::new();
    let backend =
        Backend::serving(&cluster, Router::new().route(CHAT, post(chat)).with_state(Arc::clone(&model))).await;
    let ports: Vec<_> = cluster.nodes().iter().map(Node::grpc).collect();
    let envoy = Gateway::envoy(&cluster, 0, "envoy-token-budget.yaml", &backend, &ports, &[PATIENT]).await;
    Scene { envoy, model, backend, cluster }
}

/// A running call, with an API key and a cost of its own.
struct Call {
    key: String,
    tokens: u64,
    body: Incoming,
}

async fn open_call(scene: &Scene, model: &str, output: u64) -> Call {
    let key = format!("{model}-{output}");
    let call = json!({"model": model, "stream": true, "max_tokens": output});
    let request = Request::post(CHAT).header("host", "envoy").header("content-type", "application/json");
    let request = request.header("authorization", format!("Bearer {key}"));
    let response = scene.open(request.body(Full::<Bytes>::from(call.to_string())).unwrap()).await;
    assert_eq!(response.status(), 200, "{response:?}");
    Call { key, tokens: INPUT + output, body: response.into_body() }
}

async fn open_calls(scene: &Scene, model: &str, count: u64) -> Vec<Call> {
    join_all((1..=count).map(|output| open_call(scene, model, output))).await
}

/// Opens at least `count` calls, and more until one passes through `node`. Envoy uses all nodes while most are unchecked,
/// so a node that it has used may get no calls until its own health check takes effect.
async fn open_calls_through(scene: &Scene, node: &Node, model: &str, count: u64) -> Vec<Call> {
    let mut calls = open_calls(scene, model, count).await;
    eventually(TIMEOUT, "the node has a stream", async || {
        if open_streams(node).await? > 0 {
            return Ok(());
        }
        calls.push(open_call(scene, model, calls.len() as u64 + 1).await);
        Err("it has none".to_owned())
    })
    .await;
    calls
}

/// Ends the calls to a model, and checks that each arrives whole and is charged its tokens, as `reader` sees them.
async fn finish(scene: &Scene, model: &str, mut calls: Vec<Call>, reader: &Node) {
    scene.model.finish(model);
    for call in &mut calls {
        let text = timeout(TIMEOUT, (&mut call.body).collect()).await.unwrap().unwrap().to_bytes();
        assert!(text.starts_with(WORD.as_bytes()) && text.ends_with(DONE.as_bytes()), "{text:?}");
    }
    let charged = eventually(TIMEOUT, "all calls are settled", async || {
        let periods = periods(&mut reader.admin_client(), "").await;
        let used = |call: &Call| {
            let digest = hashed_key(&call.key);
            let period = periods.iter().find(|it| it.client_id() == digest && it.name == "tokens" && it.reserved == 0);
            period.map(|period| period.used).ok_or_else(|| format!("{} is not", call.key))
        };
        calls.iter().map(used).collect::<Result<Vec<_>, _>>()
    })
    .await;
    assert_eq!(charged, calls.iter().map(|call| call.tokens).collect::<Vec<_>>());
}

async fn open_streams(node: &Node) -> Result<u64, String> {
    Client::new(node.health()).metric("quorate_ext_proc_streams").await
}

/// Twice the time of a reservation, so that a draining node must renew it.
async fn answer_for_a_minute_at_night() {
    if is_nightly() {
        pause(Duration::from_mins(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_charges_each_stream_its_true_tokens() {
    let scene = start(ClusterBuilder::new(3)).await;
    for (at, node) in scene.cluster.nodes().iter().enumerate() {
        scene.wait_until_envoy_uses_all_nodes().await;
        let calls = open_calls_through(&scene, node, node.name(), STREAMS).await;
        let own = open_streams(node).await.unwrap();
        assert!(own > 0);
        node.signal(Signal::TERM);
        eventually(TIMEOUT, "the gRPC port is closed", async || {
            TcpStream::connect(node.grpc()).await.err().map(drop).ok_or_else(|| "it is open".to_owned())
        })
        .await;
        let other = scene.cluster.node((at + 1) % 3);
        let later = format!("later-{at}");
        finish(&scene, &later, open_calls(&scene, &later, 3).await, other).await;
        answer_for_a_minute_at_night().await;
        let awaited = open_streams(node).await;
        finish(&scene, node.name(), calls, other).await;
        assert_eq!(awaited, Ok(own), "it serves its metrics while it waits");
        assert!(node.wait_for_exit(TIMEOUT).await.success());
        figure(&format!("{} waited for {own} streams, and all were charged exactly", node.name()));
        node.start();
        node.wait_until_ready().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn decommissioned_leader_stays_a_member_until_its_streams_are_settled() {
    let scene = start(ClusterBuilder::new(3)).await;
    scene.wait_until_envoy_uses_all_nodes().await;
    let leader = scene.cluster.leader().await;
    let leaving = scene.cluster.node(leader);
    let other = scene.cluster.node((leader + 1) % 3);
    let calls = open_calls_through(&scene, leaving, "long", STREAMS).await;
    assert!(open_streams(leaving).await.unwrap() > 0);
    decommission(leaving).await;
    leaving.wait_for_log("waiting for running responses").await;
    eventually(TIMEOUT, "the cluster says for what it waits", async || {
        let status = other.client().get("/v1/cluster").await.unwrap().text();
        if status.contains("once its running responses have ended") { Ok(()) } else { Err(status) }
    })
    .await;
    finish(&scene, "later", open_calls(&scene, "later", 3).await, other).await;
    answer_for_a_minute_at_night().await;
    finish(&scene, "long", calls, other).await;
    leaving.wait_for_log("was removed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endless_stream_delays_a_removal_only_for_the_timeout() {
    let scene = start(ClusterBuilder::new(2).set("STREAM_DRAIN_TIMEOUT", "1s")).await;
    scene.wait_until_envoy_uses_all_nodes().await;
    let leaving = scene.cluster.node(1 - scene.cluster.leader().await);
    let calls = open_calls_through(&scene, leaving, "endless", 20).await;
    decommission(leaving).await;
    let log = leaving.wait_for_log("was removed").await;
    assert!(log.contains("raise STREAM_DRAIN_TIMEOUT"), "{log}");
    scene.model.finish("endless");
    for call in calls {
        assert!(timeout(TIMEOUT, call.body.collect()).await.unwrap().unwrap().to_bytes().ends_with(DONE.as_bytes()));
    }
}

async fn decommission(node: &Node) {
    let members = node.client().cluster_status().await.unwrap().members;
    let member = members.iter().find(|member| member.name == node.name()).unwrap();
    node.admin_client().decommission(&member.id).await.unwrap().expect_status(202);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_node_serves_all_clients_while_it_waits() {
    let scene = start(ClusterBuilder::new(1)).await;
    let node = scene.node();
    let call = open_calls(&scene, "long", 1).await.remove(0);
    node.signal(Signal::TERM);
    node.wait_for_log("waiting for running responses").await;
    let later = open_calls(&scene, "later", 1).await.remove(0);
    scene.model.finish("later");
    later.body.collect().await.unwrap();
    Client::new(node.health()).get("/ready").await.unwrap().expect_status(200);
    periods(&mut node.admin_client(), "").await;
    scene.model.finish("long");
    call.body.collect().await.unwrap();
    assert!(node.wait_for_exit(TIMEOUT).await.success());
    scene.cluster.start_nodes(..).await;
    assert_eq!(scene.tokens_of(&call.key).await, call.tokens);
    assert_eq!(scene.tokens_of(&later.key).await, later.tokens);
}

#[tokio::test(flavor = "multi_thread")]
async fn second_signal_ends_the_wait_and_the_call_costs_no_minimum() {
    let scene = start(ClusterBuilder::new(1)).await;
    let node = scene.node();
    let call = open_calls(&scene, "endless", 1).await.remove(0);
    node.signal(Signal::TERM);
    node.wait_for_log("waiting for running responses").await;
    node.stop().await;
    scene.cluster.start_nodes(..).await;
    let estimate = scene.tokens_of(&call.key).await;
    assert!((1..INPUT).contains(&estimate), "{estimate}");
}
