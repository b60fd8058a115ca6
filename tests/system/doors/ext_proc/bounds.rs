//! A node's memory stays bounded with large responses and many streams. With `NIGHTLY=1` the response has 1 GiB.

use std::time::{Duration, Instant};

use futures::future::join_all;
use http_body_util::BodyExt as _;
use hyper::Method;
use quorate_harness::accounts::account_policy;
use quorate_harness::cluster::{ClusterBuilder, Signal, figure, is_nightly, pause};
use serde_json::json;

use super::backend::USED;
use super::scene::{
    Events, FAIL_OPEN, HTTP2_BACKEND, NAMED_BINDING, Scene, binding, client, envoy, json_costs, monthly, request,
};
use crate::decision;

async fn scene(changes: &[(&str, &str)]) -> Scene {
    let policy = account_policy(&monthly(100_000, 100_000_000).into(), &[]);
    let scene = Scene::of(ClusterBuilder::new(1).under_load(), &policy, &json_costs(), changes).await;
    // The code that a request needs counts as memory once it has run.
    scene.get("first", "/").await.expect_status(200);
    scene
}

#[tokio::test(flavor = "multi_thread")]
async fn cost_at_the_end_of_a_large_response_is_read_in_bounded_memory() {
    let mebibytes = if is_nightly() { 1024 } else { 64 };
    let scene = scene(&[]).await;
    let (started, mut bytes) = (Instant::now(), 0);
    let download = async {
        let mut body = scene.open(request("acme", &format!("/large/{mebibytes}"))).await.into_body();
        while let Some(frame) = body.frame().await {
            bytes += frame.unwrap().into_data().unwrap().len();
        }
    };
    let grown = scene.node().peak_growth_bytes(download).await;
    figure(&format!(
        "a response of {mebibytes} MiB took {:?}; the node grew by {} KiB",
        started.elapsed(),
        grown >> 10
    ));
    assert_eq!((bytes, scene.used("acme").await), ((mebibytes << 20) + 40, (1, USED)));
    assert!(grown < 16 << 20, "{} MiB", grown >> 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_thousand_open_streams_are_all_counted_in_bounded_memory() {
    const STREAMS: u64 = 2000;
    let scene = scene(&[FAIL_OPEN, HTTP2_BACKEND]).await;
    let connections = join_all((0..4).map(|_| scene.connect_http2())).await;
    let all = async {
        let opened = join_all((0..STREAMS).zip(connections.iter().cycle()).map(async |(_, connection)| {
            let response = connection.clone().send_request(request("acme", "http://envoy/events/a")).await.unwrap();
            Events::begin(response).await.unwrap()
        }))
        .await;
        scene.expect_metric("quorate_ext_proc_streams", STREAMS).await;
        scene.model.finish("a");
        assert!(join_all(opened.into_iter().map(Events::completes)).await.into_iter().all(|is_whole| is_whole));
        assert_eq!(scene.used("acme").await, (STREAMS, STREAMS * USED));
    };
    let grown = scene.node().peak_growth_bytes(all).await;
    figure(&format!("with {STREAMS} open streams the node grew by {} MiB", grown >> 20));
    assert!(grown < 96 << 20, "{} MiB", grown >> 20);
    scene.expect_metric("quorate_ext_proc_streams", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn namespace_with_all_its_streams_is_refused_and_another_is_not() {
    const SHARE: usize = 8192;
    let scene = scene(&[FAIL_OPEN, HTTP2_BACKEND]).await;
    scene.expect_metric("quorate_ext_proc_streams", 0).await;
    let mut open = Vec::new();
    let fill = async {
        while open.len() < SHARE {
            let connection = scene.connect_http2().await;
            let send = |_| connection.clone().send_request(request("acme", "http://envoy/events/a"));
            open.extend(join_all((0..512).map(send)).await.into_iter().map(Result::unwrap));
        }
    };
    let grown = scene.node().peak_growth_bytes(fill).await;
    figure(&format!("with {SHARE} open streams the node grew by {} MiB", grown >> 20));
    assert!(open.iter().all(|response| response.status() == 200));
    let refused = scene.get("globex", "/").await;
    assert_eq!((decision(&refused), refused.header("retry-after")), ((503, "refused"), "1"));

    let mut other = binding(&json!({}));
    (other["metadata"]["namespace"], other["spec"]["domain"]) = ("other".into(), "other".into());
    let put = scene.node().admin_client().send(Method::PUT, "/v1/bindings/other/api", other.to_string().into()).await;
    put.unwrap().expect_status(200);
    let named = NAMED_BINDING.replace("default", "other");
    let envoy = envoy(&scene.cluster, 1, &scene.backend, &[(NAMED_BINDING, &named)]).await;
    assert_eq!(decision(&client(&envoy, json!({})).get("/").await.unwrap()), (200, "admit"));
}

/// Each reset reaches the node, on the connections that the other streams use.
#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_clients_that_leave_cut_no_other_stream() {
    let scene = scene(&[HTTP2_BACKEND]).await;
    let staying = join_all((0..20).map(|_| scene.events("acme", "a"))).await;
    for _ in 0..6 {
        let connection = scene.connect_http2().await;
        let send = |uri| connection.clone().send_request(request("globex", uri));
        let leaving: Vec<_> = (0..400).map(|_| send("http://envoy/silent")).collect();
        // Envoy has the others once it has answered this one.
        assert_eq!(send("http://envoy/empty/404").await.unwrap().status(), 404);
        drop(leaving);
    }
    scene.expect_metric("quorate_ext_proc_streams", 20).await;
    scene.model.finish("a");
    for events in staying {
        assert!(events.unwrap().completes().await);
    }
    assert_eq!(scene.used("acme").await, (20, 20 * USED));
}

#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_small_chunks_that_wait_for_a_stalled_node_cut_no_stream() {
    const STREAMS: u64 = 60;
    let scene = scene(&[]).await;
    let open = join_all((0..STREAMS).map(|_| scene.open(request("acme", "/chatty/a")))).await;
    scene.node().signal(Signal::STOP);
    scene.model.finish("a");
    pause(Duration::from_millis(2500)).await;
    scene.node().signal(Signal::CONT);
    let bodies = join_all(open.into_iter().map(|response| response.into_body().collect())).await;
    assert_eq!(bodies.iter().filter(|body| body.is_err()).count(), 0, "streams were cut");
    assert_eq!(scene.used("acme").await, (STREAMS, STREAMS * USED));
}
