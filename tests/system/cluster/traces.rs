//! A request that enters through a follower is one trace, with the steps of both nodes. The variables of OpenTelemetry say
//! where it goes, and none of them stops a node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use prost::Message as _;
use quorate_certificates::hex;
use quorate_harness::certificates::create_certificates;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::tls_relay::start_tls_relay;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::gateway_apis::wait_for_reservations;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const PARENT: &str = "b7ad6b7169203331";

#[derive(Debug)]
struct Span {
    service: String,
    node: String,
    trace: String,
    id: String,
    parent: String,
    attributes: String,
}

/// Accepts traces as a collector does, and passes them on by their names.
async fn collect(State(spans): State<UnboundedSender<(String, Span)>>, body: Bytes) -> StatusCode {
    for resource in ExportTraceServiceRequest::decode(body).unwrap().resource_spans {
        let attributes = resource.resource.unwrap().attributes;
        let [service, node] = ["service.name", "service.instance.id"].map(|key| {
            let value = attributes.iter().find(|attribute| attribute.key == key).and_then(|it| it.value.clone()?.value);
            let Some(Value::StringValue(text)) = value else { panic!("no {key}") };
            text
        });
        for span in resource.scope_spans.into_iter().flat_map(|scope| scope.spans) {
            let [trace, id, parent] = [&span.trace_id, &span.span_id, &span.parent_span_id].map(|id| hex(id));
            let attributes = format!("{:?}", span.attributes);
            spans
                .send((span.name, Span { service: service.clone(), node: node.clone(), trace, id, parent, attributes }))
                .unwrap();
        }
    }
    StatusCode::OK
}

/// Starts a collector that accepts traces at this path.
async fn collector(cluster: &Cluster, path: &str) -> (SocketAddr, UnboundedReceiver<(String, Span)>) {
    let (sender, spans) = unbounded_channel();
    let listener = tokio::net::TcpListener::bind((cluster.spare_address(100), 4318)).await.unwrap();
    let address = listener.local_addr().unwrap();
    let routes = Router::new().route(path, post(collect)).with_state(sender);
    tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
    (address, spans)
}

#[tokio::test(flavor = "multi_thread")]
async fn request_through_a_follower_is_one_trace_across_both_nodes() {
    let cluster = ClusterBuilder::new(3)
        .set("TRACE_ONE_IN", "1000000000")
        .set("OTEL_BSP_SCHEDULE_DELAY", "50")
        .set("DEFAULT_LIMIT", "10/60s")
        .build()
        .await;
    let (address, mut received) = collector(&cluster, "/v1/traces").await;
    for node in cluster.nodes() {
        node.set("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{address}"));
    }
    cluster.start_nodes(..).await;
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
            assert_eq!((span.trace.as_str(), span.service.as_str()), (TRACE, "quorate"), "{name}");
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

/// One node that traces every request. It is not started yet.
async fn tracing_node() -> Cluster {
    ClusterBuilder::new(1).set("TRACE_ONE_IN", "1").set("OTEL_BSP_SCHEDULE_DELAY", "50").build().await
}

async fn wait_for_warning(node: &Node, text: &str) {
    eventually(TIMEOUT, text, async || if node.log().contains(text) { Ok(()) } else { Err(node.log()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoint_for_traces_is_used_as_it_is_with_the_name_of_the_service() {
    let cluster = tracing_node().await;
    let (address, mut received) = collector(&cluster, "/own").await;
    let node = cluster.node(0);
    node.set("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{address}"));
    node.set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", format!("http://{address}/own"));
    node.set("OTEL_SERVICE_NAME", "limiter");
    // Its check for readiness is traced too.
    cluster.start_nodes(..).await;
    let (_, span) =
        eventually(TIMEOUT, "a span arrives", async || received.try_recv().map_err(|it| it.to_string())).await;
    assert_eq!(span.service, "limiter");
}

#[tokio::test(flavor = "multi_thread")]
async fn disabled_sdk_sends_nothing() {
    let cluster = tracing_node().await;
    let (address, received) = collector(&cluster, "/v1/traces").await;
    let node = cluster.node(0);
    node.set("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{address}"));
    node.set("OTEL_SDK_DISABLED", "true");
    cluster.start_nodes(..).await;
    // A node sends its last spans before it exits.
    node.stop().await;
    assert_eq!(received.len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn collector_with_https_gets_traces_only_if_its_authority_is_trusted() {
    let cluster = tracing_node().await;
    let (plain, mut received) = collector(&cluster, "/v1/traces").await;
    let node = cluster.node(0);
    let [own, other] = ["own", "other"].map(|name| cluster.dir().join(name));
    create_certificates(&own, &cluster);
    create_certificates(&other, &cluster);
    let address = SocketAddr::from((node.ip(), 4318));
    start_tls_relay(address, &own.join("node"), plain).await;
    node.set("OTEL_EXPORTER_OTLP_ENDPOINT", format!("https://{address}"));
    // This replaces the authorities of the system.
    node.set("SSL_CERT_FILE", other.join("ca.crt").display().to_string());
    cluster.start_nodes(..).await;
    wait_for_warning(node, "invalid peer certificate").await;
    node.kill();
    assert_eq!(received.len(), 0);

    node.set("OTEL_EXPORTER_OTLP_CERTIFICATE", own.join("ca.crt").display().to_string());
    cluster.start_nodes(..).await;
    eventually(TIMEOUT, "a span arrives", async || received.try_recv().map_err(|it| it.to_string())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_variables_cost_only_the_traces() {
    let cluster = tracing_node().await;
    let (node, nobody) = (cluster.node(0), cluster.spare_address(100));
    node.set("OTEL_EXPORTER_OTLP_CERTIFICATE", "missing.crt");
    node.set("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc");
    node.set("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip");
    for (scheme, warning) in [
        ("", "sends no traces: OTEL_EXPORTER_OTLP_ENDPOINT"),
        ("https://", "sends no traces: missing.crt has no certificates"),
        ("http://", "check that it accepts OTLP over HTTP"),
    ] {
        node.set("OTEL_EXPORTER_OTLP_ENDPOINT", format!("{scheme}{nobody}:4317"));
        cluster.start_nodes(..).await;
        wait_for_warning(node, warning).await;
        node.kill();
    }
}
