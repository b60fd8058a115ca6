//! Measures the operator with many clusters and with many policies, against a real API server and real nodes.
//!
//! It sees the operator only from outside: its process, the API server's audit log, and the status of resources.

mod api;
mod audit;
mod control_plane;
mod daemon;
mod overrides;
mod pods;
mod policies;

use std::ops::Range;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_harness::certificates::ratelimiter;
use quorate_harness::cluster::{Cluster, Signal};

use self::control_plane::ControlPlane;
use self::daemon::Daemon;
use crate::report::{Figure, format_count, median};

/// The cluster whose policy is edited.
const EDITED: &str = "edge";
/// The number of its policies for the edits with which others are compared.
const FEW_POLICIES: u32 = 10;
/// How many clusters are created concurrently.
const STARTING: usize = 16;
/// The operator is at rest when it has written nothing for this long.
const QUIET: Duration = Duration::from_secs(3);
/// An operator that keeps writing is measured nevertheless after this many times [`QUIET`].
const QUIET_TRIES: u32 = 5;

#[derive(Clone, Copy, Debug, PartialEq, clap::Args)]
#[command(next_help_heading = "Sizes of the part `operator`")]
pub struct OperatorSizes {
    /// Clusters at rest.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(2..=2000))]
    clusters: u32,
    /// Pods of each of them but one, which has three. Two cores do not carry 600 idle nodes.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=7))]
    pods: u8,
    /// How many of them do not respond during some edits; at most all but one.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    unreachable: u32,
    /// Seconds in which the requests at rest are counted; 900 include the periodic reconciliation of every cluster.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    rest_seconds: u64,
    /// Policies in one cluster.
    #[arg(long, default_value_t = 16_000, value_parser = clap::value_parser!(u32).range(11..=16_384))]
    policies: u32,
    /// `QuotaOverrides` in four clusters together.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(4..=240_000))]
    quota_overrides: u32,
}

pub async fn many_clusters(sizes: OperatorSizes) -> Result<Vec<Figure>, String> {
    let installation = Installation::start().await?;
    let mut api = installation.control_plane.api();
    let alone = policies::time_edits(&mut api, EDITED).await?;

    let unreachable = sizes.unreachable.min(sizes.clusters - 1);
    installation.progress(&format!("edits next to {unreachable} unreachable clusters"));
    let mut others = installation.add_clusters(0..unreachable, sizes.pods).await?;
    // A stopped process accepts connections and never responds, so each call takes its whole timeout.
    signal_all(&others, Signal::STOP);
    for (name, _) in &others {
        pods::await_ready(&mut api, name, "Unknown").await;
    }
    for (name, _) in &others {
        policies::edit(&mut api, name).await?;
    }
    let next_to_unreachable = policies::time_edits(&mut api, EDITED).await?;
    signal_all(&others, Signal::CONT);

    let clusters = format!("{} clusters", format_count(sizes.clusters));
    installation.progress(&format!("creating {clusters}"));
    others.extend(installation.add_clusters(unreachable..sizes.clusters - 1, sizes.pods).await?);
    for (name, _) in &others {
        pods::await_ready(&mut api, name, "True").await;
    }
    installation.await_rest().await?;
    installation.progress(&format!("counting the requests at rest for {} s", sizes.rest_seconds));
    let (span, operator) = (Duration::from_secs(sizes.rest_seconds), installation.operator.process());
    let cpu = operator.cpu()?;
    let requests = installation.control_plane.requests_during(span).await?;
    let cpu = operator.cpu()?.saturating_sub(cpu);
    requests.kinds.iter().for_each(|(kind, count)| println!("  {count:>6} {kind}"));

    let rate = |count: u32| vec![f64::from(count) / span.as_secs_f64()];
    let mut figures = vec![
        Figure::new(format!("{clusters} at rest: requests"), "per second", rate(requests.reads + requests.writes)),
        Figure::new(format!("{clusters} at rest: writes among them"), "per second", rate(requests.writes)),
        Figure::new(format!("{clusters} at rest: further requests for the Lease"), "per second", rate(requests.lease)),
        Figure::new(format!("{clusters} at rest: CPU time"), "% of a core", vec![100.0 * cpu.div_duration_f64(span)]),
    ];
    figures.extend(installation.memory(&clusters)?);
    figures.extend(compare_edits(
        ("no other cluster", alone),
        (&format!("{unreachable} unreachable clusters"), next_to_unreachable),
    ));
    Ok(figures)
}

pub async fn many_policies(sizes: OperatorSizes) -> Result<Vec<Figure>, String> {
    let count = sizes.policies;
    let mut installation = Installation::start().await?;
    let mut api = installation.control_plane.api();
    let with_few = policies::time_edits(&mut api, EDITED).await?;

    let many = format!("{} policies", format_count(count));
    installation.progress(&format!("creating {many}"));
    let creating = Instant::now();
    policies::create(&installation.control_plane, EDITED, FEW_POLICIES..count).await?;
    let mut figures = vec![Figure::new(format!("{many}: all created and enforced"), "s", seconds_since(creating))];
    installation.await_rest().await?;
    installation.progress(&format!("edits among {many}"));
    let with_many = policies::time_edits(&mut api, EDITED).await?;
    installation.await_rest().await?;
    figures.extend(installation.memory(&many)?);

    figures.extend(installation.restart(&many).await?);
    figures.extend(compare_edits((&format!("{FEW_POLICIES} policies"), with_few), (&many, with_many)));
    Ok(figures)
}

pub async fn many_overrides(sizes: OperatorSizes) -> Result<Vec<Figure>, String> {
    let mut installation = Installation::start().await?;
    let others = installation.add_clusters(0..3, 1).await?;
    let clusters: Vec<_> = others.iter().map(|(name, _)| name.as_str()).chain([EDITED]).collect();
    let (mut api, each) = (installation.control_plane.api(), sizes.quota_overrides / 4);
    let many = format!("{} overrides", format_count(4 * each));
    installation.progress(&format!("creating {many}"));
    let mut originals = Vec::new();
    for cluster in &clusters {
        originals.push(overrides::create_first(&mut api, cluster).await?);
    }
    // The copies of one transaction have the same version, so a watch that resumes among them would miss some.
    installation.operator.stop().await?;
    for original in originals {
        overrides::copy(&installation.control_plane, original, each).await?;
    }
    installation.progress("the operator sends them to the nodes");
    installation.operator = installation.control_plane.start_operator()?;
    for cluster in &clusters {
        overrides::await_count(&mut api, cluster, each).await;
    }
    installation.await_rest().await?;
    let mut figures = Vec::from(installation.memory(&many)?);
    figures.extend(installation.restart(&many).await?);
    Ok(figures)
}

/// The times of two series of edits, each with its name, and the ratio of their medians.
fn compare_edits(reference: (&str, Vec<f64>), measured: (&str, Vec<f64>)) -> [Figure; 3] {
    let ratio = median(&measured.1) / median(&reference.1);
    let ratio = Figure::new(format!("edit until Enforced, {} / {}", measured.0, reference.0), "ratio", vec![ratio]);
    let figure = |(name, times)| Figure::new(format!("edit until Enforced, {name}"), "ms", times);
    [figure(reference), figure(measured), ratio]
}

fn seconds_since(start: Instant) -> Vec<f64> {
    vec![start.elapsed().as_secs_f64()]
}

fn signal_all(clusters: &[(String, Cluster)], signal: Signal) {
    clusters.iter().flat_map(|(_, cluster)| cluster.nodes()).for_each(|node| node.signal(signal));
}

/// A new control plane, the operator, and the cluster [`EDITED`] with three nodes and [`FEW_POLICIES`].
struct Installation {
    operator: Daemon,
    control_plane: ControlPlane,
    /// Dropped last, because its directory contains the files of the others.
    edited: Cluster,
    /// That of the node's program, or else the operator would upgrade the pods.
    version: String,
    started: Instant,
}

impl Installation {
    async fn start() -> Result<Self, String> {
        println!("operator: starting etcd, kube-apiserver, the operator and three nodes");
        let started = Instant::now();
        let version = ratelimiter(&["--version"]).split_whitespace().nth(1).unwrap_or_default().to_owned();
        let edited = pods::nodes(3).exclusive().build().await;
        let control_plane = ControlPlane::start(&edited).await?;
        let installation = Self { operator: control_plane.start_operator()?, control_plane, edited, version, started };
        installation.run_cluster(EDITED, &installation.edited, FEW_POLICIES).await?;
        installation.progress(&format!("edits among {FEW_POLICIES} policies"));
        Ok(installation)
    }

    fn progress(&self, step: &str) {
        println!("operator, after {:.0} s: {step}", self.started.elapsed().as_secs_f64());
    }

    async fn run_cluster(&self, name: &str, nodes: &Cluster, policies: u32) -> Result<(), String> {
        let mut api = self.control_plane.api();
        pods::run(&mut api, name, &self.version, nodes).await?;
        pods::await_ready(&mut api, name, "True").await;
        policies::create(&self.control_plane, name, 0..policies).await
    }

    /// Adds ready clusters with one policy each. Returns their names and nodes.
    async fn add_clusters(&self, numbers: Range<u32>, pods: u8) -> Result<Vec<(String, Cluster)>, String> {
        let clusters = stream::iter(numbers).map(async |number| {
            let (name, nodes) = (format!("other{number}"), pods::nodes(pods).with_lock_of(&self.edited).build().await);
            self.run_cluster(&name, &nodes, 1).await?;
            if (number + 1) % 25 == 0 {
                self.progress(&format!("{name} is ready"));
            }
            Ok((name, nodes))
        });
        clusters.buffer_unordered(STARTING).try_collect().await
    }

    /// The operator sends no edit before it has listed all policies and overrides.
    async fn restart(&mut self, case: &str) -> Result<[Figure; 3], String> {
        self.progress("restarting the operator");
        self.operator.stop().await?;
        let restarted = Instant::now();
        self.operator = self.control_plane.start_operator()?;
        policies::time_edit(&mut self.control_plane.api(), EDITED).await?;
        let time = Figure::new(format!("{case}, restarted: first edit enforced"), "s", seconds_since(restarted));
        self.await_rest().await?;
        let [at_rest, peak] = self.memory(&format!("{case}, restarted"))?;
        Ok([time, at_rest, peak])
    }

    async fn await_rest(&self) -> Result<(), String> {
        for _ in 0..QUIET_TRIES {
            if self.control_plane.requests_during(QUIET).await?.writes == 0 {
                return Ok(());
            }
        }
        self.progress("it keeps writing");
        Ok(())
    }

    /// The operator's resident memory now, and its peak since the process started.
    fn memory(&self, case: &str) -> Result<[Figure; 2], String> {
        let process = self.operator.process();
        Ok([
            Figure::mebibytes(format!("{case}: memory at rest"), &[process.memory()?]),
            Figure::mebibytes(format!("{case}: peak memory"), &[process.memory_peak()?]),
        ])
    }
}
