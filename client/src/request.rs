//! A request to the HTTP API, and how it may be sent.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde::Serialize;

use crate::check::CHECK_PATH;
use crate::encoding::duration;
use crate::nonce::NonceUse;
use crate::pool::Queue;
use crate::{Check, Error};

/// What is sent when a wait has run out. A request without a wait could start a block, and would pass those that wait.
pub(crate) const WAIT_MIN: Duration = Duration::from_millis(1);
/// Longer deadlines could overflow the clock.
const DEADLINE_MAX: Duration = Duration::from_hours(24);
/// More than any valid check has. A node may hang up on a body that is too long, which would pass for an outage.
const CHECK_BYTES_MAX: usize = 1 << 20;
/// What a node accepts in the body of a report, a reservation or a lock.
const OTHER_BYTES_MAX: usize = 256 << 10;

/// What a call is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Check,
    Reservation,
    Report,
    /// It renews or ends what an earlier call has begun, so a closed client still sends it.
    FollowUp,
    /// Any other call of this library.
    Other,
    /// The user has written it, and a node may take any time to answer.
    Custom,
}

impl Purpose {
    pub fn may_fail_open(self) -> bool {
        matches!(self, Self::Check | Self::Reservation)
    }

    pub fn is_decided(self) -> bool {
        matches!(self, Self::Check | Self::Reservation | Self::Report)
    }
}

/// A request to the HTTP API, for any node; see [`Client::send`](crate::Client::send).
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Call {
    pub(crate) method: Method,
    pub(crate) path: Cow<'static, str>,
    pub(crate) body: Bytes,
    /// Whether the request has its effect once, however often it arrives.
    pub(crate) is_repeatable: bool,
    /// How long a node may wait before it answers. `None` if the route has no `wait`.
    pub(crate) wait: Option<Duration>,
    pub(crate) deadline: Option<Duration>,
    /// `None` if it is sent even if the node has many requests of this client.
    pub(crate) queue: Option<Queue>,
    pub(crate) accepts_server_errors: bool,
    /// Whether the caller reads the body of a successful response itself.
    pub(crate) is_streamed: bool,
    pub(crate) purpose: Purpose,
    pub(crate) nonce: NonceUse,
    /// Whether an earlier round of its wait got `denial_unconfirmed`. It then never fails open.
    pub(crate) was_denial_unconfirmed: bool,
}

impl Call {
    /// A request that must not arrive twice. The path begins with `/`, and may have a query.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self::with_path(method, Cow::Owned(path.into()))
    }

    pub(crate) fn check(check: &Check) -> Result<Self, Error> {
        let call = Self::with_path(Method::POST, Cow::Borrowed(CHECK_PATH)).purpose(Purpose::Check);
        let nonce = if check.has_id() { NonceUse::Latest } else { NonceUse::Nothing };
        call.repeatable(check.is_repeatable()).nonce(nonce).json(check)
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
            purpose: Purpose::Other,
            nonce: NonceUse::Nothing,
            was_denial_unconfirmed: false,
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

    pub(crate) fn purpose(mut self, purpose: Purpose) -> Self {
        self.purpose = purpose;
        self
    }

    pub(crate) fn nonce(mut self, nonce: NonceUse) -> Self {
        self.nonce = nonce;
        self
    }

    /// Whether a node that works answers it without delay.
    pub(crate) fn is_prompt(&self) -> bool {
        self.purpose != Purpose::Custom && self.wait.unwrap_or_default().is_zero()
    }

    /// Whether it is a check or a reservation that may wait for its turn.
    pub(crate) fn waits_for_quota(&self) -> bool {
        self.purpose.is_decided() && !self.is_prompt()
    }

    /// Whether it may have an id that nodes remember for only a minute.
    pub(crate) fn has_short_lived_id(&self) -> bool {
        self.is_repeatable && matches!(self.purpose, Purpose::Check | Purpose::Report)
    }

    pub(crate) fn is_waiting_check(&self) -> bool {
        self.purpose == Purpose::Check && !self.is_prompt()
    }

    pub(crate) fn json(self, body: &impl Serialize) -> Result<Self, Error> {
        let body = serde_json::to_vec(body).map_err(|error| Error::Invalid(error.to_string()))?;
        let bytes = body.len();
        let bytes_max = if self.purpose == Purpose::Check { CHECK_BYTES_MAX } else { OTHER_BYTES_MAX };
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
    pub(crate) fn with_wait(&self, wait: Duration) -> Cow<'_, Self> {
        let Some(whole) = self.wait else { return Cow::Borrowed(self) };
        // For locks and events, no wait is the same as one that has run out.
        let wait = if self.purpose == Purpose::Other { wait } else { wait.max(whole.min(WAIT_MIN)) };
        let wait = duration(wait);
        let mut call = self.clone();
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

    /// For a call that gives quota back.
    pub(crate) fn settles(mut self) -> Self {
        self.queue = self.queue.and(Some(Queue::Settlements));
        self.purpose(Purpose::FollowUp)
    }

    pub(crate) fn streamed(mut self) -> Self {
        self.is_streamed = true;
        self
    }
}
