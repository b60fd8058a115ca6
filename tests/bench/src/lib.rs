//! Measures the performance of the built program: `make bench`.
//!
//! Everything runs on one host: three nodes, the load, and a bare HTTP server as the upper bound. `rows` defines what
//! is measured. Each round measures all rows, so a host that gets slower or faster affects all of them. A row is only
//! reported if every single response was as expected. `docs/benchmark-figures.md` explains how to read the results.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc,
    reason = "all of this crate is test code, which panics to fail a test"
)]
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    clippy::must_use_candidate,
    clippy::return_self_not_must_use,
    reason = "only the tests of this repository use this crate"
)]
#![allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "results have three significant digits, and indexes are small"
)]

use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_limits::Algorithm;

use self::apply::ApplyTimes;
use self::memory::Memory;
use self::paced::PacedLoad;
use self::report::{Figure, percentile};
use self::rows::{PACED_ROWS, Pace, ROWS, RequestKind, Row, Target};
use self::servers::{Servers, Usage};
use self::wrk::Throughput;
use quorate_harness::cluster::pause;
use quorate_harness::files::{repository_path, target_folder};

mod apply;
mod background_load;
mod backup;
mod locks;
mod memory;
mod neighbours;
mod operator;
mod overrides;
mod paced;
mod peers;
mod plot;
mod process;
mod report;
mod rows;
mod scrapes;
mod servers;
mod wrk;

pub use self::backup::BackupSizes;
pub use self::operator::OperatorSizes;
pub use self::overrides::OverrideSizes;

/// Fewer or shorter runs do not change the figures in the documentation.
const RUNS_PUBLISHED: u32 = 5;
const SECONDS_PUBLISHED: u64 = 4;
/// How long each row runs before the first round, to create connections and counters and to fill caches.
const WARM_UP: Duration = Duration::from_secs(2);
/// Rows with TLS run this many times as long. wrk counts the time of its handshakes, which can be over a second.
const ENCRYPTED_SPANS: u32 = 4;
const IDLE: Duration = Duration::from_secs(15);
/// How often to measure a row again because the leader changed meanwhile.
const LEADERS_MAX: usize = 3;

/// The length of the benchmark.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The number of rounds over all rows.
    pub runs: u32,
    /// The number of seconds for each row in each round.
    pub seconds: u64,
}

/// The result of one row in one round.
#[derive(Clone, Debug, PartialEq)]
struct Sample {
    /// Decisions per second.
    rate: f64,
    /// Processor time of the servers, in seconds per million decisions.
    cpu: f64,
    /// Decisions per flush of the log, on the node with the most flushes. That is the leader.
    decisions_per_flush: f64,
    /// Bytes that each node wrote per decision.
    written: f64,
}

/// Runs the whole benchmark, prints its progress, and writes the results.
pub async fn run(options: Options) -> Result<(), String> {
    let started = Instant::now();
    let servers = Servers::start().await?;
    let fdatasync = servers::fdatasync_ms(servers.dir())?;
    let idle = idle(&servers).await?;
    let mut figures = throughputs(&servers, options).await?;
    let response_times = response_times(&servers, options, &figures).await?;
    drop(servers);
    figures.extend(response_times);
    figures.push(idle);
    figures.extend(apply()?);
    figures.extend(memory().await?);
    for (name, share) in [("median", 0.5), ("p99.9", 0.999)] {
        figures.push(Figure::new(format!("fdatasync of 4 KiB, {name}"), "ms", vec![percentile(&fdatasync, share)]));
    }
    write_results(options, &figures)?;
    println!("measured in {:.0} s", started.elapsed().as_secs_f64());
    Ok(())
}

/// Measures only the memory of counters, and prints it.
pub async fn memory_alone() -> Result<(), String> {
    let figures = memory().await?;
    println!("\n{}", report::table(&figures));
    Ok(())
}

/// Measures only how long the largest entries take to apply, and prints it.
pub fn apply_alone() -> Result<(), String> {
    println!("\n{}", report::table(&apply()?));
    Ok(())
}

/// Measures only locks, next to those of etcd, and prints the results.
pub async fn locks_alone(options: Options) -> Result<(), String> {
    println!("\n{}", report::table(&locks::measure(options).await?));
    Ok(())
}

/// Measures only other rate limiters next to Quorate, and prints the results.
pub async fn peers_alone(options: Options) -> Result<(), String> {
    println!("\n{}", report::table(&peers::measure(options).await?));
    Ok(())
}

/// Measures only the Redis protocol, next to throttlecrab-server and Redis, and prints the results.
pub async fn redis_alone(options: Options) -> Result<(), String> {
    println!("\n{}", report::table(&peers::redis_protocol::measure(options).await?));
    Ok(())
}

/// Measures only response times, where half load is that of one run, and prints them.
pub async fn times_alone(options: Options) -> Result<(), String> {
    let servers = Servers::start().await?;
    let mut throughputs = vec![];
    for row in ROWS.into_iter().filter(|row| PACED_ROWS.iter().any(|(name, _)| *name == row.name)) {
        measure(&servers, row, WARM_UP, true).await?;
        let sample = measure(&servers, row, Duration::from_secs(options.seconds), true).await?;
        throughputs.push(Figure::new(row.name, "decisions/s", vec![sample.rate]));
    }
    let figures = response_times(&servers, options, &throughputs).await?;
    println!("\n{}", report::table(&figures));
    Ok(())
}

/// Measures only the size and the cost of scrapes, and prints them.
pub async fn scrapes_alone(options: Options) -> Result<(), String> {
    println!("\n{}", report::table(&scrapes::measure(options).await?));
    Ok(())
}

/// Measures only the response times next to a client with expensive requests, and prints them.
pub async fn neighbours_alone(options: Options) -> Result<(), String> {
    println!("\n{}", report::table(&neighbours::measure(options).await?));
    Ok(())
}

/// Measures only the operator with many clusters and many policies, and prints the results.
pub async fn operator_alone(sizes: OperatorSizes) -> Result<(), String> {
    println!("\n{}", report::table(&operator::many_clusters(sizes).await?));
    println!("\n{}", report::table(&operator::many_policies(sizes).await?));
    Ok(())
}

/// Measures only the memory, disk, backup and restore of two sizes of state, and prints the results.
pub async fn backup_alone(options: Options, sizes: BackupSizes) -> Result<(), String> {
    println!("\n{}", report::table(&backup::measure(options, sizes).await?));
    Ok(())
}

/// Measures only decisions, writes, memory and an import with many overrides, and prints the results.
pub async fn overrides_alone(options: Options, sizes: OverrideSizes) -> Result<(), String> {
    println!("\n{}", report::table(&overrides::measure(options, sizes).await?));
    Ok(())
}

/// Measures the processor time of nodes without requests, once they have noticed that there are none.
async fn idle(servers: &Servers) -> Result<Figure, String> {
    println!("idle nodes, for {:?}", 2 * IDLE);
    pause(IDLE).await;
    let before = servers.usage(Target::All).await?;
    pause(IDLE).await;
    let used = servers.usage(Target::All).await?.since(&before).cpu;
    Ok(Figure::new("three idle nodes", "% of a core", vec![100.0 * used.div_duration_f64(IDLE)]))
}

fn apply() -> Result<Vec<Figure>, String> {
    let mut figures = vec![];
    for algorithm in [Algorithm::FixedWindow, Algorithm::SlidingWindow] {
        let ApplyTimes { batch, command } = apply::measure(algorithm)?;
        for (entry, (ms, counters)) in [("batch", batch), ("command", command)] {
            let counters = report::format_value(counters as f64);
            let name = format!("largest {entry}, {counters} counters, {algorithm:?}: longest apply");
            figures.push(Figure::new(name, "ms", vec![ms]));
        }
    }
    let (ms, bytes) = apply::measure_policies()?;
    let name = format!("largest set of policies, {} bytes: apply", report::format_value(bytes as f64));
    figures.push(Figure::new(name, "ms", vec![ms]));
    Ok(figures)
}

async fn memory() -> Result<[Figure; 3], String> {
    println!("memory: a separate cluster, {} counters", report::format_value(f64::from(memory::COUNTERS)));
    let Memory { per_counter, snapshot_peak, node } = memory::measure().await?;
    Ok([
        Figure::new("memory per counter", "bytes", vec![per_counter]),
        Figure::new("memory per counter, peak during a snapshot", "bytes", vec![snapshot_peak]),
        Figure::new("memory of a node with a million counters", "MB", vec![node / 1e6]),
    ])
}

/// Measures the throughput of all rows, in rounds.
async fn throughputs(servers: &Servers, options: Options) -> Result<Vec<Figure>, String> {
    for row in ROWS {
        println!("warming up: {}", row.name);
        // A client is denied only after it was admitted once, so the warm-up gets both.
        measure(servers, row, WARM_UP, row.kind != RequestKind::Denied).await?;
    }
    let mut samples: Vec<Vec<Sample>> = vec![vec![]; ROWS.len()];
    for run in 1..=options.runs {
        for (row, samples) in ROWS.iter().zip(&mut samples) {
            let sample = measure(servers, *row, Duration::from_secs(options.seconds), true).await?;
            let rate = report::format_value(sample.rate);
            println!("run {run} of {}: {:<32} {rate:>9} decisions/s", options.runs, row.name);
            samples.push(sample);
        }
    }
    Ok(figures(&samples))
}

fn figures(samples: &[Vec<Sample>]) -> Vec<Figure> {
    let values = |samples: &[Sample], take: fn(&Sample) -> f64| samples.iter().map(take).collect::<Vec<_>>();
    let rows = || ROWS.iter().zip(samples);
    // Divides each run by the other row's run of the same round.
    let ratios = |of: &[Sample], by: &[Sample]| of.iter().zip(by).map(|(of, by)| of.rate / by.rate).collect();
    let mut figures: Vec<_> = rows()
        .map(|(row, samples)| Figure::new(row.name, "decisions/s", values(samples, |sample| sample.rate)))
        .collect();
    for (row, samples) in rows().filter(|(row, _)| row.target != Target::BareServer) {
        let is_reference = |bare: &Row| bare.target == Target::BareServer && bare.connections == row.connections;
        let Some((_, bare)) = rows().find(|(bare, _)| is_reference(bare)) else { continue };
        figures.push(Figure::new(format!("{} / bare axum", row.name), "ratio", ratios(samples, bare)));
    }
    for (row, own) in rows().filter(|(row, _)| matches!(row.target, Target::Traced | Target::Observed)) {
        figures.push(Figure::new(format!("{} / {}", row.name, ROWS[2].name), "ratio", ratios(own, &samples[2])));
    }
    for (row, samples) in rows() {
        let cpu = values(samples, |sample| sample.cpu);
        figures.push(Figure::new(format!("{}, processor time", row.name), "s per million decisions", cpu));
    }
    for (row, samples) in rows().filter(|(row, _)| row.target == Target::All && row.kind.is_logged()) {
        let decisions_per_flush = values(samples, |sample| sample.decisions_per_flush);
        figures.push(Figure::new(format!("{}, decisions per flush", row.name), "decisions", decisions_per_flush));
        let written = values(samples, |sample| sample.written);
        figures.push(Figure::new(format!("{}, written to each disk", row.name), "bytes per decision", written));
    }
    figures
}

/// Measures a row once, and again if the leader changed meanwhile. With `is_strict`, all decisions must be those that
/// the row is meant to measure.
async fn measure(servers: &Servers, row: Row, span: Duration, is_strict: bool) -> Result<Sample, String> {
    let span = if row.target == Target::Encrypted { span * ENCRYPTED_SPANS } else { span };
    for _ in 0..LEADERS_MAX {
        let leader = servers.leader(row.target).await;
        let sample = measure_with_leader(leader, servers, row, span, is_strict).await?;
        if row.target == Target::BareServer || servers.leader(row.target).await == leader {
            return Ok(sample);
        }
        println!("the leader changed; measuring again: {}", row.name);
    }
    Err(format!("{}: the leader changed {LEADERS_MAX} times; what else is running?", row.name))
}

async fn measure_with_leader(
    leader: usize,
    servers: &Servers,
    row: Row,
    span: Duration,
    is_strict: bool,
) -> Result<Sample, String> {
    let not_reported = |why: String| format!("{}: not reported, because {why}", row.name);
    let before = servers.usage(row.target).await?;
    let targets = servers.targets(row.target, leader);
    let load = tokio::task::spawn_blocking(move || wrk::load(&targets, row, span));
    let throughput = load.await.map_err(|error| error.to_string())?.map_err(not_reported)?;
    let usage = servers.usage(row.target).await?.since(&before);
    if row.target != Target::BareServer && is_strict {
        check(row, throughput, &usage).map_err(not_reported)?;
    }
    let decisions = (throughput.requests * row.kind.decisions()) as f64;
    let nodes = usage.flushes.len().max(1) as f64;
    Ok(Sample {
        rate: throughput.rate * row.kind.decisions() as f64,
        cpu: usage.cpu.as_secs_f64() / decisions * 1e6,
        decisions_per_flush: decisions / usage.flushes.iter().max().copied().unwrap_or(0).max(1) as f64,
        written: usage.written as f64 / nodes / decisions,
    })
}

/// Compares the count of wrk with the counts of the nodes.
fn check(row: Row, throughput: Throughput, usage: &Usage) -> Result<(), String> {
    if !row.kind.is_logged() {
        return Ok(());
    }
    let (expected, decisions) = (
        if row.kind == RequestKind::Denied { "denied" } else { "admitted" },
        throughput.requests * row.kind.decisions(),
    );
    if usage.count(expected) < decisions {
        return Err(format!("the nodes {expected} {} of {decisions} requests", usage.count(expected)));
    }
    if let Some((verdict, count)) = usage.verdicts.iter().find(|(verdict, count)| *verdict != expected && **count > 0) {
        return Err(format!("{count} requests were {verdict}"));
    }
    let majority = usage.flushes.len() / 2 + 1;
    if usage.flushes.iter().filter(|flushes| **flushes > 0).count() < majority {
        return Err(format!("no majority flushed its log; flushes of each node: {:?}", usage.flushes));
    }
    Ok(())
}

/// Measures response times.
async fn response_times(servers: &Servers, options: Options, figures: &[Figure]) -> Result<Vec<Figure>, String> {
    let mut response_times = Vec::new();
    let row = |name| ROWS.into_iter().find(|row| row.name == name);
    let half = |name| {
        let rate = figures.iter().find(|figure| figure.name == name).map_or(0.0, Figure::median);
        rate / 2.0 / row(name).map_or(1.0, |row| row.kind.decisions() as f64)
    };
    let rows = PACED_ROWS.into_iter().filter_map(|(name, pace)| {
        let (rate, pace) = match pace {
            Pace::Half => (half(name), "half load".to_owned()),
            Pace::Fixed(rate) => (f64::from(rate), format!("{}/s", report::format_value(f64::from(rate)))),
        };
        Some((row(name)?, rate, pace))
    });
    // The bare server runs at the rate of the exact row. It shows how much of the time the load generator and the kernel
    // need.
    let bare = (ROWS[0], half(ROWS[2].name), "half load".to_owned());
    for (row, rate, pace) in std::iter::once(bare).chain(rows) {
        let mut runs_by_percentile = [vec![], vec![], vec![]];
        for run in 1..=options.runs {
            let span = Duration::from_secs(options.seconds);
            let leader = servers.leader(row.target).await;
            let load =
                PacedLoad { targets: servers.targets(row.target, leader), kind: row.kind, keys: row.keys, rate, span };
            let spans = tokio::task::spawn_blocking(move || load.run()).await.map_err(|error| error.to_string())?;
            let spans = spans.map_err(|why| format!("{}, times: not reported, because {why}", row.name))?;
            let points = [0.5, 0.99, 0.999].map(|share| percentile(&spans, share));
            let [p50, p99, p999] = points.map(report::format_value);
            println!(
                "run {run} of {}: {:<32} at {} requests/s: p50 {p50} ms, p99 {p99} ms, p99.9 {p999} ms",
                options.runs,
                row.name,
                report::format_value(rate)
            );
            if servers.leader(row.target).await != leader {
                println!("the leader changed: the slowest responses waited for the election");
            }
            runs_by_percentile.iter_mut().zip(points).for_each(|(runs, point)| runs.push(point));
        }
        if pace == "half load" {
            let decisions = rate * row.kind.decisions() as f64;
            response_times.push(Figure::new(format!("{}, half load", row.name), "decisions/s", vec![decisions]));
        }
        for (name, runs) in PERCENTILES.iter().zip(runs_by_percentile) {
            response_times.push(Figure::new(format!("{}, {name} at {pace}", row.name), "ms", runs));
        }
    }
    Ok(response_times)
}

const PERCENTILES: [&str; 3] = ["p50", "p99", "p99.9"];

fn write_results(options: Options, figures: &[Figure]) -> Result<(), String> {
    let folder = target_folder().join("bench");
    let write =
        |path: PathBuf, text: &str| std::fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()));
    std::fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let json = serde_json::to_string_pretty(&report::entries(figures)).map_err(|error| error.to_string())?;
    let (table, svg) = (report::table(figures), chart(figures));
    println!("\n{table}");
    write(folder.join("results.json"), &json)?;
    write(folder.join("benchmarks.svg"), &svg)?;
    println!("written: {0}/results.json, {0}/benchmarks.svg", folder.display());
    if options.runs < RUNS_PUBLISHED || options.seconds < SECONDS_PUBLISHED {
        println!(
            "docs/benchmark-figures.md is unchanged: it needs {RUNS_PUBLISHED} runs of {SECONDS_PUBLISHED} s or more"
        );
        return Ok(());
    }
    let page = repository_path("docs/benchmark-figures.md");
    let text = std::fs::read_to_string(&page).map_err(|error| format!("{}: {error}", page.display()))?;
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let method = format!(
        "Median of {} runs of {} s each, on {cores} cores shared by the nodes and the load.\n\n\
         ![Decisions per second, and response times in milliseconds](benchmarks.svg)\n\n",
        options.runs, options.seconds,
    );
    write(page, &report::replace_figures(&text, &format!("{method}{table}"))?)?;
    write(repository_path("docs/benchmarks.svg"), &svg)?;
    println!("written: docs/benchmark-figures.md, docs/benchmarks.svg");
    Ok(())
}

fn chart(figures: &[Figure]) -> String {
    let find = |name: &str| figures.iter().find(|figure| figure.name == name);
    let throughputs: Vec<_> = ROWS.iter().filter_map(|row| find(row.name)).collect();
    let rows = ROWS.iter().map(|row| row.name);
    let response_times = rows.filter_map(|row| {
        let [p50, p99, p999] = PERCENTILES.map(|time| find(&format!("{row}, {time} at half load")));
        Some((row, [p50?, p99?, p999?]))
    });
    plot::draw(&throughputs, &response_times.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SINGLE: Row = ROWS[2];

    fn usage(admitted: u64, denied: u64, flushes: [u64; 3]) -> Usage {
        let verdicts = [("admitted".to_owned(), admitted), ("denied".to_owned(), denied)].into();
        Usage { verdicts, flushes: flushes.into(), ..Usage::default() }
    }

    #[test]
    fn row_is_refused_unless_all_requests_were_admitted_and_flushed() {
        let throughput = Throughput { requests: 10, rate: 5.0 };
        assert_eq!(check(SINGLE, throughput, &usage(10, 0, [3, 2, 0])), Ok(()));
        assert_eq!(
            check(SINGLE, throughput, &usage(12, 0, [3, 2, 2])),
            Ok(()),
            "wrk does not count requests in flight at its end"
        );
        for (usage, why) in [
            (usage(9, 0, [3, 2, 1]), "the nodes admitted 9 of 10 requests"),
            (usage(10, 1, [3, 2, 1]), "1 requests were denied"),
            (usage(10, 0, [3, 0, 0]), "no majority flushed its log; flushes of each node: [3, 0, 0]"),
        ] {
            assert_eq!(check(SINGLE, throughput, &usage), Err(why.to_owned()));
        }
    }

    #[test]
    fn every_row_has_figures_and_a_ratio_to_the_bare_server() {
        let sample = |rate| Sample { rate, cpu: 1.0, decisions_per_flush: 2.0, written: 3.0 };
        let mut samples = vec![vec![sample(10.0), sample(30.0)]; ROWS.len()];
        for (row, samples) in ROWS.iter().zip(&mut samples).filter(|(row, _)| row.target == Target::BareServer) {
            *samples = vec![sample(if row.connections == SINGLE.connections { 100.0 } else { 50.0 }); 2];
        }
        let figures = figures(&samples);
        for row in ROWS {
            assert!(
                figures.iter().any(|figure| figure.name == row.name && figure.unit == "decisions/s"),
                "{}",
                row.name
            );
        }
        let ratio = |row: Row| {
            let name = format!("{} / bare axum", row.name);
            figures.iter().find(|figure| figure.name == name).map(|figure| figure.runs.clone())
        };
        assert_eq!(ratio(SINGLE), Some(vec![0.1, 0.3]));
        assert_eq!(
            ratio(ROWS[3]),
            Some(vec![0.2, 0.6]),
            "relative to the bare server with the same number of connections"
        );
        for row in ROWS.into_iter().filter(|row| [64, 192].contains(&row.connections)) {
            assert_eq!(ratio(row).is_some(), row.target != Target::BareServer, "{}", row.name);
        }
    }

    #[test]
    fn paced_rows_exist() {
        for (name, _) in PACED_ROWS {
            assert!(ROWS.iter().any(|row| row.name == name), "{name}");
        }
    }
}
