//! Sends collected checks in one request, and gives each caller what a request of its own would have given.

use std::future::poll_fn;
use std::sync::Arc;

use http::{Method, StatusCode};
use tokio::time::Instant;

use crate::answer::{Answer, Failure};
use crate::check::CHECK_PATH;
use crate::combiner::{Collection, Member, poll_abandoned};
use crate::connection::{Connections, Expected, announce};
use crate::credentials::Identity;
use crate::nodes::Node;
use crate::pool::{Pool, Queue};
use crate::reply::{Reply, split};
use crate::request_body::RequestBody;

/// Where a collection goes.
pub(crate) struct Destination {
    pub connections: Arc<Connections>,
    pub pool: Arc<Pool>,
    pub node: Node,
    pub identity: Identity,
}

impl Destination {
    /// Sends the collection when it is due, and replies to its callers. It has no deadline of its own: it ends when the
    /// last caller stops waiting.
    pub async fn send(self, collection: Collection) {
        collection.due().await;
        let turn = tokio::select! {
            biased;
            () = collection.abandoned() => return,
            turn = self.pool.turn(self.node.address, Queue::Common) => turn,
        };
        let (mut members, flight) = collection.take();
        let Some(end) = members.iter().map(|member| member.end).max() else { return };
        let (body, is_combined) = match members.as_slice() {
            [only] => (only.body.clone(), false),
            members => (combined_body(members), true),
        };
        let result = tokio::select! {
            biased;
            () = poll_fn(|context| poll_abandoned(&mut members, context)) => return,
            result = self.exchange(body, end) => result,
            never = self.pool.hold(self.node.address, Some(Queue::Common), turn) => match never {},
        };
        // A node of release 0.3.0 refuses the field `requests`.
        if is_combined && result.as_ref().is_ok_and(|answer| answer.status == StatusCode::BAD_REQUEST) {
            flight.suspend_combining();
        }
        // The node works on the next request while this response is parsed.
        drop(flight);
        let replies =
            if is_combined { self.replies(result, members.len()) } else { vec![Reply::Whole(Box::new(result))] };
        for (member, reply) in members.into_iter().zip(replies) {
            let _ = member.reply.send(reply);
        }
    }

    async fn exchange(&self, body: RequestBody, end: Instant) -> Result<Answer, Failure> {
        let mut request = self.connections.request(self.node, &self.identity, &Method::POST, CHECK_PATH, body)?;
        announce(&mut request, end);
        self.connections.exchange(&self.pool, self.node, request, Expected::PROMPT).await
    }

    /// The replies to the `count` checks of a combined request.
    fn replies(&self, result: Result<Answer, Failure>, count: usize) -> Vec<Reply> {
        let result = match result {
            Ok(answer) if answer.status.is_redirection() || answer.status.is_client_error() => {
                return (0..count).map(|_| Reply::Resend).collect();
            }
            Ok(answer) if !answer.status.is_server_error() => match split(&answer, count) {
                Ok(replies) => return replies,
                Err(reason) => {
                    let name = self.connections.name(self.node);
                    Err(Failure::Unknown(format!(
                        "{name} gave an answer that this client does not understand: {reason}"
                    )))
                }
            },
            result => result,
        };
        let copy = || result.as_ref().map(Answer::copy).map_err(Failure::copy);
        (0..count).map(|_| Reply::Whole(Box::new(copy()))).collect()
    }
}

fn combined_body(members: &[Member]) -> RequestBody {
    const START: &[u8] = br#"{"requests":["#;
    const END: &[u8] = b"]}";
    let length: usize = members.iter().map(|member| member.body.bytes.len() + 1).sum();
    let mut body = Vec::with_capacity(START.len() + length + END.len());
    body.extend_from_slice(START);
    for (index, member) in members.iter().enumerate() {
        if index > 0 {
            body.push(b',');
        }
        body.extend_from_slice(&member.body.bytes);
    }
    body.extend_from_slice(END);
    let send_by = members.iter().filter_map(|member| member.body.send_by).min();
    // An earlier nonce than a check's own can only get it refused.
    let nonce = members.iter().filter_map(|member| member.body.nonce).min();
    RequestBody { bytes: body.into(), send_by, nonce }
}
