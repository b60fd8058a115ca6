//! Searches the highest fixed rate at which p99 stays below Envoy's timeout, with slow disks and slow links.

use std::time::Duration;

use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};

use super::arrivals::Pace;
use super::envoy_load;
use super::relay::Relay;
use super::{ENVOY_TIMEOUT, FLUSH_DELAY, LINK_DELAY};
use crate::report::{Figure, format_count, format_value, percentile};
use crate::{Options, cc, servers};

/// Requests per second of the first step.
const FIRST_RATE: u32 = 2000;
/// How often the range between a rate that holds and its double is halved. The result is then at most 6 % too low.
const HALVINGS: u32 = 4;

pub async fn measure(options: Options) -> Result<Figure, String> {
    let cluster = ClusterBuilder::new(3).exclusive().build().await;
    let library = cc::slow_flush_library(cluster.dir(), FLUSH_DELAY)?.display().to_string();
    cluster.nodes().iter().for_each(|node| node.set("LD_PRELOAD", &library));
    let _relay = Relay::between(&cluster, LINK_DELAY).await.map_err(|error| format!("the relay: {error}"))?;
    cluster.start_nodes(..).await;
    servers::put_policies(cluster.node(0).admin_client()).await?;
    require_delays(&cluster).await?;

    let mut rates = vec![];
    for run in 1..=options.runs {
        let holds = async |rate| {
            let targets = cluster.nodes().iter().map(Node::grpc).collect();
            let times = envoy_load::run(targets, Pace::Fixed(rate), options.span()).await;
            let p99 = times.map(|times| percentile(&times, 0.99));
            let result = p99.as_ref().map_or_else(Clone::clone, |p99| format!("p99 {} ms", format_value(*p99)));
            println!("run {run} of {}: {:>6}/s: {result}", options.runs, format_count(rate));
            // Overloaded nodes refuse requests.
            p99.is_ok_and(|p99| p99 < ENVOY_TIMEOUT)
        };
        rates.push(search(holds).await.into());
    }
    let figure = Figure::new("highest rate with p99 below 20 ms", "decisions/s", rates);
    if figure.median() < 1.0 {
        return Err(format!(
            "not reported, because p99 was below {ENVOY_TIMEOUT} ms at no rate; what else is running?"
        ));
    }
    Ok(figure)
}

/// Every decision needs a round trip to a follower, which flushes it.
async fn require_delays(cluster: &Cluster) -> Result<(), String> {
    let leader = cluster.node(cluster.leader().await).grpc();
    let p50 = percentile(&envoy_load::run(vec![leader], Pace::OneClient, Duration::from_secs(1)).await?, 0.5);
    if p50 < (FLUSH_DELAY + 2 * LINK_DELAY).as_secs_f64() * 1000.0 {
        return Err(format!("not reported, because one client waited only {p50:.2} ms"));
    }
    Ok(())
}

/// The highest rate that was tried and holds, or 0.
async fn search(holds: impl AsyncFn(u32) -> bool) -> u32 {
    let (mut held, mut missed) = (0, FIRST_RATE);
    while holds(missed).await {
        (held, missed) = (missed, 2 * missed);
    }
    for _ in 0..HALVINGS {
        let middle = held.midpoint(missed);
        if holds(middle).await {
            held = middle;
        } else {
            missed = middle;
        }
    }
    held
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn search_ends_just_below_the_highest_rate_that_holds() {
        for (highest, found) in [(0, 0), (700, 625), (2000, 2000), (7999, 7750), (21_500, 21_000)] {
            assert_eq!(search(async |rate| rate <= highest).await, found, "{highest}");
        }
    }
}
