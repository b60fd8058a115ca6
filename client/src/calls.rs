//! Sends requests until one node answers. It decides which requests may be repeated.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout, timeout_at};

use crate::Error;
use crate::connection::{Answer, Connections, Failure};
use crate::credentials::{Identity, Source};
use crate::nodes::{Node, Nodes};

/// The pause after a failure. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// A node has at least this long to answer before the next one is asked.
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// Longer deadlines could overflow the clock.
const DEADLINE_MAX: Duration = Duration::from_hours(24);

/// A request to the HTTP API, for any node; see [`Client::send`](crate::Client::send).
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Call {
    method: Method,
    path: String,
    body: Bytes,
    /// Whether the request has its effect once, however often it arrives.
    is_repeatable: bool,
    /// How long a node may wait before it answers.
    wait: Duration,
    deadline: Option<Duration>,
    /// Whether it is sent even if the node has many requests of this client.
    is_urgent: bool,
    accepts_server_errors: bool,
    /// Whether the caller reads the body of a successful response itself.
    is_streamed: bool,
}

impl Call {
    /// A request that must not arrive twice. The path begins with `/`, and may have a query.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self {
            method,
            path: path.into(),
            body: Bytes::new(),
            is_repeatable: false,
            wait: Duration::ZERO,
            deadline: None,
            is_urgent: false,
            accepts_server_errors: false,
            is_streamed: false,
        }
    }

    /// The body, which is JSON.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Whether it is harmless if the request arrives twice. Then it goes to another node after a lost answer or a
    /// server error too.
    pub fn repeatable(mut self, is_repeatable: bool) -> Self {
        self.is_repeatable = is_repeatable;
        self
    }

    /// Replaces the client's [deadline](crate::ClientBuilder::deadline) for this request.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = Some(deadline.min(DEADLINE_MAX));
        self
    }

    /// Takes a status of 500 or more as the answer, for a question about the node itself such as `/ready`.
    pub fn accept_server_errors(mut self) -> Self {
        self.accepts_server_errors = true;
        self
    }

    pub(crate) fn json(self, body: &impl Serialize) -> Result<Self, Error> {
        Ok(self.body(serde_json::to_vec(body).map_err(|error| Error::Invalid(error.to_string()))?))
    }

    pub(crate) fn waits(mut self, wait: Duration) -> Self {
        self.wait = wait;
        // It would keep its turn for all that time, perhaps while the release that it awaits has none.
        self.is_urgent |= !wait.is_zero();
        self
    }

    /// For a renewal, which must not wait behind thousands of checks.
    pub(crate) fn urgent(mut self) -> Self {
        self.is_urgent = true;
        self
    }

    pub(crate) fn streamed(mut self) -> Self {
        self.is_streamed = true;
        self
    }

    pub(crate) fn has_path(&self) -> bool {
        self.path.starts_with('/')
    }
}

/// What is known about a call that no node has answered.
#[derive(Debug, Default)]
pub(crate) struct Unanswered {
    reasons: Vec<String>,
    may_have_happened: bool,
    /// The last response with a server error.
    pub server_error: Option<Box<Answer>>,
}

impl Unanswered {
    fn note(&mut self, failure: Failure) {
        self.may_have_happened |= !matches!(failure, Failure::NotSent(_));
        self.reasons.push(match failure {
            Failure::NotSent(reason) | Failure::Unknown(reason) => reason,
            Failure::Undecided(reason, answer) => {
                self.server_error = Some(answer);
                reason
            }
        });
    }
}

impl From<Unanswered> for Error {
    fn from(Unanswered { reasons, may_have_happened, .. }: Unanswered) -> Self {
        let reason = if reasons.is_empty() { "the deadline is too short".to_owned() } else { reasons.join("; ") };
        Self::Unavailable { reason, may_have_happened }
    }
}

/// Sends calls to the nodes.
pub(crate) struct Caller {
    pub nodes: Arc<Nodes>,
    /// One for each endpoint.
    pub connections: Vec<Connections>,
    pub identity: Identity,
    pub credentials: Option<Source>,
    pub deadline: Duration,
    /// See [`ClientBuilder::in_order`](crate::ClientBuilder::in_order).
    pub is_in_order: bool,
}

impl Caller {
    /// Sends a request until a node answers. A request that is not repeatable is sent again only if it certainly did
    /// not arrive. All statuses but server errors, such as 409, are answers.
    pub async fn call(&self, call: &Call) -> Result<Answer, Unanswered> {
        let within = call.deadline.unwrap_or(self.deadline);
        if self.is_in_order { self.each_once(call, within).await } else { self.in_turns(call, within).await }
    }

    /// Asks the nodes in turns, for at most `within` and the call's own wait.
    async fn in_turns(&self, call: &Call, within: Duration) -> Result<Answer, Unanswered> {
        let end = Instant::now() + within + call.wait;
        let left = || end.saturating_duration_since(Instant::now());
        let (mut pause, mut unanswered) = (PAUSE_MIN, Unanswered::default());
        while !left().is_zero() {
            let result = match timeout_at(end, self.nodes.next()).await {
                Ok(Ok(node)) => {
                    // The other half is for the next node.
                    let half = (left().saturating_sub(call.wait) / 2).max(PATIENCE_MIN);
                    let patience = if call.is_repeatable { left().min(call.wait + half) } else { left() };
                    self.attempt(node, call, patience).await
                }
                Ok(Err(reason)) => Err(Failure::NotSent(reason)),
                Err(_) => Err(Failure::NotSent("the names of the endpoints did not resolve in time".to_owned())),
            };
            match result {
                Ok(answer) => return Ok(Answer { is_repeated: unanswered.may_have_happened, ..answer }),
                Err(failure) => {
                    // The same nodes fail again and again.
                    unanswered.reasons.clear();
                    unanswered.note(failure);
                }
            }
            if unanswered.may_have_happened && !call.is_repeatable {
                break;
            }
            tokio::time::sleep(pause.min(left())).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
        Err(unanswered)
    }

    /// Asks one node after the other. Each has `within` and the call's own wait.
    async fn each_once(&self, call: &Call, within: Duration) -> Result<Answer, Unanswered> {
        let mut unanswered = Unanswered::default();
        let nodes = self.nodes.in_order(within).await.unwrap_or_else(|reason| {
            unanswered.note(Failure::NotSent(reason));
            vec![]
        });
        for node in nodes {
            match self.attempt(node, call, within + call.wait).await {
                Ok(answer) => return Ok(Answer { is_repeated: unanswered.may_have_happened, ..answer }),
                Err(failure) => unanswered.note(failure),
            }
            // The next node would begin the whole wait again. The caller knows how much of it is left.
            if unanswered.may_have_happened && !(call.is_repeatable && call.wait.is_zero()) {
                break;
            }
        }
        Err(unanswered)
    }

    /// Sends a request to one node.
    async fn attempt(&self, node: Node, call: &Call, patience: Duration) -> Result<Answer, Failure> {
        let end = Instant::now() + patience;
        let Some(connections) = self.connections.get(node.origin) else {
            return Err(Failure::NotSent("the endpoint is unknown".to_owned()));
        };
        let name = || connections.name(node);
        let identity = timeout(patience, self.identity.updated(self.credentials.as_ref())).await;
        let identity = identity.unwrap_or_else(|_| Err("the credentials were not read in time".to_owned()));
        let identity = identity.map_err(Failure::NotSent)?;
        let pool = connections.pool(&identity.tls);
        let _turn = if call.is_urgent {
            None
        } else {
            let is_busy = |_| Failure::NotSent(format!("{} has not answered this client's earlier requests", name()));
            timeout_at(end, pool.turn(node.address)).await.map_err(is_busy)?
        };
        let request = connections.request(node, &identity, &call.method, &call.path, &call.body)?;
        let result = match timeout_at(end, connections.exchange(&pool, node, request, call.is_streamed)).await {
            Ok(Ok(answer)) if is_failure(answer.status) && !call.accepts_server_errors => {
                Err(Failure::Undecided(format!("{}: {}", name(), error_text(&answer)), Box::new(answer)))
            }
            Ok(result) => result,
            Err(_) => Err(Failure::Unknown(format!("{} did not respond within {patience:?}", name()))),
        };
        if result.is_ok() {
            self.nodes.succeeded(node);
        } else {
            self.nodes.failed(node);
        }
        result
    }
}

/// Whether another node, or the same one later, may give an answer. A 507 means that a caller has too many locks.
fn is_failure(status: StatusCode) -> bool {
    status.is_server_error() && status != StatusCode::INSUFFICIENT_STORAGE
}

/// The explanation in the body of an error.
fn error_text(answer: &Answer) -> String {
    #[derive(serde::Deserialize)]
    struct ErrorBody {
        error: String,
    }
    let parsed = serde_json::from_slice::<ErrorBody>(&answer.body);
    parsed.map_or_else(|_| format!("status {}", answer.status), |body| body.error)
}

impl Answer {
    /// Parses the body.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        let unexpected = |error| Error::unknown(format!("an answer that this client does not understand: {error}"));
        serde_json::from_slice(&self.body).map_err(unexpected)
    }

    /// Parses the body if the status is 200. Any other status is a refusal.
    pub fn parse_ok<T: DeserializeOwned>(&self) -> Result<T, Error> {
        if self.status == StatusCode::OK { self.parse() } else { Err(self.refused()) }
    }

    /// The error that this answer is.
    pub fn refused(&self) -> Error {
        Error::Refused { status: self.status.as_u16(), reason: error_text(self) }
    }
}
