//! What each check of a combined request gets, and how a combined response is cut into these replies.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::answer::{Answer, Failure};
use crate::clock::Deadline;
use crate::decision::QUOTA_HEADERS;
use crate::nodes::Role;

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
    nonce: Option<u64>,
    sent: Deadline,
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

/// Cuts a combined response into its `count` parts, without copying them.
pub(crate) fn split(answer: &Answer, count: usize) -> Result<Vec<Reply>, String> {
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
                nonce: answer.nonce,
                sent: answer.sent,
            })
        });
    }
    Ok(replies)
}

impl From<Part> for Answer {
    /// Leaves out headers that are not valid: the decision is in the status and the body.
    fn from(Part { status, headers, body, role, nonce, sent }: Part) -> Self {
        let HeadersBody { ratelimit_policy, ratelimit, retry_after } =
            serde_json::from_slice(&headers).unwrap_or_default();
        let mut headers = HeaderMap::new();
        for (name, value) in QUOTA_HEADERS.into_iter().zip([ratelimit_policy, ratelimit, retry_after]) {
            if let Some(value) = value.and_then(|value| HeaderValue::try_from(value).ok()) {
                headers.insert(name, value);
            }
        }
        Self {
            status,
            headers,
            body,
            stream: None,
            role,
            nonce,
            sent,
            is_repeated: false,
            was_denial_unconfirmed: false,
        }
    }
}
