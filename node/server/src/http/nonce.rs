//! The header `Quorate-Nonce`, with which a request that has an id is never charged after that id is forgotten.

use std::convert::Infallible;

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Response, StatusCode};
use quorate_api::http::{ErrorBody, ErrorCode};
use quorate_limits::{Nonce, SentNonce};

use super::HttpState;
use super::answer::{self, BadRequest, bad_request};

const NAME: HeaderName = HeaderName::from_static("quorate-nonce");

#[derive(Clone, Copy)]
pub enum NonceHeader {
    Absent,
    Invalid,
    Given(SentNonce),
}

fn parse(text: &str) -> Option<SentNonce> {
    let (number, parameter) = text.split_once(';').map_or((text, None), |(number, rest)| (number, Some(rest.trim())));
    let nonce = Nonce(number.parse().ok()?);
    parameter.is_none_or(|it| it == "retry").then_some(SentNonce { nonce, is_retry: parameter.is_some() })
}

impl NonceHeader {
    pub fn of(headers: &HeaderMap) -> Self {
        let Some(value) = headers.get(NAME) else { return Self::Absent };
        value.to_str().ok().and_then(parse).map_or(Self::Invalid, Self::Given)
    }

    pub(super) fn nonce(self) -> Result<Option<SentNonce>, BadRequest> {
        match self {
            Self::Absent => Ok(None),
            Self::Invalid => Err(bad_request(
                "the header Quorate-Nonce is not valid; give 0 or a nonce from a response, and only ;retry after it",
            )),
            Self::Given(nonce) => Ok(Some(nonce)),
        }
    }

    /// Adds a later nonce to a response, so that a busy client is never refused. A client without one must get it from a
    /// refusal, which comes from the leader: this node may be far behind.
    pub(super) fn renew(self, http_state: &HttpState, mut response: Response<Body>) -> Response<Body> {
        if let Self::Given(SentNonce { nonce: sent, .. }) = self
            && sent != Nonce::MISSING
            && let Some(later) = http_state.node.limiter().nonce().filter(|own| *own > sent)
        {
            response.headers_mut().insert(NAME, later.0.into());
        }
        response
    }
}

impl<S: Send + Sync> FromRequestParts<S> for NonceHeader {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.headers))
    }
}

/// The response to a request whose nonce is not valid.
pub(super) fn refuse_stale(current: Nonce) -> Response<Body> {
    let text = "this request has no valid nonce; nothing was changed. Send it again with this nonce, unless an \
                earlier copy may have been charged";
    answer::json(
        StatusCode::CONFLICT,
        &ErrorBody { nonce: Some(current.0), ..ErrorBody::new(ErrorCode::StaleNonce, text) },
    )
}

#[cfg(test)]
mod tests;
