//! Measures the performance of the built program; see `make bench`.

use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use quorate_bench::{
    BackupSizes, OperatorSizes, Options, OverrideSizes, apply_alone, backup_alone, locks_alone, memory_alone,
    neighbours_alone, operator_alone, overrides_alone, peers_alone, redis_alone, run, scrapes_alone, times_alone,
};

/// Measures three nodes of the built program and a bare server, in turns.
///
/// The full benchmark takes about 45 minutes and needs an otherwise idle host. With --runs 1 --seconds 3 it takes about
/// half as long, but its results are not precise. The variables `RATELIMITER_BIN` and `OPERATOR_BIN` name the programs;
/// `make bench` builds them and sets the variables. Data is stored below `TMPDIR`, which must be on a disk.
#[derive(Parser)]
struct Arguments {
    /// Rounds over all rows.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Seconds of each row in each round.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Measures only this.
    #[arg(long)]
    only: Option<Part>,
    #[command(flatten)]
    backup: BackupSizes,
    #[command(flatten)]
    operator: OperatorSizes,
    #[command(flatten)]
    overrides: OverrideSizes,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// How long the largest entries take to apply; needs seconds and no cluster.
    Apply,
    /// Memory and disk by number of counters, a backup under load, and a restore.
    Backup,
    /// Throughput, response times and memory; updates the figures in the documentation.
    Decisions,
    /// Locks, next to those of etcd, which must be installed.
    Locks,
    /// The memory of counters; half a minute.
    Memory,
    /// Response times next to a client with the most expensive requests.
    Neighbours,
    /// The operator with many clusters and many policies; etcd and kube-apiserver must be installed.
    Operator,
    /// Decisions, writes and memory with many overrides, and their import under load.
    Overrides,
    /// Other rate limiters, which must be installed.
    Peers,
    /// The Redis protocol, next to throttlecrab-server and Redis, which must be installed.
    Redis,
    /// The size and the cost of scrapes.
    Scrapes,
    /// Response times at half load.
    Times,
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> ExitCode {
    let Arguments { runs, seconds, only, backup, operator, overrides } = Arguments::parse();
    let measured = match only {
        Some(Part::Apply) => apply_alone(),
        Some(Part::Backup) => backup_alone(Options { runs, seconds }, backup).await,
        Some(Part::Locks) => locks_alone(Options { runs, seconds }).await,
        Some(Part::Memory) => memory_alone().await,
        Some(Part::Neighbours) => neighbours_alone(Options { runs, seconds }).await,
        Some(Part::Operator) => operator_alone(operator).await,
        Some(Part::Overrides) => overrides_alone(Options { runs, seconds }, overrides).await,
        Some(Part::Peers) => peers_alone(Options { runs, seconds }).await,
        Some(Part::Redis) => redis_alone(Options { runs, seconds }).await,
        Some(Part::Scrapes) => scrapes_alone(Options { runs, seconds }).await,
        Some(Part::Times) => times_alone(Options { runs, seconds }).await,
        Some(Part::Decisions) => run(Options { runs, seconds }).await,
        None => everything(Options { runs, seconds }, backup, operator, overrides).await,
    };
    match measured {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            eprintln!("bench: {reason}");
            ExitCode::FAILURE
        }
    }
}

async fn everything(
    options: Options,
    backup: BackupSizes,
    operator: OperatorSizes,
    overrides: OverrideSizes,
) -> Result<(), String> {
    run(options).await?;
    scrapes_alone(options).await?;
    neighbours_alone(options).await?;
    peers_alone(options).await?;
    redis_alone(options).await?;
    locks_alone(options).await?;
    overrides_alone(options, overrides).await?;
    backup_alone(options, backup).await?;
    operator_alone(operator).await
}
