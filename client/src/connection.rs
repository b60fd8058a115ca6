//! One exchange with one node, and whether a failed one may have reached it.

use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{HeaderName, HeaderValue, Method, Request};
use http_body_util::{BodyExt as _, Limited};
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::answer::{Answer, Failure};
use crate::clock::Deadline;
use crate::credentials::Identity;
use crate::nodes::{Node, Nodes, Role};
use crate::nonce::{self, NONCE_HEADER};
use crate::origin::Origin;
use crate::pool::{Pool, Route};
use crate::request_body::{RequestBody, TooLate};
use crate::{Error, tls};

/// Longer than any response of a node. The longest is the list of its policies.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
static ROLE_HEADER: HeaderName = HeaderName::from_static("quorate-role");
static TIMEOUT_HEADER: HeaderName = HeaderName::from_static("quorate-timeout");
/// How long a node waits for a decision unless a request asks for less.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// The most time that is kept for the way to a node and back.
const TRAVEL_MAX: Duration = Duration::from_millis(50);

/// What kind of response a request gets.
#[derive(Clone, Copy)]
pub(crate) struct Expected {
    /// Whether a node that takes long is overdue.
    pub is_prompt: bool,
    /// Whether the caller reads the body of a success itself.
    pub is_streamed: bool,
}

impl Expected {
    pub const PROMPT: Self = Self { is_prompt: true, is_streamed: false };
}

/// The connections to the nodes of one endpoint.
pub(crate) struct Connections {
    origin: Origin,
    host: HeaderValue,
    route: Route,
    /// It learns when each node was last heard.
    nodes: Arc<Nodes>,
    /// At most one for each runtime.
    pools: Mutex<Vec<Arc<Pool>>>,
}

impl Connections {
    /// Opens none yet. `server_name` replaces the host of the endpoint in the check of certificates.
    pub fn new(
        origin: &Origin,
        nodes: Arc<Nodes>,
        server_name: Option<&str>,
        connect_timeout: Duration,
    ) -> Result<Self, Error> {
        let name = origin.is_tls.then(|| tls::server_name(server_name.unwrap_or(&origin.host))).transpose()?;
        let route = match &origin.socket {
            #[cfg(unix)]
            Some(path) => Route::Socket(path.clone()),
            _ => Route::Tcp { name, connect_timeout },
        };
        let host = HeaderValue::try_from(&origin.authority).map_err(|error| Error::Invalid(error.to_string()))?;
        Ok(Self { origin: origin.clone(), host, route, nodes, pools: Mutex::default() })
    }

    /// The pool of the current runtime.
    pub fn pool(&self, tls: &Arc<ClientConfig>) -> Arc<Pool> {
        let runtime = Handle::current().id();
        let mut pools = self.pools.lock();
        pools.retain(|pool| pool.is_alive() && (!pool.is_of(runtime) || pool.uses(tls)));
        if let Some(pool) = pools.iter().find(|pool| pool.is_of(runtime)) {
            return Arc::clone(pool);
        }
        let pool = Arc::new(Pool::new(&self.route, tls));
        pools.push(Arc::clone(&pool));
        pool
    }

    /// Closes each connection as soon as no request uses it.
    pub fn retire(&self) {
        self.pools.lock().clear();
    }

    /// A node as its user knows it, and its address if that is something else.
    pub fn name(&self, node: Node) -> String {
        let Origin { authority, socket, .. } = &self.origin;
        match (socket, node.address) {
            (Some(path), _) => path.display().to_string(),
            (None, Some(address)) if address.to_string() != *authority => format!("{authority} ({address})"),
            (None, _) => authority.clone(),
        }
    }

    /// A request for one node.
    pub fn request(
        &self,
        node: Node,
        identity: &Identity,
        method: &Method,
        path: &str,
        body: RequestBody,
    ) -> Result<Request<RequestBody>, Failure> {
        let scheme = if self.origin.is_tls { "https" } else { "http" };
        let uri = match node.address {
            Some(address) => format!("{scheme}://{address}{path}"),
            None => format!("{scheme}://{}{path}", self.origin.authority),
        };
        let mut request = Request::builder()
            .method(method)
            .uri(uri)
            .header(HOST, &self.host)
            .header(CONTENT_TYPE, "application/json");
        if let Some(authorization) = &identity.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some(nonce) = body.nonce {
            request = request.header(&NONCE_HEADER, nonce);
        }
        request.body(body).map_err(|error| Failure::NotSent(format!("{path:?} is not a valid path: {error}")))
    }

    /// Sends a request, and reads the whole response, unless it is a success that is streamed.
    pub async fn exchange(
        &self,
        pool: &Pool,
        node: Node,
        request: Request<RequestBody>,
        expected: Expected,
    ) -> Result<Answer, Failure> {
        let sent = Deadline::now();
        let has_nonce = request.body().nonce.is_some();
        if expected.is_prompt {
            self.nodes.sent(node, Instant::now());
        }
        let response = pool.send(request).await;
        if response.as_ref().is_err_and(|error| causes(error).any(<dyn std::error::Error>::is::<TooLate>)) {
            return Err(Failure::TooLate);
        }
        if !response.as_ref().is_err_and(|error| is_timeout(error)) {
            self.nodes.heard(node);
        }
        let response = response.map_err(|error| {
            // hyper returns a canceled request if it has not begun to write it.
            let is_canceled = error.source().and_then(|source| source.downcast_ref::<hyper::Error>());
            let is_canceled = is_canceled.is_some_and(hyper::Error::is_canceled);
            // The outermost error only names the step that failed.
            let name = self.name(node);
            let text = with_causes(error.source().unwrap_or(&error));
            if error.is_connect() || is_canceled {
                Failure::NotSent(format!("{name} cannot be reached: {text}"))
            } else {
                Failure::Unknown(format!("{name} did not respond: {text}{}", self.hint()))
            }
        })?;
        let (parts, body) = response.into_parts();
        let role = match parts.headers.get(&ROLE_HEADER).map(HeaderValue::as_bytes) {
            Some(b"leader") => Some(Role::Leader),
            Some(b"follower") => Some(Role::Follower),
            _ => None,
        };
        let answer = Answer {
            status: parts.status,
            nonce: has_nonce.then(|| nonce::of_headers(&parts.headers)).flatten(),
            headers: parts.headers,
            body: Bytes::new(),
            stream: None,
            role,
            sent,
            is_repeated: false,
            was_denial_unconfirmed: false,
        };
        if expected.is_streamed && answer.status.is_success() {
            return Ok(Answer { stream: Some(body), ..answer });
        }
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(|error| {
            Failure::Unknown(format!("the response of {} is incomplete: {}", self.name(node), with_causes(&*error)))
        })?;
        Ok(Answer { body: body.to_bytes(), ..answer })
    }

    /// Which setting may be the reason why a node closes a connection without a response.
    fn hint(&self) -> &'static str {
        match &self.origin {
            Origin { socket: Some(_), .. } => "",
            Origin { is_tls: true, .. } => " (if this client has a certificate, the node may not accept it)",
            Origin { is_tls: false, .. } => " (if its port expects TLS, use https://)",
        }
    }
}

/// How long a node may look for a decision during an attempt of this length. `None` if that is its usual time.
pub(crate) fn announced_time(attempt: Duration) -> Option<Duration> {
    Some(attempt.saturating_sub(TRAVEL_MAX.min(attempt / 10))).filter(|time| *time < NODE_TIMEOUT)
}

/// Asks the node to answer a check before `end`, so that a policy that fails open can admit it in time. Without the header, a
/// node would not fail open early for a check with an id.
pub(crate) fn announce<B>(request: &mut Request<B>, end: Instant) {
    let shorter = announced_time(end.saturating_duration_since(Instant::now()));
    let value = shorter.and_then(|time| HeaderValue::try_from(format!("{}ms", time.as_millis().max(1))).ok());
    request.headers_mut().insert(&TIMEOUT_HEADER, value.unwrap_or(HeaderValue::from_static("3000ms")));
}

/// Whether the connection failed because nothing came back, and not because it was refused or reset.
fn is_timeout(error: &(dyn std::error::Error + 'static)) -> bool {
    causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>()).any(|io| io.kind() == io::ErrorKind::TimedOut)
}

/// An error, and then each of its sources.
fn causes<'a>(
    error: &'a (dyn std::error::Error + 'static),
) -> impl Iterator<Item = &'a (dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error), |error| (*error).source())
}

/// An error with what caused it: hyper's own text leaves that out.
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}
