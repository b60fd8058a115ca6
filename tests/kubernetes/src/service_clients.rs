//! Simple clients of a cluster's Service. They keep connections alive, send one request at a time on each, and never
//! retry. None of their requests may fail, whatever happens to a limiter or its pod.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::task::JoinSet;

use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{pause, runs};

/// How long a client keeps an idle connection. It is reported with each figure: a limiter that stops waits for idle
/// connections of clients that it has notified, and a client that keeps them for longer would find them closed.
pub const IDLE: Duration = Duration::from_secs(5);
/// The number of errors to keep for the report.
const ERRORS_MAX: usize = 8;

/// The clients to start and the request that they send.
#[derive(Clone, Debug)]
pub struct ServiceClients {
    target: SocketAddr,
    path: String,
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
    stop: Arc<AtomicBool>,
    tasks: JoinSet<RequestTotals>,
}

impl ServiceClients {
    /// `POST /rate/increment` for one client id. 12 connections send a request every 100 ms, or every 20 ms with
    /// `RUNS=5` or more. 6 send one every 4 s, so they are idle for almost as long as a client keeps a connection.
    pub fn increments(target: SocketAddr, client_id: &str) -> Self {
        let path = format!("/rate/increment?client_id={client_id}");
        Self {
            target,
            path,
            kinds: vec![(12, Duration::from_millis(100 / runs().clamp(1, 5))), (6, Duration::from_secs(4))],
        }
    }

    pub fn start(self) -> RunningClients {
        let stop = Arc::new(AtomicBool::new(false));
        let mut tasks = JoinSet::new();
        let started = Instant::now();
        for &(count, interval) in &self.kinds {
            for _ in 0..count {
                tasks.spawn(send_requests(
                    Client::new(self.target).without_retries(IDLE),
                    self.path.clone(),
                    interval,
                    started,
                    Arc::clone(&stop),
                ));
            }
        }
        RunningClients { stop, tasks }
    }
}

async fn send_requests(
    mut client: Client,
    path: String,
    interval: Duration,
    started: Instant,
    stop: Arc<AtomicBool>,
) -> RequestTotals {
    let mut totals = RequestTotals::default();
    while !stop.load(Ordering::Relaxed) {
        let sent = Instant::now();
        let response = client.post(&path, &Value::Null).await;
        let outcome = response.as_ref().map_or(Outcome::Failed, Outcome::of);
        totals.slowest = totals.slowest.max(sent.elapsed());
        match outcome {
            Outcome::Admitted => totals.admitted += 1,
            Outcome::Denied => totals.denied += 1,
            Outcome::Unavailable => totals.unavailable += 1,
            Outcome::Failed => totals.failed += 1,
        }
        if matches!(outcome, Outcome::Unavailable | Outcome::Failed) && totals.errors.len() < ERRORS_MAX {
            let what = response.map_or_else(
                |reason| reason.to_string(),
                |response| format!("{} {}", response.status, response.text()),
            );
            let (after, took) = (sent - started, sent.elapsed());
            totals.errors.push(format!(
                "after {:.1} s, client with an interval of {interval:?}, response time {took:?}: {what}",
                after.as_secs_f64()
            ));
        }
        // Sleeps in short steps, so that clients with a long interval stop quickly too.
        let next = sent + interval;
        while Instant::now() < next && !stop.load(Ordering::Relaxed) {
            pause(Duration::from_millis(50).min(next.saturating_duration_since(Instant::now()))).await;
        }
    }
    totals
}

impl RunningClients {
    /// Stops sending, waits for the responses to requests in flight, and returns the totals.
    pub async fn stop(mut self) -> RequestTotals {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = RequestTotals::default();
        while let Some(totals) = self.tasks.join_next().await {
            all.add(totals.expect("a client does not panic"));
        }
        all
    }
}

impl RequestTotals {
    fn add(&mut self, other: Self) {
        self.admitted += other.admitted;
        self.denied += other.denied;
        self.unavailable += other.unavailable;
        self.failed += other.failed;
        self.slowest = self.slowest.max(other.slowest);
        self.errors.extend(other.errors);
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
