//! Measures two sizes of state, one ten times the other: a node's memory and disk, a backup under load, and a restore.

mod command;

use std::path::Path;
use std::time::{Duration, Instant};

use hyper::Method;
use quorate_harness::cluster::{Cluster, TIMEOUT, eventually, pause};
use serde_json::{Value, json};

use self::command::Finished;
use crate::background_load::{Load, WARM_UP};
use crate::process::Process;
use crate::report::{Figure, format_count};
use crate::rows::PREFIX;
use crate::{Options, memory, servers};

/// Requests per second during a backup.
const RATE: u32 = 5000;
const DISK_POLL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, clap::Args)]
#[command(next_help_heading = "Sizes of the part `backup`")]
pub struct BackupSizes {
    /// Counters of the larger state; the smaller one has a tenth of them.
    #[arg(long, default_value_t = 4_000_000, value_parser = clap::value_parser!(u32).range(10_000..=50_000_000))]
    counters: u32,
}

pub async fn measure(options: Options, sizes: BackupSizes) -> Result<Vec<Figure>, String> {
    println!("backup: filling the caches of three nodes");
    let cluster = servers::cluster().await?;
    // One policy of one domain gets only a share of the bound.
    set_counters_max(&cluster, 4 * sizes.counters).await;
    let warm = memory::warm_up(&cluster).await?;
    let mut figures = vec![Figure::mebibytes("1,000 counters: memory of a node", &warm)];
    let mut costs = vec![];
    for counters in [sizes.counters / 10, sizes.counters] {
        let named = |figure: &Figure| Figure {
            name: format!("{} counters: {}", format_count(counters), figure.name),
            ..figure.clone()
        };
        println!("backup: creating {} counters, and waiting for snapshots", format_count(counters));
        figures.extend(capacity(&cluster, counters).await?.iter().map(named));
        let mut runs = vec![];
        for run in 1..=options.runs {
            println!("run {run} of {}: backup and restore of {} counters", options.runs, format_count(counters));
            runs.push(Run::measure(&cluster, counters, Duration::from_secs(options.seconds)).await?);
        }
        let cost = cost_figures(&runs);
        figures.extend(load_figures(&runs).iter().chain(&cost).map(named));
        costs.push(cost);
    }
    // The memory of a node may not rise at all.
    let pairs = costs[0].iter().zip(&costs[1]).filter(|(small, _)| small.median() > 0.0);
    figures.extend(pairs.map(|(small, large)| {
        Figure::new(format!("ten times the counters: {}", small.name), "ratio", vec![large.median() / small.median()])
    }));
    Ok(figures)
}

/// A new cluster refuses this until it has reached the feature level of its nodes.
async fn set_counters_max(cluster: &Cluster, counters: u32) {
    let (mut admin, settings) = (cluster.node(0).admin_client(), json!({"countersMax": counters}).to_string());
    eventually(TIMEOUT, "the cluster accepts a higher bound of counters", async || {
        let response = admin.send(Method::PUT, "/v1/settings", settings.clone().into()).await;
        let response = response.map_err(|error| error.to_string())?;
        if response.status == 200 { Ok(()) } else { Err(format!("{}: {}", response.status, response.text())) }
    })
    .await;
}

/// Grows the state to `counters`. Each figure has one value for each node.
async fn capacity(cluster: &Cluster, counters: u32) -> Result<[Figure; 3], String> {
    let settled = memory::fill(cluster, counters).await?;
    // The disk is fullest when a snapshot of this state replaces another one.
    memory::snapshot_peaks(cluster, counters).await?;
    let mut disk = vec![0; cluster.nodes().len()];
    let mut peaks = std::pin::pin!(memory::snapshot_peaks(cluster, counters));
    let peaks = loop {
        for (node, most) in cluster.nodes().iter().zip(&mut disk) {
            *most = disk_usage(node.data_dir()).max(*most);
        }
        tokio::select! {
            peaks = &mut peaks => break peaks?,
            () = pause(DISK_POLL) => {}
        }
    };
    Ok([
        Figure::mebibytes("memory of a node", &settled),
        Figure::mebibytes("memory of a node, peak under load with snapshots", &peaks),
        Figure::mebibytes("disk of a node, peak under load with snapshots", &disk),
    ])
}

/// The bytes of all files below `path`. A file that the node deletes meanwhile counts as empty.
fn disk_usage(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| disk_usage(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// One backup from the leader under load, and one restore of its file.
struct Run {
    backup: Finished,
    restore: Finished,
    file_bytes: u64,
    /// The largest rise of a node's resident memory during the backup, in bytes.
    node_rise: u64,
    failed: usize,
    /// In milliseconds.
    p99_before: f64,
    p99_during: f64,
}

impl Run {
    /// `before` is how long the load runs before the backup.
    async fn measure(cluster: &Cluster, counters: u32, before: Duration) -> Result<Self, String> {
        let dir = tempfile::tempdir_in(cluster.dir()).map_err(|error| error.to_string())?;
        let [file, restored] = ["state.backup", "restored"].map(|name| dir.path().join(name).display().to_string());
        let leader = cluster.node(cluster.leader().await).admin().to_string();
        let nodes: Vec<_> = memory::processes(cluster).collect();

        let load = Load::start(&cluster.addresses(), PREFIX, counters, RATE);
        pause(WARM_UP).await;
        let warm = Instant::now();
        pause(before).await;
        nodes.iter().try_for_each(|node| node.reset_memory_peak())?;
        let read_peaks = || nodes.iter().copied().map(Process::memory_peak).collect::<Result<Vec<_>, _>>();
        let (resident, began) = (read_peaks()?, Instant::now());
        let backup = command::run(&["backup", &file, "--server", &leader]).await?;
        let (ended, peaks) = (Instant::now(), read_peaks()?);
        let responses = load.stop().await;

        let inspected = command::run(&["inspect", &file, "--json"]).await?.stdout;
        let content: Value = serde_json::from_slice(&inspected).map_err(|error| format!("inspect: {error}"))?;
        if content["counters"].as_u64().is_none_or(|found| found < counters.into()) {
            return Err(format!("not reported, because the backup lacks some of {counters} counters: {content}"));
        }
        Ok(Self {
            backup,
            restore: command::run(&["restore", &file, "--data-dir", &restored, "--members", "3"]).await?,
            file_bytes: disk_usage(Path::new(&file)),
            node_rise: peaks.iter().zip(resident).map(|(peak, was)| peak.saturating_sub(was)).max().unwrap_or(0),
            failed: responses.failed(),
            p99_before: responses.percentile(0.99, &(warm..began)),
            p99_during: responses.percentile(0.99, &(began..ended)),
        })
    }
}

/// What clients notice.
fn load_figures(runs: &[Run]) -> [Figure; 4] {
    let each = |value: fn(&Run) -> f64| runs.iter().map(value).collect::<Vec<_>>();
    [
        Figure::new("failed requests in all runs", "requests", vec![each(|run| run.failed as f64).iter().sum()]),
        Figure::new("p99 before the backup", "ms", each(|run| run.p99_before)),
        Figure::new("p99 during the backup", "ms", each(|run| run.p99_during)),
        Figure::new("p99 during / before", "ratio", each(|run| run.p99_during / run.p99_before)),
    ]
}

/// What may grow with the state.
fn cost_figures(runs: &[Run]) -> [Figure; 6] {
    let bytes = |name, value: fn(&Run) -> u64| Figure::mebibytes(name, &runs.iter().map(value).collect::<Vec<_>>());
    [
        Figure::new("backup, time", "s", runs.iter().map(|run| run.backup.seconds).collect()),
        bytes("backup, file", |run| run.file_bytes),
        bytes("backup, rise of a node's memory", |run| run.node_rise),
        bytes("backup, memory of the command", |run| run.backup.memory),
        Figure::new("restore, time", "s", runs.iter().map(|run| run.restore.seconds).collect()),
        bytes("restore, memory of the command", |run| run.restore.memory),
    ]
}
