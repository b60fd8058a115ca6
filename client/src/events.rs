//! Follows the events of a namespace with a cursor.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use http::{Method, StatusCode};
use serde::Deserialize;

use crate::answer::Answer;
use crate::calls::Caller;
use crate::encoding::encoded;
use crate::error::FailsWith;
use crate::{Call, CodedError, Error, ErrorType, Period};

const WAIT: Duration = Duration::from_secs(30);
/// Nodes refuse a longer wait.
const WAIT_MAX: Duration = Duration::from_mins(1);

/// A reader of events; see [`Client::events`](crate::Client::events). It needs a port that reads
/// [`Accounts`](crate::Accounts).
#[derive(Clone, Debug)]
#[must_use = "it is read by `next`"]
pub struct Events<E = Error> {
    caller: Arc<Caller>,
    namespace: String,
    /// Empty for the oldest event.
    cursor: String,
    wait: Duration,
    fails_with: FailsWith<E>,
}

/// The events that one request has read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventBatch {
    /// The oldest first. Empty if none came during the wait.
    pub events: Vec<Event>,
    /// Save it when you have handled the events, and continue [after](Events::after) it when your program restarts.
    pub cursor: String,
}

/// A client has reached a threshold of its account.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// It is the same each time the event is read, so it identifies one that was already handled.
    pub id: String,
    /// By the date of the cluster.
    pub time: SystemTime,
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// A percentage.
    pub threshold: u16,
    /// Whether a denial caused it, so that the client is cut off. The threshold is then 100, even if less is used.
    pub is_denied: bool,
    /// Whether the limit, together with its credit, now denies the client. `None` for an event from before release 0.6.
    pub is_cut_off: Option<bool>,
    /// Its state at that time.
    pub period: Period,
}

#[derive(Deserialize)]
struct Page {
    /// Absent with status 410.
    #[serde(default)]
    events: Vec<CloudEvent>,
    next: String,
}

#[derive(Deserialize)]
#[serde(tag = "type")]
enum CloudEvent {
    #[serde(rename = "dev.quorate.threshold.reached")]
    ThresholdReached {
        id: String,
        #[serde(deserialize_with = "crate::period::time")]
        time: SystemTime,
        data: Box<EventData>,
    },
    /// A type of newer nodes must not stop the reader.
    #[serde(other)]
    Unknown,
}

#[derive(Deserialize)]
struct EventData {
    policy: String,
    threshold: u16,
    #[serde(default)]
    denied: bool,
    #[serde(rename = "cutOff")]
    is_cut_off: Option<bool>,
    #[serde(flatten)]
    period: Period,
}

impl CloudEvent {
    fn known(self) -> Option<Event> {
        let Self::ThresholdReached { id, time, data } = self else { return None };
        let EventData { policy, threshold, denied, is_cut_off, period } = *data;
        Some(Event { id, time, policy, threshold, is_denied: denied, is_cut_off, period })
    }
}

impl<E: ErrorType> Events<E> {
    pub(crate) fn new(caller: Arc<Caller>, namespace: &str) -> Self {
        Self { caller, namespace: namespace.to_owned(), cursor: String::new(), wait: WAIT, fails_with: PhantomData }
    }

    /// Continues after the [cursor](EventBatch::cursor) of a batch. An empty one begins with the oldest event.
    pub fn after(mut self, cursor: impl Into<String>) -> Self {
        self.cursor = cursor.into();
        self
    }

    /// How long [`next`](Self::next) waits for an event, in addition to the client's deadline. The default is 30 s, and
    /// the maximum a minute.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait.min(WAIT_MAX);
        self
    }

    /// Returns the next events as soon as there are any, or an empty batch when the wait is over. After an error, or if
    /// the call is cancelled, the cursor is unchanged.
    ///
    /// # Errors
    /// [`Error::MissedEvents`] until you continue [after](Self::after) its cursor, [`Error::Refused`] and
    /// [`Error::Unavailable`]. [`Error::Invalid`] if the namespace is empty, or names a policy.
    pub async fn next(&mut self) -> Result<EventBatch, E> {
        if self.namespace.is_empty() || self.namespace.contains('/') {
            return Err(Error::Invalid(format!(
                "{:?} is not a valid namespace; give only a namespace, whose events are those of all its policies",
                self.namespace
            ))
            .into());
        }
        let answer = match self.read(self.wait).await {
            // A client that asks in order tries no other node if one fails during the wait. That is no outage.
            Err(CodedError { error: Error::Unavailable { may_have_happened: true, .. }, .. })
                if !self.wait.is_zero() =>
            {
                self.read(Duration::ZERO).await
            }
            answer => answer,
        }?;
        if answer.status == StatusCode::GONE {
            return Err(answer.coded(Error::MissedEvents { oldest: answer.parse::<Page>()?.next }).into());
        }
        let Page { events, next } = answer.parse_ok()?;
        self.cursor.clone_from(&next);
        Ok(EventBatch { events: events.into_iter().filter_map(CloudEvent::known).collect(), cursor: next })
    }

    async fn read(&self, wait: Duration) -> Result<Answer, CodedError> {
        let namespace = encoded(&self.namespace);
        let cursor = encoded(&self.cursor);
        let path = format!("/v1/events/{namespace}?after={cursor}");
        self.caller.call(&Call::new(Method::GET, path).repeatable(true).waits(wait)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_of_an_unknown_type_is_skipped() {
        let page = r#"{"events": [{"type": "dev.quorate.later", "id": "1", "data": [2]}], "next": "a"}"#;
        let Page { events, .. } = serde_json::from_str(page).unwrap();
        assert_eq!(events.into_iter().map(CloudEvent::known).collect::<Vec<_>>(), [None]);
    }
}
