//! The servers under test: three nodes and the bare HTTP server. They run during the whole benchmark.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::process::Process;
use super::rows::{DENIED_PREFIX, LEASED_PREFIX, LIMITED_PREFIX, PREFIX, Target};
use quorate_harness::certificates::{accept_plain, build_encrypted};
use quorate_harness::cluster::{Cluster, ClusterBuilder, pause};

/// More hits than any benchmark sends.
pub const HUGE_LIMIT: u64 = 1_000_000_000_000;

/// A second domain with the same policy, for clients that must not be part of the measurement.
pub const WARM_UP_DOMAIN: &str = "warm-up";

/// The bare server of a library; see `bare_server`. It ends when this is dropped.
pub struct BareServer {
    child: Child,
    address: SocketAddr,
}

impl BareServer {
    pub fn start(library: &str, body_bytes: usize) -> Result<Self, String> {
        let program = std::env::current_exe().map_err(|error| error.to_string())?.with_file_name("bare_server");
        let mut child = Command::new(&program)
            .args([library, &body_bytes.to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| format!("{}: {error}; `make bench` builds it", program.display()))?;
        let mut line = String::new();
        if let Some(output) = child.stdout.take() {
            BufReader::new(output).read_line(&mut line).map_err(|error| error.to_string())?;
        }
        let address = line.trim().parse().map_err(|_| "the bare server did not start".to_owned())?;
        Ok(Self { child, address })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn process(&self) -> Process {
        Process(self.child.id())
    }
}

impl Drop for BareServer {
    fn drop(&mut self) {
        // It may have exited by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Three nodes with a huge limit, three more each with TLS, traces and observers, and the bare HTTP server.
pub struct Servers {
    cluster: Cluster,
    encrypted: Cluster,
    traced: Cluster,
    observed: Cluster,
    /// They end when this is dropped.
    _observers: JoinSet<()>,
    bare: BareServer,
}

/// What the measured processes have used and decided since their start.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Usage {
    /// The number of decisions for each verdict, as the nodes report it.
    pub verdicts: BTreeMap<String, u64>,
    /// The number of flushes of each node's log.
    pub flushes: Vec<u64>,
    /// The processor time of all processes.
    pub cpu: Duration,
    /// The number of bytes that all processes wrote to disk.
    pub written: u64,
}

impl Usage {
    /// The difference from an earlier reading.
    pub fn since(&self, before: &Self) -> Self {
        let earlier = |verdict: &String| before.verdicts.get(verdict).copied().unwrap_or(0);
        Self {
            verdicts: self.verdicts.iter().map(|(name, count)| (name.clone(), count - earlier(name))).collect(),
            flushes: self.flushes.iter().zip(&before.flushes).map(|(now, then)| now - then).collect(),
            cpu: self.cpu.saturating_sub(before.cpu),
            written: self.written - before.written,
        }
    }

    pub fn count(&self, verdict: &str) -> u64 {
        self.verdicts.get(verdict).copied().unwrap_or(0)
    }
}

/// Starts three nodes with the product's default settings, and policies for all kinds of clients.
pub async fn cluster() -> Result<Cluster, String> {
    let cluster = ClusterBuilder::new(3).exclusive().start().await;
    put_policies(&cluster).await?;
    Ok(cluster)
}

/// The same with TLS for clients and between the nodes. Clients of the benchmark that read figures need no TLS.
async fn encrypted_cluster(other: &Cluster) -> Result<Cluster, String> {
    let builder = ClusterBuilder::new(3).with_lock_of(other).set("SERVER_TLS_DIR", "{dir}/server");
    let cluster = build_encrypted(builder).await;
    accept_plain(&cluster.dir().join("certs/node"), &cluster.dir().join("server"));
    cluster.start_nodes(..).await;
    put_policies(&cluster).await?;
    Ok(cluster)
}

/// The same with traces, which one of the `observers` collects.
async fn traced_cluster(other: &Cluster, observers: &mut JoinSet<()>) -> Result<Cluster, String> {
    let collector = TcpListener::bind("127.0.0.1:0").await.map_err(|error| error.to_string())?;
    let endpoint = collector.local_addr().map_err(|error| error.to_string())?;
    let accept = Router::new().route("/v1/traces", post(|_: Bytes| async {}));
    observers.spawn(async move { drop(axum::serve(collector, accept).await) });
    let builder = ClusterBuilder::new(3).with_lock_of(other);
    let cluster = builder.set("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{endpoint}")).start().await;
    put_policies(&cluster).await?;
    Ok(cluster)
}

/// The same with `observers` that read each node's metrics every second, and as much as a page every two.
async fn observed_cluster(other: &Cluster, observers: &mut JoinSet<()>) -> Result<Cluster, String> {
    let cluster = ClusterBuilder::new(3).with_lock_of(other).start().await;
    put_policies(&cluster).await?;
    for node in cluster.nodes() {
        for (seconds, paths) in [(1, &["/metrics"][..]), (2, &["/v1/cluster", "/v1/usage", "/v1/holds", "/v1/locks"])] {
            let mut client = node.client();
            observers.spawn(async move {
                loop {
                    for path in paths {
                        // A node may be too busy to answer in time.
                        let _ = client.get(path).await;
                    }
                    pause(Duration::from_secs(seconds)).await;
                }
            });
        }
    }
    Ok(cluster)
}

/// One policy for each prefix of client ids. No client reaches its limit, except for those with [`DENIED_PREFIX`].
async fn put_policies(cluster: &Cluster) -> Result<(), String> {
    // The warm-up has its own policy and domain, so that the measured clients all get new counters.
    let policies = [
        ("exact", "default", PREFIX, HUGE_LIMIT, "Exact"),
        ("denied", "default", DENIED_PREFIX, 1, "Exact"),
        ("limited", "default", LIMITED_PREFIX, 1000, "Exact"),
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
        cluster.node(0).admin_client().put_policy(&policy).await?;
    }
    Ok(())
}

impl Servers {
    /// Starts the nodes and the bare HTTP server.
    pub async fn start() -> Result<Self, String> {
        let cluster = cluster().await?;
        let encrypted = encrypted_cluster(&cluster).await?;
        let mut observers = JoinSet::new();
        let traced = traced_cluster(&cluster, &mut observers).await?;
        let observed = observed_cluster(&cluster, &mut observers).await?;
        let bare = BareServer::start("axum", body_bytes(&cluster).await?)?;
        Ok(Self { cluster, encrypted, traced, observed, _observers: observers, bare })
    }

    /// The folder with the nodes' data.
    pub fn dir(&self) -> &Path {
        self.cluster.dir()
    }

    /// The index of the leader of the nodes that receive the load for `target`.
    pub async fn leader(&self, target: Target) -> usize {
        self.nodes(target).leader().await
    }

    fn nodes(&self, target: Target) -> &Cluster {
        match target {
            Target::Encrypted => &self.encrypted,
            Target::Traced => &self.traced,
            Target::Observed => &self.observed,
            _ => &self.cluster,
        }
    }

    /// The addresses that a load goes to while `leader` is the leader. There is one for each of the three wrk
    /// processes, so that every row has the same total number of connections.
    pub fn targets(&self, target: Target, leader: usize) -> Vec<SocketAddr> {
        let all = self.nodes(target).addresses();
        match target {
            Target::BareServer => vec![self.bare.address; all.len()],
            Target::All | Target::Encrypted | Target::Traced | Target::Observed => all,
            Target::OneClient => vec![all[leader]],
            Target::Leader => vec![all[leader]; all.len()],
            Target::Follower => vec![all[(leader + 1) % all.len()]; all.len()],
        }
    }

    /// The usage of the processes that receive the load for `target`.
    pub async fn usage(&self, target: Target) -> Result<Usage, String> {
        if target == Target::BareServer {
            return Ok(Usage { cpu: self.bare.process().cpu()?, ..Usage::default() });
        }
        Usage::of(self.nodes(target)).await
    }
}

impl Usage {
    /// Reads the metrics and the processes of all nodes.
    pub async fn of(cluster: &Cluster) -> Result<Self, String> {
        let mut usage = Self::default();
        for node in cluster.nodes() {
            let response = node.client().get("/metrics").await.map_err(|error| error.to_string())?;
            usage.add(&response.expect_status(200).text())?;
            let process = Process(node.pid());
            usage.cpu += process.cpu()?;
            usage.written += process.written()?;
        }
        Ok(usage)
    }

    fn add(&mut self, metrics: &str) -> Result<(), String> {
        for line in metrics.lines().filter(|line| line.starts_with("quorate_decisions_total{")) {
            let verdict = line.split("verdict=\"").nth(1).and_then(|rest| rest.split('"').next());
            let count = line.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok());
            let (Some(verdict), Some(count)) = (verdict, count) else {
                return Err(format!("unexpected metric: {line}"));
            };
            // A request that matches no policy is admitted too, but must not count as a measured decision.
            let verdict = if line.contains("policy=\"none\"") { "unmatched" } else { verdict };
            *self.verdicts.entry(verdict.to_owned()).or_default() += count;
        }
        let flushes = metrics.lines().find_map(|line| line.strip_prefix("quorate_storage_flushes_total "));
        self.flushes
            .push(flushes.and_then(|count| count.parse().ok()).ok_or("quorate_storage_flushes_total is missing")?);
        Ok(())
    }
}

/// The length of the body with which the bare server's response is as long as a node's. The body makes up for the
/// headers that only a node sends.
async fn body_bytes(cluster: &Cluster) -> Result<usize, String> {
    let response = cluster.node(0).client().post("/rate/increment?client_id=client-0", &json!(null)).await;
    let response = response.map_err(|error| error.to_string())?.expect_status(200);
    let bare = ["content-type", "content-length", "date"];
    let extra = response.headers.iter().filter(|(name, _)| !bare.contains(&name.as_str()));
    // The name, a colon, a space, the value, and the end of the line.
    Ok(response.body.len() + extra.map(|(name, value)| name.as_str().len() + value.len() + 4).sum::<usize>())
}

/// The times in milliseconds to append 4 KiB to a file in `dir` and flush it to disk, sorted.
pub fn fdatasync_ms(dir: &Path) -> Result<Vec<f64>, String> {
    use std::io::Write as _;
    // linux/magic.h
    const TMPFS_MAGIC: u64 = 0x0102_1994;
    let with_path = |error: std::io::Error| format!("{}: {error}", dir.display());
    if rustix::fs::statfs(dir).map_err(|error| with_path(error.into()))?.f_type.cast_unsigned() == TMPFS_MAGIC {
        return Err(format!("{} is in memory; set TMPDIR to a folder on a disk", dir.display()));
    }
    let path: PathBuf = dir.join("fdatasync");
    let mut file = std::fs::File::create(&path).map_err(with_path)?;
    let mut spans = Vec::new();
    for _ in 0..5000 {
        let started = std::time::Instant::now();
        file.write_all(&[7; 4096]).map_err(with_path)?;
        file.sync_data().map_err(with_path)?;
        spans.push(started.elapsed().as_secs_f64() * 1000.0);
    }
    std::fs::remove_file(&path).map_err(with_path)?;
    spans.sort_by(f64::total_cmp);
    Ok(spans)
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: &str = "\
# HELP quorate_decisions_total Requests.
quorate_decisions_total{door=\"http\",limit=\"daily\",policy=\"bench/huge\",verdict=\"admitted\"} 7
quorate_decisions_total{door=\"http\",limit=\"daily\",policy=\"bench/huge\",verdict=\"denied\"} 2
quorate_decisions_total{door=\"http\",limit=\"none\",policy=\"none\",verdict=\"admitted\"} 3
quorate_storage_flushes_total 11
";

    #[test]
    fn metrics_of_all_nodes_are_summed() {
        let mut before = Usage::default();
        before.add(METRICS).unwrap();
        let mut after = before.clone();
        after.add(METRICS).unwrap();
        assert_eq!((after.count("admitted"), after.count("denied"), after.count("unmatched")), (14, 4, 6));
        assert_eq!(after.flushes, [11, 11]);
        assert_eq!(after.since(&before).count("admitted"), 7);
        assert_eq!(after.since(&before).flushes, [0]);
    }

    #[test]
    fn metrics_without_a_flush_count_are_refused() {
        assert!(Usage::default().add("quorate_counters 1\n").is_err());
    }
}
