//! Why a request has no result.

use std::marker::PhantomData;
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::Decision;

/// Why a request has no result.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting of the client is not valid, or its [credentials](crate::ClientBuilder::credentials) cannot be used.
    #[error("{0}")]
    Invalid(String),
    /// No node gave an answer before the client's deadline.
    #[error("no decision from Quorate: {reason}")]
    Unavailable {
        /// The last failure.
        reason: String,
        /// Whether the request may have had its effect nevertheless, for example that a quota was charged.
        may_have_happened: bool,
    },
    /// A node refused the request, for example because a field is too long or the token is unknown. Nothing happened.
    /// A request that is too large for any node gets the status 413 without being sent.
    #[error("Quorate refused the request with status {status}: {reason}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The node's explanation.
        reason: String,
    },
    /// The quota does not allow the reservation now.
    #[error("the reservation was denied by the limit {}", _0.denied_by.as_deref().unwrap_or("of its policy"))]
    Denied(Box<Decision>),
    /// Somebody else held the lock for as long as the request waited.
    #[error("the lock {name} is held by {}", owner.as_deref().unwrap_or("nobody, but paused after a restore or a lockDelay"))]
    Held {
        /// The name of the lock.
        name: String,
        /// Who has held it for the longest time.
        owner: Option<String>,
        /// When that holder loses it, unless it renews it.
        remaining: Option<Duration>,
    },
    /// The lock or the reservation had already ended.
    #[error("{0} had already ended")]
    Ended(String),
    /// Events after the cursor may be missing: it is too old, from before a restore, or from another namespace.
    #[error("events after this cursor may be missing; read the accounts to catch up, and continue after {oldest}")]
    MissedEvents {
        /// The cursor before the oldest event that the nodes still have.
        oldest: String,
    },
    /// The client was [closed](crate::Client::close), so nothing was sent. It never fails open.
    #[error("the client is closed, so the request was not sent")]
    Closed,
}

impl Error {
    /// A failure after which the request may have had its effect.
    pub(crate) fn unknown(reason: impl Into<String>) -> Self {
        Self::Unavailable { reason: reason.into(), may_have_happened: true }
    }

    pub(crate) fn is_unavailable(&self) -> bool {
        matches!(self, Self::Unavailable { .. })
    }
}

/// An [`Error`] with the code that a node gave for it; see [`Client::with_error_codes`](crate::Client::with_error_codes).
/// It has the same text, and `?` converts it to the `Error`.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct CodedError {
    /// What a client without codes returns. Its variants cannot have the code, because released patterns name all
    /// their fields.
    pub error: Error,
    /// A stable name for the cause, such as `forbidden`. Newer nodes may send codes that you do not know. With
    /// [`Error::Unavailable`] it holds for all attempts of the call.
    ///
    /// `None` if no node sent one: none responded, it is older than 0.5, or the client found the error itself. Also
    /// if no code holds for all attempts.
    pub code: Option<String>,
    /// The cluster may have denied the call, or the client's other calls may be why it has no decision. A flood of
    /// requests must not lift their limit.
    pub(crate) never_fails_open: bool,
}

impl From<Error> for CodedError {
    fn from(error: Error) -> Self {
        Self { error, code: None, never_fails_open: false }
    }
}

impl From<CodedError> for Error {
    fn from(coded: CodedError) -> Self {
        coded.error
    }
}

/// What the calls of a [`Client`](crate::Client) fail with: [`Error`] or [`CodedError`].
pub trait ErrorType: From<Error> + From<CodedError> + Clone + Send + 'static {}

impl ErrorType for Error {}
impl ErrorType for CodedError {}

/// Marks a type whose calls fail with `E`.
pub(crate) type FailsWith<E> = PhantomData<fn() -> E>;

/// The result of a call that runs in a task of its own.
pub(crate) async fn joined<T, E: ErrorType>(task: JoinHandle<Result<T, CodedError>>) -> Result<T, E> {
    Ok(task.await.map_err(|error| Error::unknown(error.to_string()))??)
}
