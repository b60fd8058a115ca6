//! Measures two exports of periods as CSV, one ten times the other, while another policy decides requests.

use std::time::{Duration, Instant};

use quorate_harness::accounts::ACCOUNTS;
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, pause};
use serde_json::json;

use super::{account_policy, monthly, start};
use crate::Options;
use crate::background_load::{Load, WARM_UP};
use crate::memory::{CHECKS, check_clients, settled_memory};
use crate::process::Process;
use crate::report::{Figure, format_count};
use crate::servers::HUGE_LIMIT;

/// Each client has an open period for each limit. A policy can have no more.
const LIMITS: u32 = 16;
/// The other policy's clients, and their requests per second.
const OTHER_PREFIX: &str = "other-";
const OTHER_CLIENTS: u32 = 1000;
const RATE: u32 = 5000;

pub async fn measure(options: Options, periods: u32) -> Result<Vec<Figure>, String> {
    let limits = (0..LIMITS).map(|number| monthly(&format!("limit-{number}"))).collect();
    let other = policy("other", OTHER_PREFIX, &json!([limit("FixedWindow", HUGE_LIMIT, "24h")]));
    let cluster = start(ClusterBuilder::new(3).exclusive(), &[account_policy(&limits), other]).await?;
    let (mut figures, mut times) = (vec![], vec![]);
    for clients in [periods / LIMITS / 10, periods / LIMITS] {
        let periods = format_count(clients * LIMITS);
        println!("accounts: creating {periods} periods");
        check_clients(&cluster.addresses(), "default", clients, clients.div_ceil(CHECKS)).await?;
        settled_memory(&cluster).await?;
        let mut runs = vec![];
        for run in 1..=options.runs {
            println!("run {run} of {}: export of {periods} periods", options.runs);
            runs.push(Run::measure(&cluster, clients * LIMITS, options.span()).await?);
        }
        let of_size = figures_of(&runs);
        times.push(of_size[0].median());
        figures.extend(of_size.map(|figure| Figure { name: format!("{periods} periods: {}", figure.name), ..figure }));
    }
    figures.push(Figure::new("ten times the periods: time", "ratio", vec![times[1] / times[0]]));
    Ok(figures)
}

/// One export from the leader under load.
struct Run {
    seconds: f64,
    /// The rise of the leader's resident memory, in bytes.
    rise: u64,
    failed: usize,
    /// In milliseconds.
    p99_before: f64,
    p99_during: f64,
}

impl Run {
    /// `before` is how long the load runs before the export.
    async fn measure(cluster: &Cluster, periods: u32, before: Duration) -> Result<Self, String> {
        let leader = cluster.node(cluster.leader().await);
        let (process, mut admin) = (Process(leader.pid()), leader.admin_client().with_timeout(10 * TIMEOUT));

        let load = Load::start(&cluster.addresses(), OTHER_PREFIX, OTHER_CLIENTS, RATE);
        pause(WARM_UP).await;
        let warm = Instant::now();
        pause(before).await;
        process.reset_memory_peak()?;
        let (resident, began) = (process.memory_peak()?, Instant::now());
        let file = admin.get(&format!("{ACCOUNTS}?format=csv")).await.map_err(|error| error.to_string())?;
        let (ended, peak) = (Instant::now(), process.memory_peak()?);
        let responses = load.stop().await;

        let lines = file.expect_status(200).text().lines().skip(1).count();
        if lines != periods as usize {
            return Err(format!("not reported, because the export has {lines} of {periods} periods"));
        }
        Ok(Self {
            seconds: (ended - began).as_secs_f64(),
            rise: peak.saturating_sub(resident),
            failed: responses.failed(),
            p99_before: responses.percentile(0.99, &(warm..began)),
            p99_during: responses.percentile(0.99, &(began..ended)),
        })
    }
}

/// The time comes first.
fn figures_of(runs: &[Run]) -> [Figure; 6] {
    let each = |value: fn(&Run) -> f64| runs.iter().map(value).collect::<Vec<_>>();
    [
        Figure::new("time", "s", each(|run| run.seconds)),
        Figure::mebibytes("rise of the node's memory", &runs.iter().map(|run| run.rise).collect::<Vec<_>>()),
        Figure::new("failed requests in all runs", "requests", vec![each(|run| run.failed as f64).iter().sum()]),
        Figure::new("p99 before", "ms", each(|run| run.p99_before)),
        Figure::new("p99 during", "ms", each(|run| run.p99_during)),
        Figure::new("p99 during / before", "ratio", each(|run| run.p99_during / run.p99_before)),
    ]
}
