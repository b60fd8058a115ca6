//! Puts load on a cluster through many keep-alive connections, and records the outcome of every request.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::Method;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::client::{Client, Outcome};
use crate::cluster::{TIMEOUT, eventually};

/// The requests to send and the number of connections.
#[derive(Clone, Debug)]
pub struct Load {
    /// The addresses of the nodes. Connections are spread evenly over them.
    pub targets: Vec<SocketAddr>,
    /// The number of connections. Each has one request in flight.
    pub connections: usize,
    /// The total number of requests. The load ends after them or when it is stopped.
    pub requests: u64,
    /// The path. All requests are `POST`s.
    pub path: String,
    /// The JSON body; `null` for none.
    pub body: Value,
}

/// Requests a path from all clients concurrently, `times` times each. Returns the statuses of all responses.
pub async fn statuses(clients: Vec<Client>, path: &'static str, times: usize) -> Vec<u16> {
    let mut requests = JoinSet::new();
    for mut client in clients {
        requests.spawn(async move {
            let mut statuses = vec![];
            for _ in 0..times {
                statuses.push(client.get(path).await.expect("a response").status);
            }
            statuses
        });
    }
    requests.join_all().await.concat()
}

pub fn count(statuses: &[u16], status: u16) -> usize {
    statuses.iter().filter(|other| **other == status).count()
}

#[derive(Clone, Debug)]
pub struct RequestRecord {
    /// The index of the target that responded.
    pub target: usize,
    /// The instant just before the request was sent.
    pub started: Instant,
    /// The instant just after the response was read.
    pub ended: Instant,
    pub outcome: Outcome,
    /// The revision of the policies that decided, if the response contains it.
    pub revision: Option<u64>,
    /// The value of the first limit in the response, if there is one.
    pub limit: Option<u64>,
    /// The error, if the request failed or the node could not decide.
    pub error: Option<String>,
}

impl RequestRecord {
    /// Whether it was admitted or denied.
    pub fn is_decided(&self) -> bool {
        matches!(self.outcome, Outcome::Admitted | Outcome::Denied)
    }
}

/// All requests of a load, in no particular order.
#[derive(Clone, Debug, Default)]
pub struct LoadHistory {
    pub records: Vec<RequestRecord>,
}

impl LoadHistory {
    pub fn count(&self, outcome: Outcome) -> u64 {
        self.records.iter().filter(|record| record.outcome == outcome).count() as u64
    }

    pub fn admitted(&self) -> u64 {
        self.count(Outcome::Admitted)
    }

    /// The number of requests without a known decision. They may have been charged.
    pub fn unknown(&self) -> u64 {
        self.count(Outcome::Unavailable) + self.count(Outcome::Failed)
    }

    /// The time of the slowest request.
    pub fn slowest(&self) -> Duration {
        self.records.iter().map(|record| record.ended - record.started).max().unwrap_or_default()
    }

    /// The first five errors, for a message.
    pub fn errors(&self) -> Vec<&str> {
        self.records.iter().filter_map(|record| record.error.as_deref()).take(5).collect()
    }
}

async fn wait_for(what: &str, count: u64, current: impl Fn() -> u64) {
    eventually(TIMEOUT, what, async || {
        let current = current();
        if current >= count { Ok(()) } else { Err(format!("{current} of {count}")) }
    })
    .await;
}

/// Counters that can be read while the load runs.
#[derive(Debug, Default)]
struct Progress {
    sent: AtomicU64,
    admitted: AtomicU64,
    denied: AtomicU64,
    stop: AtomicBool,
}

/// A load in progress. It ends when this is dropped.
#[derive(Debug)]
pub struct RunningLoad {
    progress: Arc<Progress>,
    tasks: JoinSet<Vec<RequestRecord>>,
}

impl Load {
    /// A load of `POST /rate/increment` for one client, over 64 connections. It runs until it is stopped.
    pub fn increments(targets: Vec<SocketAddr>, client_id: &str) -> Self {
        let path = format!("/rate/increment?client_id={client_id}");
        Self { targets, connections: 64, requests: u64::MAX, path, body: Value::Null }
    }

    pub fn start(self) -> RunningLoad {
        self.start_as(|client| client)
    }

    /// Like [`Self::start`], with changes to each client.
    pub fn start_as(self, change: impl Fn(Client) -> Client) -> RunningLoad {
        let progress = Arc::new(Progress::default());
        let mut tasks = JoinSet::new();
        for connection in 0..self.connections {
            let client = change(Client::with_targets(self.targets.clone(), connection));
            tasks.spawn(self.clone().send_requests(client, Arc::clone(&progress)));
        }
        RunningLoad { progress, tasks }
    }

    /// Runs the load until all requests have a response.
    pub async fn run(self) -> LoadHistory {
        assert!(self.requests < u64::MAX, "a load without a number of requests must be started and stopped");
        self.start().finish().await
    }

    async fn send_requests(self, mut client: Client, progress: Arc<Progress>) -> Vec<RequestRecord> {
        let mut records = vec![];
        let body = if self.body.is_null() { Bytes::new() } else { Bytes::from(self.body.to_string()) };
        while !progress.stop.load(Ordering::Relaxed) && progress.sent.fetch_add(1, Ordering::Relaxed) < self.requests {
            let started = Instant::now();
            let response = client.send(Method::POST, &self.path, body.clone()).await;
            let mut record = RequestRecord {
                target: client.last_target(),
                started,
                ended: Instant::now(),
                outcome: response.as_ref().map_or(Outcome::Failed, Outcome::of),
                revision: None,
                limit: None,
                error: None,
            };
            match (record.outcome, response) {
                (Outcome::Admitted | Outcome::Denied, Ok(response)) if !self.body.is_null() => {
                    let body: Value = response.json();
                    record.revision = body["revision"].as_u64();
                    record.limit = body["limits"][0]["limit"].as_u64();
                }
                (Outcome::Unavailable | Outcome::Failed, Ok(response)) => {
                    record.error = Some(format!("{} {}", response.status, response.text()));
                }
                (_, Err(unanswered)) => record.error = Some(unanswered.to_string()),
                _ => {}
            }
            match record.outcome {
                Outcome::Admitted => progress.admitted.fetch_add(1, Ordering::Relaxed),
                Outcome::Denied => progress.denied.fetch_add(1, Ordering::Relaxed),
                _ => 0,
            };
            records.push(record);
        }
        records
    }
}

/// Asserts that every admission that a client received was charged, and that nothing was charged that was not
/// requested: `used` hits are between `admitted` and the sum of it and the requests with an `unknown` result.
pub fn assert_charged(used: u64, admitted: u64, unknown: u64) {
    let expected = admitted..=admitted + unknown;
    assert!(expected.contains(&used), "{used} hits charged, {admitted} admitted, {unknown} unknown");
}

impl RunningLoad {
    /// Waits until this number of requests was admitted in total.
    pub async fn wait_for_admitted(&self, count: u64) {
        wait_for("requests are admitted", count, || self.admitted()).await;
    }

    /// Waits until this number of requests was denied in total.
    pub async fn wait_for_denied(&self, count: u64) {
        wait_for("requests are denied", count, || self.denied()).await;
    }

    pub fn admitted(&self) -> u64 {
        self.progress.admitted.load(Ordering::Relaxed)
    }

    pub fn denied(&self) -> u64 {
        self.progress.denied.load(Ordering::Relaxed)
    }

    /// Waits until every request has an outcome.
    pub async fn finish(self) -> LoadHistory {
        LoadHistory { records: self.tasks.join_all().await.into_iter().flatten().collect() }
    }

    /// Stops sending, and waits for the responses to requests in flight.
    pub async fn stop(self) -> LoadHistory {
        self.progress.stop.store(true, Ordering::Relaxed);
        self.finish().await
    }
}
