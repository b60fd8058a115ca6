//! Accepts the connections of a port, whatever its protocol, bounds their number, and ends them when the node drains.
//!
//! A drain has two steps. After [`leave`](Server::leave) the port still accepts, because clients and load balancers may
//! not have noticed yet that the node is draining. [`close`](Server::close) then stops accepting, lets requests finish,
//! and closes idle connections last: if they were closed earlier, a request could already be on its way.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use quorate_node_network::security::ConnectionLimiter;
use quorate_node_platform::{Platform as _, Tokio};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use super::listener::{Accepted, Listener};

/// Minimum interval between two warnings about refused connections.
const REFUSAL_PERIOD: Duration = Duration::from_secs(10);
/// Pause before the next attempt to accept, after an error such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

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
        refusal: &'static [u8],
        serve: impl Fn(Accepted, watch::Receiver<DrainPhase>) -> F + Send + 'static,
    ) -> Self {
        let (phase, mut phases) = watch::channel(DrainPhase::Serving);
        let accepting = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            let (mut refused, mut logged) = (0_u64, None);
            loop {
                let accepted = tokio::select! {
                    biased;
                    () = until_closing(&mut phases) => break,
                    Some(_) = connections.join_next() => continue,
                    accepted = listener.accept(unread) => accepted,
                };
                let accepted = match accepted {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        tracing::warn!("cannot accept a connection: {error}");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                        continue;
                    }
                };
                let Some(place) = places.take(accepted.from().unwrap_or(Ipv4Addr::UNSPECIFIED.into())) else {
                    refused += 1;
                    if Tokio::is_due(&mut logged, REFUSAL_PERIOD) {
                        log_refused(std::mem::take(&mut refused), places.total_max());
                    }
                    accepted.refuse(refusal);
                    continue;
                };
                // Boxed, or the task would contain the future twice.
                let serving = Box::pin(serve(accepted, phases.clone()));
                connections.spawn(async move {
                    serving.await;
                    drop(place);
                });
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

    /// Stops accepting, waits at most `grace` for running requests, and closes all connections.
    pub async fn close(mut self, grace: Duration) {
        self.phase.send_replace(DrainPhase::Closing);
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

fn log_refused(refused: u64, connections_max: usize) {
    tracing::warn!(
        refused,
        "all {connections_max} connections are in use, further ones are refused; check whether clients leak \
         connections, or raise CONNECTIONS_MAX and the limit of open files (ulimit -n)"
    );
}
