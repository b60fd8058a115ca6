//! Measures how much memory a counter costs, as the growth of real processes.
//!
//! First the nodes decide about a few clients, until everything has grown that does not depend on the number of
//! counters: the log's cache, buffers, and the allocator's reserves. Then each new client gets one decision. Finally
//! the nodes decide about the same clients until every node has taken a snapshot.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;

use super::process::Process;
use super::servers::WARM_UP_DOMAIN;
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, eventually, pause};

/// The number of counters to create.
pub const COUNTERS: u32 = 1_000_000;
/// The number of clients in the first phase.
const WARM_UP_CLIENTS: u32 = 1000;
/// The number of bytes that each node writes in the first phase: more than its log caches.
const WARM_UP_BYTES: u64 = 192 << 20;
/// The number of checks in a request; the API allows no more.
pub const CHECKS: u32 = 1000;
/// The number of requests in flight.
const CONNECTIONS: u32 = 8;
/// A node's memory is settled when it changes by at most this many bytes within this time.
const SETTLED: (u64, Duration) = (1 << 20, Duration::from_millis(500));
/// How many rounds of at least [`COUNTERS`] decisions to make before giving up on a snapshot.
const ROUNDS_MAX: u32 = 60;

/// The results: the mean of all nodes, in bytes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Memory {
    /// Memory per counter.
    pub per_counter: f64,
    /// The peak per counter while snapshots were taken under load.
    pub snapshot_peak: f64,
    /// The memory of a whole node with all counters.
    pub node: f64,
}

/// Measures on its own cluster.
pub async fn measure() -> Result<Memory, String> {
    let cluster = super::servers::cluster().await?;
    let before = warm_up(&cluster).await?;
    let full = fill(&cluster, COUNTERS).await?;
    let peaks = snapshot_peaks(&cluster, COUNTERS).await?;
    let mean = |of: &[u64]| of.iter().sum::<u64>() as f64 / of.len() as f64;
    let growth_per_counter = |bytes: f64| (bytes - mean(&before)) / f64::from(COUNTERS);
    Ok(Memory {
        per_counter: growth_per_counter(mean(&full)),
        snapshot_peak: growth_per_counter(mean(&peaks)),
        node: mean(&full),
    })
}

/// Fills the caches with decisions about a few clients. Returns the memory of each node in bytes.
pub async fn warm_up(cluster: &Cluster) -> Result<Vec<u64>, String> {
    let (targets, started) = (cluster.addresses(), written(cluster)?);
    while written(cluster)? - started < WARM_UP_BYTES * targets.len() as u64 {
        check_clients(&targets, WARM_UP_DOMAIN, WARM_UP_CLIENTS, 500).await?;
    }
    settled_memory(cluster).await
}

/// After [`warm_up`], gives each of the first `clients` clients a counter. Returns the memory of each node in bytes.
pub async fn fill(cluster: &Cluster, clients: u32) -> Result<Vec<u64>, String> {
    check_clients(&cluster.addresses(), "default", clients, clients.div_ceil(CHECKS)).await?;
    for node in cluster.nodes() {
        let expected = u64::from(clients + WARM_UP_CLIENTS);
        eventually(Duration::from_secs(30), "every node has all counters", async || {
            let counters = node.client().metric("quorate_counters").await?;
            if counters >= expected { Ok(()) } else { Err(format!("{} has {counters}", node.name())) }
        })
        .await;
    }
    settled_memory(cluster).await
}

/// Decides about the same clients until every node has taken a snapshot. Returns each node's peak memory in bytes.
pub async fn snapshot_peaks(cluster: &Cluster, clients: u32) -> Result<Vec<u64>, String> {
    let before = snapshots(cluster).await?;
    for process in processes(cluster) {
        process.reset_memory_peak()?;
    }
    let (batches, mut rounds) = (clients.max(COUNTERS).div_ceil(CHECKS), 0);
    while !snapshots(cluster).await?.iter().zip(&before).all(|(now, then)| now > then) {
        check_clients(&cluster.addresses(), "default", clients, batches).await?;
        rounds += 1;
        if rounds > ROUNDS_MAX {
            return Err(format!("not every node took a snapshot within {} decisions", rounds * batches * CHECKS));
        }
    }
    processes(cluster).map(Process::memory_peak).collect()
}

pub fn processes(cluster: &Cluster) -> impl Iterator<Item = Process> {
    cluster.nodes().iter().map(|node| Process(node.pid()))
}

fn written(cluster: &Cluster) -> Result<u64, String> {
    processes(cluster).map(Process::written).sum()
}

/// The memory of each node, once it has settled.
pub async fn settled_memory(cluster: &Cluster) -> Result<Vec<u64>, String> {
    let read_memory = || processes(cluster).map(Process::memory).collect::<Result<Vec<_>, _>>();
    let mut last = read_memory()?;
    loop {
        pause(SETTLED.1).await;
        let now = read_memory()?;
        if now.iter().zip(&last).all(|(now, last)| now.abs_diff(*last) <= SETTLED.0) {
            return Ok(now);
        }
        last = now;
    }
}

async fn snapshots(cluster: &Cluster) -> Result<Vec<u64>, String> {
    let mut found = Vec::new();
    for node in cluster.nodes() {
        found.push(node.client().metric("quorate_raft_snapshot_index").await?);
    }
    Ok(found)
}

/// Sends batches of checks for all clients in turn, spread over the nodes. Fails if one is not admitted.
pub async fn check_clients(
    targets: &[SocketAddr],
    domain: &'static str,
    clients: u32,
    batches: u32,
) -> Result<(), String> {
    let senders: Vec<_> = (0..CONNECTIONS)
        .map(|index| {
            let mut client = Client::with_targets(targets.to_vec(), index as usize);
            tokio::spawn(async move {
                for batch in (index..batches).step_by(CONNECTIONS as usize) {
                    let response = client.send(Method::POST, "/v1/check", body(domain, clients, batch)).await;
                    let response = response.map_err(|error| error.to_string())?.text();
                    if response.matches(r#""admitted":true"#).count() != CHECKS as usize {
                        return Err(format!("not all admitted: {}", response.chars().take(300).collect::<String>()));
                    }
                }
                Ok(())
            })
        })
        .collect();
    for sender in senders {
        sender.await.map_err(|error| error.to_string())??;
    }
    Ok(())
}

fn body(domain: &str, clients: u32, batch: u32) -> Bytes {
    let mut body = String::from(r#"{"checks":["#);
    for at in 0..CHECKS {
        let client = (batch * CHECKS + at) % clients;
        let comma = if at == 0 { "" } else { "," };
        // Writing to memory cannot fail.
        let _ = write!(
            body,
            r#"{comma}{{"domain":"{domain}","descriptors":[[{{"key":"client_id","value":"client-{client}"}}]]}}"#
        );
    }
    body.push_str("]}");
    body.into()
}
