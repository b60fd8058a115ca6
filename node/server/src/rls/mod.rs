//! Envoy's rate limit service over gRPC, `envoy.service.ratelimit.v3`, with gRPC's own health service and reflection.
//!
//! `request` parses the requests of Envoy, `response` renders the responses, and `health` reports whether the node is
//! ready. By default Envoy lets a request through if it gets a gRPC error. So errors are returned only where no
//! decision is possible: by a node without state, and for requests that no client of Envoy can cause.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::BoxError;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::{HeaderName, Request as HttpRequest, Response as HttpResponse};
use futures::TryFutureExt as _;
use futures::future::{Either, ok};
use http_body_util::BodyExt as _;
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::UnavailableReason;
use quorate_node_replica::node::Node;
use tonic::codegen::Service as _;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, async_trait};

use super::access::{Access, Origin, Sender};
use super::caller::Caller;
use super::http::DECISION_DEADLINE;
use super::request_bounds::check_domain;
use crate::gateway_value::check_paths;
use crate::metrics::Metrics;

mod codec;
mod health;
pub(crate) mod messages;
mod request;
mod response;
mod standard_services;
mod status;

pub use standard_services::routes;
pub(super) use status::is_unauthenticated;

use messages::envoy::service::ratelimit::v3::rate_limit_service_server::{RateLimitService, RateLimitServiceServer};
use messages::envoy::service::ratelimit::v3::{RateLimitRequest, RateLimitResponse};

/// The part of a `grpc-timeout` that is reserved for the response: a quarter, but at most this. On a busy machine
/// either side may not run for some milliseconds. A late response is an error for Envoy, and the policy's decision
/// would be lost.
const RESPONSE_TIME_MAX: Duration = Duration::from_millis(50);
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
/// The maximum size of a request, in bytes. Values are often headers, and each of hundreds of descriptors may contain one. A
/// larger request is denied.
const MESSAGE_BYTES_MAX: usize = 4 << 20;
const SHOULD_RATE_LIMIT: &str = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";

/// The rate limit service. It is called without a router, which would take longer than the decision.
#[derive(Clone)]
pub struct RateLimits {
    server: RateLimitServiceServer<RateLimiter>,
    access: Access,
}

impl RateLimits {
    pub fn new(node: &Arc<Node<Tokio>>, metrics: &Metrics, access: &Access) -> Self {
        let service = RateLimiter { node: Arc::clone(node), callers: Caller::of("rls", node, metrics) };
        let server = RateLimitServiceServer::new(service).max_decoding_message_size(MESSAGE_BYTES_MAX);
        Self { server, access: access.clone() }
    }

    pub(super) fn is_for<B>(request: &HttpRequest<B>) -> bool {
        request.uri().path() == SHOULD_RATE_LIMIT
    }

    pub(super) fn answer<B: HttpBody<Data = Bytes, Error = BoxError> + Send + 'static>(
        &self,
        mut request: HttpRequest<B>,
        origin: &Origin,
    ) -> impl Future<Output = Result<HttpResponse<Body>, Infallible>> + use<B> {
        if self.access.is_required {
            // Before the body is read, or strangers could use up the memory for bodies.
            match status::sender(&self.access, &request, Some(origin)) {
                Ok(sender) => drop(request.extensions_mut().insert(sender)),
                Err(status) => return Either::Left(ok(status.into_http())),
            }
        }
        let request = request.map(|body| body.map_err(|error| status::of_decision_body(&*error)));
        // The server is always ready.
        Either::Right(
            self.server.clone().call(request).map_ok(|response| response::deny_if_too_large(response.map(Body::new))),
        )
    }
}

struct RateLimiter {
    node: Arc<Node<Tokio>>,
    callers: Caller,
}

#[async_trait]
impl RateLimitService for RateLimiter {
    async fn should_rate_limit(&self, asked: Request<RateLimitRequest>) -> Result<Response<RateLimitResponse>, Status> {
        let deadline = deadline(asked.metadata());
        if let Some(sender) = asked.extensions().get::<Sender>() {
            sender.check_domain(&asked.get_ref().domain).map_err(|denied| status::of_denied(&denied))?;
        }
        let mut request = request::read(asked.into_inner(), self.callers.feature_level());
        check_domain(&request.domain).map_err(Status::invalid_argument)?;
        if request::take_time(&mut request).map_err(Status::invalid_argument)?
            && !self.callers.feature_level().remembers_reports()
        {
            return Err(Status::unavailable(UnavailableReason::OlderMembers.to_string()));
        }
        let descriptors = request.descriptors.len();
        let refused = || Response::new(response::refused(descriptors));
        if request::has_too_many_hits(&request) {
            return Ok(refused());
        }
        let since = Instant::now();
        if let Some(reports) = request::split_off_reports(&mut request) {
            let recorded = Box::pin(self.callers.decide_since(since, &reports, deadline)).await;
            let verdict = recorded.map_err(|unavailable| Status::unavailable(unavailable.reason.to_string()))?;
            self.callers.check_report(&reports, &verdict);
        }
        if check_paths(&self.node, &request).is_err() {
            return Ok(refused());
        }
        let is_report = request.descriptors.iter().all(|it| it.is_report) && request.spends();
        match self.callers.decide_for_gateway(since, &request, deadline).await {
            Ok(verdict) => {
                if is_report {
                    self.callers.check_report(&request, &verdict);
                }
                Ok(Response::new(response::decided(&verdict, descriptors)))
            }
            Err(unavailable) => match unavailable.reason {
                reason @ (UnavailableReason::NotJoined | UnavailableReason::OlderMembers) => {
                    Err(Status::unavailable(reason.to_string()))
                }
                // A report that was not recorded must not look like a decision.
                reason if is_report => Err(Status::unavailable(reason.to_string())),
                // Denied, like any request beyond the bounds, because it can never be counted.
                UnavailableReason::TooLarge(_) => Ok(refused()),
                _ => Ok(Response::new(response::undecided(&unavailable, descriptors))),
            },
        }
    }
}

/// Parses a message as the service does, for the fuzzer.
///
/// # Panics
/// The result violates an invariant, which the fuzzer reports.
#[cfg(feature = "testing")]
pub fn parse_message(bytes: &[u8]) {
    use prost::Message as _;
    if codec::has_too_many_fields(bytes) {
        return;
    }
    let Ok(asked) = RateLimitRequest::decode(bytes) else { return };
    let again = RateLimitRequest::decode(asked.encode_to_vec().as_slice());
    assert!(again.is_ok_and(|again| again == asked), "it changed in a round trip");
    let request = request::read(asked, quorate_limits::Level(quorate_limits::feature_level::LATEST));
    let mut values = request.descriptors.iter().flat_map(|descriptor| &descriptor.entries);
    assert!(values.all(|(_, value)| value.len() < 600), "values are bounded");
}

/// Parses a `grpc-timeout` as the service does, for the fuzzer.
///
/// # Panics
/// The result violates an invariant, which the fuzzer reports.
#[cfg(feature = "testing")]
pub fn parse_timeout(value: &[u8]) {
    use axum::http::{HeaderMap, HeaderValue};
    let Ok(value) = HeaderValue::from_bytes(value) else { return };
    let metadata = MetadataMap::from_headers(HeaderMap::from_iter([(GRPC_TIMEOUT, value)]));
    assert!(deadline(&metadata) <= DECISION_DEADLINE, "the deadline has a maximum");
}

/// A call without `grpc-timeout` has no deadline in gRPC, so it waits as long as any request may.
fn deadline(metadata: &MetadataMap) -> Duration {
    let timeout = metadata.get(GRPC_TIMEOUT.as_str()).and_then(|value| value.to_str().ok()).and_then(timeout);
    let deadline =
        timeout.map_or(DECISION_DEADLINE, |timeout| timeout.saturating_sub((timeout / 4).min(RESPONSE_TIME_MAX)));
    deadline.min(DECISION_DEADLINE)
}

/// The value of `grpc-timeout`: at most eight digits and a unit.
fn timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > 8 || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_hours(number),
        "M" => Duration::from_mins(number),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use axum::http::{HeaderMap, HeaderValue};
    use futures::stream;

    use super::*;
    use crate::access::PeerAddress;
    use crate::http::testing::{SingleNode, whole};

    #[tokio::test(flavor = "multi_thread")]
    async fn interrupted_request_returns_deadline_exceeded_and_not_unknown() {
        let alone = SingleNode::ready().await;
        let service = RateLimits::new(&alone.node, &Metrics::new().unwrap(), &Access::default());
        let pieces = [Ok(Bytes::from_static(&[0, 0, 0, 0, 9, 1])), Err(io::Error::from(io::ErrorKind::TimedOut))];
        let request = HttpRequest::post(SHOULD_RATE_LIMIT)
            .header("content-type", "application/grpc")
            .body(Body::from_stream(stream::iter(pieces)).map_err(BoxError::from));
        let origin = Arc::new(Origin { place: PeerAddress::Socket, certificate: None });
        let answer = whole(service.answer(request.unwrap(), &origin).await.unwrap()).await;
        assert_eq!(answer.header("grpc-status"), "4", "{answer:?}");
        assert!(answer.header("grpc-message").starts_with("cannot%20receive%20the%20request"), "{answer:?}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn stranger_is_refused_before_its_body_is_read() {
        let alone = SingleNode::ready().await;
        let mut access = Access::default();
        access.is_required = true;
        let service = RateLimits::new(&alone.node, &Metrics::new().unwrap(), &access);
        let endless = || Body::from_stream(stream::pending::<io::Result<Bytes>>());
        let request = HttpRequest::post(SHOULD_RATE_LIMIT).body(endless().map_err(BoxError::from)).unwrap();
        let origin = Arc::new(Origin { place: PeerAddress::Remote(([127, 0, 0, 1], 1).into()), certificate: None });
        assert!(is_unauthenticated(&service.answer(request, &origin).await.unwrap()));
        let request = HttpRequest::post("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo").body(endless());
        assert!(is_unauthenticated(&routes(&alone.node, &access).unwrap().call(request.unwrap()).await.unwrap()));
    }

    #[test]
    fn grpc_timeout_is_parsed_in_every_unit() {
        for (text, nanos) in [
            ("2H", Some(7_200_000_000_000)),
            ("3M", Some(180_000_000_000)),
            ("1S", Some(1_000_000_000)),
            ("20m", Some(20_000_000)),
            ("99999999u", Some(99_999_999_000)),
            ("0n", Some(0)),
            ("", None),
            ("m", None),
            ("20", None),
            ("-1m", None),
            ("+1m", None),
            ("100000000m", None),
            ("20ms", None),
            ("1é", None),
        ] {
            assert_eq!(timeout(text), nanos.map(Duration::from_nanos), "{text}");
        }
    }

    #[test]
    fn deadline_leaves_time_for_the_response_and_has_a_maximum() {
        for (text, millis) in [("20m", 15), ("4m", 3), ("2S", 1950), ("99999999H", 3000), ("0m", 0), ("?", 3000)] {
            let headers = HeaderMap::from_iter([(GRPC_TIMEOUT, HeaderValue::from_static(text))]);
            let metadata = MetadataMap::from_headers(headers);
            assert_eq!(deadline(&metadata), Duration::from_millis(millis), "{text}");
        }
        assert_eq!(deadline(&MetadataMap::new()), Duration::from_secs(3));
    }
}
