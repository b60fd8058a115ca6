//! Measures the performance of the built program; see `make bench`.

use std::panic::AssertUnwindSafe;
use std::process::ExitCode;

use clap::{Parser, ValueEnum as _};
use futures::FutureExt as _;
use mimalloc::MiMalloc;
use quorate_bench::{Options, Part, Sizes};

/// That of the node, because the part `apply` runs the state machine in this process.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Measures three nodes of the built program, next to other servers.
///
/// The benchmark needs an otherwise idle host; tests/bench/README.md says for how long. Each part writes its figures to
/// target/bench/results.json when it ends. With at least 3 runs of 2 s and the default sizes, an optimized build also
/// writes the part's table to docs/benchmarks.md. The variables `RATELIMITER_BIN`, `PREVIOUS_RATELIMITER_BIN` and
/// `OPERATOR_BIN` name the programs; `make bench` builds them and sets the variables. Data is stored below `TMPDIR`, which
/// must be on a disk.
#[derive(Parser)]
struct Arguments {
    /// Rounds over all rows of a part.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Seconds of each row in each round.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Measures only this part; may be repeated.
    #[arg(long)]
    only: Vec<Part>,
    #[command(flatten)]
    sizes: Sizes,
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> ExitCode {
    let Arguments { runs, seconds, only, sizes } = Arguments::parse();
    // The allocator has turned them off, and the servers that a node is compared with would inherit that.
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(false) {
        eprintln!("bench: cannot allow huge pages: {error}");
        return ExitCode::FAILURE;
    }
    quorate_harness::client::disable_response_checks();
    let has_default_sizes = sizes == Arguments::parse_from(["bench"]).sizes;
    let mut failed = vec![];
    for part in if only.is_empty() { Part::value_variants() } else { &only } {
        // The harness panics when a deadline passes. The other parts still run.
        let run = Box::pin(quorate_bench::run(*part, Options { runs, seconds }, sizes, has_default_sizes));
        let result = AssertUnwindSafe(run).catch_unwind().await;
        if let Err(reason) = result.unwrap_or_else(|_| Err("see the panic above".to_owned())) {
            eprintln!("bench: {}: {reason}", part.name());
            failed.push(part.name());
        }
    }
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("bench: some parts failed; repeat them with `make bench ONLY=\"{}\"`", failed.join(" "));
    ExitCode::FAILURE
}
