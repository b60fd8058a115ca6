//! Measures what users pay for: the cores and the memory of a cluster at fixed rates, and the highest rate that it serves in
//! time.

use std::time::{Duration, Instant};

use quorate_harness::cluster::{Cluster, Node};

use crate::latency::arrivals::Pace;
use crate::latency::{envoy_load, highest_rate};
use crate::memory::{self, StateSize};
use crate::process::{Process, total_cpu};
use crate::report::{Figure, format_count, percentile};
use crate::rows::MANY;
use crate::{Options, servers};

/// Decisions per second.
const RATES: [u32; 3] = [100, 1000, 10_000];
/// Each rate first runs this long, so that the nodes have finished the work of the one before.
const LEAD_IN: Duration = Duration::from_secs(1);

pub async fn measure(options: Options, size: StateSize) -> Result<Vec<Figure>, String> {
    let mut figures = at_fixed_rates(options, size).await?;
    figures.push(highest_rate::measure(options).await?);
    Ok(figures)
}

async fn at_fixed_rates(options: Options, size: StateSize) -> Result<Vec<Figure>, String> {
    // At a low rate, the caches and the counters would take hours to reach the size that they then keep.
    println!("cost: filling the caches of three nodes");
    let cluster = servers::cluster().await?;
    size.warm_up(&cluster).await?;
    memory::fill(&cluster, MANY).await?;
    let mut rows = RATES.map(|rate| (rate, vec![]));
    for run in 1..=options.runs {
        for (rate, samples) in &mut rows {
            println!("run {run} of {}: {}/s", options.runs, format_count(*rate));
            let sample = Sample::measure(&cluster, *rate, options.span()).await;
            samples.push(sample.map_err(|why| format!("{rate}/s: not reported, because {why}"))?);
        }
        rows.reverse();
    }
    rows.sort_by_key(|(rate, _)| *rate);
    let figures = rows.iter().flat_map(|(rate, samples)| {
        let name = |what| format!("{}/s: {what}", format_count(*rate));
        [
            Figure::new(name("CPU"), "cores", samples.iter().map(|sample| sample.cores).collect()),
            Figure::mebibytes(name("memory"), &samples.iter().map(|sample| sample.memory).collect::<Vec<_>>()),
            Figure::new(name("p99"), "ms", samples.iter().map(|sample| sample.p99_ms).collect()),
        ]
    });
    Ok(figures.collect())
}

/// Of all nodes together.
struct Sample {
    cores: f64,
    /// Resident bytes at the end.
    memory: u64,
    /// It shows whether the nodes kept up with the rate.
    p99_ms: f64,
}

impl Sample {
    async fn measure(cluster: &Cluster, rate: u32, span: Duration) -> Result<Self, String> {
        let load = |span| envoy_load::run(cluster.nodes().iter().map(Node::grpc).collect(), Pace::Fixed(rate), span);
        load(LEAD_IN).await?;
        let nodes = servers::processes(cluster);
        let (before, began) = (total_cpu(&nodes)?, Instant::now());
        let times = load(span).await?;
        let elapsed = began.elapsed();
        Ok(Self {
            cores: total_cpu(&nodes)?.saturating_sub(before).div_duration_f64(elapsed),
            memory: nodes.into_iter().map(Process::memory).sum::<Result<_, _>>()?,
            p99_ms: percentile(&times, 0.99),
        })
    }
}
