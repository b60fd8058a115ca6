//! Measures what clients notice of an import of overrides: those of the same policy, and those of another.

use std::time::{Duration, Instant};

use quorate_harness::cluster::{ClusterBuilder, pause};

use super::setup::{self, OTHER_PREFIX};
use crate::Options;
use crate::background_load::{Load, WARM_UP};
use crate::report::{Figure, format_count};
use crate::rows::PREFIX;
use crate::servers::HUGE_LIMIT;

/// Requests per second for each of the two policies.
const RATE: u32 = 1000;
const PERCENTILES: [(&str, f64); 2] = [("p50", 0.5), ("p99", 0.99)];

pub async fn measure(options: Options, clients: u32) -> Result<Vec<Figure>, String> {
    println!("import of {} overrides under load", format_count(clients));
    let run = Run::measure(clients, options.span()).await?;
    let figure = |name: &str, unit, value| Figure::new(format!("import: {name}"), unit, vec![value]);
    let failed = run.failed.iter().sum::<usize>() as f64;
    let mut figures = vec![figure("time", "s", run.seconds), figure("failed requests", "requests", failed)];
    for (at, (name, _)) in PERCENTILES.into_iter().enumerate() {
        figures.push(figure(&format!("{name} of another policy, before"), "ms", run.before[at]));
        figures.push(figure(&format!("{name} of another policy, during"), "ms", run.during[at]));
    }
    Ok(figures)
}

/// One import into a new cluster.
struct Run {
    seconds: f64,
    /// Requests that were not admitted: of the policy that gets the overrides, and of the other one.
    failed: [usize; 2],
    /// The [`PERCENTILES`] of the other policy's response times, in milliseconds.
    before: [f64; 2],
    during: [f64; 2],
}

impl Run {
    /// `before` is how long the load runs before the import.
    async fn measure(clients: u32, before: Duration) -> Result<Self, String> {
        let cluster = setup::cluster(ClusterBuilder::new(3).exclusive(), setup::Window::Calendar, HUGE_LIMIT).await?;
        // Creating them during the import would take processor time from the load.
        let batches = setup::batches(0..clients);
        let [same, other] =
            [PREFIX, OTHER_PREFIX].map(|prefix| Load::start(&cluster.addresses(), prefix, clients, RATE));
        pause(WARM_UP).await;
        let warm = Instant::now();
        pause(before).await;
        let began = Instant::now();
        setup::import(&cluster, batches).await?;
        let ended = Instant::now();
        let (same, other) = tokio::join!(same.stop(), other.stop());
        setup::wait_for_overrides(&cluster, clients).await;
        Ok(Self {
            seconds: (ended - began).as_secs_f64(),
            failed: [same.failed(), other.failed()],
            before: PERCENTILES.map(|(_, share)| other.percentile(share, &(warm..began))),
            during: PERCENTILES.map(|(_, share)| other.percentile(share, &(began..ended))),
        })
    }
}
