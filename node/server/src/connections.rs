//! Serves HTTP connections, and bounds their time and memory. While the node drains, each response asks the client to use
//! another connection (`Connection: close`, GOAWAY).

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, Response, StatusCode, Version};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::{SelectAll, unfold};
use hyper::body::{Body as _, Incoming};
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use prometheus::IntCounter;
use quorate_api::http::ErrorCode;
use quorate_node_network::security::{ConnectionLimiter, Refused};
use quorate_node_replica::span::{Span, in_span};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, Sleep};

use super::accept::{DrainPhase, Server, WhenFull};
use super::access::Origin;
use super::ext_proc::ExternalProcessor;
use super::half_close::SharedStream;
use super::http::{self, BODY_BYTES_MAX, Shortcut, answer_check, too_long, too_many_unread, with_methods};
use super::listener::{Accepted, Listener};
use super::read_in_turns::ReadInTurns;
use super::request_body::{BodyBudget, HeldBytes, RequestBody, free_body_bytes};
use super::request_span;
use super::response_body::{ResponseBody, ResponseBudget, Unread};
use super::rls::{RateLimits, is_unauthenticated};
use super::write_together::write_together;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The maximum number of concurrent connections. Further ones get an error response and are closed.
    pub connections_max: usize,
    /// The same for each address.
    pub address_connections_max: usize,
    pub when_full: WhenFull,
    /// How long a connection may take to send the head of its first request.
    pub first_head: Duration,
    /// How long a connection may be idle, or take to send a later head. This is longer than clients keep idle
    /// connections, so that the client closes first.
    pub idle: Duration,
    /// How long a request may take to send its body.
    pub body: Duration,
    /// A body with a larger declared length is refused unread.
    pub body_bytes_max: usize,
    /// Total size of all bodies that are being read or processed. Requests beyond it are refused with a retryable
    /// error.
    pub bodies_bytes_max: usize,
    /// Total size of all responses that clients have not read yet. Further requests are refused with a retryable error.
    pub responses_bytes_max: usize,
    /// A connection whose client reads nothing of its responses for this long is closed.
    pub unread: Duration,
    /// The maximum number of concurrent requests on an HTTP/2 connection.
    pub streams_max: u32,
    /// So many requests on an HTTP/2 connection can be reset before they are read. One more closes the connection.
    pub early_resets_max: usize,
    /// Once a connection has read so many bytes, its requests get to process them.
    pub turn_bytes: usize,
}

impl Bounds {
    /// Connections that the data port accepts by default.
    pub const CONNECTIONS_MAX_DEFAULT: usize = 20_000;
    /// Connections that the gRPC port accepts: each carries many requests, and a gateway opens one for each of its
    /// threads.
    pub const GRPC_CONNECTIONS_MAX: usize = 2048;
    /// Connections that the admin port accepts, and the health port: a few probes and scrapers.
    pub(super) const INTERNAL_CONNECTIONS_MAX: usize = 256;

    /// The bounds of the health port. A probe that fails restarts the node, so idle connections cannot keep it out.
    pub fn health() -> Self {
        Self { when_full: WhenFull::CloseOldest, ..Self::internal(0) }
    }

    /// The bounds of the admin port.
    pub fn internal(body_bytes_max: usize) -> Self {
        Self::shared(Self::INTERNAL_CONNECTIONS_MAX, body_bytes_max)
    }

    /// The bounds of the gRPC port, which checks the length of messages itself and reports it as a gRPC status.
    ///
    /// Envoy opens up to 1024 streams before it has learned the maximum, and resets one whenever a client leaves. Its clients
    /// must not be able to cause an error with either.
    pub fn grpc() -> Self {
        Self {
            streams_max: 1024,
            early_resets_max: 1024,
            turn_bytes: 16 << 10,
            ..Self::shared(Self::GRPC_CONNECTIONS_MAX, usize::MAX)
        }
    }

    /// One address cannot use up all connections.
    fn shared(connections_max: usize, body_bytes_max: usize) -> Self {
        Self { address_connections_max: connections_max / 4, ..Self::of(connections_max, body_bytes_max) }
    }

    /// These bounds for a process whose limit of open files allows only `connections_max`. One address still cannot use
    /// up all of them.
    pub fn lowered_to(self, connections_max: usize) -> Self {
        let address_connections_max = self.address_connections_max.min(connections_max - connections_max / 4);
        Self { connections_max, address_connections_max, ..self }
    }

    /// The default bounds, with these maxima for connections and for the length of a body.
    pub fn of(connections_max: usize, body_bytes_max: usize) -> Self {
        Self { connections_max, body_bytes_max, ..Self::default() }
    }

    pub fn connection_limiter(&self) -> Arc<ConnectionLimiter> {
        ConnectionLimiter::new(self.connections_max, self.address_connections_max)
    }
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            connections_max: Self::CONNECTIONS_MAX_DEFAULT,
            address_connections_max: usize::MAX,
            when_full: WhenFull::Refuse,
            first_head: Duration::from_secs(10),
            idle: Duration::from_mins(10),
            body: Duration::from_secs(10),
            body_bytes_max: BODY_BYTES_MAX,
            // Four of the largest on the admin port, 16 on the data port.
            bodies_bytes_max: 64 << 20,
            responses_bytes_max: 256 << 20,
            unread: Duration::from_secs(30),
            streams_max: 200,
            // The default of h2.
            early_resets_max: 20,
            turn_bytes: usize::MAX,
        }
    }
}

const HEADERS_MAX: usize = 64;
/// Gateways forward an id and a path, for each of which nginx accepts 8 KiB. The headers that they add are small.
const HEAD_BYTES_MAX: u32 = 24 * 1024;
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
const REFUSAL: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/json\r\ncontent-length: 74\r\n\
    connection: close\r\nretry-after: 1\r\n\r\n\
    {\"error\":\"this node has reached its connection limit\",\"code\":\"overloaded\"}";
/// How long a connection stays open after the certificates have changed, unless a request comes first.
const EXPIRED_GRACE: Duration = Duration::from_secs(10);

/// What a port serves.
#[derive(Clone)]
pub struct Routes {
    pub router: Router,
    pub shortcut: Shortcut,
    pub rate_limits: Option<RateLimits>,
    pub processor: Option<Arc<ExternalProcessor>>,
    /// Counts connections whose TLS handshake failed.
    pub failed_handshakes: Option<IntCounter>,
}

impl From<Router> for Routes {
    fn from(router: Router) -> Self {
        Self { router, shortcut: Shortcut::default(), rate_limits: None, processor: None, failed_handshakes: None }
    }
}

impl Routes {
    /// Serves the routes on a port.
    pub fn start(self, listener: Listener, bounds: Bounds) -> Server {
        self.start_with_limiter(listener, bounds, bounds.connection_limiter())
    }

    /// The same for a port that shares its connection limit with another one.
    pub fn start_with_limiter(self, listener: Listener, bounds: Bounds, places: Arc<ConnectionLimiter>) -> Server {
        let builder = Arc::new(builder(&bounds));
        let bodies = Arc::new(BodyBudget::of(bounds.bodies_bytes_max));
        let responses = Arc::new(ResponseBudget::new(bounds.responses_bytes_max));
        Server::start(listener, places, bounds.unread, bounds.when_full, REFUSAL, move |accepted, phases| {
            let Self { router, shortcut, rate_limits, processor, failed_handshakes } = self.clone();
            let builder = Arc::clone(&builder);
            let bodies = Arc::clone(&bodies);
            let responses = Arc::clone(&responses);
            let observed = move |origin, stream| ObservedService {
                router: TowerToHyperService::new(router),
                shortcut,
                rate_limits,
                processor,
                origin,
                stream,
                activity: Arc::default(),
                phases,
                bounds,
                bodies,
                responses,
                free_body_bytes: free_body_bytes(),
            };
            async move {
                if let Err(refused) = serve(accepted, observed, &builder, bounds).await {
                    tracing::debug!("a connection was refused: {refused}");
                    failed_handshakes.inspect(IntCounter::inc);
                }
            }
        })
    }
}

fn builder(bounds: &Bounds) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        // [`Watch`] closes idle connections, without a timer for each request.
        .header_read_timeout(None)
        .half_close(true)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BYTES_MAX as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(bounds.streams_max)
        .max_pending_accept_reset_streams(bounds.early_resets_max)
        .max_header_list_size(HEAD_BYTES_MAX)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    builder
}

/// What is known about a connection from its requests.
#[derive(Default)]
struct ConnectionActivity {
    requests: AtomicU32,
    http2: AtomicBool,
    /// Notified when a request arrives over HTTP/2 while the node is leaving.
    goaway: Notify,
    unread: Arc<Unread>,
    /// Whether the client must open another connection, because the certificates have changed.
    expired: AtomicBool,
}

/// Serves a connection until it ends.
///
/// # Errors
/// Why its TLS handshake failed.
async fn serve(
    accepted: Accepted,
    observed: impl FnOnce(Arc<Origin>, SharedStream) -> ObservedService,
    builder: &Builder<TokioExecutor>,
    bounds: Bounds,
) -> Result<(), Refused> {
    let Ok(opened) = tokio::time::timeout(bounds.first_head, accepted.open()).await else { return Ok(()) };
    let (stream, origin, mut trust) = opened?;
    let stream = SharedStream::new(stream);
    let observed = Arc::new(observed(origin, stream.clone()));
    let activity = Arc::clone(&observed.activity);
    // Closing an idle connection could cut off a request that is on its way, so the next response announces it.
    let expired = Box::pin({
        let activity = Arc::clone(&activity);
        async move {
            trust.ended_or_expired().await;
            activity.expired.store(true, Ordering::Relaxed);
            tokio::time::sleep(EXPIRED_GRACE).await;
        }
    });
    let watch = Watch {
        activity: Arc::clone(&activity),
        phases: observed.phases.clone(),
        phase: DrainPhase::Serving,
        last_request: LastRequest { requests: 0, noticed: Instant::now() },
        check: Box::pin(tokio::time::sleep(bounds.first_head)),
        progress: None,
        expired: Some(expired),
        bounds,
    };
    // Polled only when something happens, not with each request.
    let ends = unfold(watch, async |mut watch| Some((watch.next().await, watch)));
    let mut ends: SelectAll<_> = [Box::pin(ends)].into_iter().collect();
    let service = service_fn(move |request| {
        let span = request_span::begin(&request);
        in_span(span, Arc::clone(&observed).answer(request))
    });
    let mut connection =
        pin!(builder.serve_connection(TokioIo::new(ReadInTurns::new(stream, bounds.turn_bytes)), service));
    loop {
        tokio::select! {
            biased;
            // An error here is the client's, such as an invalid head or a broken connection, and no client is left to
            // notify.
            _ = write_together(connection.as_mut(), || activity.http2.load(Ordering::Relaxed)) => return Ok(()),
            end = ends.next() => match end {
                Some(End::Graceful) => connection.as_mut().graceful_shutdown(),
                Some(End::Immediate) | None => return Ok(()),
            },
        }
    }
}

/// How a connection must end.
enum End {
    /// After the running requests.
    Graceful,
    Immediate,
}

/// Watches a connection for reasons to end it.
struct Watch {
    activity: Arc<ConnectionActivity>,
    phases: watch::Receiver<DrainPhase>,
    phase: DrainPhase,
    last_request: LastRequest,
    /// The next check whether the client still sends requests, and reads its responses.
    check: Pin<Box<Sleep>>,
    progress: Option<usize>,
    /// Completes when the certificates have changed; `None` after that.
    expired: Option<BoxFuture<'static, ()>>,
    bounds: Bounds,
}

/// The number of requests at the last check, and the time of the first check that found so many.
struct LastRequest {
    requests: u32,
    noticed: Instant,
}

impl LastRequest {
    fn is_too_old(&mut self, activity: &ConnectionActivity, idle: Duration) -> bool {
        let requests = activity.requests.load(Ordering::Relaxed);
        if requests != self.requests {
            *self = Self { requests, noticed: Instant::now() };
        }
        // Over HTTP/2 pings show that the client is there.
        requests == 0 || (!activity.http2.load(Ordering::Relaxed) && self.noticed.elapsed() >= idle)
    }
}

impl Watch {
    async fn next(&mut self) -> End {
        loop {
            let expired = async {
                match &mut self.expired {
                    Some(expired) => expired.await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = &mut self.check => {
                    let before = std::mem::replace(&mut self.progress, self.activity.unread.progress());
                    let is_stalled = self.progress.is_some() && self.progress == before;
                    // A large backup may take longer than a connection may be idle.
                    let is_idle = self.last_request.is_too_old(&self.activity, self.bounds.idle) && self.progress.is_none();
                    if is_idle || is_stalled {
                        return End::Immediate;
                    }
                    self.check.as_mut().reset(Instant::now() + self.bounds.unread.min(self.bounds.idle) / 2);
                }
                () = expired => {
                    self.expired = None;
                    return End::Graceful;
                }
                () = self.activity.goaway.notified() => return End::Graceful,
                changed = self.phases.wait_for(|new| *new > self.phase) => {
                    // The server is gone, and nothing waits for a response.
                    let Ok(new) = changed.map(|new| *new) else { return End::Immediate };
                    self.phase = new;
                    if new == DrainPhase::Closing || self.activity.http2.load(Ordering::Relaxed) {
                        return End::Graceful;
                    }
                }
            }
        }
    }
}

/// What answers the requests of a connection, and observes them.
struct ObservedService {
    router: TowerToHyperService<Router>,
    shortcut: Shortcut,
    rate_limits: Option<RateLimits>,
    processor: Option<Arc<ExternalProcessor>>,
    origin: Arc<Origin>,
    stream: SharedStream,
    activity: Arc<ConnectionActivity>,
    phases: watch::Receiver<DrainPhase>,
    bounds: Bounds,
    bodies: Arc<BodyBudget>,
    responses: Arc<ResponseBudget>,
    /// The bytes of bodies on this connection that do not count.
    free_body_bytes: Arc<Semaphore>,
}

impl ObservedService {
    async fn answer(self: Arc<Self>, request: hyper::Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let is_http2 = request.version() == Version::HTTP_2;
        self.activity.requests.fetch_add(1, Ordering::Relaxed);
        self.activity.http2.store(is_http2, Ordering::Relaxed);
        let response = if request.body().size_hint().lower() > self.bounds.body_bytes_max as u64 {
            // hyper closes the connection, because it would parse the unread body as the next request.
            too_long(self.bounds.body_bytes_max)
        } else if self.activity.expired.load(Ordering::Relaxed) && self.origin.certificate.is_some() {
            let text = "the certificate is no longer valid; open another connection";
            http::error(StatusCode::UNAUTHORIZED, ErrorCode::Unauthenticated, text)
        } else if let Some(answer) = self.shortcut.answer(&request, &self.origin) {
            answer.await
        } else if let Some(processor) = self.processor.as_ref().filter(|_| ExternalProcessor::is_for(&request)) {
            Box::pin(self.process(processor, request)).await
        } else {
            self.route(request).await?
        };
        if let Some(span) = Span::current() {
            request_span::set_status(&span, response.status());
        }
        // Strangers must not keep places that others need.
        let is_stranger = response.status() == StatusCode::UNAUTHORIZED
            || (is_http2 && (is_unauthenticated(&response) || ExternalProcessor::is_unauthenticated(&response)));
        if !is_stranger && *self.phases.borrow() < DrainPhase::Leaving && !self.activity.expired.load(Ordering::Relaxed)
        {
            return Ok(response);
        }
        if is_http2 {
            self.activity.goaway.notify_one();
            return Ok(response);
        }
        Ok(closing(response))
    }

    /// Such a stream lasts as long as a response, so the bounds for bodies do not apply. The service has its own.
    async fn process(&self, processor: &Arc<ExternalProcessor>, request: hyper::Request<Incoming>) -> Response<Body> {
        let Some(memory) = self.responses.reserve_head(|| true) else {
            return processor.refuse_overloaded(request).await;
        };
        ResponseBody::wrap(processor.answer(request, &self.origin).await, &self.activity.unread, memory)
    }

    async fn route(&self, request: hyper::Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let only_reads = request.method().is_safe();
        let is_urgent = || !only_reads || http::is_urgent_read(request.uri().path());
        let Some(mut response_memory) = self.responses.reserve_head(is_urgent) else { return Ok(too_many_unread()) };
        let held = HeldBytes::none_of(&self.bodies, &self.free_body_bytes);
        let mut request = request.map(|body| RequestBody::new(body, self.bounds.body, Arc::clone(&held)));
        let mut response = if let Some((http_state, sender)) = self.shortcut.for_check(&request, &self.origin) {
            let stream = (request.version() != Version::HTTP_2).then_some(&self.stream);
            Box::pin(answer_check(http_state, sender, stream, request)).await
        } else if let Some(rate_limits) = self.rate_limits.as_ref().filter(|_| RateLimits::is_for(&request)) {
            rate_limits.answer(request, &self.origin).await?
        } else {
            request.extensions_mut().insert(Arc::clone(&self.origin));
            if request.version() != Version::HTTP_2 {
                request.extensions_mut().insert(self.stream.clone());
            }
            with_methods(self.router.call(request).await?)
        };
        // The body, and what was parsed from it, was in memory until now.
        drop(held);
        let fits = ResponseBudget::reserve_body(&mut response_memory, response.body().size_hint().lower());
        // The result of a change must arrive: a client that sends it again would be charged twice.
        if !fits && only_reads {
            response = too_many_unread();
        }
        Ok(ResponseBody::wrap(response, &self.activity.unread, response_memory))
    }
}

fn closing(mut response: Response<Body>) -> Response<Body> {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

#[cfg(test)]
mod tests;
