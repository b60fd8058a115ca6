//! A request that enters through a follower is one trace, with the steps of both nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use prost::Message as _;
use quorate_harness::cluster::{ClusterBuilder, eventually};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::gateway_apis::wait_for_reservations;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const PARENT: &str = "b7ad6b7169203331";

#[derive(Debug)]
struct Span {
    node: String,
    trace: String,
    id: String,
    parent: String,
    attributes: String,
}

fn hex(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

/// Accepts traces as a collector does, and passes them on by their names.
async fn collect(State(spans): State<UnboundedSender<(String, Span)>>, body: Bytes) -> StatusCode {
    for resource in ExportTraceServiceRequest::decode(body).unwrap().resource_spans {
        let attributes = resource.resource.unwrap().attributes;
        let node = attributes.into_iter().find(|attribute| attribute.key == "service.instance.id").unwrap();
        let Some(Value::StringValue(node)) = node.value.and_then(|value| value.value) else { panic!("no name") };
        for span in resource.scope_spans.into_iter().flat_map(|scope| scope.spans) {
            let [trace, id, parent] = [&span.trace_id, &span.span_id, &span.parent_span_id].map(|id| hex(id));
            let attributes = format!("{:?}", span.attributes);
            spans.send((span.name, Span { node: node.clone(), trace, id, parent, attributes })).unwrap();
        }
    }
    StatusCode::OK
}

async fn collector() -> (String, UnboundedReceiver<(String, Span)>) {
    let (sender, spans) = unbounded_channel();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let routes = Router::new().route("/v1/traces", post(collect)).with_state(sender);
    tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
    (format!("http://{address}"), spans)
}

#[tokio::test(flavor = "multi_thread")]
async fn request_through_a_follower_is_one_trace_across_both_nodes() {
    let (endpoint, mut received) = collector().await;
    let cluster = ClusterBuilder::new(3)
        .set("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)
        .set("TRACE_ONE_IN", "1000000000")
        .set("OTEL_BSP_SCHEDULE_DELAY", "50")
        .set("DEFAULT_LIMIT", "10/60s")
        .start()
        .await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    // Spans reach other nodes from the same feature level on.
    wait_for_reservations(cluster.node(follower)).await;
    let traced = |flags: &str| format!("00-{TRACE}-{PARENT}-{flags}").into_bytes();
    let mut client = cluster.node(follower).client().header("traceparent", &traced("00"));
    client.expect_admitted("not-traced").await.unwrap();
    let mut client = cluster.node(follower).client().header("traceparent", &traced("01"));
    client.expect_admitted("alice").await.unwrap();

    let mut spans = BTreeMap::new();
    eventually(Duration::from_secs(20), "all steps arrive", async || {
        while let Ok((name, span)) = received.try_recv() {
            assert_eq!(span.trace, TRACE, "{name}");
            assert!(!span.attributes.contains("alice"), "{span:?}");
            assert!(spans.insert(name.clone(), span).is_none(), "{name} twice");
        }
        if spans.len() == 5 { Ok(()) } else { Err(format!("{spans:#?}")) }
    })
    .await;
    let mut parent = PARENT.to_owned();
    for name in ["POST /rate/increment", "admission", "ask the leader"] {
        let span = &spans[name];
        assert_eq!((&span.parent, &span.node), (&parent, &cluster.node(follower).name().to_owned()), "{name}");
        parent.clone_from(&span.id);
    }
    for name in ["commit", "apply"] {
        let span = &spans[name];
        assert_eq!((&span.parent, &span.node), (&parent, &cluster.node(leader).name().to_owned()), "{name}");
    }
}
