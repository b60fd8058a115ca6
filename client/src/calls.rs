//! Sends requests until one node answers. It decides which requests may be repeated.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use crate::answer::{Answer, Failure};
use crate::check::CHECK_PATH;
use crate::combined::Destination;
use crate::combiner::{Entry, Expired};
use crate::connection::Connections;
use crate::credentials::{Identity, Source};
use crate::encoding::duration;
use crate::nodes::{Node, Nodes};
use crate::pool::Queue;
use crate::reply::Reply;
use crate::{Check, CodedError, Error, OnUnavailable};

/// The pause after a failure. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// A node has at least this long to answer before the next one is asked.
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// Longer deadlines could overflow the clock.
const DEADLINE_MAX: Duration = Duration::from_hours(24);
/// More than any valid check has. A node may hang up on a body that is too long, which would pass for an outage.
const CHECK_BYTES_MAX: usize = 1 << 20;
/// What a node accepts in the body of a report, a reservation or a lock.
const OTHER_BYTES_MAX: usize = 256 << 10;

/// A request to the HTTP API, for any node; see [`Client::send`](crate::Client::send).
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Call {
    method: Method,
    path: Cow<'static, str>,
    body: Bytes,
    /// Whether the request has its effect once, however often it arrives.
    is_repeatable: bool,
    /// How long a node may wait before it answers. `None` if the route has no `wait`.
    wait: Option<Duration>,
    deadline: Option<Duration>,
    /// `None` if it is sent even if the node has many requests of this client.
    queue: Option<Queue>,
    accepts_server_errors: bool,
    /// Whether the caller reads the body of a successful response itself.
    is_streamed: bool,
    /// Whether it may be combined with other checks.
    is_check: bool,
}

impl Call {
    /// A request that must not arrive twice. The path begins with `/`, and may have a query.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self::with_path(method, Cow::Owned(path.into()))
    }

    pub(crate) fn check(check: &Check) -> Result<Self, Error> {
        let call = Self { is_check: true, ..Self::with_path(Method::POST, Cow::Borrowed(CHECK_PATH)) };
        call.repeatable(check.is_repeatable()).json(check)
    }

    fn with_path(method: Method, path: Cow<'static, str>) -> Self {
        Self {
            method,
            path,
            body: Bytes::new(),
            is_repeatable: false,
            wait: None,
            deadline: None,
            queue: Some(Queue::Common),
            accepts_server_errors: false,
            is_streamed: false,
            is_check: false,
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
        let body = serde_json::to_vec(body).map_err(|error| Error::Invalid(error.to_string()))?;
        let (bytes, bytes_max) = (body.len(), if self.is_check { CHECK_BYTES_MAX } else { OTHER_BYTES_MAX });
        if bytes > bytes_max {
            let reason =
                format!("it has {bytes} bytes, and was not sent; give at most {bytes_max}, and hash long keys");
            return Err(Error::Refused { status: StatusCode::PAYLOAD_TOO_LARGE.as_u16(), reason });
        }
        Ok(self.body(body))
    }

    /// Lets a node wait before it answers. The call must have a query, or a body that is an object with fields.
    pub(crate) fn waits(mut self, wait: Duration) -> Self {
        self.wait = Some(wait);
        // It would keep its turn for all that time, perhaps while the release that it awaits has none.
        if wait.is_zero() { self } else { self.urgent() }
    }

    /// The call for one attempt, with `wait` in its body or query if the route has one.
    fn with_wait(&self, wait: Duration) -> Cow<'_, Self> {
        if self.wait.is_none() {
            return Cow::Borrowed(self);
        }
        let (mut call, wait) = (self.clone(), duration(wait));
        match self.body.strip_suffix(b"}") {
            Some(fields) => call.body = [fields, format!(r#","wait":"{wait}"}}"#).as_bytes()].concat().into(),
            None => call.path = format!("{}&wait={wait}", self.path).into(),
        }
        Cow::Owned(call)
    }

    /// For a renewal, which must not wait behind thousands of checks.
    pub(crate) fn urgent(mut self) -> Self {
        self.queue = None;
        self
    }

    pub(crate) fn settles(mut self) -> Self {
        self.queue = Some(Queue::Settlements);
        self
    }

    pub(crate) fn streamed(mut self) -> Self {
        self.is_streamed = true;
        self
    }
}

/// The codes which say that a request may have taken effect.
const UNCERTAIN_CODES: [&str; 3] = ["deadline_exceeded", "outcome_unknown", "internal"];

/// What is known about a call that no node has answered.
#[derive(Debug, Default)]
struct Unanswered {
    reasons: Vec<String>,
    may_have_happened: bool,
    /// It holds for all attempts that may have arrived.
    code: Option<String>,
    /// The last response with a server error.
    server_error: Option<Box<Answer>>,
}

impl Unanswered {
    fn note(&mut self, failure: Failure) {
        let reason = match failure {
            Failure::NotSent(reason) => reason,
            Failure::Unknown(reason) => {
                self.note_arrival(None);
                reason
            }
            Failure::Undecided(reason, answer) => {
                self.note_arrival(answer.error_code());
                self.server_error = Some(answer);
                reason
            }
        };
        self.reasons.push(reason);
    }

    /// Most codes promise that nothing was changed, which one attempt cannot promise for the others.
    fn note_arrival(&mut self, code: Option<String>) {
        let is_uncertain = |code: &Option<String>| code.as_deref().is_some_and(|code| UNCERTAIN_CODES.contains(&code));
        if !self.may_have_happened || is_uncertain(&code) {
            self.code = code;
        } else if !is_uncertain(&self.code) && self.code != code {
            self.code = None;
        }
        self.may_have_happened = true;
    }
}

impl From<Unanswered> for CodedError {
    fn from(Unanswered { reasons, may_have_happened, code, .. }: Unanswered) -> Self {
        let reason = if reasons.is_empty() { "the deadline is too short".to_owned() } else { reasons.join("; ") };
        Self { error: Error::Unavailable { reason, may_have_happened }, code }
    }
}

/// How a client chooses among the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Turns,
    /// See [`ClientBuilder::prefer_leader`](crate::ClientBuilder::prefer_leader).
    LeaderFirst,
    /// See [`ClientBuilder::in_order`](crate::ClientBuilder::in_order).
    Endpoints,
}

/// The node whose answer a caller waits for. If the caller is cancelled, that node is no longer taken for the leader:
/// a silent leader would never fail while all callers give up before their deadline.
struct Awaited<'a> {
    nodes: &'a Nodes,
    /// `None` once the attempt has ended.
    node: Option<Node>,
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        if let Some(node) = self.node {
            self.nodes.forget_leader(node);
        }
    }
}

/// Sends calls to the nodes.
pub(crate) struct Caller {
    pub nodes: Arc<Nodes>,
    /// One for each endpoint.
    pub connections: Vec<Arc<Connections>>,
    pub identity: Identity,
    pub credentials: Option<Source>,
    pub deadline: Duration,
    pub order: Order,
    /// See [`ClientBuilder::combine`](crate::ClientBuilder::combine).
    pub combines: bool,
    pub on_unavailable: OnUnavailable,
}

impl std::fmt::Debug for Caller {
    /// Without the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Caller").field("deadline", &self.deadline).finish_non_exhaustive()
    }
}

impl Caller {
    /// Sends a request until a node answers. A request that is not repeatable is sent again only if it certainly did
    /// not arrive. All statuses but server errors, such as 409, are answers.
    pub async fn call(&self, call: &Call) -> Result<Answer, CodedError> {
        Ok(self.ask_nodes(call).await?)
    }

    /// Like [`call`](Self::call), but if no node answers, the last server error counts as the answer.
    pub async fn last_response(&self, call: &Call) -> Result<Answer, CodedError> {
        // Anything else would become a part of the address.
        if !call.path.starts_with('/') {
            return Err(Error::Invalid("the path of a call must begin with /".to_owned()).into());
        }
        match self.ask_nodes(call).await {
            Ok(answer) => Ok(answer),
            Err(mut unanswered) => Ok(*unanswered.server_error.take().ok_or(unanswered)?),
        }
    }

    pub fn is_in_order(&self) -> bool {
        self.order == Order::Endpoints
    }

    /// The deadline of a call that should have reached a second node after half of this time.
    pub fn deadline_for(&self, time: Duration) -> Duration {
        if self.is_in_order() { (time / 2).min(self.deadline) } else { time }
    }

    async fn ask_nodes(&self, call: &Call) -> Result<Answer, Unanswered> {
        let within = call.deadline.unwrap_or(self.deadline);
        match self.order {
            Order::Turns | Order::LeaderFirst => self.in_turns(call, within).await,
            Order::Endpoints => self.each_once(call, within).await,
        }
    }

    /// Asks the nodes in turns, for at most `within` and the call's own wait.
    async fn in_turns(&self, call: &Call, within: Duration) -> Result<Answer, Unanswered> {
        let mut now = Instant::now();
        let end = now + within + call.wait.unwrap_or_default();
        let left = || end.saturating_duration_since(Instant::now());
        let (mut pause, mut failures, mut unanswered) = (PAUSE_MIN, 0, Unanswered::default());
        while now < end {
            let result = match self.next_node(now, end).await {
                Ok(node) => {
                    let left = left();
                    // A node that began the whole wait again would outlast the call, and so count as unavailable.
                    let wait = left.saturating_sub(within);
                    // The other half is for the next node.
                    let half = (left.saturating_sub(wait) / 2).max(PATIENCE_MIN);
                    let patience = if call.is_repeatable { left.min(wait + half) } else { left };
                    let mut awaited = Awaited { nodes: &self.nodes, node: Some(node) };
                    let result = self.attempt(node, &call.with_wait(wait), patience).await;
                    awaited.node = None;
                    result
                }
                Err(failure) => Err(failure),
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
            failures += 1;
            // A client that prefers the leader pauses only after it has had a try for each node.
            if self.order != Order::LeaderFirst || failures >= self.nodes.count() {
                tokio::time::sleep(pause.min(left())).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
            now = Instant::now();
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
        let wait = call.wait.unwrap_or_default();
        for node in nodes {
            match self.attempt(node, &call.with_wait(wait), within + wait).await {
                Ok(answer) => return Ok(Answer { is_repeated: unanswered.may_have_happened, ..answer }),
                Err(failure) => unanswered.note(failure),
            }
            // The next node would begin the whole wait again. The caller knows how much of it is left.
            if unanswered.may_have_happened && !(call.is_repeatable && wait.is_zero()) {
                break;
            }
        }
        Err(unanswered)
    }

    /// The node to ask next, as soon as the names of the endpoints are resolved.
    async fn next_node(&self, now: Instant, end: Instant) -> Result<Node, Failure> {
        if let Some(node) = self.nodes.next_if_resolved(now.into_std()) {
            return Ok(node);
        }
        let node = timeout_at(end, self.nodes.next()).await;
        let node = node.unwrap_or_else(|_| Err("the names of the endpoints did not resolve in time".to_owned()));
        node.map_err(Failure::NotSent)
    }

    /// The credentials for a request that is sent now.
    async fn identity(&self, end: Instant) -> Result<Cow<'_, Identity>, Failure> {
        let Some(source) = &self.credentials else { return Ok(Cow::Borrowed(&self.identity)) };
        let identity = timeout_at(end, self.identity.updated(source)).await;
        let identity = identity.unwrap_or_else(|_| Err("the credentials were not read in time".to_owned()));
        identity.map(Cow::Owned).map_err(Failure::NotSent)
    }

    /// Sends a request to one node. A check may share it with others.
    async fn attempt(&self, node: Node, call: &Call, patience: Duration) -> Result<Answer, Failure> {
        let end = Instant::now() + patience;
        let Some(connections) = self.connections.get(node.origin) else {
            return Err(Failure::NotSent("the endpoint is unknown".to_owned()));
        };
        let name = || connections.name(node);
        let busy = || Failure::NotSent(format!("{} has not answered this client's earlier requests", name()));
        let silent = || Err(Failure::Unknown(format!("{} did not respond within {patience:?}", name())));
        let conclude = |result| self.conclude(connections, node, call, result);
        let identity = self.identity(end).await?;
        let pool = connections.pool(&identity.tls);
        let entry = if self.combines && call.is_check {
            pool.combiner(node.address).enter(&call.body, identity.authorization.as_ref())
        } else {
            Entry::Single(None)
        };
        let _flight = match entry {
            Entry::Single(flight) => flight,
            Entry::Collected(ticket, collection) => {
                if let Some(collection) = collection {
                    let (connections, pool) = (Arc::clone(connections), Arc::clone(&pool));
                    let destination = Destination { connections, pool, node, identity: Identity::clone(&identity) };
                    // A task of its own, so that this caller can be cancelled without the others.
                    tokio::spawn(destination.send(collection));
                }
                match ticket.reply(end).await {
                    Ok(Reply::Part(part)) => return conclude(Ok(part.into())),
                    Ok(Reply::Whole(result)) => return conclude(*result),
                    Ok(Reply::Resend) => None,
                    Err(Expired::Sent) => return conclude(silent()),
                    Err(Expired::Unsent) => return Err(busy()),
                }
            }
        };
        let _turn = match call.queue {
            Some(queue) => timeout_at(end, pool.turn(node.address, queue)).await.map_err(|_| busy())?,
            None => None,
        };
        let request = connections.request(node, &identity, &call.method, &call.path, &call.body)?;
        let result = timeout_at(end, connections.exchange(&pool, node, request, call.is_streamed)).await;
        conclude(result.unwrap_or_else(|_| silent()))
    }

    /// Turns a server error into a failure, and notes what the outcome says about the node.
    fn conclude(
        &self,
        connections: &Connections,
        node: Node,
        call: &Call,
        result: Result<Answer, Failure>,
    ) -> Result<Answer, Failure> {
        let result = match result {
            Ok(answer) if is_failure(answer.status) && !call.accepts_server_errors => {
                let reason = format!("{}: {}", connections.name(node), answer.error_text());
                Err(Failure::Undecided(reason, Box::new(answer)))
            }
            result => result,
        };
        match &result {
            Ok(answer) => self.nodes.succeeded(node, answer.role.filter(|_| self.order == Order::LeaderFirst)),
            Err(_) => self.nodes.failed(node),
        }
        result
    }
}

/// Whether another node, or the same one later, may give an answer. A 507 means that a caller has too many locks.
fn is_failure(status: StatusCode) -> bool {
    status.is_server_error() && status != StatusCode::INSUFFICIENT_STORAGE
}
