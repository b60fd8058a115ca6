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

/// A load in progress. It ends when this is dropped.
pub struct Load {
    began: Instant,
    interval: Duration,
    /// The number of the first request that is not sent.
    end: Arc<AtomicU32>,
    connections: JoinSet<Vec<Response>>,
}

impl Load {
    /// Sends `rate` increments per second for the first `clients` clients with this prefix in turn, without retries.
    pub fn start(targets: &[SocketAddr], prefix: &'static str, clients: u32, rate: u32) -> Self {
        let interval = Duration::from_secs(1) / rate;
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
                    let due = began + interval * number;
                    pause(due.saturating_duration_since(Instant::now())).await;
                    let outcome = client.increment(&format!("{prefix}{}", number % clients)).await;
                    responses.push(Response { due, took: due.elapsed(), is_admitted: outcome == Outcome::Admitted });
                }
            }
        });
        Self { connections: connections.collect(), began, interval, end }
    }

    /// Sends the requests that are overdue, and waits for all responses.
    pub async fn stop(self) -> Responses {
        self.end.store(self.began.elapsed().div_duration_f64(self.interval) as u32 + 1, Ordering::Relaxed);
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
        let load = Load::start(&[target], "client-", 10, 5000);
        pause(Duration::from_millis(100)).await;
        let responses = load.stop().await;
        assert!(responses.failed() >= 500 && responses.failed() == responses.0.len(), "{}", responses.failed());
    }
}
