//! Measures what scrapes of the metrics cost, with 2000 policies and a million clients.

use std::time::Duration;

use super::Options;
use super::memory::{CHECKS, COUNTERS, check_clients};
use super::paced::PacedLoad;
use super::report::{Figure, percentile};
use super::rows::RequestKind;
use quorate_harness::cluster::{Cluster, ClusterBuilder, pause};
use quorate_harness::many_policies::use_many_policies;

/// Requests per second.
const RATE: f64 = 5000.0;

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    println!("scrapes: 2000 policies and a million clients");
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "1000000/24h").exclusive().start().await;
    check_clients(&cluster.addresses(), "default", COUNTERS, COUNTERS / CHECKS).await?;
    use_many_policies(&cluster, "tenant").await;
    let (mut without, mut with) = (vec![], vec![]);
    for run in 1..=options.runs {
        println!("run {run} of {}: response times without and with scrapes", options.runs);
        without.push(p99(&cluster, options).await?);
        with.push(tokio::select! {
            p99 = p99(&cluster, options) => p99?,
            error = scrape_every_second(&cluster) => return Err(error),
        });
    }
    let text = cluster.node(0).client().get("/metrics").await.map_err(|error| error.to_string())?.text();
    let series = text.lines().filter(|line| !line.starts_with('#')).count();
    Ok(vec![
        Figure::new("series in a scrape", "series", vec![series as f64]),
        Figure::new("size of a scrape", "kB", vec![text.len() as f64 / 1e3]),
        Figure::new("p99 at 5,000/s without scrapes", "ms", without),
        Figure::new("p99 at 5,000/s, each node scraped every second", "ms", with),
    ])
}

async fn p99(cluster: &Cluster, options: Options) -> Result<f64, String> {
    let (targets, span) = (cluster.addresses(), Duration::from_secs(options.seconds));
    let load = PacedLoad { targets, kind: RequestKind::Increment, keys: 100_000, rate: RATE, span };
    let times = tokio::task::spawn_blocking(move || load.run()).await.map_err(|error| error.to_string())??;
    Ok(percentile(&times, 0.99))
}

/// Ends only with an error.
async fn scrape_every_second(cluster: &Cluster) -> String {
    loop {
        for node in cluster.nodes() {
            if let Err(error) = node.client().get("/metrics").await {
                return error.to_string();
            }
            pause(Duration::from_secs(1) / 3).await;
        }
    }
}
