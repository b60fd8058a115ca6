//! Measures the throughput of several rows in turns, so that a host that gets slower or faster affects all of them.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_client::Client;
use quorate_harness::cluster::{Cluster, Node, pause};

use crate::process::{Process, total_cpu};
use crate::report::{Figure, format_value, ratio};
use crate::rows::{Access, RequestKind, Row};
use crate::servers::processes;
use crate::usage::Usage;
use crate::wrk::Throughput;
use crate::{Options, h2load, library, wrk};

/// How long each row runs before the first round, to create counters and to fill caches.
const WARM_UP: Duration = Duration::from_secs(2);
/// How often to measure a row again because the leader changed meanwhile.
const ELECTIONS_MAX: usize = 3;
/// wrk counts the time that it needs to connect, which can be seconds with TLS or with [`MANY_CONNECTIONS`]. The nodes
/// then count after this time instead.
const HANDSHAKES: Duration = Duration::from_secs(3);
const MANY_CONNECTIONS: u32 = 1000;

/// The servers that receive a load.
#[derive(Clone)]
pub enum Target<'a> {
    /// All three nodes, with one load generator each.
    Nodes(&'a Cluster, Access),
    /// The leader, with a single load generator.
    Leader(&'a Cluster),
    /// All three nodes behind the gateway at this address, with a single load generator.
    Via(&'a Cluster, SocketAddr),
    /// All three nodes through the Rust library, with a caller for each of the row's connections.
    Library(&'a Cluster, Client),
    /// Another server, with one load generator for each address.
    Other(Vec<SocketAddr>, Vec<Process>),
}

impl<'a> Target<'a> {
    pub fn plain(cluster: &'a Cluster) -> Self {
        Self::Nodes(cluster, Access::default())
    }
}

/// Returns two figures for each row: its decisions per second, and "NAME, CPU time".
pub async fn measure(options: Options, rows: &[(Row, Target<'_>)]) -> Result<Vec<Figure>, String> {
    for (row, target) in rows {
        println!("warming up: {}", row.name);
        sample(*row, target, WARM_UP.min(options.span())).await?;
    }
    let figures = rows.iter().map(|(row, _)| {
        [Figure::new(row.name, "decisions/s", vec![]), Figure::new(format!("{}, CPU time", row.name), "µs", vec![])]
    });
    let mut figures: Vec<_> = figures.collect();
    for run in 1..=options.runs {
        let mut turns: Vec<_> = rows.iter().zip(&mut figures).collect();
        // Neither side of a ratio is always first.
        if run % 2 == 0 {
            turns.reverse();
        }
        for ((row, target), [rates, cpu_times]) in turns {
            let Sample { rate, cpu } = checked_sample(*row, target, options.span()).await?;
            println!("run {run} of {}: {:<44} {:>9} decisions/s", options.runs, row.name, format_value(rate));
            rates.runs.push(rate);
            cpu_times.runs.push(cpu);
        }
    }
    Ok(figures.into_iter().flatten().collect())
}

/// Measures each row on both targets, under its two names. Also returns the ratios of their rates and of their CPU times.
pub async fn compare(
    options: Options,
    targets: [Target<'_>; 2],
    rows: &[(Row, [&'static str; 2])],
) -> Result<Vec<Figure>, String> {
    let turns =
        rows.iter().flat_map(|&(row, names)| names.map(|name| Row { name, ..row }).into_iter().zip(targets.clone()));
    let mut figures = measure(options, &turns.collect::<Vec<_>>()).await?;
    for (_, [first, second]) in rows {
        figures.push(ratio(&figures, first, second));
        figures.push(ratio(&figures, &format!("{first}, CPU time"), &format!("{second}, CPU time")));
    }
    Ok(figures)
}

struct Sample {
    /// Decisions per second.
    rate: f64,
    /// CPU time of the servers, in microseconds per decision.
    cpu: f64,
}

impl Sample {
    fn new(rate: f64, decisions: u64, cpu: Duration) -> Self {
        Self { rate, cpu: cpu.as_secs_f64() * 1e6 / decisions as f64 }
    }
}

/// Measures a row once. Nodes must have made the decisions that the row is meant to measure, under one leader.
async fn checked_sample(row: Row, target: &Target<'_>, span: Duration) -> Result<Sample, String> {
    let (Target::Nodes(cluster, _) | Target::Leader(cluster) | Target::Via(cluster, _) | Target::Library(cluster, _)) =
        target
    else {
        return Ok(sample(row, target, span).await?.0);
    };
    for _ in 0..ELECTIONS_MAX {
        let before = Usage::settled(cluster).await?;
        let (sample, requests) = sample(row, target, span).await?;
        let usage = Usage::of(cluster).await?.since(&before);
        if usage.terms == 0 {
            usage.check(row.kind, requests).map_err(|why| format!("{}: not reported, because {why}", row.name))?;
            return Ok(sample);
        }
        println!("the leader changed; measuring again: {}", row.name);
    }
    Err(format!("{}: the leader changed {ELECTIONS_MAX} times; what else is running?", row.name))
}

/// Also returns the number of responses.
async fn sample(row: Row, target: &Target<'_>, span: Duration) -> Result<(Sample, u64), String> {
    let address = if row.kind == RequestKind::Envoy { Node::grpc } else { Node::data };
    let (addresses, servers, access) = match target {
        Target::Nodes(cluster, access) => {
            (cluster.nodes().iter().map(address).collect(), processes(cluster), access.clone())
        }
        Target::Leader(cluster) => {
            (vec![address(cluster.node(cluster.leader().await))], processes(cluster), Access::default())
        }
        Target::Via(cluster, gateway) => (vec![*gateway], processes(cluster), Access::default()),
        Target::Library(cluster, _) => (vec![], processes(cluster), Access::default()),
        Target::Other(addresses, servers) => (addresses.clone(), servers.clone(), Access::default()),
    };
    if let Target::Nodes(cluster, _) = target
        && (access.is_encrypted || row.connections >= MANY_CONNECTIONS)
    {
        let load = load(row, addresses, access, HANDSHAKES + span + Duration::from_secs(1));
        let (throughput, sample) = tokio::join!(load, count_after_handshakes(cluster, span));
        return Ok((sample?, throughput?.requests));
    }
    let before = total_cpu(&servers)?;
    let Throughput { requests, rate } = match target {
        Target::Library(_, client) => library::load(client, row, span).await?,
        _ => load(row, addresses, access, span).await?,
    };
    let (cpu, each) = (total_cpu(&servers)?.saturating_sub(before), row.kind.decisions());
    Ok((Sample::new(rate * each as f64, requests * each, cpu), requests))
}

async fn count_after_handshakes(cluster: &Cluster, span: Duration) -> Result<Sample, String> {
    let read = async || {
        let admitted = Usage::of(cluster).await?.count("admitted");
        Ok::<_, String>((admitted, total_cpu(&processes(cluster))?, Instant::now()))
    };
    pause(HANDSHAKES).await;
    let (admitted_before, cpu_before, began) = read().await?;
    pause(span).await;
    let (admitted, cpu, ended) = read().await?;
    let decisions = admitted - admitted_before;
    Ok(Sample::new(decisions as f64 / (ended - began).as_secs_f64(), decisions, cpu.saturating_sub(cpu_before)))
}

async fn load(row: Row, addresses: Vec<SocketAddr>, access: Access, span: Duration) -> Result<Throughput, String> {
    let load = tokio::task::spawn_blocking(move || match row.kind {
        RequestKind::Envoy => h2load::load(&addresses, row.connections, &access, span),
        _ => wrk::load(&addresses, row, &access, span),
    });
    load.await.map_err(|error| error.to_string())?.map_err(|why| format!("{}: not reported, because {why}", row.name))
}
