//! Puts load on a cluster through many keep-alive connections, and records the outcome of every request.
//!
//! [`RunningLoad`] is the generator. [`Load`] starts it with requests to nodes; other requests are a [`Workload`].

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::Method;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::client::{Client, Outcome};
use crate::cluster::{checks_durations, is_nightly};

mod gateway;
mod generator;

pub use gateway::{Exchange, GatewayRequests};
pub use generator::{Pace, RunningLoad, Workload};

/// The most connections of a [paced](Load::paced) load. With more, each would be idle for long.
const PACED_CONNECTIONS_MAX: u32 = 16;
/// The average time between two requests of a paced load: 400 requests a second.
const PACED_INTERVAL: Duration = Duration::from_micros(2500);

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
    pub pace: Pace,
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
#[derive(Clone, Debug)]
pub struct LoadHistory<R = RequestRecord> {
    pub records: Vec<R>,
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

impl Load {
    /// A load of `POST /rate/increment` for one client, over 64 connections. It runs until it is stopped.
    pub fn increments(targets: Vec<SocketAddr>, client_id: &str) -> Self {
        let path = format!("/rate/increment?client_id={client_id}");
        Self { targets, connections: 64, requests: u64::MAX, path, body: Value::Null, pace: Pace::Unlimited }
    }

    /// For a load that runs while its test waits for something else: at most 400 requests a second, so that other tests
    /// get CPU time. The nightly run, and the run that asserts durations, leave it unchanged.
    pub fn paced(self) -> Self {
        if checks_durations() || is_nightly() {
            return self;
        }
        let connections = u32::try_from(self.connections).unwrap_or(u32::MAX).min(PACED_CONNECTIONS_MAX);
        Self { connections: connections as usize, pace: Pace::PerConnection(PACED_INTERVAL * connections), ..self }
    }

    pub fn start(self) -> RunningLoad {
        self.start_as(|client| client)
    }

    /// Like [`Self::start`], with changes to each client.
    pub fn start_as(self, change: impl Fn(Client) -> Client) -> RunningLoad {
        let clients = (0..self.connections).map(|first| change(Client::with_targets(self.targets.clone(), first)));
        let body = if self.body.is_null() { Bytes::new() } else { Bytes::from(self.body.to_string()) };
        RunningLoad::start_bounded(NodeRequests { path: self.path, body }, clients, self.pace, self.requests)
    }

    /// Runs the load until all requests have a response.
    pub async fn run(self) -> LoadHistory {
        assert!(self.requests < u64::MAX, "a load without a number of requests must be started and stopped");
        self.start().finish().await
    }
}

/// The request that a [`Load`] repeats.
struct NodeRequests {
    path: String,
    body: Bytes,
}

impl Workload for NodeRequests {
    type Record = RequestRecord;

    async fn send(&self, client: &mut Client, _: u64, _: Instant) -> (Outcome, RequestRecord) {
        let started = Instant::now();
        let response = client.send(Method::POST, &self.path, self.body.clone()).await;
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
            (Outcome::Admitted | Outcome::Denied, Ok(response)) if !self.body.is_empty() => {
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
        (record.outcome, record)
    }
}

/// Asserts that every admission that a client received was charged, and that nothing was charged that was not
/// requested: `used` hits are between `admitted` and the sum of it and the requests with an `unknown` result.
pub fn assert_charged(used: u64, admitted: u64, unknown: u64) {
    let expected = admitted..=admitted + unknown;
    assert!(expected.contains(&used), "{used} hits charged, {admitted} admitted, {unknown} unknown");
}
