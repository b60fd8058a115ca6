//! One exchange with one node, and whether a failed one may have reached it.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{HeaderName, HeaderValue, Method, Request};
use http_body_util::{BodyExt as _, Full, Limited};
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::runtime::Handle;

use crate::answer::{Answer, Failure};
use crate::clock::Deadline;
use crate::credentials::Identity;
use crate::nodes::{Node, Role};
use crate::origin::Origin;
use crate::pool::{Pool, Route};
use crate::{Error, tls};

/// Longer than any response of a node. The longest is the list of its policies.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
static ROLE_HEADER: HeaderName = HeaderName::from_static("quorate-role");

/// The connections to the nodes of one endpoint.
pub(crate) struct Connections {
    origin: Origin,
    host: HeaderValue,
    route: Route,
    /// At most one for each runtime.
    pools: Mutex<Vec<Arc<Pool>>>,
}

impl Connections {
    /// Opens none yet. `server_name` replaces the host of the endpoint in the check of certificates.
    pub fn new(origin: &Origin, server_name: Option<&str>, connect_timeout: Duration) -> Result<Self, Error> {
        let name = origin.is_tls.then(|| tls::server_name(server_name.unwrap_or(&origin.host))).transpose()?;
        let route = match &origin.socket {
            #[cfg(unix)]
            Some(path) => Route::Socket(path.clone()),
            _ => Route::Tcp { name, connect_timeout },
        };
        let host = HeaderValue::try_from(&origin.authority).map_err(|error| Error::Invalid(error.to_string()))?;
        Ok(Self { origin: origin.clone(), host, route, pools: Mutex::default() })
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
        body: &Bytes,
    ) -> Result<Request<Full<Bytes>>, Failure> {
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
        let request = request.body(Full::new(body.clone()));
        request.map_err(|error| Failure::NotSent(format!("{path:?} is not a valid path: {error}")))
    }

    /// Sends a request, and reads the whole response, unless it is a success that `is_streamed`.
    pub async fn exchange(
        &self,
        pool: &Pool,
        node: Node,
        request: Request<Full<Bytes>>,
        is_streamed: bool,
    ) -> Result<Answer, Failure> {
        let sent = Deadline::now();
        let response = pool.send(request).await.map_err(|error| {
            // hyper returns a canceled request if it has not begun to write it.
            let is_canceled = error.source().and_then(|source| source.downcast_ref::<hyper::Error>());
            let is_canceled = is_canceled.is_some_and(hyper::Error::is_canceled);
            // The outermost error only names the step that failed.
            let (name, text) = (self.name(node), with_causes(error.source().unwrap_or(&error)));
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
            headers: parts.headers,
            body: Bytes::new(),
            stream: None,
            role,
            sent,
            is_repeated: false,
        };
        if is_streamed && answer.status.is_success() {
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

/// An error with what caused it: hyper's own text leaves that out.
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    let (mut text, mut cause) = (error.to_string(), error.source());
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}
