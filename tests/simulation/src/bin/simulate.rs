//! Runs seeds of the simulator. With a single seed it prints all events, and also the nodes' logs if `RUST_LOG` is set.

use clap::Parser;
use quorate_node_platform::testing::SimInstant;
use quorate_simulation::campaign::campaign;
use quorate_simulation::run::{self, Report};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

/// What to run.
#[derive(Parser)]
struct Options {
    /// How many seeds. A single one prints all its events.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// The first one.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Only worlds with requests and policy sets near the largest legal size. Such a seed takes ten times as long.
    #[arg(long)]
    large: bool,
}

fn main() {
    let Options { seeds, first, large } = Options::parse();
    let run = if large { run::run_large } else { |seed| run::run(seed, None) };
    if seeds == 1 {
        log_if_requested();
    }
    let failed = if seeds == 1 { print_events(&run(first)) } else { sweep(run, first, seeds) };
    std::process::exit(i32::from(failed));
}

/// Formats log times as the simulator's time in seconds.
struct VirtualTime;

impl FormatTime for VirtualTime {
    fn format_time(&self, w: &mut Writer<'_>) -> std::fmt::Result {
        let now = SimInstant::try_now().map_or_default(SimInstant::elapsed_since_start);
        write!(w, "{:>10.6}", now.as_secs_f64())
    }
}

fn log_if_requested() {
    if std::env::var_os("RUST_LOG").is_some() {
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).with_timer(VirtualTime).with_ansi(false).init();
    }
}

/// Prints all events of a seed. Returns whether it failed.
fn print_events(report: &Report) -> bool {
    for event in &report.events {
        println!("{event}");
    }
    println!("{}", report.totals);
    println!("seed {}: {}", report.seed, report.violation.as_deref().unwrap_or("all guarantees hold"));
    report.violation.is_some()
}

fn sweep(run: fn(u64) -> Report, first: u64, seeds: u64) -> bool {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let campaign = campaign(run, first, seeds, threads);
    println!("{}", campaign.summary());
    let failure = campaign.failure();
    if let Some(failure) = &failure {
        println!("{failure}");
    }
    failure.is_some()
}
