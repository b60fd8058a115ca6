//! Accepts the connections of a port, whatever its protocol, bounds their number, and ends them when the node drains.
//!
//! A drain has two steps. After [`leave`](Server::leave) the port still accepts, because clients and load balancers may
//! not have noticed yet that the node is draining. [`close`](Server::close) then stops accepting, lets requests finish,
//! and closes idle connections last: if they were closed earlier, a request could already be on its way.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_node_network::security::ConnectionLimiter;
use quorate_node_platform::{Instant, Platform as _, Tokio};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

use super::listener::{Accepted, Listener};

/// Minimum interval between two warnings of one kind.
const WARN_PERIOD: Duration = Duration::from_mins(1);
/// Pause before the next attempt to accept, after an error such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The ports of a process share its file descriptors, so they also share their warnings.
static WARNINGS: Mutex<AcceptWarnings> =
    Mutex::new(AcceptWarnings { refused: 0, ports: BTreeSet::new(), refusals_logged: None, error_logged: None });

/// What a port does with a new connection when it has no place for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    Refuse,
    /// Closes the oldest connection of the same address, or else the oldest of all. For a port that must always answer,
    /// and has only short requests.
    CloseOldest,
}

/// Steps of the drain, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DrainPhase {
    Serving,
    Leaving,
    Closing,
}

/// Serves one port, until [`Server::close`]. Dropping it cuts all connections.
pub struct Server {
    phase: watch::Sender<DrainPhase>,
    accepting: JoinHandle<()>,
}

impl Server {
    /// Runs `serve` for each connection that gets one of `places`, and sends `refusal` to the others. A connection whose
    /// client reads nothing for `unread` is closed.
    pub(super) fn start<F: Future<Output = ()> + Send + 'static>(
        listener: Listener,
        places: Arc<ConnectionLimiter>,
        unread: Duration,
        when_full: WhenFull,
        refusal: &'static [u8],
        serve: impl Fn(Accepted, watch::Receiver<DrainPhase>) -> F + Send + 'static,
    ) -> Self {
        let (phase, mut phases) = watch::channel(DrainPhase::Serving);
        let accepting = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            let port = listener.name();
            let mut closable = Closable::default();
            loop {
                let accepted = tokio::select! {
                    biased;
                    () = until_closing(&mut phases) => break,
                    Some(_) = connections.join_next() => continue,
                    accepted = listener.accept(unread) => accepted,
                };
                let accepted = match accepted {
                    Ok(accepted) => accepted,
                    Err(error) if error.kind() == std::io::ErrorKind::ConnectionAborted => continue,
                    Err(error) => {
                        WARNINGS.lock().log_error(&port, &error);
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                        continue;
                    }
                };
                let from = accepted.from().unwrap_or(Ipv4Addr::UNSPECIFIED.into());
                let mut place = places.take(from);
                if place.is_none() {
                    WARNINGS.lock().log_refusal(&port);
                    closable.close_oldest(from, &mut connections).await;
                    place = places.take(from);
                }
                let Some(place) = place else {
                    accepted.refuse(refusal);
                    continue;
                };
                // Boxed, or the task would contain the future twice.
                let serving = Box::pin(serve(accepted, phases.clone()));
                let task = connections.spawn(async move {
                    serving.await;
                    drop(place);
                });
                if when_full == WhenFull::CloseOldest {
                    closable.push(from, task);
                }
            }
            drop(listener);
            while connections.join_next().await.is_some() {}
        });
        Self { phase, accepting }
    }

    /// Still accepts connections, but asks every client to open another one from now on, if its protocol can.
    pub fn leave(&self) {
        self.phase.send_replace(DrainPhase::Leaving);
    }

    /// Closes the port. Each connection ends after its running requests.
    pub fn stop_accepting(&self) {
        self.phase.send_replace(DrainPhase::Closing);
    }

    /// Stops accepting, waits at most `grace` for running requests, and closes all connections.
    pub async fn close(mut self, grace: Duration) {
        self.stop_accepting();
        if tokio::time::timeout(grace, &mut self.accepting).await.is_err() {
            tracing::warn!("requests were still running after {grace:?}; closing their connections");
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // This aborts the connections' tasks too.
        self.accepting.abort();
    }
}

pub(super) async fn until_closing(phases: &mut watch::Receiver<DrainPhase>) {
    // An error means that the server is gone, which has the same effect.
    let _ = phases.wait_for(|phase| *phase == DrainPhase::Closing).await;
}

/// The connections that a new one may replace, oldest first.
#[derive(Default)]
struct Closable(Vec<(IpAddr, AbortHandle)>);

impl Closable {
    fn push(&mut self, from: IpAddr, task: AbortHandle) {
        self.0.retain(|(_, task)| !task.is_finished());
        self.0.push((from, task));
    }

    /// Returns once the place of the closed connection is free. `connections` has its task.
    async fn close_oldest(&mut self, from: IpAddr, connections: &mut JoinSet<()>) {
        let of_address = self.0.iter().find(|(address, _)| *address == from);
        let Some((_, oldest)) = of_address.or(self.0.first()) else { return };
        oldest.abort();
        while !oldest.is_finished() && connections.join_next().await.is_some() {}
    }
}

struct AcceptWarnings {
    /// The connections that found no place since the last warning, and their ports.
    refused: u64,
    ports: BTreeSet<String>,
    refusals_logged: Option<Instant<Tokio>>,
    error_logged: Option<Instant<Tokio>>,
}

impl AcceptWarnings {
    fn log_refusal(&mut self, port: &str) {
        self.refused += 1;
        self.ports.insert(port.to_owned());
        if Tokio::is_due(&mut self.refusals_logged, WARN_PERIOD) {
            tracing::warn!(
                refused = std::mem::take(&mut self.refused),
                ports = Vec::from_iter(std::mem::take(&mut self.ports)).join(", "),
                "all available connections are in use, further ones are refused; check whether clients leak \
                 connections, or raise CONNECTIONS_MAX and the limit of open files (ulimit -n)"
            );
        }
    }

    fn log_error(&mut self, port: &str, error: &std::io::Error) {
        if Tokio::is_due(&mut self.error_logged, WARN_PERIOD) {
            tracing::warn!(port, "cannot accept a connection: {error}");
        }
    }
}
