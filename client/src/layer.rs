//! A tower layer that limits the requests to a service, over HTTP or gRPC.

use std::pin::Pin;
use std::task::{Context, Poll};

use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use tower::{Layer, Service};

use crate::decision::QUOTA_HEADERS;
use crate::throttle::Warning;
use crate::{Check, Client, CodedError, Decision, Error, OnUnavailable, deciding};

/// gRPC's `RESOURCE_EXHAUSTED`.
const GRPC_EXHAUSTED: u16 = 8;
/// gRPC's `UNAVAILABLE`.
const GRPC_UNAVAILABLE: u16 = 14;

/// Limits the requests to a service.
///
/// A function says by what each request is counted. It may return `None` for requests that have no limit.
///
/// | decision | HTTP | gRPC |
/// |---|---|---|
/// | admitted | the response of the service | the same |
/// | denied | 429 | `RESOURCE_EXHAUSTED` |
/// | a value is too long to be counted | 429 | `RESOURCE_EXHAUSTED` |
/// | no node decided, with [`OnUnavailable::Error`](crate::OnUnavailable::Error) | 503 | `UNAVAILABLE` |
/// | the nodes refuse the client, or it is closed or has no usable credentials, unless with [`OnUnavailable::Deny`] | 503 | `UNAVAILABLE` |
///
/// The first two have the headers `RateLimit-Policy` and `RateLimit`, and a denial has `Retry-After`, if waiting helps.
/// Several layers in a row each add their limits. The service finds the [`Decision`] of the last one in the request's
/// extensions.
#[derive(Clone, Debug)]
pub struct RateLimitLayer<F> {
    client: Client,
    check: F,
}

impl<F, C> RateLimitLayer<F>
where
    F: Fn(&Parts) -> C,
    C: Into<Option<Check>>,
{
    /// Counts each request as `check` says.
    pub fn new(client: Client, check: F) -> Self {
        Self { client, check }
    }
}

impl<S, F: Clone> Layer<S> for RateLimitLayer<F> {
    type Service = RateLimit<S, F>;

    fn layer(&self, service: S) -> Self::Service {
        RateLimit { service, layer: self.clone() }
    }
}

/// A service whose requests are limited by a [`RateLimitLayer`].
#[derive(Clone, Debug)]
pub struct RateLimit<S, F> {
    service: S,
    layer: RateLimitLayer<F>,
}

impl<S, F, C, In, Out> Service<Request<In>> for RateLimit<S, F>
where
    S: Service<Request<In>, Response = Response<Out>> + Clone + Send + 'static,
    S::Future: Send,
    F: Fn(&Parts) -> C,
    C: Into<Option<Check>>,
    In: Send + 'static,
    Out: Default,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Out>, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        // The clone may not be ready, so it stays here.
        let next = self.service.clone();
        let mut service = std::mem::replace(&mut self.service, next);
        let (mut parts, body) = request.into_parts();
        let Some(check) = (self.layer.check)(&parts).into() else {
            return Box::pin(service.call(Request::from_parts(parts, body)));
        };
        let client = self.layer.client.clone();
        Box::pin(async move {
            let decision = match decide(&client, check).await {
                Ok(decision) => decision,
                Err(refusal) => return Ok(refusal.into_response(parts.headers.get(CONTENT_TYPE))),
            };
            let headers = decision.headers.clone();
            parts.extensions.insert(decision);
            let mut response = service.call(Request::from_parts(parts, body)).await?;
            add_limits(response.headers_mut(), headers);
            Ok(response)
        })
    }
}

/// The value of a header, or an empty text. So clients without it share one counter, and none escapes its limit by
/// leaving it out.
///
/// Nodes show this value to those who watch them. For a secret, use [`hashed_key`](crate::hashed_key).
pub fn header<'a>(request: &'a Parts, name: &str) -> &'a str {
    request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Like [`header`], but also for a value that is not ASCII. Give it to [`hashed_key`](crate::hashed_key).
pub fn header_bytes<'a>(request: &'a Parts, name: &str) -> &'a [u8] {
    request.headers.get(name).map_or_default(HeaderValue::as_bytes)
}

/// Adds the limits in `quota` to those that the service or an inner layer has listed.
fn add_limits(headers: &mut HeaderMap, mut quota: HeaderMap) {
    let [policy, state, _retry_after] = QUOTA_HEADERS;
    for name in [policy, state] {
        let Some(own) = quota.remove(&name) else { continue };
        if headers.contains_key(&name) {
            // One line, because many clients read only the first.
            let lines: Vec<_> = [&own].into_iter().chain(headers.get_all(&name)).map(HeaderValue::as_bytes).collect();
            let joined = HeaderValue::from_bytes(&lines.join(&b", "[..]));
            headers.insert(name, joined.unwrap_or(own));
        } else {
            headers.insert(name, own);
        }
    }
}

/// Why a request does not reach the service.
enum Refusal {
    /// With the headers of the decision.
    Denied(HeaderMap),
    Unavailable,
}

impl Refusal {
    fn into_response<B: Default>(self, request_type: Option<&HeaderValue>) -> Response<B> {
        let (status, grpc_status, text, headers) = match self {
            Self::Denied(headers) => (StatusCode::TOO_MANY_REQUESTS, GRPC_EXHAUSTED, "the quota is used up", headers),
            Self::Unavailable => {
                (StatusCode::SERVICE_UNAVAILABLE, GRPC_UNAVAILABLE, "the rate limiter is unavailable", HeaderMap::new())
            }
        };
        let mut response = Response::new(B::default());
        *response.headers_mut() = headers;
        match request_type.filter(|value| value.as_bytes().starts_with(b"application/grpc")) {
            None => *response.status_mut() = status,
            // The form without a message: what are otherwise trailers comes with the headers.
            Some(grpc) => {
                response.headers_mut().insert(CONTENT_TYPE, grpc.clone());
                response.headers_mut().insert("grpc-status", grpc_status.into());
                response.headers_mut().insert("grpc-message", HeaderValue::from_static(text));
            }
        }
        response
    }
}

/// Decides a request. What cannot be decided is left to [`OnUnavailable`].
async fn decide(client: &Client, check: Check) -> Result<Decision, Refusal> {
    let caller = &client.caller;
    let check = check.with_id(false);
    let domain = check.domain_name();
    let decision = match deciding::check(caller, &check).await {
        Ok(decision) => decision,
        // The client of the service can cause this with a value that is too long, and must not escape its limit.
        Err(CodedError { error: Error::Refused { status: status @ (400 | 413), reason }, code, .. }) => {
            if caller.throttle.is_due(Warning::UncountableRequest) {
                // The reason may quote the value.
                tracing::warn!(
                    domain,
                    status,
                    code,
                    "requests are denied, because their checks are not valid; hash long values, or see the debug log"
                );
            }
            tracing::debug!(reason, "a request cannot be counted, and is denied");
            Decision::default()
        }
        Err(CodedError { error: Error::Unavailable { .. }, .. }) => return Err(Refusal::Unavailable),
        Err(CodedError { error, .. }) => {
            if caller.throttle.is_due(Warning::MisconfiguredLayer) {
                tracing::warn!(domain, %error, "requests are not limited as configured, and end without a decision");
            }
            // A wrong token is no outage, and would lift every limit for as long as nobody reads the log.
            if caller.on_unavailable != OnUnavailable::Deny {
                return Err(Refusal::Unavailable);
            }
            Decision::unavailable(false)
        }
    };
    if decision.admitted { Ok(decision) } else { Err(Refusal::Denied(decision.headers)) }
}
