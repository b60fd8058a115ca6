//! Says when to send a denied request again, in the same headers for all protocols.

use std::time::Duration;

use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderMap, HeaderName};
use quorate_node_replica::admission::Verdict;

use super::{insert, whole_seconds};

/// The SDKs of language models sleep for any `Retry-After`, unless this is `false`.
const SHOULD_RETRY: HeaderName = HeaderName::from_static("x-should-retry");
/// An SDK should report a longer wait to its caller, instead of sleeping.
const SLEEP_MAX: Duration = Duration::from_mins(1);

/// Ordered by the length of the wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Retry {
    After(Duration),
    Never,
}

impl Retry {
    /// For a request that is denied for lack of a decision.
    pub const SOON: Self = Self::After(Duration::from_secs(1));

    /// `None` if no limit denies the request.
    pub fn of(verdict: &Verdict) -> Option<Self> {
        if verdict.admitted {
            return None;
        }
        let denying = verdict.quotas().filter(|limit| limit.exceeded && !limit.shadow);
        denying.map(|limit| limit.retry.map_or(Self::Never, Self::After)).max()
    }

    /// The time in `Retry-After`, before it is rounded.
    pub fn wait(self) -> Option<Duration> {
        match self {
            Self::After(wait) if !wait.is_zero() => Some(wait),
            _ => None,
        }
    }

    pub fn for_each_header(self, mut add: impl FnMut(HeaderName, &[u8])) {
        if let Some(wait) = self.wait() {
            add(RETRY_AFTER, itoa::Buffer::new().format(whole_seconds(wait)).as_bytes());
        }
        if self > Self::After(SLEEP_MAX) {
            add(SHOULD_RETRY, b"false");
        }
    }

    pub fn set(self, headers: &mut HeaderMap) {
        self.for_each_header(|name, text| insert(headers, name, text));
    }
}
