//! Measures what tokens, TLS and observers cost. Each takes turns with a plain cluster that is as new as its own.

use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use quorate_harness::certificates::new_token;
use quorate_harness::cluster::{Cluster, ClusterBuilder, pause};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::Options;
use crate::report::Figure;
use crate::rows::{Access, ENVOY, FEW, Row, SINGLES};
use crate::servers::{self, put_policies};
use crate::throughput::{self, Target};

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let mut figures = with_tokens(options).await?;
    figures.extend(with_tls(options).await?);
    figures.extend(with_observers(options).await?);
    Ok(figures)
}

/// Each of `rows` has its names with and without the feature.
async fn compare(
    options: Options,
    cluster: &Cluster,
    access: Access,
    rows: &[(Row, [&'static str; 2])],
) -> Result<Vec<Figure>, String> {
    let plain = servers::start(ClusterBuilder::new(3).with_lock_of(cluster)).await?;
    throughput::compare(options, [Target::Nodes(cluster, access), Target::plain(&plain)], rows).await
}

async fn with_tokens(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = ClusterBuilder::new(3).exclusive().set("TOKENS_FILE", "{dir}/tokens").build().await;
    let ((client, client_line), (admin, admin_line)) = (new_token("load", "decide"), new_token("admin", "policy"));
    std::fs::write(cluster.dir().join("tokens"), client_line + &admin_line).map_err(|error| error.to_string())?;
    cluster.start_nodes(..).await;
    put_policies(cluster.node(0).admin_client().header("authorization", format!("Bearer {admin}").as_bytes())).await?;
    let anonymous = cluster.node(0).client().get("/rate/check?client_id=a").await;
    if anonymous.map_err(|error| error.to_string())?.status != 401 {
        return Err("not reported, because the nodes do not require tokens".to_owned());
    }
    let rows =
        [(SINGLES, ["HTTP with tokens", "HTTP without tokens"]), (ENVOY, ["gRPC with tokens", "gRPC without tokens"])];
    compare(options, &cluster, Access { token: Some(client), ..Access::default() }, &rows).await
}

async fn with_tls(options: Options) -> Result<Vec<Figure>, String> {
    let rows = [(Row { connections: FEW, ..SINGLES }, ["with TLS", "without TLS"])];
    let cluster = servers::start_encrypted(ClusterBuilder::new(3).exclusive()).await?;
    compare(options, &cluster, Access { is_encrypted: true, token: None }, &rows).await
}

/// The nodes send traces. Their metrics are read every second, and as much as the web UI reads every two.
async fn with_observers(options: Options) -> Result<Vec<Figure>, String> {
    let mut observers = JoinSet::new();
    let collector = TcpListener::bind("127.0.0.1:0").await.map_err(|error| error.to_string())?;
    let endpoint = format!("http://{}", collector.local_addr().map_err(|error| error.to_string())?);
    let accept = Router::new().route("/v1/traces", post(|_: Bytes| async {}));
    observers.spawn(async move { drop(axum::serve(collector, accept).await) });
    let cluster =
        servers::start(ClusterBuilder::new(3).exclusive().set("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)).await?;
    for node in cluster.nodes() {
        for (seconds, paths) in [(1, &["/metrics"][..]), (2, &["/v1/cluster", "/v1/usage", "/v1/holds", "/v1/locks"])] {
            let mut client = node.client();
            observers.spawn(async move {
                loop {
                    for path in paths {
                        // A node may be too busy to answer in time.
                        let _ = client.get(path).await;
                    }
                    pause(Duration::from_secs(seconds)).await;
                }
            });
        }
    }
    compare(options, &cluster, Access::default(), &[(SINGLES, ["observed", "not observed"])]).await
}
