//! Sends decisions at a fixed rate for as long as other work takes. Unlike `paced`, it counts failures and goes on.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::TIMEOUT;
use quorate_harness::load::{Pace, RunningLoad, Workload};

use crate::report::percentile;

/// The load opens its connections in this time, which should not count.
pub const WARM_UP: Duration = Duration::from_secs(1);
const CONNECTIONS: usize = 192;

struct Response {
    due: Instant,
    /// From `due`, so that a stall also counts for the requests that could not be sent during it.
    took: Duration,
    is_admitted: bool,
}

pub struct Responses(Vec<Response>);

impl Responses {
    pub fn failed(&self) -> usize {
        self.0.iter().filter(|response| !response.is_admitted).count()
    }

    /// The response time in milliseconds, of the requests that were due within `span`.
    pub fn percentile(&self, share: f64, span: &Range<Instant>) -> f64 {
        let within = self.0.iter().filter(|response| span.contains(&response.due));
        let mut times: Vec<_> = within.map(|response| response.took.as_secs_f64() * 1000.0).collect();
        times.sort_by(f64::total_cmp);
        percentile(&times, share)
    }
}

/// Increments for the first `clients` clients with this prefix in turn.
struct Increments {
    prefix: &'static str,
    clients: u32,
}

impl Workload for Increments {
    type Record = Response;

    async fn send(&self, client: &mut Client, number: u64, due: Instant) -> (Outcome, Response) {
        let outcome = client.increment(&format!("{}{}", self.prefix, number % u64::from(self.clients))).await;
        (outcome, Response { due, took: due.elapsed(), is_admitted: outcome == Outcome::Admitted })
    }
}

/// A load in progress. It ends when this is dropped.
pub struct Load(RunningLoad<Response>);

impl Load {
    /// Sends `rate` increments per second for the first `clients` clients with this prefix in turn, without retries.
    pub fn start(targets: &[SocketAddr], prefix: &'static str, clients: u32, rate: u32) -> Self {
        let targets = targets.iter().cycle().take(CONNECTIONS);
        let connections = targets.map(|target| Client::new(*target).without_retries(TIMEOUT));
        let pace = Pace::Scheduled(Duration::from_secs(1) / rate);
        Self(RunningLoad::start(Increments { prefix, clients }, connections, pace))
    }

    /// Sends the requests that are overdue, and waits for all responses.
    pub async fn stop(self) -> Responses {
        Responses(self.0.catch_up_and_stop().await.records)
    }
}

#[cfg(test)]
mod tests {
    use quorate_harness::cluster::pause;

    use super::*;

    #[tokio::test]
    async fn every_due_request_to_a_server_that_refuses_counts_as_failed() {
        let addresses = quorate_harness::cluster::ClusterBuilder::new(1).build().await;
        let target = addresses.node(0).data();
        let listener = tokio::net::TcpListener::bind(target).await.unwrap();
        let refuse = axum::Router::new().fallback(async || hyper::StatusCode::SERVICE_UNAVAILABLE);
        tokio::spawn(async { axum::serve(listener, refuse).await });
        let load = Load::start(&[target], "client-", 10, 5000);
        pause(Duration::from_millis(100)).await;
        let responses = load.stop().await;
        assert!(responses.failed() >= 500 && responses.failed() == responses.0.len(), "{}", responses.failed());
    }
}
