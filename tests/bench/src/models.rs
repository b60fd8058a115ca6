//! Measures streamed calls to a model through Envoy: with a cost from `ModelUsage`, and with one from `ResponseJson`.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse;
use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt as _, stream};
use hyper::Method;
use quorate_harness::cluster::{Cluster, Node, pause};
use quorate_harness::gateways::{Backend, Gateway};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::Options;
use crate::process::total_cpu;
use crate::report::{Figure, combine, median, ratio};
use crate::servers::{self, HUGE_LIMIT, processes};

const SOURCES: [&str; 2] = ["ModelUsage", "ResponseJson"];
const EVENTS: usize = 50;
/// So that each event is a chunk of its own.
const EVENT_PAUSE: Duration = Duration::from_millis(1);
const PROMPT_BYTES: usize = 2048;
const CALLERS: usize = 16;

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = servers::cluster().await?;
    let limit =
        json!({"name": "tokens", "algorithm": "FixedWindow", "limit": HUGE_LIMIT, "window": "1h", "unit": "tokens"});
    put(&cluster, "policies", "QuotaPolicy", "tokens", json!({"domain": "models", "limits": [limit]})).await?;
    let backend = Backend::serving(&cluster, Router::new().fallback(complete)).await;
    let nodes: Vec<_> = cluster.nodes().iter().map(Node::grpc).collect();
    let mut sides = Vec::new();
    for (number, source) in (0..).zip(SOURCES) {
        let (name, has_pointer) = (source.to_lowercase(), source == "ResponseJson");
        let cost = json!({"unit": "tokens", "reserve": 4000, "from": source, "name": has_pointer.then_some("/usage/total_tokens")});
        let keys = json!([{"key": "client_id", "from": "Header", "name": "X-Client-Id"}]);
        put(&cluster, "bindings", "QuotaBinding", &name, json!({"domain": "models", "keys": keys, "costs": [cost]}))
            .await?;
        let named = [("value: default/api", &*format!("value: bench/{name}"))];
        let envoy = Gateway::envoy(&cluster, number, "envoy-token-budget.yaml", &backend, &nodes, &named).await;
        call_for(options.span(), envoy.address, has_pointer).await?;
        let figures = [("first token", "ms"), ("CPU time", "µs")]
            .map(|(what, unit)| Figure::new(format!("{what}, {source}"), unit, vec![]));
        sides.push((envoy, has_pointer, figures));
    }
    for run in 1..=options.runs {
        println!("run {run} of {}", options.runs);
        // Neither side is always first.
        sides.reverse();
        for (envoy, asks_for_usage, [first_token, cpu]) in &mut sides {
            first_token.runs.push(median(&call_for(options.span(), envoy.address, *asks_for_usage).await?));
            let before = total_cpu(&processes(&cluster))?;
            let callers = (0..CALLERS).map(|_| call_for(options.span(), envoy.address, *asks_for_usage));
            let calls = try_join_all(callers).await?.concat().len();
            cpu.runs.push(total_cpu(&processes(&cluster))?.saturating_sub(before).as_secs_f64() * 1e6 / calls as f64);
        }
    }
    for node in cluster.nodes() {
        for cost in ["unreadable", "estimated", "interrupted", "lost"] {
            if node.client().metric(&format!(r#"quorate_ext_proc_settlements_total{{cost="{cost}"}}"#)).await? > 0 {
                return Err(format!("not reported, because some costs were {cost}"));
            }
        }
    }
    let mut figures: Vec<_> = sides.into_iter().flat_map(|(.., figures)| figures).collect();
    let first_tokens = ["first token, ModelUsage", "first token, ResponseJson"];
    figures.push(combine(&figures, "first token, difference", "ms", first_tokens, |ours, other| ours - other));
    figures.push(ratio(&figures, "CPU time, ModelUsage", "CPU time, ResponseJson"));
    Ok(figures)
}

async fn put(cluster: &Cluster, collection: &str, kind: &str, name: &str, spec: Value) -> Result<(), String> {
    let metadata = json!({"name": name, "namespace": "bench"});
    let object = json!({"apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
    let (mut admin, path) = (cluster.node(0).admin_client(), format!("/v1/{collection}/bench/{name}"));
    admin
        .send(Method::PUT, &path, object.to_string().into())
        .await
        .map_err(|error| error.to_string())?
        .expect_status(200);
    Ok(())
}

/// A chat completion, which has its usage only if the request asks for it.
async fn complete(request: String) -> impl IntoResponse {
    let event = |choices: Value, usage: Value| {
        let data = json!({"id": "chatcmpl-0123456789abcdef", "object": "chat.completion.chunk", "created": 1_800_000_000,
            "model": "small-1", "choices": choices, "usage": usage});
        Bytes::from(format!("data: {data}\n\n"))
    };
    let word = event(
        json!([{"index": 0, "delta": {"content": " word"}, "logprobs": null, "finish_reason": null}]),
        Value::Null,
    );
    let usage =
        event(json!([]), json!({"prompt_tokens": 500, "completion_tokens": EVENTS, "total_tokens": 500 + EVENTS}));
    let end = request.contains("include_usage").then_some(usage).into_iter().chain([Bytes::from("data: [DONE]\n\n")]);
    let later = stream::iter(std::iter::repeat_n(word.clone(), EVENTS - 1).chain(end)).then(async |event| {
        pause(EVENT_PAUSE).await;
        event
    });
    let body = Body::from_stream(stream::iter([word]).chain(later).map(Ok::<_, Infallible>));
    ([("content-type", "text/event-stream")], body)
}

/// Makes one call after the other, and returns the milliseconds until the first event of each.
async fn call_for(span: Duration, envoy: SocketAddr, asks_for_usage: bool) -> Result<Vec<f64>, String> {
    let mut body = json!({"model": "small-1", "messages": [{"role": "user", "content": "word".repeat(PROMPT_BYTES / 4)}], "stream": true});
    if asks_for_usage {
        body["stream_options"] = json!({"include_usage": true});
    }
    let (body, failed) = (body.to_string(), |error: std::io::Error| format!("a call has failed: {error}"));
    let head = format!(
        "POST /v1/chat/completions HTTP/1.1\r\nhost: bench\r\nx-client-id: a\r\ncontent-length: {}",
        body.len()
    );
    let (request, mut stream) = (format!("{head}\r\n\r\n{body}"), TcpStream::connect(envoy).await.map_err(failed)?);
    let (began, mut waits) = (Instant::now(), Vec::new());
    while began.elapsed() < span {
        let (sent, mut response, mut wait) = (Instant::now(), Vec::with_capacity(16 << 10), None);
        stream.write_all(request.as_bytes()).await.map_err(failed)?;
        while !response.ends_with(b"\r\n0\r\n\r\n") {
            if stream.read_buf(&mut response).await.map_err(failed)? == 0 || !response.starts_with(b"HTTP/1.1 200") {
                return Err(format!("a call has failed: {}", response.escape_ascii()));
            }
            wait = wait.or_else(|| response.windows(5).any(|word| word == b"data:").then(|| sent.elapsed()));
        }
        waits.push(wait.ok_or("a response has no event")?.as_secs_f64() * 1e3);
    }
    Ok(waits)
}
