//! Envoy's external processing service, `envoy.service.ext_proc.v3`. Envoy opens one stream for each HTTP request.
//!
//! `received` reads Envoy's messages, and `replies` renders ours. `conversation` follows one stream: `admission` decides the request
//! from its `head`, and `exchange` answers what comes after that. `hold` and `reserved` keep its reservation in force. `meter` finds
//! its costs, with `cost_reader` for bodies and `model` for tokens. `streams` bounds how many are open, and `drain`
//! ends them.
//!
//! Envoy lets a request pass if its stream ends without a reply, and with `failure_mode_allow` after any error. So every
//! refusal is an immediate response. Only a node that has no state, or that drains, returns an error, on which Envoy tries
//! another node.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderName, HeaderValue, Request, Response};
use hyper::body::Incoming;
use quorate_node_network::security::Role;
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::UnavailableReason;
use quorate_node_replica::node::Node;
use quorate_node_replica::span::Span;
use tokio::sync::{Notify, Semaphore, mpsc};
use tonic::Status;

use self::catch_all::CatchAllLog;
use self::conversation::Conversation;
use self::editor::EDITED_BYTES_MAX;
use self::received::{BUFFERED_BYTES_MAX, Messages};
use self::streams::{NoPlace, STREAMS_MAX, StreamPhase, Streams};
use crate::access::{Access, Denied, Origin, Sender};
use crate::caller::Caller;
use crate::metrics::{ExtProcMetrics, Metrics, Uncounted};

mod admission;
mod call_log;
mod catch_all;
mod charged_limits;
mod conversation;
mod cost_reader;
mod denial;
mod drain;
mod editor;
mod exchange;
mod filter_settings;
mod head;
mod hold;
mod meter;
mod model;
mod received;
mod replies;
mod reserved;
mod retries;
mod streams;

#[cfg(feature = "testing")]
pub use {cost_reader::fuzz::read_costs, model::fuzz::read_model_call};

const PROCESS: &str = "/envoy.service.ext_proc.v3.ExternalProcessor/Process";
/// The gRPC metadata that names a binding. It comes from Envoy's configuration; a client's headers are in the messages.
const BINDING: HeaderName = HeaderName::from_static("x-quorate-binding");
/// So many replies of a stream can wait for Envoy. Then the stream's next message is not read. They cover the chunks
/// that a connection reads in one turn.
const REPLIES_WAITING_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessorSettings {
    /// How long open streams may go on once the node takes no new ones.
    pub drain_timeout: Duration,
    /// Whether each settled call to a model is logged.
    pub logs_calls: bool,
}

/// The external processing service, and what its streams share.
pub struct ExternalProcessor {
    node: Arc<Node<Tokio>>,
    access: Access,
    callers: Caller,
    metrics: ExtProcMetrics,
    catch_all: CatchAllLog,
    logs_calls: bool,
    drain_timeout: Duration,
    streams: Arc<Streams>,
    /// Ends the wait for open streams.
    hurry: Notify,
    /// A permit for each byte of the messages that are kept in memory.
    buffered: Arc<Semaphore>,
    /// The same for chunks that may be changed.
    edited: Arc<Semaphore>,
}

/// What the gateway has sent when it opened a stream.
struct Call {
    sender: Sender,
    token: Option<HeaderValue>,
    origin: Arc<Origin>,
    binding: Option<HeaderValue>,
}

/// Marks the response to a caller that did not show who it is.
#[derive(Clone, Copy)]
struct Unauthenticated;

impl ExternalProcessor {
    /// # Errors
    /// Its metrics exist already.
    pub fn new(
        node: &Arc<Node<Tokio>>,
        metrics: &Metrics,
        access: &Access,
        settings: ProcessorSettings,
    ) -> prometheus::Result<Arc<Self>> {
        let own = ExtProcMetrics::new(metrics)?;
        let processor = Arc::new(Self {
            node: Arc::clone(node),
            access: access.clone(),
            callers: Caller::of("ext_proc", node, metrics),
            streams: Streams::new(STREAMS_MAX, own.streams.clone()),
            hurry: Notify::new(),
            metrics: own,
            catch_all: CatchAllLog::default(),
            logs_calls: settings.logs_calls,
            drain_timeout: settings.drain_timeout,
            buffered: Arc::new(Semaphore::new(BUFFERED_BYTES_MAX)),
            edited: Arc::new(Semaphore::new(EDITED_BYTES_MAX)),
        });
        let streams = Arc::clone(&processor.streams);
        node.close_streams_by(move || streams.close());
        let draining = Arc::clone(&processor);
        tokio::spawn(async move { drain::run(&draining.streams, settings.drain_timeout, &draining.hurry).await });
        Ok(processor)
    }

    /// Refuses new streams, and waits until the open ones have ended. After the drain timeout, or once `give_up` completes,
    /// it lets them go instead. Returns whether any was open.
    pub async fn finish_streams(&self, give_up: impl Future<Output = ()>) -> bool {
        let open = self.streams.close();
        tokio::select! {
            () = self.streams.until_let_go() => {}
            () = give_up => self.hurry.notify_one(),
        }
        open > 0
    }

    pub fn drain_timeout(&self) -> Duration {
        self.drain_timeout
    }

    /// Goes on taking streams until none is open.
    pub async fn serve_until_idle(&self, timeout: Duration) {
        tracing::info!(
            streams = self.streams.open(),
            ?timeout,
            "waiting for running responses; this is the only node, so it takes new streams meanwhile"
        );
        _ = tokio::time::timeout(timeout, drain::idle(&self.streams)).await;
    }

    pub fn has_streams(&self) -> bool {
        self.streams.open() > 0
    }

    /// Waits until the streams that were let go are settled, for a few seconds at most. Returns whether all have ended.
    pub async fn drained(&self) -> bool {
        self.streams.until(StreamPhase::Drained).await;
        self.streams.open() == 0
    }

    pub(super) fn is_for<B>(request: &Request<B>) -> bool {
        request.uri().path() == PROCESS
    }

    pub(super) fn is_unauthenticated<B>(response: &Response<B>) -> bool {
        response.extensions().get::<Unauthenticated>().is_some()
    }

    /// Returns with the first reply, because Envoy can repeat a call at another node until it has got response headers.
    pub(super) async fn answer(self: &Arc<Self>, request: Request<Incoming>, origin: &Arc<Origin>) -> Response<Body> {
        let token = request.headers().get(AUTHORIZATION).cloned();
        let sender = match self.access.check(token.as_ref(), Some(origin), Role::Decide) {
            Ok(sender) => sender,
            Err(denied) => return self.refuse_caller(&denied, request).await,
        };
        let place = match self.streams.enter() {
            Ok(place) => place,
            Err(NoPlace::Full) => return self.refuse_overloaded(request).await,
            Err(NoPlace::Closed) => {
                self.discard(request);
                return Status::unavailable("this node is draining; send the request to another one").into_http();
            }
        };
        let call = Call { sender, token, origin: Arc::clone(origin), binding: request.headers().get(BINDING).cloned() };
        let (replies, mut waiting) = mpsc::channel(REPLIES_WAITING_MAX);
        let messages = Messages::new(request.into_body(), Arc::clone(&self.buffered));
        // In its own task, so that a reservation is settled even if Envoy resets the stream while it is being made.
        tokio::spawn(Conversation { processor: Arc::clone(self), messages, replies }.run(call, place, Span::current()));
        match waiting.recv().await {
            Some(first) => replies::response(first, Some(waiting)),
            None => Status::unavailable(UnavailableReason::NotJoined.to_string()).into_http(),
        }
    }

    /// Refuses a stream for which there is no room, without reading it.
    pub(super) async fn refuse_overloaded(&self, request: Request<Incoming>) -> Response<Body> {
        let why = "this node has too many open streams; send the request again, or add nodes";
        self.refuse_unread(Uncounted::Overloaded, why.to_owned(), request).await
    }

    async fn refuse_caller(&self, denied: &Denied, request: Request<Incoming>) -> Response<Body> {
        let mut response = self.refuse_unread(Uncounted::Forbidden, admission::forbidden(denied), request).await;
        if matches!(denied, Denied::Unknown(_)) {
            response.extensions_mut().insert(Unauthenticated);
        }
        response
    }

    async fn refuse_unread(&self, reason: Uncounted, why: String, request: Request<Incoming>) -> Response<Body> {
        self.discard(request);
        replies::response(denial::reply(self.refusal(reason, why)).await, None)
    }

    fn discard(&self, request: Request<Incoming>) {
        tokio::spawn(Messages::new(request.into_body(), Arc::clone(&self.buffered)).discard());
    }
}
