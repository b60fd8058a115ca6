//! What one node responded, or why it did not.

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use hyper::body::Incoming;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::clock::Deadline;
use crate::nodes::Role;
use crate::{CodedError, Error};

/// The cluster has no room for the request, so each node would say the same.
pub(crate) const FULL_CODES: [&str; 3] = ["disk_full", "counters_full", "memory_full"];
/// This node cannot take the request, but another one may.
pub(crate) const NODE_CODES: [&str; 4] = ["not_joined", "not_ready", "removed", "overloaded"];

/// A complete response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// The body instead, if it is streamed.
    pub stream: Option<Incoming>,
    /// What the node says that it is. Only responses with decisions say it, and none of release 0.3.0.
    pub role: Option<Role>,
    /// A later nonce than that of the request.
    pub nonce: Option<u64>,
    /// When the request was sent.
    pub sent: Deadline,
    /// Whether an earlier request without an answer may have had the same effect.
    pub is_repeated: bool,
    /// Whether the cluster has left a denial of this call unconfirmed, in this round of its wait or an earlier one.
    pub was_denial_unconfirmed: bool,
}

/// Why a node gave no answer that counts. The texts name the node.
#[derive(Debug)]
pub(crate) enum Failure {
    /// No byte of the request reached the node.
    NotSent(String),
    /// The request was not sent or was refused, because nodes may have forgotten its id, or one that was combined with it.
    TooLate,
    Unknown(String),
    /// The node answered with an error of its own.
    Undecided(String, Box<Answer>),
    /// The same, with a code which promises that the request has changed nothing.
    Declined(String, Box<Answer>),
    /// The node got no decision, and admitted the request because its policies fail open.
    FailedOpen(Box<Answer>),
}

impl Answer {
    /// A copy without the stream.
    pub fn copy(&self) -> Self {
        Self { headers: self.headers.clone(), body: self.body.clone(), stream: None, ..*self }
    }

    /// Parses the body.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        let unexpected = |error| Error::unknown(format!("an answer that this client does not understand: {error}"));
        serde_json::from_slice(&self.body).map_err(unexpected)
    }

    /// Parses the body if the status is 200. Any other status is a refusal.
    pub fn parse_ok<T: DeserializeOwned>(&self) -> Result<T, CodedError> {
        if self.status == StatusCode::OK { Ok(self.parse()?) } else { Err(self.refused()) }
    }

    /// Whether its status is that of an admission or a denial.
    pub fn has_decision(&self) -> bool {
        matches!(self.status, StatusCode::OK | StatusCode::TOO_MANY_REQUESTS)
    }

    pub fn has_limits(&self) -> bool {
        self.parse::<serde_json::Value>().is_ok_and(|body| body["limits"].is_array())
    }

    /// Whether it says `unavailable`.
    pub fn has_failed_open(&self) -> bool {
        #[derive(Deserialize)]
        struct Body {
            unavailable: bool,
        }
        // The search spares almost all decisions a second parse.
        str::from_utf8(&self.body).is_ok_and(|text| text.contains("unavailable"))
            && self.parse::<Body>().is_ok_and(|body| body.unavailable)
    }

    /// The error that this answer is.
    pub fn refused(&self) -> CodedError {
        self.coded(Error::Refused { status: self.status.as_u16(), reason: self.error_text() })
    }

    /// An error that this answer has caused, with its code.
    pub fn coded(&self, error: Error) -> CodedError {
        CodedError { code: self.error_code(), ..error.into() }
    }

    /// The explanation in the body of an error.
    pub fn error_text(&self) -> String {
        #[derive(Deserialize)]
        struct Body {
            error: String,
        }
        self.parse::<Body>().map_or_else(|_| format!("status {}", self.status), |body| body.error)
    }

    pub fn has_code_in(&self, codes: &[&str]) -> bool {
        self.error_code().is_some_and(|code| codes.contains(&code.as_str()))
    }

    /// It is read apart from the text, because the `code` of a proxy may be a number.
    pub fn error_code(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Body {
            code: String,
        }
        self.parse::<Body>().ok().map(|body| body.code)
    }
}

impl Failure {
    /// A copy without the stream of its answer.
    pub fn copy(&self) -> Self {
        match self {
            Self::TooLate => Self::TooLate,
            Self::NotSent(reason) => Self::NotSent(reason.clone()),
            Self::Unknown(reason) => Self::Unknown(reason.clone()),
            Self::Undecided(reason, answer) => Self::Undecided(reason.clone(), Box::new(answer.copy())),
            Self::Declined(reason, answer) => Self::Declined(reason.clone(), Box::new(answer.copy())),
            Self::FailedOpen(answer) => Self::FailedOpen(Box::new(answer.copy())),
        }
    }
}
