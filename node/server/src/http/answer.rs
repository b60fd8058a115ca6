//! JSON responses.

use std::fmt::Display;
use std::io;

use axum::BoxError;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Response, StatusCode};
use axum::response::IntoResponse;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use quorate_api::FieldError;
use quorate_api::http::{ErrorBody, ErrorCode, Fault};
use quorate_limits::OnUnavailable;
use quorate_node_replica::admission::{Unavailable, UnavailableReason};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::error_codes::HasCode as _;
use crate::half_close::Closed;
use crate::headers;
use crate::request_body::given_up;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// A response whose body is JSON already.
pub(super) fn raw(status: StatusCode, body: impl Into<Body>) -> Response<Body> {
    (status, [(CONTENT_TYPE, JSON)], body.into()).into_response()
}

pub(super) fn json(status: StatusCode, value: &impl Serialize) -> Response<Body> {
    match serde_json::to_vec(value) {
        Ok(body) => raw(status, body),
        // Cannot happen: every type that is returned here can be serialized.
        Err(error) => {
            let body = json!(ErrorBody::new(ErrorCode::Internal, error.to_string()));
            raw(StatusCode::INTERNAL_SERVER_ERROR, body.to_string())
        }
    }
}

/// `{"error":…,"code":…}`.
pub(crate) fn error(status: StatusCode, code: ErrorCode, error: impl Into<String>) -> Response<Body> {
    json(status, &ErrorBody::new(code, error))
}

/// The status of a response without a decision, unless the policies determine it.
pub(super) fn status_without_decision(reason: UnavailableReason) -> StatusCode {
    match reason {
        UnavailableReason::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
        UnavailableReason::PlanForgotten(_) => StatusCode::UNPROCESSABLE_ENTITY,
        UnavailableReason::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// The response without a decision, unless the policies determine it.
pub(super) fn unavailable(reason: UnavailableReason) -> Response<Body> {
    error(status_without_decision(reason), reason.code(), reason.to_string())
}

/// The response without a decision: `allowed` if the policies admit the request then.
pub(super) fn undecided(unavailable: &Unavailable, allowed: impl FnOnce() -> Response<Body>) -> Response<Body> {
    let mut response = match unavailable.on_unavailable {
        OnUnavailable::Allow => allowed(),
        OnUnavailable::Deny => self::unavailable(unavailable.reason),
    };
    headers::mark(response.headers_mut(), headers::without_verdict(unavailable));
    response
}

/// What a handler returns that may refuse the request.
pub(super) type HandlerResult = Result<Response<Body>, BadRequest>;

/// Status 400.
pub(super) struct BadRequest(ErrorBody);

impl IntoResponse for BadRequest {
    fn into_response(self) -> Response<Body> {
        json(StatusCode::BAD_REQUEST, &self.0)
    }
}

impl IntoResponse for Closed {
    /// Not 400, because a request with an id may have been granted just then, and its repetition gets that.
    fn into_response(self) -> Response<Body> {
        let text = "the request stopped waiting, because its client closed the connection; send it again with the same id, \
                    and keep it open until the response";
        error(StatusCode::REQUEST_TIMEOUT, ErrorCode::OutcomeUnknown, text)
    }
}

pub(super) fn bad_request(error: impl Display) -> BadRequest {
    BadRequest(ErrorBody::new(ErrorCode::Invalid, error.to_string()))
}

/// The errors of a body by field: as one human-readable message, and as a list for programs.
pub(super) fn bad_body(errors: Vec<FieldError>) -> BadRequest {
    let texts: Vec<_> = errors.iter().map(ToString::to_string).collect();
    let faults = errors.into_iter().map(|FieldError { path, message }| Fault { path, message });
    BadRequest(ErrorBody { faults: faults.collect(), ..ErrorBody::new(ErrorCode::Invalid, texts.join("; ")) })
}

pub(crate) fn too_long(bytes_max: usize) -> Response<Body> {
    if bytes_max == 0 {
        let text = "this is the health port, which takes no request bodies; send decisions to the data port";
        return error(StatusCode::PAYLOAD_TOO_LARGE, ErrorCode::UnknownRoute, text);
    }
    error(
        StatusCode::PAYLOAD_TOO_LARGE,
        ErrorCode::TooLarge,
        format!("the body is too long; send at most {bytes_max} bytes at a time"),
    )
}

/// The response when other responses, which their clients do not read, have used up the port's memory for responses.
pub(crate) fn too_many_unread() -> Response<Body> {
    let text = "too many responses on this port wait for clients that do not read them; send the request again";
    ([(RETRY_AFTER, "1")], error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Overloaded, text)).into_response()
}

/// The variable parts of a path. If they are not UTF-8, the response is JSON like all others.
pub(super) struct PathParts<T>(pub T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for PathParts<T> {
    type Rejection = Response<Body>;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Response<Body>> {
        let path = Path::from_request_parts(parts, state).await;
        path.map(|Path(value)| Self(value))
            .map_err(|rejection| error(rejection.status(), ErrorCode::Invalid, rejection.body_text()))
    }
}

/// The whole body, of at most `BYTES_MAX` bytes.
pub(super) struct BoundedBody<const BYTES_MAX: usize>(pub Bytes);

impl<S: Send + Sync, const BYTES_MAX: usize> FromRequest<S> for BoundedBody<BYTES_MAX> {
    type Rejection = Response<Body>;

    async fn from_request(request: Request, _: &S) -> Result<Self, Response<Body>> {
        read(request.into_body()).await
    }
}

/// Reads a body to its end.
///
/// # Errors
/// The response: the body was too long or too slow, the port's memory for bodies is in use, or the connection broke.
pub(super) async fn read<B, const BYTES_MAX: usize>(body: B) -> Result<BoundedBody<BYTES_MAX>, Response<Body>>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    let why = match Limited::new(body, BYTES_MAX).collect().await {
        Ok(body) => return Ok(BoundedBody(body.to_bytes())),
        Err(why) if why.is::<LengthLimitError>() => return Err(too_long(BYTES_MAX)),
        Err(why) => why,
    };
    let (status, code) = match given_up(&*why) {
        Some(io::ErrorKind::TimedOut) => (StatusCode::REQUEST_TIMEOUT, ErrorCode::Incomplete),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Overloaded),
        None => (StatusCode::BAD_REQUEST, ErrorCode::Incomplete),
    };
    let retry_after = (status == StatusCode::SERVICE_UNAVAILABLE).then_some([(RETRY_AFTER, "1")]);
    Err((retry_after, error(status, code, format!("the body cannot be read: {why}"))).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bug_is_500_too_large_request_is_413_and_overload_is_503() {
        let too_large = UnavailableReason::TooLarge(quorate_limits::TooLarge { bytes: 2, max: 1 });
        for (reason, status) in [
            (UnavailableReason::Internal, 500),
            (too_large, 413),
            (UnavailableReason::Deadline, 503),
            (UnavailableReason::Overloaded, 503),
            (UnavailableReason::NoDate, 503),
        ] {
            assert_eq!(status_without_decision(reason), status, "{reason:?}");
        }
    }
}
