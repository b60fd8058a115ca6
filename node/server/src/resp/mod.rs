//! The Redis protocol, RESP2 and RESP3, for programs that count in Redis.
//!
//! `request` splits the input into commands, and `execute` runs them: `greetings` are answered by this node, and
//! `key_commands` become operations for the cluster. They wait in a `pipeline`, which `rounds` submits as a whole.
//! `key_replies` renders the answer. `login` knows who the client is, and `memory` bounds all connections together.
//! `unsupported` reports the commands that only Redis would execute.
//!
//! Keys need no policy. A `Keyspace` hashes each key with its domain, and `Limiter::apply_to_keys` sends
//! a pipeline's `KeyOperation`s in one part. The connection replies in order before it reads more.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use parking_lot::Mutex;
use prometheus::IntCounter;
use quorate_node_network::security::{ConnectionLimiter, Trust};
use quorate_node_platform::Tokio;
use quorate_node_replica::node::Node;
use tokio::sync::watch;

use self::commands::COMMANDS;
use self::execute::Executor;
use self::login::Login;
use self::memory::MemoryBudget;
use self::rounds::RespConnection;
use self::unsupported::{FEATURES, LoggedWarnings, RefusalLog};
use super::accept::{DrainPhase, Server, WhenFull, until_closing};
use super::access::Access;
use super::connections::Bounds;
use super::listener::{Accepted, Listener};
use crate::metrics::{Metrics, RespMetrics};

mod buffers;
mod commands;
mod execute;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
mod greetings;
mod key_commands;
mod key_replies;
mod login;
mod memory;
mod pipeline;
mod reply;
mod request;
mod rounds;
mod unsupported;

/// The memory that all connections share, in addition to a little for each.
const MEMORY_BYTES_MAX: usize = 256 << 20;
/// Clients recognize this text of Redis.
const REFUSAL: &[u8] = b"-ERR max number of clients reached\r\n";

/// What the connections of the port share.
pub struct RespService {
    node: Arc<Node<Tokio>>,
    access: Access,
    metrics: Arc<RespMetrics>,
    failed_handshakes: IntCounter,
    memory: Arc<MemoryBudget>,
    warnings: Arc<Mutex<LoggedWarnings>>,
    timeouts: Timeouts,
    last_id: AtomicU64,
}

#[derive(Clone, Copy, Debug)]
struct Timeouts {
    /// For the TLS handshake, for `AUTH`, for the rest of a command, and for the `EXEC` of a large transaction.
    input: Duration,
    /// For a client that reads none of its replies.
    unread: Duration,
}

/// What a connection must notice although its client sends nothing.
#[derive(Clone, Copy, Debug)]
enum Event {
    TokensChanged,
    /// The node stops, or the certificates under which the connection was opened are no longer valid.
    Ending,
}

impl RespService {
    /// # Errors
    /// Its metrics exist already.
    pub fn new(node: &Arc<Node<Tokio>>, metrics: &Metrics, access: &Access) -> prometheus::Result<Self> {
        let Bounds { body, unread, .. } = Bounds::default();
        Ok(Self {
            node: Arc::clone(node),
            access: access.clone(),
            metrics: Arc::new(command_metrics(metrics)?),
            failed_handshakes: metrics.refused_clients.with_label_values(&["handshake"]),
            memory: MemoryBudget::new(MEMORY_BYTES_MAX),
            warnings: Arc::default(),
            timeouts: Timeouts { input: body, unread },
            last_id: AtomicU64::new(0),
        })
    }

    /// Serves the port. Each connection takes one of `places`.
    pub fn start(self, listener: Listener, places: Arc<ConnectionLimiter>) -> Server {
        let unread = self.timeouts.unread;
        let service = Arc::new(self);
        let serve = move |accepted, phases| Arc::clone(&service).serve(accepted, phases);
        Server::start(listener, places, unread, WhenFull::Refuse, REFUSAL, serve)
    }

    async fn serve(self: Arc<Self>, accepted: Accepted, mut phases: watch::Receiver<DrainPhase>) {
        let _counted = self.metrics.connection();
        accepted.keep_alive();
        // Pools open connections long before they use them, and only the first byte shows whether one is encrypted.
        if !self.access.is_required {
            tokio::select! {
                biased;
                () = accepted.readable() => {}
                () = until_closing(&mut phases) => return,
            }
        }
        let (stream, origin, trust) = match tokio::time::timeout(self.timeouts.input, accepted.open()).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(refused)) => {
                tracing::debug!("a connection was refused: {refused}");
                return self.failed_handshakes.inc();
            }
            Err(_) => return,
        };
        // Before the first lookup, so that no change is missed.
        let events = self.events(trust, phases);
        let login = Login::new(self.access.clone(), origin.certificate.clone());
        let id = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let log = RefusalLog { origin, logged: Arc::clone(&self.warnings) };
        let executor = Executor::new(id, login, Arc::clone(&self.metrics), log);
        // An error is the client's, and no client is left to notify.
        let _ = RespConnection::new(self, stream, events, executor).serve().await;
    }

    fn events(&self, mut trust: Trust, mut phases: watch::Receiver<DrainPhase>) -> BoxStream<'static, Event> {
        // The protocol has no way to ask a client for another connection, so a leaving node serves until it closes.
        let ending = stream::once(async move {
            tokio::select! {
                () = until_closing(&mut phases) => Event::Ending,
                () = trust.ended_or_expired() => Event::Ending,
            }
        });
        stream::select(ending, self.access.token_changes().map(|()| Event::TokensChanged)).boxed()
    }
}

fn command_metrics(metrics: &Metrics) -> prometheus::Result<RespMetrics> {
    RespMetrics::new(metrics, &COMMANDS.map(|command| command.name), &FEATURES)
}
