//! One attempt at one node: alone or combined with others, and what its outcome says about that node.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue, StatusCode};
use tokio::time::{Instant, timeout_at};

use crate::answer::{Answer, FULL_CODES, Failure, NODE_CODES};
use crate::clock::{Deadline, response_by};
use crate::combined::Destination;
use crate::combiner::{Entry, Expired};
use crate::connection::{Connections, Expected, announce};
use crate::credentials::{Identities, Identity};
use crate::nodes::{Node, Nodes};
use crate::pool::Queue;
use crate::reply::Reply;
use crate::request::{Call, Purpose};
use crate::request_body::{RequestBody, SentNonce};

/// The way to all nodes of a client.
pub(crate) struct Transport {
    pub nodes: Arc<Nodes>,
    /// One for each endpoint.
    pub connections: Vec<Arc<Connections>>,
    pub identities: Identities,
    /// See [`ClientBuilder::prefer_leader`](crate::ClientBuilder::prefer_leader).
    pub prefers_leader: bool,
}

/// One try to get the answer to a call.
pub(crate) struct Attempt<'a> {
    pub node: Node,
    pub call: &'a Call,
    pub identity: &'a Identity,
    pub start: Instant,
    pub end: Instant,
    /// How much of its time the node may spend waiting.
    pub wait: Duration,
    /// See [`RequestBody::send_by`].
    pub send_by: Option<Deadline>,
    pub nonce: Option<SentNonce>,
    pub may_combine: bool,
    /// The caller also needs it if it drops the attempt.
    pub progress: &'a mut Progress,
}

/// How far an attempt has come.
#[derive(Default)]
pub(crate) struct Progress {
    /// Whether the request may have left.
    pub may_be_sent: bool,
    /// Whether it has spent most of its time behind other requests of this client.
    pub was_queued_long: bool,
}

impl Transport {
    /// Sends a request to one node when it is its turn. A check may share it with others.
    pub async fn attempt(&self, attempt: Attempt<'_>) -> Result<Answer, Failure> {
        let Attempt { node, call, identity, start, end, wait, send_by, nonce, may_combine, progress } = attempt;
        let body = || RequestBody { bytes: call.body.clone(), send_by, nonce };
        let connections = self.connections_to(node)?;
        let name = || connections.name(node);
        let busy = || Failure::NotSent(format!("{} has not answered this client's earlier requests", name()));
        let silent = || Err(Failure::Unknown(format!("{} did not respond within {:?}", name(), end - start)));
        let conclude = |result| self.conclude(node, call, result);
        let pool = connections.pool(&identity.tls);
        let is_check = call.purpose == Purpose::Check;
        let entry = if may_combine && is_check {
            pool.combiner(node.address).enter(body(), identity.authorization.as_ref(), start..end)
        } else {
            Entry::Single(None)
        };
        let (_flight, queue) = match entry {
            Entry::Single(flight) => (flight, call.queue),
            Entry::Collected(ticket, collection) => {
                if let Some(collection) = collection {
                    let connections = Arc::clone(connections);
                    let pool = Arc::clone(&pool);
                    let destination = Destination { connections, pool, node, identity: identity.clone() };
                    // A task of its own, so that this caller can be cancelled without the others.
                    tokio::spawn(destination.send(collection));
                }
                progress.may_be_sent = true;
                match ticket.reply(end).await {
                    Ok(Reply::Part(part)) => return conclude(Ok(part.into())),
                    Ok(Reply::Whole(result)) => return conclude(*result),
                    Ok(Reply::Resend) => (None, Some(Queue::Slow)),
                    Err(Expired::Sent) => return conclude(silent()),
                    Err(Expired::Unsent) => {
                        progress.was_queued_long = true;
                        return Err(busy());
                    }
                }
            }
        };
        let turn = match queue {
            Some(queue) => timeout_at(end, pool.turn(node.address, queue)).await,
            None => Ok(None),
        };
        // A check that was handed back has been waiting for the cluster.
        progress.was_queued_long = queue == Some(Queue::Common) && start.elapsed() > (end - start) / 2;
        let turn = turn.map_err(|_| busy())?;
        let mut request = connections.request(node, identity, &call.method, &call.path, body())?;
        if is_check {
            announce(&mut request, end - wait);
        }
        progress.may_be_sent = true;
        let expected = Expected { is_prompt: call.is_prompt(), is_streamed: call.is_streamed };
        let exchange = pin!(connections.exchange(&pool, node, request, expected));
        let result = tokio::select! {
            biased;
            result = response_by(end, exchange) => result,
            never = pool.hold(node.address, queue, turn) => match never {},
        };
        conclude(result.unwrap_or_else(silent))
    }

    /// Sends a request immediately and by itself, and returns whatever the node responds.
    pub async fn send_directly(
        &self,
        node: Node,
        identity: &Identity,
        call: &Call,
        header: Option<(HeaderName, HeaderValue)>,
        end: Instant,
    ) -> Result<Answer, Failure> {
        let connections = self.connections_to(node)?;
        let body = RequestBody { bytes: call.body.clone(), ..RequestBody::default() };
        let mut request = connections.request(node, identity, &call.method, &call.path, body)?;
        request.headers_mut().extend(header);
        let pool = connections.pool(&identity.tls);
        let result = timeout_at(end, connections.exchange(&pool, node, request, Expected::PROMPT)).await;
        result.unwrap_or_else(|_| Err(Failure::Unknown(format!("{} did not respond", connections.name(node)))))
    }

    /// Turns a response without a decision into a failure, and notes what the outcome says about the node.
    pub fn conclude(&self, node: Node, call: &Call, result: Result<Answer, Failure>) -> Result<Answer, Failure> {
        let result = match result {
            // A refusal: the cluster decides other checks, so failing open would lift the limit for a whole upgrade.
            Ok(answer) if call.is_waiting_check() && answer.has_code_in(&["older_members"]) => Ok(answer),
            Ok(answer) if is_failure(answer.status) && !call.accepts_server_errors => {
                let reason = format!("{}: {}", self.connections_to(node)?.name(node), answer.error_text());
                let is_declined = answer.has_code_in(&NODE_CODES) || answer.has_code_in(&FULL_CODES);
                let failure =
                    if is_declined && call.purpose.is_decided() { Failure::Declined } else { Failure::Undecided };
                Err(failure(reason, Box::new(answer)))
            }
            Ok(answer) if call.purpose.may_fail_open() && answer.has_failed_open() => {
                Err(Failure::FailedOpen(Box::new(answer)))
            }
            result => result,
        };
        match &result {
            Ok(answer) => self.nodes.succeeded(node, answer.role),
            Err(Failure::FailedOpen(_) | Failure::Undecided(..)) => self.nodes.undecided(node),
            Err(Failure::TooLate) => {}
            Err(_) => self.nodes.failed(node),
        }
        result
    }

    fn connections_to(&self, node: Node) -> Result<&Arc<Connections>, Failure> {
        self.connections.get(node.origin).ok_or_else(|| Failure::NotSent("the endpoint is unknown".to_owned()))
    }
}

/// Whether another node, or the same one later, may give an answer. A 507 means that a caller has too many locks.
fn is_failure(status: StatusCode) -> bool {
    status.is_server_error() && status != StatusCode::INSUFFICIENT_STORAGE
}
