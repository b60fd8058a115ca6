//! Grows the state of real nodes, and reads their memory.
//!
//! First the nodes decide about a few clients, until everything has grown that does not depend on the number of
//! counters: the log's cache, buffers, and the allocator's reserves. Then each new client gets one decision.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;

use super::process::Process;
use super::servers::{self, WARM_UP_DOMAIN, processes};
use quorate_harness::backups::set_counters_max;
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, TIMEOUT, eventually, pause};

/// The number of counters behind a scrape.
pub const COUNTERS: u32 = 1_000_000;
/// The number of clients in the first phase.
const WARM_UP_CLIENTS: u32 = 1000;
/// The number of checks in a request; the API allows no more.
pub const CHECKS: u32 = 1000;
/// The number of requests in flight.
const CONNECTIONS: u32 = 8;
/// A node's memory is settled when it changes by at most this many bytes within this time.
const SETTLED: (u64, Duration) = (1 << 20, Duration::from_millis(500));

#[derive(Clone, Copy, Debug, PartialEq, clap::Args)]
#[command(next_help_heading = "Sizes of the parts `memory`, `backup`, `cost` and `previous`")]
pub struct StateSize {
    /// Counters of the larger state; the smaller one has a tenth of them.
    #[arg(long, default_value_t = 4_000_000, value_parser = clap::value_parser!(u32).range(10_000..=50_000_000))]
    counters: u32,
    /// MiB that each node writes before its memory is read. The default is more than its log caches.
    #[arg(long, default_value_t = 192)]
    warm_up_mib: u32,
}

impl StateSize {
    /// The counters of the smaller and of the larger state.
    pub fn steps(self) -> [u32; 2] {
        [self.counters / 10, self.counters]
    }

    /// Starts three nodes that allow the larger state.
    pub async fn cluster(self) -> Result<Cluster, String> {
        let cluster = servers::cluster().await?;
        // One policy of one domain gets only a share of the bound.
        let bound = 4 * u64::from(self.counters);
        // A new cluster refuses this until it has reached the feature level of its nodes.
        eventually(TIMEOUT, "the cluster accepts a higher bound", async || {
            set_counters_max(cluster.node(0), bound).await
        })
        .await;
        Ok(cluster)
    }

    /// Fills the caches with decisions about a few clients. Returns the memory of each node in bytes.
    pub async fn warm_up(self, cluster: &Cluster) -> Result<Vec<u64>, String> {
        let bytes = (u64::from(self.warm_up_mib) << 20) * cluster.nodes().len() as u64;
        let started = written(cluster)?;
        while written(cluster)? - started < bytes {
            check_few_clients(cluster).await?;
        }
        settled_memory(cluster).await
    }
}

/// Sends a few seconds of full load for the clients of the first phase.
pub async fn check_few_clients(cluster: &Cluster) -> Result<(), String> {
    check_clients(&cluster.addresses(), WARM_UP_DOMAIN, WARM_UP_CLIENTS, 500).await
}

/// Gives each of the first `clients` clients a counter. Returns the memory of each node in bytes.
pub async fn fill(cluster: &Cluster, clients: u32) -> Result<Vec<u64>, String> {
    check_clients(&cluster.addresses(), "default", clients, clients.div_ceil(CHECKS)).await?;
    for node in cluster.nodes() {
        let expected = u64::from(clients);
        eventually(Duration::from_secs(30), "every node has all counters", async || {
            let counters = node.client().metric("quorate_counters").await?;
            if counters >= expected { Ok(()) } else { Err(format!("{} has {counters}", node.name())) }
        })
        .await;
    }
    settled_memory(cluster).await
}

fn written(cluster: &Cluster) -> Result<u64, String> {
    processes(cluster).into_iter().map(Process::written).sum()
}

/// The memory of each node, once it has settled.
pub async fn settled_memory(cluster: &Cluster) -> Result<Vec<u64>, String> {
    let read_memory = || processes(cluster).into_iter().map(Process::memory).collect::<Result<Vec<_>, _>>();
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
