//! Simple clients of a cluster's Service. They keep connections alive, send one request at a time on each, and never
//! retry. None of their requests may fail, whatever happens to a limiter or its pod.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_harness::client::Outcome;
use quorate_harness::cluster::runs;
use quorate_harness::load::{Load, LoadHistory, Pace, RunningLoad};

/// How long a client keeps an idle connection. It is reported with each figure: a limiter that stops waits for idle
/// connections of clients that it has notified, and a client that keeps them for longer would find them closed.
pub const IDLE: Duration = Duration::from_secs(5);
/// The number of errors to keep for the report.
const ERRORS_MAX: usize = 8;

/// The clients to start and the request that they send.
#[derive(Clone, Debug)]
pub struct ServiceClients {
    load: Load,
    /// The number of connections and their interval, for each kind of client.
    kinds: Vec<(usize, Duration)>,
}

/// The outcomes of all requests.
#[derive(Clone, Debug, Default)]
pub struct RequestTotals {
    pub admitted: u64,
    /// Requests that were denied; they charged nothing.
    pub denied: u64,
    /// Requests that a limiter could not decide.
    pub unavailable: u64,
    /// Requests without a response, or with an unexpected one.
    pub failed: u64,
    pub slowest: Duration,
    /// The first errors, each with its time.
    pub errors: Vec<String>,
}

/// Clients that are running. They end when this is dropped.
#[derive(Debug)]
pub struct RunningClients {
    started: Instant,
    /// The interval and the load of each kind of client.
    loads: Vec<(Duration, RunningLoad)>,
}

impl ServiceClients {
    /// `POST /rate/increment` for one client id. 12 connections send a request every 100 ms, or every 20 ms with
    /// `RUNS=5` or more. 6 send one every 4 s, so they are idle for almost as long as a client keeps a connection.
    pub fn increments(target: SocketAddr, client_id: &str) -> Self {
        Self {
            load: Load::increments(vec![target], client_id),
            kinds: vec![(12, Duration::from_millis(100 / runs().clamp(1, 5))), (6, Duration::from_secs(4))],
        }
    }

    pub fn start(self) -> RunningClients {
        let started = Instant::now();
        let loads = self.kinds.iter().map(|&(connections, interval)| {
            let load = Load { connections, pace: Pace::PerConnection(interval), ..self.load.clone() };
            (interval, load.start_as(|client| client.without_retries(IDLE)))
        });
        RunningClients { started, loads: loads.collect() }
    }
}

impl RunningClients {
    /// Stops sending, waits for the responses to requests in flight, and returns the totals.
    pub async fn stop(self) -> RequestTotals {
        // Concurrently, so that no kind keeps sending while another waits for a response.
        let stopped = self.loads.into_iter().map(async |(interval, load)| (interval, load.stop().await));
        let mut totals = RequestTotals::default();
        for (interval, history) in join_all(stopped).await {
            totals.add(&history, interval, self.started);
        }
        totals
    }
}

impl RequestTotals {
    fn add(&mut self, history: &LoadHistory, interval: Duration, started: Instant) {
        self.admitted += history.admitted();
        self.denied += history.count(Outcome::Denied);
        self.unavailable += history.count(Outcome::Unavailable);
        self.failed += history.count(Outcome::Failed);
        self.slowest = self.slowest.max(history.slowest());
        let mut errors: Vec<_> = history.records.iter().filter_map(|it| Some((it, it.error.as_ref()?))).collect();
        errors.sort_by_key(|(record, _)| record.started);
        self.errors.extend(errors.into_iter().map(|(record, what)| {
            let (after, took) = (record.started - started, record.ended - record.started);
            format!(
                "after {:.1} s, client with an interval of {interval:?}, response time {took:?}: {what}",
                after.as_secs_f64()
            )
        }));
        self.errors.truncate(ERRORS_MAX);
    }

    /// Asserts that every request was admitted, given a quota that they did not use up, and that exactly these requests
    /// were charged. `remaining` is what the limiter reports as left.
    pub fn assert_all_admitted(&self, quota: u64, remaining: u64) {
        assert!(self.unavailable + self.failed == 0, "{self}: {:#?}", self.errors);
        assert!(self.admitted > 0, "no request was admitted: {self}");
        assert!(self.admitted < quota, "the quota of {quota} was used up: {self}");
        assert_eq!(self.denied, 0, "denied, though the quota of {quota} was not used up: {self}");
        assert_eq!(
            quota - self.admitted,
            remaining,
            "the remaining quota does not match the admitted requests: {self}"
        );
    }
}

impl std::fmt::Display for RequestTotals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { admitted, denied, unavailable, failed, slowest, .. } = self;
        write!(
            f,
            "{admitted} admitted, {denied} denied, {unavailable} unavailable, {failed} failed, slowest {} ms \
             (clients without retries, idle connections kept for {} s)",
            slowest.as_millis(),
            IDLE.as_secs()
        )
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use hyper::StatusCode;
    use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};

    use super::*;

    #[tokio::test]
    async fn every_request_that_a_service_receives_is_counted_once() {
        const RESPONSES: [(StatusCode, &str); 4] = [
            (StatusCode::OK, r#"{"result":true}"#),
            (StatusCode::TOO_MANY_REQUESTS, r#"{"result":false}"#),
            (StatusCode::SERVICE_UNAVAILABLE, "no leader"),
            (StatusCode::BAD_GATEWAY, "no pod"),
        ];
        let addresses = ClusterBuilder::new(1).build().await;
        let target = addresses.node(0).data();
        let listener = tokio::net::TcpListener::bind(target).await.unwrap();
        let received = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&received);
        let respond = async move || RESPONSES[usize::try_from(counter.fetch_add(1, Ordering::Relaxed) % 4).unwrap()];
        let service = axum::Router::new().route("/rate/increment", axum::routing::post(respond));
        tokio::spawn(async { axum::serve(listener, service).await });

        let clients = ServiceClients::increments(target, "load").start();
        eventually(TIMEOUT, "the clients repeat their requests", async || match received.load(Ordering::Relaxed) {
            40.. => Ok(()),
            count => Err(format!("{count} requests")),
        })
        .await;
        let totals = clients.stop().await;
        let received = received.load(Ordering::Relaxed);
        let expected = [0, 1, 2, 3].map(|kind| (received - kind).div_ceil(4));
        assert_eq!([totals.admitted, totals.denied, totals.unavailable, totals.failed], expected);
        assert_eq!(totals.errors.len(), ERRORS_MAX);
        assert!(totals.errors.iter().all(|it| it.ends_with("503 no leader") || it.ends_with("502 no pod")));
    }
}
