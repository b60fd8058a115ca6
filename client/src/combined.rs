//! Sends collected checks in one request, and gives each caller what a request of its own would have given.

use std::future::poll_fn;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::check::{CHECK_PATH, QUOTA_HEADERS};
use crate::clock::Deadline;
use crate::combiner::{Collection, Member, poll_abandoned};
use crate::connection::{Answer, Connections, Failure};
use crate::credentials::Identity;
use crate::nodes::{Node, Role};
use crate::pool::{Pool, Queue};

/// What the caller of a collected check gets.
pub(crate) enum Reply {
    Part(Part),
    /// The outcome of the whole request.
    Whole(Box<Result<Answer, Failure>>),
    /// Nothing was charged. The caller sends the check in a request of its own.
    Resend,
}

/// One check's part of a combined response. Its JSON is left to its caller, so that callers parse in parallel.
pub(crate) struct Part {
    status: StatusCode,
    headers: Bytes,
    body: Bytes,
    role: Option<Role>,
    sent: Deadline,
}

/// Where a collection goes.
pub(crate) struct Destination {
    pub connections: Arc<Connections>,
    pub pool: Arc<Pool>,
    pub node: Node,
    pub identity: Identity,
}

#[derive(Deserialize)]
struct ResponsesBody<'a> {
    #[serde(borrow)]
    responses: Vec<PartBody<'a>>,
}

#[derive(Deserialize)]
struct PartBody<'a> {
    #[serde(default)]
    resend: bool,
    status: Option<u16>,
    #[serde(borrow)]
    headers: Option<&'a RawValue>,
    #[serde(borrow)]
    body: Option<&'a RawValue>,
}

/// The values of [`QUOTA_HEADERS`]. A decision has no other headers.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct HeadersBody {
    ratelimit_policy: Option<String>,
    ratelimit: Option<String>,
    retry_after: Option<String>,
}

impl Destination {
    /// Sends the collection when it is due, and replies to its callers. It has no deadline of its own: it ends when the
    /// last caller stops waiting.
    pub async fn send(self, collection: Collection) {
        collection.due().await;
        let _turn = tokio::select! {
            biased;
            () = collection.abandoned() => return,
            turn = self.pool.turn(self.node.address, Queue::Common) => turn,
        };
        let (mut members, flight) = collection.take();
        let body = request_body(&members);
        let result = tokio::select! {
            biased;
            () = poll_fn(|context| poll_abandoned(&mut members, context)) => return,
            result = self.exchange(&body) => result,
        };
        let count = members.len();
        // A node of release 0.3.0 refuses the field `requests`.
        if count > 1 && result.as_ref().is_ok_and(|answer| answer.status == StatusCode::BAD_REQUEST) {
            flight.suspend_combining();
        }
        // The node works on the next request while this response is parsed.
        drop(flight);
        let replies = if count == 1 { vec![Reply::Whole(Box::new(result))] } else { self.replies(result, count) };
        for (member, reply) in members.into_iter().zip(replies) {
            let _ = member.reply.send(reply);
        }
    }

    async fn exchange(&self, body: &Bytes) -> Result<Answer, Failure> {
        let request = self.connections.request(self.node, &self.identity, &Method::POST, CHECK_PATH, body)?;
        self.connections.exchange(&self.pool, self.node, request, false).await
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

/// The single form for one check, and the combined form for more.
fn request_body(members: &[Member]) -> Bytes {
    const START: &[u8] = br#"{"requests":["#;
    const END: &[u8] = b"]}";
    if let [only] = members {
        return only.body.clone();
    }
    let length: usize = members.iter().map(|member| member.body.len() + 1).sum();
    let mut body = Vec::with_capacity(START.len() + length + END.len());
    body.extend_from_slice(START);
    for (index, member) in members.iter().enumerate() {
        if index > 0 {
            body.push(b',');
        }
        body.extend_from_slice(&member.body);
    }
    body.extend_from_slice(END);
    body.into()
}

/// Cuts a combined response into its `count` parts, without copying them.
fn split(answer: &Answer, count: usize) -> Result<Vec<Reply>, String> {
    // Validated once here, instead of once for each raw value.
    let text = str::from_utf8(&answer.body).map_err(|error| error.to_string())?;
    let ResponsesBody { responses } = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if responses.len() != count {
        return Err(format!("it has {} responses for {count} checks", responses.len()));
    }
    // Each raw value borrows from `answer.body`, as `slice_ref` requires.
    let slice = |raw: Option<&RawValue>| raw.map_or_else(Bytes::new, |raw| answer.body.slice_ref(raw.get().as_bytes()));
    let mut replies = Vec::with_capacity(count);
    for PartBody { resend, status, headers, body } in responses {
        replies.push(if resend {
            Reply::Resend
        } else {
            let status = status.and_then(|status| StatusCode::from_u16(status).ok());
            let status = status.ok_or("a response has no valid status")?;
            Reply::Part(Part {
                status,
                headers: slice(headers),
                body: slice(body),
                role: answer.role,
                sent: answer.sent,
            })
        });
    }
    Ok(replies)
}

impl From<Part> for Answer {
    /// Leaves out headers that are not valid: the decision is in the status and the body.
    fn from(Part { status, headers, body, role, sent }: Part) -> Self {
        let HeadersBody { ratelimit_policy, ratelimit, retry_after } =
            serde_json::from_slice(&headers).unwrap_or_default();
        let mut headers = HeaderMap::new();
        for (name, value) in QUOTA_HEADERS.into_iter().zip([ratelimit_policy, ratelimit, retry_after]) {
            if let Some(value) = value.and_then(|value| HeaderValue::try_from(value).ok()) {
                headers.insert(name, value);
            }
        }
        Self { status, headers, body, stream: None, role, sent, is_repeated: false }
    }
}
