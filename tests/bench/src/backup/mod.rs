//! Measures two sizes of state, one ten times the other: a backup under load, and a restore.

mod command;

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_harness::cluster::{Cluster, pause};
use serde_json::Value;

use self::command::Finished;
use crate::background_load::{Load, WARM_UP};
use crate::capacity::disk_usage;
use crate::memory::StateSize;
use crate::process::Process;
use crate::report::{Figure, format_count};
use crate::rows::PREFIX;
use crate::{Options, memory, servers};

/// Requests per second during a backup.
const RATE: u32 = 5000;

pub async fn measure(options: Options, size: StateSize) -> Result<Vec<Figure>, String> {
    let (cluster, mut figures) = (size.cluster().await?, vec![]);
    let mut costs = vec![];
    for counters in size.steps() {
        let named = |figure: &Figure| Figure {
            name: format!("{} counters: {}", format_count(counters), figure.name),
            ..figure.clone()
        };
        println!("backup: creating {} counters", format_count(counters));
        memory::fill(&cluster, counters).await?;
        let mut runs = vec![];
        for run in 1..=options.runs {
            println!("run {run} of {}: backup and restore of {} counters", options.runs, format_count(counters));
            runs.push(Run::measure(&cluster, counters, options.span()).await?);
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
        let nodes = servers::processes(cluster);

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
