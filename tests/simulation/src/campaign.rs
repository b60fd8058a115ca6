//! Runs many seeds on several threads.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::run::Report;
use super::totals::Totals;
use quorate_harness::deadline::with_deadline;

/// One in this many seeds is run twice. Both runs must be equal.
const REPLAY_EVERY: u64 = 10;
/// A seed takes a few seconds, or minutes at the lowest priority on a busy machine. One that takes this long never ends,
/// because a task loops while virtual time does not advance. The simulator's runtime detects this, but cannot always
/// report it, because it holds a lock.
const SEED_TIME_MAX: Duration = Duration::from_mins(15);
/// From this many seeds on, every kind of event must occur. The rarest ones take tens of seeds.
const ALL_EVENTS_SEEDS_MIN: u64 = 100;
/// The campaign stops after this many failures.
const FAILURES_MAX: usize = 3;
/// A line of progress follows this many seeds.
const PROGRESS_EVERY: u64 = 10;

/// The result of a campaign.
#[derive(Debug, Default)]
pub struct Campaign {
    pub seeds: u64,
    /// The number of seeds run twice.
    pub replayed: u64,
    pub totals: Totals,
    /// A report for each seed that failed.
    pub failures: Vec<String>,
    pub took: Duration,
}

/// Passes `seeds` seeds, from `first` on, to `run`, on `threads` threads.
pub fn campaign(run: fn(u64) -> Report, first: u64, seeds: u64, threads: usize) -> Campaign {
    let started = Instant::now();
    let next = Mutex::new(first..first + seeds);
    let result = Mutex::new(Campaign::default());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while result.lock().failures.len() < FAILURES_MAX {
                    let Some(seed) = next.lock().next() else { return };
                    let report = run_with_timeout(run, seed);
                    let second = (seed % REPLAY_EVERY == 0).then(|| run_with_timeout(run, seed));
                    let mut result = result.lock();
                    result.record(&report, second.as_ref());
                    if result.seeds.is_multiple_of(PROGRESS_EVERY) {
                        eprintln!("{} of {seeds} seeds have run", result.seeds);
                    }
                }
            });
        }
    });
    let mut result = result.into_inner();
    result.took = started.elapsed();
    result
}

/// Runs a seed. Exits the program if the seed does not end.
fn run_with_timeout(run: fn(u64) -> Report, seed: u64) -> Report {
    let exit = || {
        eprintln!("seed {seed} does not end: a task loops while virtual time does not advance");
        eprintln!("replay: make simulate SEEDS=1 FIRST={seed}");
        std::process::exit(1);
    };
    with_deadline(SEED_TIME_MAX, exit, || run(seed))
}

impl Campaign {
    fn record(&mut self, report: &Report, second: Option<&Report>) {
        self.seeds += 1;
        self.totals.add(&report.totals);
        if report.violation.is_some() {
            let large = if report.is_large { " LARGE=1" } else { "" };
            self.failures.push(format!("{report}\nreplay: make simulate SEEDS=1 FIRST={}{large}", report.seed));
        }
        if let Some(second) = second {
            self.replayed += 1;
            if second.hash != report.hash {
                self.failures
                    .push(format!("seed {} is not deterministic: its second run had other events", report.seed));
            }
        }
    }

    /// Describes what failed: violated guarantees, and events that never occurred in a long campaign.
    pub fn failure(&self) -> Option<String> {
        if !self.failures.is_empty() {
            return Some(self.failures.join("\n\n"));
        }
        let missing = self.totals.missing();
        (self.seeds >= ALL_EVENTS_SEEDS_MIN && !missing.is_empty())
            .then(|| format!("these events occurred in no seed: {}", missing.join(", ")))
    }

    /// A summary in one or two lines.
    pub fn summary(&self) -> String {
        let per_seed = self.took / u32::try_from(self.seeds.max(1)).unwrap_or(u32::MAX);
        let Self { seeds, replayed, took, totals, .. } = self;
        format!("{seeds} seeds ({replayed} run twice) in {took:.1?}, {per_seed:.0?} each: {totals}")
    }
}
