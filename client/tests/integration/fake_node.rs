//! A server whose responses a test writes, for orders of events that a real node cannot be made to keep.

use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::routing::get;
use http::{HeaderMap, StatusCode, Uri};
use quorate_client::{Client, ClientBuilder};
use quorate_harness::cluster::{Cluster, ClusterBuilder, DATA_PORT, TIMEOUT};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

pub struct FakeNode {
    pub url: String,
    requests: mpsc::UnboundedReceiver<Request>,
    /// It is never started, and only keeps other tests away from the address.
    _cluster: Cluster,
}

/// A request that waits for its response.
pub struct Request {
    pub path: String,
    pub headers: HeaderMap,
    pub body: Value,
    response: oneshot::Sender<(StatusCode, String)>,
}

impl FakeNode {
    /// Its responses say that it has this role.
    pub async fn start(role: &'static str) -> Self {
        let cluster = ClusterBuilder::new(1).build().await;
        let listener = TcpListener::bind((cluster.spare_address(100), DATA_PORT)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (sender, requests) = mpsc::unbounded_channel();
        let handle = async move |uri: Uri, headers: HeaderMap, body: Bytes| {
            let (response, receiver) = oneshot::channel();
            let _ = sender.send(Request {
                path: uri.to_string(),
                headers,
                body: serde_json::from_slice(&body).unwrap(),
                response,
            });
            let (status, body) = receiver.await.unwrap_or_default();
            (status, [("quorate-role", role)], body)
        };
        let routes = Router::new().route("/health", get(async || ())).fallback(handle);
        tokio::spawn(axum::serve(listener, routes).into_future());
        Self { url, requests, _cluster: cluster }
    }

    /// For a client that waits as long as a test may take.
    pub fn builder(&self) -> ClientBuilder {
        Client::builder().endpoint(&self.url).deadline(Duration::from_secs(50))
    }

    pub async fn next(&mut self) -> Request {
        tokio::time::timeout(TIMEOUT, self.requests.recv()).await.expect("no request arrived").unwrap()
    }
}

impl Request {
    /// The clients of its checks.
    pub fn clients(&self) -> Vec<&str> {
        let checks = self.body["requests"].as_array().map_or(std::slice::from_ref(&self.body), Vec::as_slice);
        checks.iter().map(|check| check["descriptors"][0][0]["value"].as_str().unwrap()).collect()
    }

    pub fn respond(self, status: StatusCode, body: &Value) {
        let _ = self.response.send((status, body.to_string()));
    }

    /// Admits all its checks, in the form of the request.
    pub fn admit(self) {
        let admission = json!({ "admitted": true, "limits": [] });
        let body = match self.body["requests"].as_array() {
            Some(checks) => json!({ "responses": vec![json!({ "status": 200, "body": admission }); checks.len()] }),
            None => admission,
        };
        self.respond(StatusCode::OK, &body);
    }

    /// Waits until the client closes the connection.
    pub async fn abandoned(mut self) {
        tokio::time::timeout(TIMEOUT, self.response.closed()).await.expect("the request did not end");
    }
}
