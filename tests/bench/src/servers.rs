//! Starts the nodes under test, and the servers of the benchmark that they are compared with.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use quorate_harness::certificates::{accept_plain, build_encrypted};
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder};
use serde_json::json;

use crate::process::Process;
use crate::rows::{DENIED_PREFIX, LEASED_PREFIX, LIMIT, LIMITED_LEASED_PREFIX, LIMITED_PREFIX, PREFIX};

/// More hits than any benchmark sends.
pub const HUGE_LIMIT: u64 = 1_000_000_000_000;

/// A second domain with the same policy, for clients that must not be part of the measurement.
pub const WARM_UP_DOMAIN: &str = "warm-up";

/// A process of `bare_server` or `floor`. It ends when this is dropped.
pub struct ReferenceServer {
    child: Child,
    pub address: SocketAddr,
}

impl ReferenceServer {
    pub fn start(name: &str, arguments: &[&str]) -> Result<Self, String> {
        let program = std::env::current_exe().map_err(|error| error.to_string())?.with_file_name(name);
        let mut child = Command::new(&program)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| format!("{}: {error}; `make bench` builds it", program.display()))?;
        let mut line = String::new();
        if let Some(output) = child.stdout.take() {
            BufReader::new(output).read_line(&mut line).map_err(|error| error.to_string())?;
        }
        let address = line.trim().parse().map_err(|_| format!("{name} did not start"))?;
        Ok(Self { child, address })
    }

    pub fn process(&self) -> Process {
        Process(self.child.id())
    }
}

impl Drop for ReferenceServer {
    fn drop(&mut self) {
        // It may have exited by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn processes(cluster: &Cluster) -> Vec<Process> {
    cluster.nodes().iter().map(|node| Process(node.pid())).collect()
}

/// Starts three nodes with the product's default settings, and policies for all kinds of clients.
pub async fn cluster() -> Result<Cluster, String> {
    start(ClusterBuilder::new(3).exclusive()).await
}

/// The same with other settings.
pub async fn start(builder: ClusterBuilder) -> Result<Cluster, String> {
    let cluster = builder.start().await;
    put_policies(cluster.node(0).admin_client()).await?;
    Ok(cluster)
}

/// The same with TLS for clients and between the nodes. Clients of the benchmark that read figures need no TLS.
pub async fn start_encrypted(builder: ClusterBuilder) -> Result<Cluster, String> {
    let cluster = build_encrypted(builder.set("SERVER_TLS_DIR", "{dir}/server")).await;
    accept_plain(&cluster.dir().join("certs/node"), &cluster.dir().join("server"));
    cluster.start_nodes(..).await;
    put_policies(cluster.node(0).admin_client()).await?;
    Ok(cluster)
}

/// One policy for each prefix of client ids.
pub async fn put_policies(mut admin: Client) -> Result<(), String> {
    // The warm-up has its own policy and domain, so that the measured clients all get new counters.
    let policies = [
        ("exact", "default", PREFIX, HUGE_LIMIT, "Exact"),
        ("denied", "default", DENIED_PREFIX, 1, "Exact"),
        ("limited", "default", LIMITED_PREFIX, LIMIT, "Exact"),
        ("limited-leased", "default", LIMITED_LEASED_PREFIX, LIMIT, "Leased"),
        ("leased", "default", LEASED_PREFIX, HUGE_LIMIT, "Leased"),
        ("warm-up", WARM_UP_DOMAIN, PREFIX, HUGE_LIMIT, "Exact"),
    ];
    for (name, domain, prefix, limit, consistency) in policies {
        let policy = json!({
            "apiVersion": "quorate.dev/v1alpha1",
            "kind": "QuotaPolicy",
            "metadata": {"name": name, "namespace": "bench"},
            "spec": {
                "domain": domain,
                "match": [{"key": "client_id", "prefix": prefix}],
                "consistency": consistency,
                "limits": [{"name": "daily", "algorithm": "FixedWindow", "limit": limit, "window": "24h"}],
            },
        });
        admin.put_policy(&policy).await?;
    }
    Ok(())
}
