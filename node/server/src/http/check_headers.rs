//! The request headers of `POST /v1/check`.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use quorate_api::http::CheckBody;

use super::DECISION_DEADLINE;
use super::idempotency_key::IdempotencyKey;
use super::nonce::NonceHeader;

const TIMEOUT: HeaderName = HeaderName::from_static("quorate-timeout");
const PROBE: HeaderName = HeaderName::from_static("quorate-probe");
/// A working cluster decides within this time, so a shorter timeout does not make a policy fail open.
const DEADLINE_MIN: Duration = Duration::from_millis(50);

/// How long the node waits for a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeout {
    pub deadline: Duration,
    is_announced: bool,
}

impl Timeout {
    pub const DEFAULT: Self = Self { deadline: DECISION_DEADLINE, is_announced: false };

    /// The libraries of 0.4 announce no timeout. They repeat a check with an id at another node only if this one does not answer.
    pub fn is_patient(self, check: &CheckBody) -> bool {
        check.id.is_some() && !self.is_announced
    }
}

pub struct CheckHeaders {
    pub key: IdempotencyKey,
    pub nonce: NonceHeader,
    /// `None` if the header is invalid.
    pub timeout: Option<Timeout>,
    pub is_probe: bool,
}

impl CheckHeaders {
    pub const INVALID_TIMEOUT: &str = "the header Quorate-Timeout is not a duration; give one such as 500ms";

    pub fn of(headers: &HeaderMap) -> Self {
        Self {
            key: IdempotencyKey::of(headers),
            nonce: NonceHeader::of(headers),
            timeout: headers.get(TIMEOUT).map_or(Some(Timeout::DEFAULT), announced),
            is_probe: headers.get(PROBE).is_some_and(|value| value == "true"),
        }
    }
}

fn announced(value: &HeaderValue) -> Option<Timeout> {
    let timeout: quorate_api::Duration = value.to_str().ok()?.parse().ok()?;
    let deadline = Duration::from_nanos(timeout.as_nanos()).clamp(DEADLINE_MIN, DECISION_DEADLINE);
    Some(Timeout { deadline, is_announced: true })
}

impl<S: Send + Sync> FromRequestParts<S> for CheckHeaders {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.headers))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_kept_within_its_bounds() {
        for (text, millis) in [("900ms", Some(900)), ("1ms", Some(50)), ("1m", Some(3000)), ("900", None)] {
            let headers = HeaderMap::from_iter([(TIMEOUT, HeaderValue::from_static(text))]);
            assert_eq!(
                CheckHeaders::of(&headers).timeout.map(|it| it.deadline),
                millis.map(Duration::from_millis),
                "{text}"
            );
        }
        assert_eq!(CheckHeaders::of(&HeaderMap::new()).timeout, Some(Timeout::DEFAULT));
    }
}
