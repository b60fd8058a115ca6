//! Sends decisions at a fixed rate for as long as other work takes. Unlike `paced`, it counts failures and goes on.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{TIMEOUT, pause};
use tokio::task::JoinSet;

use crate::report::percentile;
use crate::rows::PREFIX;

/// 5,000 requests per second.
const INTERVAL: Duration = Duration::from_micros(200);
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

    /// In milliseconds, of the requests that were due within `span`.
    pub fn p99(&self, span: &Range<Instant>) -> f64 {
        let within = self.0.iter().filter(|response| span.contains(&response.due));
        let mut times: Vec<_> = within.map(|response| response.took.as_secs_f64() * 1000.0).collect();
        times.sort_by(f64::total_cmp);
        percentile(&times, 0.99)
    }
}

/// A load in progress. It ends when this is dropped.
pub struct Load {
    began: Instant,
    /// The number of the first request that is not sent.
    end: Arc<AtomicU32>,
    connections: JoinSet<Vec<Response>>,
}

impl Load {
    /// Sends increments for the first `clients` clients in turn, without retries.
    pub fn start(targets: &[SocketAddr], clients: u32) -> Self {
        let (began, next, end) = (Instant::now(), Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(u32::MAX)));
        let connections = targets.iter().cycle().take(CONNECTIONS).map(|target| {
            let mut client = Client::new(*target).without_retries(TIMEOUT);
            let (next, end) = (Arc::clone(&next), Arc::clone(&end));
            async move {
                let mut responses = vec![];
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= end.load(Ordering::Relaxed) {
                        return responses;
                    }
                    let due = began + INTERVAL * number;
                    pause(due.saturating_duration_since(Instant::now())).await;
                    let outcome = client.increment(&format!("{PREFIX}{}", number % clients)).await;
                    responses.push(Response { due, took: due.elapsed(), is_admitted: outcome == Outcome::Admitted });
                }
            }
        });
        Self { connections: connections.collect(), began, end }
    }

    /// Sends the requests that are overdue, and waits for all responses.
    pub async fn stop(self) -> Responses {
        self.end.store(self.began.elapsed().div_duration_f64(INTERVAL) as u32 + 1, Ordering::Relaxed);
        Responses(self.connections.join_all().await.into_iter().flatten().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_due_request_to_a_server_that_refuses_counts_as_failed() {
        let addresses = quorate_harness::cluster::ClusterBuilder::new(1).build().await;
        let target = addresses.node(0).data();
        let listener = tokio::net::TcpListener::bind(target).await.unwrap();
        let refuse = axum::Router::new().fallback(async || hyper::StatusCode::SERVICE_UNAVAILABLE);
        tokio::spawn(async { axum::serve(listener, refuse).await });
        let load = Load::start(&[target], 10);
        pause(INTERVAL * 500).await;
        let responses = load.stop().await;
        assert!(responses.failed() >= 500 && responses.failed() == responses.0.len(), "{}", responses.failed());
    }
}
