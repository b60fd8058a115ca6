//! A keep-alive HTTP/1.1 client with typed helpers for the node's API. It shares no type with the product, so that a
//! changed name on the wire fails a test. Responses from the nodes of a cluster are also compared with `openapi.json`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST, HeaderMap, HeaderName, HeaderValue};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

mod bodies;
mod connection;
mod openapi;
mod response_check;
mod responses;

pub use bodies::{check_body, limit, policy};
pub use connection::open_connection;
pub(crate) use response_check::ResponseCheck;
pub use response_check::disable_response_checks;
use responses::PolicyChanged;
pub use responses::{Autopilot, AutopilotWait, CheckResponse, ClusterStatus, LimitStatus, Member, RateCheckResponse};

/// Longer than the 3 s after which a node gives up a decision, and short enough to move on from a silent target.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The request was never sent, so it had no effect.
    NotSent(String),
    /// The request may have taken effect.
    Unknown(String),
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSent(reason) => write!(f, "not sent: {reason}"),
            Self::Unknown(reason) => write!(f, "sent, but no response: {reason}"),
        }
    }
}

#[derive(Clone, Debug)]
pub struct HttpResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl HttpResponse {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json<T: DeserializeOwned>(&self) -> T {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error} in {} {}", self.status, self.text()))
    }

    /// The value of a header, or an empty string if there is none.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Returns the response if it has this status.
    pub fn expect_status(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}", self.text());
        self
    }
}

/// The result of a request for admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Admitted,
    /// The request was denied, and nothing was charged.
    Denied,
    /// The node reported that it could not decide.
    Unavailable,
    /// There was no response, or an unexpected one. The request may have been charged.
    Failed,
}

impl Outcome {
    /// Interprets the response of `/rate/increment` or of a `/v1/check` with one check, or of throttlecrab-server.
    pub fn of(response: &HttpResponse) -> Self {
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let decision = ["result", "admitted", "allowed"].iter().find_map(|name| body.get(name));
        match (response.status, decision.and_then(Value::as_bool)) {
            (200, Some(true)) => Self::Admitted,
            (200 | 429 | 403, Some(false)) => Self::Denied,
            (503, _) => Self::Unavailable,
            _ => Self::Failed,
        }
    }
}

/// A client with one connection at a time. It keeps the connection as long as it lasts, and opens a new one when
/// necessary. If the current target refuses the connection or closes it properly, it connects to the next target.
#[derive(Debug)]
pub struct Client {
    targets: Vec<SocketAddr>,
    current: usize,
    last: usize,
    timeout: Duration,
    /// Sent with each request.
    headers: HeaderMap,
    tls: Option<Arc<ClientConfig>>,
    sender: Option<SendRequest<Full<Bytes>>>,
    /// For a client without retries, how long it keeps an idle connection.
    idle: Option<Duration>,
    used: Instant,
}

impl Client {
    /// A client of one node. Connects with the first request.
    pub fn new(target: SocketAddr) -> Self {
        Self::with_targets(vec![target], 0)
    }

    /// A client that starts at `targets[first]` and moves to the next target when the current one fails.
    pub fn with_targets(targets: Vec<SocketAddr>, first: usize) -> Self {
        let current = first % targets.len();
        Self {
            targets,
            current,
            last: current,
            timeout: RESPONSE_TIMEOUT,
            headers: HeaderMap::new(),
            tls: None,
            sender: None,
            idle: None,
            used: Instant::now(),
        }
    }

    /// Disables retries, as in a simple client. It does not reuse a connection that was idle for this long or that the
    /// server has closed.
    pub fn without_retries(mut self, idle: Duration) -> Self {
        self.idle = Some(idle);
        self
    }

    /// Sets how long to wait for each response; the default is 6 s.
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Adds a header to each request. Several headers may have the same name.
    pub fn header(mut self, name: &'static str, value: &[u8]) -> Self {
        let value = HeaderValue::from_bytes(value).expect("a valid header value");
        self.headers.append(HeaderName::from_static(name), value);
        self
    }

    /// Uses TLS, and trusts these authorities: certificates in PEM.
    pub fn trusting(mut self, authorities: &str) -> Self {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(authorities.as_bytes()) {
            roots.add(certificate.expect("certificates in PEM")).expect("a valid authority");
        }
        self.tls = Some(Arc::new(crate::tls::client_config(roots)));
        self
    }

    /// The index of the target of the last request.
    pub fn last_target(&self) -> usize {
        self.last
    }

    /// Sends a request and reads the whole response. If the request was certainly not sent, the client tries each
    /// target once, unless it has [no retries](Self::without_retries).
    pub async fn send(&mut self, method: Method, path: &str, body: Bytes) -> Result<HttpResponse, RequestError> {
        let mut reason = String::new();
        if let Some(idle) = self.idle {
            self.sender.take_if(|sender| sender.is_closed() || self.used.elapsed() >= idle);
        }
        // One more try than there are targets, because the first one may find that a kept connection was closed.
        let tries = if self.idle.is_some() { 1 } else { self.targets.len() + 1 };
        for _ in 0..tries {
            match tokio::time::timeout(self.timeout, self.try_send(&method, path, &body)).await {
                Ok(Err(RequestError::NotSent(why))) => reason = why,
                Ok(result) => {
                    let target = self.targets[self.last];
                    return result.inspect(|response| response_check::check(target, &method, path, response));
                }
                Err(_) => {
                    self.use_next_target();
                    return Err(RequestError::Unknown(format!("no response within {:?}", self.timeout)));
                }
            }
        }
        Err(RequestError::NotSent(reason))
    }

    async fn try_send(&mut self, method: &Method, path: &str, body: &Bytes) -> Result<HttpResponse, RequestError> {
        self.last = self.current;
        let target = self.targets[self.last];
        let mut sender = match self.sender.take() {
            Some(sender) => sender,
            None => connect(target, self.tls.as_ref()).await.map_err(|reason| {
                self.use_next_target();
                RequestError::NotSent(reason)
            })?,
        };
        sender.ready().await.map_err(|error| RequestError::NotSent(error.to_string()))?;
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, target.to_string())
            .header(CONTENT_TYPE, if body.starts_with(b"{") { "application/json" } else { "application/yaml" })
            .body(Full::new(body.clone()))
            .map_err(|error| RequestError::NotSent(error.to_string()))?;
        request.headers_mut().extend(self.headers.clone());
        let response = sender.try_send_request(request).await.map_err(|mut failure| {
            if failure.take_message().is_some() {
                return RequestError::NotSent(failure.into_error().to_string());
            }
            self.use_next_target();
            RequestError::Unknown(format!("{:?}", failure.into_error()))
        })?;
        let (status, headers) = (response.status(), response.headers().clone());
        let body = response.into_body().collect().await.map_err(|error| {
            self.use_next_target();
            RequestError::Unknown(error.to_string())
        })?;
        if headers.get(CONNECTION).is_some_and(|value| value == "close") {
            self.use_next_target();
        } else {
            self.sender = Some(sender);
            self.used = Instant::now();
        }
        Ok(HttpResponse { status: status.as_u16(), headers, body: body.to_bytes() })
    }

    fn use_next_target(&mut self) {
        self.sender = None;
        self.current = (self.current + 1) % self.targets.len();
    }

    pub async fn get(&mut self, path: &str) -> Result<HttpResponse, RequestError> {
        self.send(Method::GET, path, Bytes::new()).await
    }

    /// `POST`, with a JSON body unless it is null.
    pub async fn post(&mut self, path: &str, body: &Value) -> Result<HttpResponse, RequestError> {
        let body = if body.is_null() { Bytes::new() } else { Bytes::from(body.to_string()) };
        self.send(Method::POST, path, body).await
    }

    /// `PUT /v1/cluster/members/{id}/decommission`; only on the admin port.
    pub async fn decommission(&mut self, id: &str) -> Result<HttpResponse, RequestError> {
        self.send(Method::PUT, &format!("/v1/cluster/members/{id}/decommission"), Bytes::new()).await
    }

    /// `POST /rate/increment`.
    pub async fn increment(&mut self, client_id: &str) -> Outcome {
        let response = self.post(&format!("/rate/increment?client_id={client_id}"), &Value::Null).await;
        response.map_or(Outcome::Failed, |response| Outcome::of(&response))
    }

    /// Sends [`increment`](Self::increment), and returns an error unless it is admitted. For use with `eventually`.
    pub async fn expect_admitted(&mut self, client_id: &str) -> Result<(), String> {
        match self.increment(client_id).await {
            Outcome::Admitted => Ok(()),
            other => Err(format!("{other:?}")),
        }
    }

    /// `GET /rate/check`.
    pub async fn check(&mut self, client_id: &str) -> Result<RateCheckResponse, String> {
        parse_success(self.get(&format!("/rate/check?client_id={client_id}")).await)
    }

    /// `POST /v1/check` with one descriptor. With 0 hits it charges nothing.
    pub async fn v1_check(&mut self, entries: &[(&str, &str)], hits: i64) -> Result<CheckResponse, String> {
        let response = self.post("/v1/check", &check_body(entries, hits)).await;
        match response {
            Ok(response) if matches!(response.status, 200 | 429) => Ok(response.json()),
            other => parse_success(other),
        }
    }

    /// `PUT /v1/policies/{ns}/{name}`; only on the admin port. Returns the revision.
    pub async fn put_policy(&mut self, policy: &Value) -> Result<u64, String> {
        let name = policy["metadata"]["name"].as_str().unwrap_or_default();
        let namespace = policy["metadata"]["namespace"].as_str().unwrap_or("default");
        let path = format!("/v1/policies/{namespace}/{name}");
        let changed: PolicyChanged = parse_success(self.send(Method::PUT, &path, policy.to_string().into()).await)?;
        Ok(changed.revision)
    }

    /// `DELETE /v1/policies/{ns}/{name}`; only on the admin port. Returns the revision.
    pub async fn delete_policy(&mut self, namespace: &str, name: &str) -> Result<u64, String> {
        let path = format!("/v1/policies/{namespace}/{name}");
        let changed: PolicyChanged = parse_success(self.send(Method::DELETE, &path, Bytes::new()).await)?;
        Ok(changed.revision)
    }

    /// `GET /v1/cluster`.
    pub async fn cluster_status(&mut self) -> Result<ClusterStatus, String> {
        parse_success(self.get("/v1/cluster").await)
    }

    /// The value of a metric from `GET /metrics`. `name` contains the labels, if the metric has any.
    pub async fn metric(&mut self, name: &str) -> Result<u64, String> {
        let text = self.get("/metrics").await.map_err(|error| error.to_string())?.text();
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.ok_or_else(|| format!("the node has no metric {name}"))
    }

    /// The stats of `GET /raft/stats`.
    pub async fn stats(&mut self) -> Result<BTreeMap<String, String>, String> {
        #[derive(Deserialize)]
        struct Stats {
            stats: BTreeMap<String, String>,
        }
        Ok(parse_success::<Stats>(self.get("/raft/stats").await)?.stats)
    }
}

async fn connect(target: SocketAddr, tls: Option<&Arc<ClientConfig>>) -> Result<SendRequest<Full<Bytes>>, String> {
    let stream = TcpStream::connect(target).await.map_err(|error| format!("{target}: {error}"))?;
    stream.set_nodelay(true).map_err(|error| error.to_string())?;
    let Some(tls) = tls else { return open_http(stream).await };
    let stream = TlsConnector::from(Arc::clone(tls)).connect(ServerName::from(target.ip()), stream).await;
    open_http(stream.map_err(|error| format!("{target}: {error}"))?).await
}

async fn open_http(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<SendRequest<Full<Bytes>>, String> {
    let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
    // This task ends with the connection. A pending request then gets the error.
    tokio::spawn(connection);
    Ok(sender)
}

fn parse_success<T: DeserializeOwned>(response: Result<HttpResponse, RequestError>) -> Result<T, String> {
    let response = response.map_err(|error| error.to_string())?;
    if !StatusCode::from_u16(response.status).is_ok_and(|status| status.is_success()) {
        return Err(format!("{} {}", response.status, response.text()));
    }
    Ok(response.json())
}

#[cfg(test)]
mod tests;
