//! The load generator. It decides when each connection sends; a [`Workload`] decides what is sent and recorded.
//!
//! Each connection has one request in flight. So a slow host makes a test take longer, but does not make more requests
//! wait at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::{LoadHistory, RequestRecord};
use crate::client::{Client, Outcome};
use crate::cluster::{TIMEOUT, eventually, pause};

/// How often a connection with [`Pace::PerConnection`] checks between two requests whether the load was stopped.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// When requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Each connection sends as soon as it has a response.
    Unlimited,
    /// Each connection starts a request this long after the start of its previous one. It does not catch up after a
    /// slow response.
    PerConnection(Duration),
    /// One request is due after each such interval, from the connection that has been idle the longest. If all
    /// connections wait for responses, the load falls behind and catches up later.
    Scheduled(Duration),
}

/// The requests of a load, and what is kept of each.
pub trait Workload: Send + Sync + 'static {
    type Record: Send + 'static;

    /// Sends one request. `number` counts from 0 across all connections, and `due` is when the [`Pace`] wanted it sent.
    fn send(
        &self,
        client: &mut Client,
        number: u64,
        due: Instant,
    ) -> impl Future<Output = (Outcome, Self::Record)> + Send;
}

/// What the connections of a load share.
#[derive(Debug)]
struct Progress {
    pace: Pace,
    began: Instant,
    /// The number of the next request.
    next: AtomicU64,
    /// The first request number that no connection takes.
    end: AtomicU64,
    /// Also cancels requests that have a number and wait until they are due.
    stop: AtomicBool,
    in_flight: AtomicU64,
    admitted: AtomicU64,
    denied: AtomicU64,
}

/// A load in progress. It ends when this is dropped.
#[derive(Debug)]
pub struct RunningLoad<R = RequestRecord> {
    progress: Arc<Progress>,
    connections: JoinSet<Vec<R>>,
}

impl<R: Send + 'static> RunningLoad<R> {
    /// Starts a load with one connection for each client. It runs until it is stopped.
    pub fn start(workload: impl Workload<Record = R>, clients: impl Iterator<Item = Client>, pace: Pace) -> Self {
        Self::start_bounded(workload, clients, pace, u64::MAX)
    }

    /// Like [`Self::start`], but the load also ends after this number of requests.
    pub(super) fn start_bounded(
        workload: impl Workload<Record = R>,
        clients: impl Iterator<Item = Client>,
        pace: Pace,
        requests: u64,
    ) -> Self {
        let (next, stop, in_flight, admitted, denied) = Default::default();
        let (began, end) = (Instant::now(), requests.into());
        let progress = Arc::new(Progress { pace, began, next, end, stop, in_flight, admitted, denied });
        let workload = Arc::new(workload);
        let connections = clients.map(|client| send_requests(Arc::clone(&workload), client, Arc::clone(&progress)));
        Self { connections: connections.collect(), progress }
    }

    pub fn admitted(&self) -> u64 {
        self.progress.admitted.load(Ordering::Relaxed)
    }

    pub fn denied(&self) -> u64 {
        self.progress.denied.load(Ordering::Relaxed)
    }

    /// Waits until this number of requests was admitted in total.
    pub async fn wait_for_admitted(&self, count: u64) {
        wait_for("requests are admitted", count, || self.admitted()).await;
    }

    /// Waits until this number of requests was denied in total.
    pub async fn wait_for_denied(&self, count: u64) {
        wait_for("requests are denied", count, || self.denied()).await;
    }

    /// Waits until this many more requests were admitted. Each admission restarts the deadline, so only a stall reaches
    /// it.
    pub async fn wait_for_more_admitted(&self, more: u64) {
        let goal = self.admitted() + more;
        while self.admitted() < goal {
            self.wait_for_admitted(goal.min(self.admitted() + 1)).await;
        }
    }

    /// Waits until `count` requests are in flight, or ten times as many have passed without having to wait.
    pub async fn wait_for_in_flight(&self, count: u64) {
        let passed = self.admitted() + 10 * count;
        eventually(TIMEOUT, "requests are in flight", async || {
            let in_flight = self.progress.in_flight.load(Ordering::Relaxed);
            if in_flight >= count || self.admitted() >= passed {
                Ok(())
            } else {
                Err(format!("{in_flight} of {count}"))
            }
        })
        .await;
    }

    /// Waits until every request has an outcome.
    pub async fn finish(self) -> LoadHistory<R> {
        LoadHistory { records: self.connections.join_all().await.into_iter().flatten().collect() }
    }

    /// Stops sending, and waits for the responses to requests in flight.
    pub async fn stop(self) -> LoadHistory<R> {
        self.progress.stop.store(true, Ordering::Relaxed);
        self.finish().await
    }

    /// Like [`Self::stop`], but a load with [`Pace::Scheduled`] first sends the requests that are overdue. Otherwise a
    /// stall at the end would hide the requests that it has delayed.
    pub async fn catch_up_and_stop(self) -> LoadHistory<R> {
        let Pace::Scheduled(interval) = self.progress.pace else { panic!("only a scheduled load falls behind") };
        let last_due = self.progress.began.elapsed().as_nanos() / interval.as_nanos();
        self.progress.end.fetch_min(u64::try_from(last_due).expect("a request number") + 1, Ordering::Relaxed);
        self.finish().await
    }
}

async fn send_requests<W: Workload>(workload: Arc<W>, mut client: Client, progress: Arc<Progress>) -> Vec<W::Record> {
    let mut records = vec![];
    let mut previous = None;
    while let Some((number, due)) = progress.next_request(previous).await {
        previous = Some(Instant::now());
        progress.in_flight.fetch_add(1, Ordering::Relaxed);
        let (outcome, record) = workload.send(&mut client, number, due).await;
        progress.in_flight.fetch_sub(1, Ordering::Relaxed);
        match outcome {
            Outcome::Admitted => progress.admitted.fetch_add(1, Ordering::Relaxed),
            Outcome::Denied => progress.denied.fetch_add(1, Ordering::Relaxed),
            Outcome::Unavailable | Outcome::Failed => 0,
        };
        records.push(record);
    }
    records
}

impl Progress {
    /// Waits until a connection's next request is due, and returns its number and due time; `None` if the load is over.
    /// `previous` is when the connection started its last request.
    async fn next_request(&self, previous: Option<Instant>) -> Option<(u64, Instant)> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        if number >= self.end.load(Ordering::Relaxed) {
            return None;
        }
        let is_stopped = || self.stop.load(Ordering::Relaxed);
        let due = match self.pace {
            Pace::Unlimited => Instant::now(),
            Pace::PerConnection(interval) => {
                let due = previous.map_or(self.began, |previous| previous + interval);
                while Instant::now() < due && !is_stopped() {
                    pause(STOP_CHECK_INTERVAL.min(due.saturating_duration_since(Instant::now()))).await;
                }
                due
            }
            Pace::Scheduled(interval) => {
                let due = self.began + interval * u32::try_from(number).expect("fewer than 2^32 scheduled requests");
                pause(due.saturating_duration_since(Instant::now())).await;
                due
            }
        };
        (!is_stopped()).then_some((number, due))
    }
}

async fn wait_for(what: &str, count: u64, current: impl Fn() -> u64) {
    eventually(TIMEOUT, what, async || {
        let current = current();
        if current >= count { Ok(()) } else { Err(format!("{current} of {count}")) }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// Admits each request after this time, without a network. Records its number and its due time.
    struct AdmitAfter(Duration);

    impl Workload for AdmitAfter {
        type Record = (u64, Instant);

        async fn send(&self, _: &mut Client, number: u64, due: Instant) -> (Outcome, Self::Record) {
            pause(self.0).await;
            (Outcome::Admitted, (number, due))
        }
    }

    fn clients(count: usize) -> impl Iterator<Item = Client> {
        (0..count).map(|_| Client::new((Ipv4Addr::LOCALHOST, 0).into()))
    }

    #[tokio::test]
    async fn bounded_load_sends_each_request_once() {
        let load = RunningLoad::start_bounded(AdmitAfter(Duration::ZERO), clients(4), Pace::Unlimited, 10);
        let mut numbers: Vec<_> = load.finish().await.records.iter().map(|(number, _)| *number).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, (0..10).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn paced_connections_send_immediately_and_stop_within_their_interval() {
        let pace = Pace::PerConnection(Duration::from_hours(1));
        let load = RunningLoad::start(AdmitAfter(Duration::ZERO), clients(3), pace);
        load.wait_for_admitted(3).await;
        assert_eq!(tokio::time::timeout(TIMEOUT, load.stop()).await.unwrap().records.len(), 3);
    }

    #[tokio::test]
    async fn paced_connection_does_not_catch_up_after_slow_responses() {
        let (interval, slow) = (Duration::from_millis(1), Duration::from_millis(10));
        let load = RunningLoad::start_bounded(AdmitAfter(slow), clients(1), Pace::PerConnection(interval), 3);
        let records = load.finish().await.records;
        assert!(records[2].1 - records[1].1 >= slow, "{records:?}");
    }

    #[tokio::test]
    async fn scheduled_load_that_fell_behind_sends_overdue_requests() {
        let interval = Duration::from_millis(1);
        let load = RunningLoad::start(AdmitAfter(2 * interval), clients(1), Pace::Scheduled(interval));
        load.wait_for_more_admitted(5).await;
        let stopped = Instant::now();
        let records = load.catch_up_and_stop().await.records;
        assert!(records.windows(2).all(|pair| pair[1].1 - pair[0].1 == interval), "{records:?}");
        assert!(records.last().unwrap().1 + interval > stopped, "{records:?}");
    }
}
