//! Helpers for the tests of the APIs: a single-node cluster with its routes, and requests to them.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Method, Request as HttpRequest, StatusCode};
use http_body_util::BodyExt as _;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use quorate_node_platform::Tokio;
use quorate_node_replica::node::Node;
use quorate_node_replica::testing::TemporaryNode;

use super::{HttpSettings, HttpState, LoadedKeys};
use crate::access::Access;
use crate::metrics::Metrics;

/// A single-node cluster in this process, with a `DEFAULT_LIMIT` of 2 a day.
pub(crate) struct SingleNode {
    pub data: Router,
    pub admin: Router,
    pub health: Router,
    pub http_state: Arc<HttpState>,
    pub node: Arc<Node<Tokio>>,
    _files: TemporaryNode,
}

impl SingleNode {
    /// A node that has bootstrapped its cluster and is ready.
    pub async fn ready() -> Self {
        Self::of(TemporaryNode::ready().await)
    }

    /// The same at a lower feature level.
    pub async fn ready_at_level(feature_level: u32) -> Self {
        Self::of(TemporaryNode::ready_at_level(feature_level).await)
    }

    /// A node that waits for a call to bootstrap a cluster.
    pub async fn before_bootstrap() -> Self {
        Self::of(TemporaryNode::before_bootstrap().await)
    }

    fn of(started: TemporaryNode) -> Self {
        let node = Arc::clone(&started.node);
        let metrics = Arc::new(Metrics::new().unwrap());
        let http_state = HttpState::new(Arc::clone(&node), metrics, HttpSettings::default(), LoadedKeys::default());
        let access = Access::default();
        let data = http_state.data_routes(&access);
        let admin = http_state.admin_routes(&access);
        let health = http_state.health_routes();
        Self { data, admin, health, http_state, node, _files: started }
    }
}

/// A response with its whole body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Answer {
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

/// Reads a response to its end.
pub(crate) async fn whole(response: axum::http::Response<Body>) -> Answer {
    let (parts, body) = response.into_parts();
    Answer { status: parts.status, headers: parts.headers, body: body.collect().await.unwrap().to_bytes() }
}

/// Calls the routes without a connection.
pub(crate) async fn ask(routes: &Router, method: Method, path: &str, body: impl Into<Body>) -> Answer {
    let request = HttpRequest::builder().method(method).uri(path).header(CONTENT_TYPE, "application/json");
    let request = request.body(body.into()).unwrap();
    whole(TowerToHyperService::new(routes.clone()).call(request).await.unwrap()).await
}
