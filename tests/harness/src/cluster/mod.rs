//! Runs local clusters of processes, which a test can start, stop, kill, pause and restart on the same data.
//!
//! The harness builds nothing. It runs `$RATELIMITER_BIN`, or else the workspace's `target/debug/ratelimiter`, and
//! fails if the binary does not exist. Each cluster has its own addresses in 127.0.0.0/8, so clusters never meet. Each
//! node has one of these addresses, so all nodes use the same ports.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::slice::SliceIndex;
use std::time::{Duration, Instant};

pub use rustix::process::Signal;
use tempfile::TempDir;

use crate::client::Client;
use crate::files::target_folder;

mod builder;
mod durations;
mod host_lock;
mod node;

use builder::Addresses;
pub use builder::{ClusterBuilder, NodeLocation};
pub use durations::{checks_durations, documented_duration};
use host_lock::HostLock;
pub use node::Node;

/// The port for requests. Like the others, it is below the range that the kernel uses for outgoing connections.
pub const DATA_PORT: u16 = 20001;
/// The port for administration: [`DATA_PORT`] + 100, the product's default.
pub const ADMIN_PORT: u16 = 20101;
/// The port for Envoy's rate limit service: [`DATA_PORT`] + 200, the product's default.
pub const GRPC_PORT: u16 = 20201;
/// The port for probes and metrics: [`DATA_PORT`] + 300, the product's default.
pub const HEALTH_PORT: u16 = 20301;
/// The port for the Redis protocol, if [`ClusterBuilder::redis`] has turned it on.
pub const REDIS_PORT: u16 = 20601;
/// The port for connections between nodes.
pub const RAFT_PORT: u16 = 21001;
pub const GOSSIP_PORT: u16 = 21011;

/// With this variable, the tests' build of the program runs its portable code on Linux too.
pub const PORTABLE: &str = "QUORATE_TEST_PORTABLE";

/// The default deadline for something that takes milliseconds to seconds on an idle host. Only a failing test waits
/// this long.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// Lines of each node's log that a failing test prints.
const LOG_TAIL_LINES: usize = 60;

/// Waits for a span that is part of the test itself. To wait for a condition, use [`eventually`].
#[expect(clippy::disallowed_methods, reason = "the one place; everything else awaits a condition")]
pub async fn pause(span: Duration) {
    tokio::time::sleep(span).await;
}

/// Polls `probe` until it returns `Ok`, and returns that value.
pub async fn eventually<T>(deadline: Duration, what: &str, probe: impl AsyncFnMut() -> Result<T, String>) -> T {
    poll_every(Duration::from_millis(10), deadline, what, probe).await
}

/// Like [`eventually`], with another pause between the polls.
pub async fn poll_every<T>(
    interval: Duration,
    deadline: Duration,
    what: &str,
    mut probe: impl AsyncFnMut() -> Result<T, String>,
) -> T {
    let started = Instant::now();
    loop {
        match probe().await {
            Ok(value) => return value,
            Err(reason) => assert!(started.elapsed() < deadline, "not within {deadline:?}: {what}; last: {reason}"),
        }
        pause(interval).await;
    }
}

/// The path of the product's binary.
pub fn binary() -> PathBuf {
    let built = || target_folder().join("debug/ratelimiter");
    let path = std::env::var_os("RATELIMITER_BIN").map_or_else(built, PathBuf::from);
    assert!(
        path.is_file(),
        "{} does not exist: build it with tests/programs.sh, or set RATELIMITER_BIN to another limiter",
        path.display()
    );
    path
}

/// Runs a command of the product's binary. Returns whether it succeeded, and everything that it printed.
pub fn run_command(arguments: &[&str]) -> (bool, String) {
    let output = Command::new(binary()).args(arguments).output().expect("the program is built");
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    (output.status.success(), text)
}

/// A cluster of processes. They end when it is dropped.
pub struct Cluster {
    nodes: Vec<Node>,
    dir: Option<TempDir>,
    addresses: Addresses,
    _lock: Option<HostLock>,
}

impl Cluster {
    /// The nodes, `node-1` first.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The node at `index`, from 0.
    pub fn node(&self, index: usize) -> &Node {
        &self.nodes[index]
    }

    /// The folder with the nodes' data and logs.
    pub fn dir(&self) -> &Path {
        self.dir.as_ref().expect("removed only by drop").path()
    }

    /// An address in the cluster's subnet that no node uses.
    pub fn spare_address(&self, host: u8) -> Ipv4Addr {
        assert!(usize::from(host) > self.nodes.len() && host < 254, "127.x.y.{host} belongs to a node");
        match &self.addresses {
            Addresses::Subnet(subnet) => subnet.address(host),
            Addresses::Ports(_) => panic!("a cluster on one address has no spare one"),
        }
    }

    /// The data addresses of all nodes.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(Node::data).collect()
    }

    /// The term of each node. It grows with each election.
    pub async fn terms(&self) -> Vec<String> {
        let mut terms = Vec::new();
        for node in &self.nodes {
            terms.push(node.client().stats().await.expect("the node responds")["term"].clone());
        }
        terms
    }

    /// Starts these nodes, and waits until every running node reports that it is ready.
    pub async fn start_nodes(&self, range: impl SliceIndex<[Node], Output = [Node]>) {
        self.nodes[range].iter().for_each(Node::start);
        self.wait_until_ready().await;
    }

    /// Waits until every running node reports that it is ready.
    pub async fn wait_until_ready(&self) {
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            node.wait_until_ready().await;
        }
    }

    /// Waits until a running node reports that it is the leader, and returns its index.
    pub async fn leader(&self) -> usize {
        eventually(TIMEOUT, "a running node is the leader", async || {
            for (index, node) in self.nodes.iter().enumerate().filter(|(_, node)| node.is_running()) {
                // Not `node.client()`, which would wait for a paused node until the deadline.
                if Client::new(node.data()).stats().await.is_ok_and(|stats| stats["state"] == "Leader") {
                    return Ok(index);
                }
            }
            Err("no node reports that it is the leader".to_owned())
        })
        .await
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &self.nodes {
            node.kill();
        }
        if std::thread::panicking() {
            for node in &self.nodes {
                eprintln!("--- the last lines of {}'s log\n{}", node.name(), node.log_tail(LOG_TAIL_LINES));
            }
            if let Some(dir) = self.dir.take() {
                eprintln!("--- data and logs are kept in {}", dir.keep().display());
            }
        }
    }
}

/// How often a test repeats its measurement: the value of `RUNS`, by default once.
pub fn runs() -> u64 {
    std::env::var("RUNS").map_or(1, |runs| runs.parse().expect("RUNS is a number"))
}

/// Whether `NIGHTLY` is 1, as in `.ci/run all`. Tests then use their full sizes and loads.
pub fn is_nightly() -> bool {
    std::env::var_os("NIGHTLY").is_some_and(|value| value == "1")
}

/// Prints a measured figure even if the test passes, when the test runner hides captured output.
pub fn figure(line: &str) {
    use std::io::Write as _;
    // The test runner captures only the print macros.
    let _ = writeln!(std::io::stderr().lock(), "figure: {line}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "not within 20ms: the moon; last: no moon")]
    async fn eventually_times_out_and_panics_with_the_last_error() {
        eventually(Duration::from_millis(20), "the moon", async || Err::<(), _>("no moon".to_owned())).await;
    }
}
