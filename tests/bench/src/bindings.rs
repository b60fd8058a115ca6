//! Measures decisions through Envoy: with a binding over external processing, and with the rate limit service.

use hyper::Method;
use quorate_harness::cluster::Node;
use quorate_harness::gateways::{Backend, Gateway, recipe};
use serde_json::json;

use crate::report::{Figure, ratio};
use crate::rows::{MANY, RequestKind, Row};
use crate::throughput::{self, Target};
use crate::{Options, servers};

const RECIPE: &str = "envoy-rate-limit-service.yaml";
const SERVICE: Row = Row { name: "rate limit service", kind: RequestKind::Proxied, keys: MANY, connections: 192 };
const BINDING: Row = Row { name: "binding", ..SERVICE };

/// The filter as the operator configures it. It replaces the recipe's up to `grpc_service`, so both call the nodes alike.
const EXT_PROC: &str = r#"envoy.filters.http.ext_proc
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_proc.v3.ExternalProcessor
              message_timeout: 4s
              allow_mode_override: true
              processing_mode: {request_header_mode: SEND, response_header_mode: SEND}
              request_attributes: [source.address, xds.route_name]
              "#;
/// The route's name as Envoy Gateway forms it.
const NAMED_ROUTE: &str = "- name: httproute/bench/web/rule/0/match/0/*
                match:";

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = servers::cluster().await?;
    let binding = json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaBinding",
        "metadata": {"name": "web", "namespace": "bench"},
        "spec": {
            "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "web"}],
            "domain": "default",
            "keys": [{"key": "client_id", "from": "Header", "name": "X-Client-Id"}],
        },
    });
    let mut admin = cluster.node(0).admin_client();
    let written = admin.send(Method::PUT, "/v1/bindings/bench/web", binding.to_string().into()).await;
    written.map_err(|error| error.to_string())?.expect_status(200);

    let backend = Backend::start(&cluster).await;
    let nodes: Vec<_> = cluster.nodes().iter().map(Node::grpc).collect();
    let service = Gateway::envoy(&cluster, 0, RECIPE, &backend, &nodes, &[("domain: edge", "domain: default")]).await;
    let text = recipe(RECIPE);
    let filter = text.find("envoy.filters.http.ratelimit\n").zip(text.find("grpc_service:"));
    let (start, end) = filter.ok_or_else(|| format!("{RECIPE} has no rate limit filter"))?;
    let changes = [(&text[start..end], EXT_PROC), ("- match:", NAMED_ROUTE)];
    let processor = Gateway::envoy(&cluster, 1, RECIPE, &backend, &nodes, &changes).await;

    let rows =
        [(BINDING, &processor), (SERVICE, &service)].map(|(row, envoy)| (row, Target::Via(&cluster, envoy.address)));
    let mut figures = throughput::measure(options, &rows).await?;
    figures.push(ratio(&figures, BINDING.name, SERVICE.name));
    Ok(figures)
}
