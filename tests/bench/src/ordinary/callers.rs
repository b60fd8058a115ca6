//! Measures how long callers wait, next to a Redis that replicates and flushes.

use std::net::SocketAddr;

use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};

use super::LEAD_IN;
use super::plain_load::{self, Protocol};
use super::sides::start_redis;
use crate::latency::FLUSH_DELAY;
use crate::latency::arrivals::Pace;
use crate::report::{Figure, percentile, ratio};
use crate::{Options, cc, servers};

const PACE: Pace = Pace::Random(1000);
const CALLERS: [usize; 4] = [1, 2, 4, 16];

struct Row {
    name: &'static str,
    targets: Vec<SocketAddr>,
    protocol: Protocol,
}

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let fast = servers::cluster().await?;
    let library = cc::slow_flush_library(fast.dir(), FLUSH_DELAY)?;
    let slow =
        servers::start(ClusterBuilder::new(3).with_lock_of(&fast).set("LD_PRELOAD", library.display().to_string()))
            .await?;
    let fast_redis = start_redis([fast.dir(); 3], None).await?;
    let slow_redis = start_redis([slow.dir(); 3], Some(&library)).await?;
    let nodes = leader_first(&fast).await;
    let of_nodes = |name, targets: &[SocketAddr]| Row { name, targets: targets.to_vec(), protocol: Protocol::Http };
    let of_redis = |name, primary| Row { name, targets: vec![primary], protocol: Protocol::Redis };

    let rows = [
        of_nodes("all nodes", &nodes),
        of_redis("Redis", fast_redis[0].address),
        of_nodes("leader", &nodes[..1]),
        of_nodes("slow disks", &leader_first(&slow).await),
        of_redis("slow Redis", slow_redis[0].address),
    ];
    let mut figures = latencies(options, &rows).await?;
    let is_undelayed = |it: &&Figure| it.name.starts_with("slow") && it.median() < FLUSH_DELAY.as_secs_f64() * 1000.0;
    if let Some(figure) = figures.iter().find(is_undelayed) {
        return Err(format!("{}: not reported, because its flushes were not delayed", figure.name));
    }
    for (own, other) in [("all nodes", "Redis"), ("leader", "Redis"), ("slow disks", "slow Redis")] {
        for what in ["p50", "p99"] {
            figures.push(ratio(&figures, &format!("{own}: {what}"), &format!("{other}: {what}")));
        }
    }

    let rows =
        [of_nodes("followers", &nodes[1..]), of_nodes("leader", &nodes[..1]), of_redis("Redis", fast_redis[0].address)];
    figures.extend(rates(options, &rows).await?);
    figures.push(ratio(&figures, "followers: 2 waiting", "followers: 1 waiting"));
    if leader_first(&fast).await != nodes {
        return Err("not reported, because the leader changed; what else is running?".to_owned());
    }
    Ok(figures)
}

async fn leader_first(cluster: &Cluster) -> Vec<SocketAddr> {
    let mut nodes: Vec<_> = cluster.nodes().iter().map(Node::data).collect();
    nodes.rotate_left(cluster.leader().await);
    nodes
}

/// The figures "ROW: p50" and "ROW: p99".
async fn latencies(options: Options, rows: &[Row]) -> Result<Vec<Figure>, String> {
    let empty = |row: &Row| ["p50", "p99"].map(|what| Figure::new(format!("{}: {what}", row.name), "ms", vec![]));
    let mut turns: Vec<_> = rows.iter().map(|row| (row, empty(row))).collect();
    for run in 1..=options.runs {
        println!("run {run} of {}: random arrivals", options.runs);
        for (row, [p50, p99]) in &mut turns {
            plain_load::run(row.targets.clone(), row.protocol, PACE, LEAD_IN).await?;
            let times = plain_load::run(row.targets.clone(), row.protocol, PACE, options.span()).await?;
            p50.runs.push(percentile(&times, 0.5));
            p99.runs.push(percentile(&times, 0.99));
        }
        turns.reverse();
    }
    Ok(turns.into_iter().flat_map(|(_, figures)| figures).collect())
}

/// The figures "ROW: N waiting".
async fn rates(options: Options, rows: &[Row]) -> Result<Vec<Figure>, String> {
    let empty = |row: &Row, callers| Figure::new(format!("{}: {callers} waiting", row.name), "decisions/s", vec![]);
    let mut turns: Vec<_> =
        rows.iter().flat_map(|row| CALLERS.map(|callers| (row, callers, empty(row, callers)))).collect();
    for run in 1..=options.runs {
        println!("run {run} of {}: callers that wait", options.runs);
        for (row, callers, figure) in &mut turns {
            let targets = row.targets.iter().copied().cycle().take(*callers).collect();
            figure.runs.push(plain_load::rate_of_callers(targets, row.protocol, options.span()).await?);
        }
        turns.reverse();
    }
    Ok(turns.into_iter().map(|(.., figure)| figure).collect())
}
