//! Measures the performance of the built program: `make bench`.
//!
//! Everything runs on one host: the nodes, the servers that they are compared with, and the load. Each [`Part`] measures
//! its rows in rounds, and reports a row only if every response was as expected. `docs/benchmarks.md` has the results, and
//! `tests/bench/README.md` the method.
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

use std::time::{Duration, Instant};

use clap::ValueEnum;

use self::report::Figure;

mod accounts;
mod apply;
mod background_load;
mod backup;
mod bindings;
mod capacity;
mod cc;
mod cost;
mod decisions;
mod everyday;
mod failures;
mod features;
mod h2load;
mod host;
mod idle;
mod latency;
mod library;
mod lists;
mod locks;
mod memory;
mod models;
mod neighbours;
mod operator;
mod ordinary;
mod overrides;
mod paced;
mod page;
mod peers;
mod plot;
mod previous;
mod process;
mod replay;
mod report;
mod rows;
mod scrapes;
mod servers;
mod throughput;
mod turns;
mod usage;
mod wrk;

/// Fewer or shorter runs do not change the figures in the documentation.
const RUNS_PUBLISHED: u32 = 3;
const SECONDS_PUBLISHED: u64 = 2;

/// The length of the benchmark.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The number of rounds over all rows.
    pub runs: u32,
    /// The number of seconds for each row in each round.
    pub seconds: u64,
}

impl Options {
    fn span(self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, clap::Args)]
pub struct Sizes {
    #[command(flatten)]
    state: memory::StateSize,
    #[command(flatten)]
    operator: operator::OperatorSizes,
    #[command(flatten)]
    overrides: overrides::OverrideSizes,
    #[command(flatten)]
    accounts: accounts::AccountSizes,
    #[command(flatten)]
    reports: accounts::reports::ReportSizes,
    #[command(flatten)]
    replay: replay::ReplaySizes,
}

/// A part has its own servers, and its own table in `tests/bench/tables`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Part {
    /// Throughput next to other rate limiters, which must be installed, and next to the floor.
    Peers,
    /// Throughput with and without accounts, failover and memory next to the previous release, which must be built.
    Previous,
    /// CPU time, latency and memory at 100 and 1,000 decisions a second, next to the previous release, the floor and Redis.
    Ordinary,
    /// Latency over HTTP next to Redis, with fast and slow disks, and the rate of callers that wait for each response.
    Callers,
    /// Disk writes at the rates of `ordinary`, on ext4 with a journal; needs root.
    Writes,
    /// Memory after many lone log entries, next to the previous release.
    Growth,
    /// Throughput of batches, leases, denials and reads.
    Decisions,
    /// Checks through the Rust library, next to throttlecrab-server, which must be installed.
    Library,
    /// What tokens, TLS and observers cost.
    Features,
    /// Path templates next to prefixes, and denials of blocked clients next to other denials.
    Everyday,
    /// `ratelimiter replay` next to `goaccess`, which must be installed; needs no cluster.
    Replay,
    /// Latency at fixed rates, next to envoyproxy/ratelimit and with slow disks.
    Times,
    /// Latency with a delay between the nodes.
    Zones,
    /// Latency between three regions, and exactness while their leader is frozen.
    Regions,
    /// Cores and memory at fixed rates, and the highest rate within Envoy's timeout on slow disks across zones.
    Cost,
    /// CPU time without requests.
    Idle,
    /// The loss of the leader under load.
    Failures,
    /// Memory and disk by number of counters, and while a snapshot is installed.
    Memory,
    /// A backup under load, and a restore.
    Backup,
    /// How long the largest entries take to apply; needs no cluster.
    Apply,
    /// The size and the cost of scrapes.
    Scrapes,
    /// Latency next to a client with the most expensive requests.
    Neighbours,
    /// Latency next to the largest batches of a domain whose overrides have long lists.
    Lists,
    /// The Redis protocol, next to throttlecrab-server and Redis, which must be installed.
    Redis,
    /// Locks, next to those of etcd, which must be installed.
    Locks,
    /// Decisions, writes and memory with many overrides, and their import under load.
    Overrides,
    /// Decisions with accounts and with units, the memory of an account, and exports under load.
    Accounts,
    /// Decisions with `overflowTo`, within the allowance and on credit, next to the same limits without it.
    Overflow,
    /// Reports to accounts with ids, for five minutes, in turns with reports without.
    Reports,
    /// Decisions through Envoy, which must be installed: with a binding, next to the rate limit service.
    Bindings,
    /// Streamed calls to a model through Envoy: with `ModelUsage`, next to `ResponseJson`.
    Models,
    /// The operator with many clusters and many policies; etcd and kube-apiserver must be installed.
    Operator,
    /// A restart of the operator with many `QuotaOverrides`; it needs the same.
    Restart,
}

impl Part {
    /// The value of `--only`.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// The page compares Quorate with others, and not with its past.
    fn is_published(self) -> bool {
        !matches!(self, Self::Previous)
    }

    async fn measure(self, options: Options, sizes: Sizes) -> Result<Vec<Figure>, String> {
        match self {
            Self::Peers => peers::measure(options).await,
            Self::Previous => previous::measure(options, sizes.state, sizes.accounts).await,
            Self::Ordinary => ordinary::measure(options).await,
            Self::Callers => ordinary::callers::measure(options).await,
            Self::Writes => ordinary::writes::measure(options).await,
            Self::Growth => ordinary::growth::measure().await,
            Self::Regions => latency::regions::measure(options).await,
            Self::Decisions => decisions::measure(options).await,
            Self::Library => library::measure(options).await,
            Self::Features => features::measure(options).await,
            Self::Everyday => everyday::measure(options).await,
            Self::Replay => replay::measure(options, sizes.replay),
            Self::Times => latency::with_slow_disks(options).await,
            Self::Zones => latency::with_slow_links(options).await,
            Self::Cost => cost::measure(options, sizes.state).await,
            Self::Idle => idle::measure(options).await,
            Self::Failures => failures::measure(options).await,
            Self::Memory => capacity::measure(options, sizes.state).await,
            Self::Backup => backup::measure(options, sizes.state).await,
            Self::Apply => apply::figures(options),
            Self::Scrapes => scrapes::measure(options).await,
            Self::Neighbours => neighbours::measure(options).await,
            Self::Lists => lists::measure(options).await,
            Self::Redis => peers::redis_protocol::measure(options).await,
            Self::Locks => locks::measure(options).await,
            Self::Overrides => overrides::measure(options, sizes.overrides).await,
            Self::Accounts => accounts::measure(options, sizes.accounts).await,
            Self::Overflow => accounts::overflow::measure(options, sizes.accounts.accounts).await,
            Self::Reports => accounts::reports::measure(sizes.reports).await,
            Self::Bindings => bindings::measure(options).await,
            Self::Models => models::measure(options).await,
            Self::Operator => {
                let mut figures = operator::many_clusters(sizes.operator).await?;
                figures.extend(operator::many_policies(sizes.operator).await?);
                Ok(figures)
            }
            Self::Restart => operator::many_overrides(sizes.operator).await,
        }
    }
}

/// Measures a part, prints its progress, and writes its results.
pub async fn run(part: Part, options: Options, sizes: Sizes, has_default_sizes: bool) -> Result<(), String> {
    let (name, started) = (part.name(), Instant::now());
    println!("== {name}");
    host::require_disk(&std::env::temp_dir())?;
    let figures = Box::pin(part.measure(options, sizes)).await?;
    println!("\n{}\n{name}: measured in {:.0} s", report::table(&figures), started.elapsed().as_secs_f64());
    report::write_results(&name, &figures)?;
    let section = page::section(part, options, &figures);
    if !has_default_sizes {
        // Some templates name figures by their sizes, and have no section then.
        println!("\n{}{} is unchanged: it needs the default sizes", section.unwrap_or_default(), page::PATH);
        return Ok(());
    }
    let section = section?;
    if !part.is_published() {
        println!("\n{section}");
        return Ok(());
    }
    if options.runs < RUNS_PUBLISHED || options.seconds < SECONDS_PUBLISHED || cfg!(debug_assertions) {
        let needs = format!("an optimized build, and {RUNS_PUBLISHED} runs of {SECONDS_PUBLISHED} s or more");
        println!("\n{section}{} is unchanged: it needs {needs}", page::PATH);
        return Ok(());
    }
    page::publish(part, &section, &figures)
}
