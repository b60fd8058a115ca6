//! The request headers of `POST /v1/check`.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};

use super::DECISION_DEADLINE;
use super::idempotency_key::IdempotencyKey;

const TIMEOUT: HeaderName = HeaderName::from_static("quorate-timeout");
const PROBE: HeaderName = HeaderName::from_static("quorate-probe");
/// A working cluster decides within this time, so a shorter timeout does not make a policy fail open.
const DEADLINE_MIN: Duration = Duration::from_millis(50);

pub struct CheckHeaders {
    pub key: IdempotencyKey,
    /// `None` if the header is invalid.
    pub deadline: Option<Duration>,
    pub is_probe: bool,
}

impl CheckHeaders {
    pub const INVALID_TIMEOUT: &str = "the header Quorate-Timeout is not a duration; give one such as 500ms";

    pub fn of(headers: &HeaderMap) -> Self {
        Self {
            key: IdempotencyKey::of(headers),
            deadline: headers.get(TIMEOUT).map_or(Some(DECISION_DEADLINE), deadline),
            is_probe: headers.get(PROBE).is_some_and(|value| value == "true"),
        }
    }
}

fn deadline(value: &HeaderValue) -> Option<Duration> {
    let timeout: quorate_api::Duration = value.to_str().ok()?.parse().ok()?;
    Some(Duration::from_nanos(timeout.as_nanos()).clamp(DEADLINE_MIN, DECISION_DEADLINE))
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
            assert_eq!(CheckHeaders::of(&headers).deadline, millis.map(Duration::from_millis), "{text}");
        }
        assert_eq!(CheckHeaders::of(&HeaderMap::new()).deadline, Some(DECISION_DEADLINE));
    }
}
