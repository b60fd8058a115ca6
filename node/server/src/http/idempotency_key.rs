//! The header `Idempotency-Key`, which HTTP libraries add to requests that they may repeat.
//!
//! It counts only where a body can have an `id`. Gateways forward their clients' headers to the other routes, and such a
//! client could pass its limit by repeating one key.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName};
use quorate_api::http::CheckBody;
use quorate_certificates::hex;
use ring::digest::{SHA256, digest};

use super::locks::ID_BYTES_MAX;

const NAME: HeaderName = HeaderName::from_static("idempotency-key");

pub struct IdempotencyKey(Option<String>);

impl IdempotencyKey {
    pub fn of(headers: &HeaderMap) -> Self {
        let value = headers.get(NAME).map(|value| String::from_utf8_lossy(value.as_bytes()));
        // The header's specification has quotes, which most clients leave out.
        let key =
            value.as_deref().map(|value| value.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(value));
        Self(key.filter(|key| !key.is_empty()).map(as_id))
    }

    pub(super) fn is_present(&self) -> bool {
        self.0.is_some()
    }

    /// The check with this key as its `id`, unless it has one.
    pub(super) fn add_to(self, check: CheckBody) -> CheckBody {
        CheckBody { id: check.id.or(self.0), ..check }
    }
}

/// Libraries choose longer keys than an `id` may be.
fn as_id(key: &str) -> String {
    if key.len() > ID_BYTES_MAX { hex(digest(&SHA256, key.as_bytes()).as_ref()) } else { key.to_owned() }
}

impl<S: Send + Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.headers))
    }
}
