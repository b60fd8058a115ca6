//! Measures other rate limiters next to Quorate, on the same host and in the same rounds: `make bench ONLY=peers`.
//!
//! Each of them decides in memory, and none of them writes to a disk. Quorate replicates each decision to three disks.

use std::net::SocketAddr;
use std::time::Duration;

use self::servers::{Peer, PeerServer};
use super::Options;
use super::process::Process;
use super::report::{Figure, format_value};
use super::rows::{RequestKind, Row, Target};
use super::servers::{BareServer, cluster};
use super::wrk;
use quorate_harness::cluster::{Cluster, Node};

mod admissions;
mod h2load;
mod redis;
mod redis_benchmark;
pub mod redis_protocol;
mod servers;

/// What receives the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Service {
    BareAxum,
    BareHyper,
    BareTonic,
    Throttlecrab,
    /// Over HTTP, with requests of this kind.
    Quorate(RequestKind),
    QuorateGrpc,
    Ratelimit,
    /// The usual script, with this many commands at a time on each connection.
    Redis(u32),
}

/// A row of the table. All have three load generators, each with `connections`; only Redis has a single one.
struct PeerRow {
    name: &'static str,
    service: Service,
    connections: u32,
    /// The number of different clients.
    keys: u32,
}

const ROWS: [PeerRow; 13] = [
    row("bare axum", Service::BareAxum, 192, MANY),
    row("bare hyper", Service::BareHyper, 192, MANY),
    row("throttlecrab-server over HTTP, one node", Service::Throttlecrab, 192, MANY),
    row("Quorate over HTTP, 192 connections a node", Service::Quorate(RequestKind::Increment), 192, MANY),
    row("Quorate over HTTP, 64 connections a node", Service::Quorate(RequestKind::Increment), 64, MANY),
    row("Quorate over HTTP, denied", Service::Quorate(RequestKind::Denied), 192, 1000),
    row("Quorate over HTTP, leased, one client", Service::Quorate(RequestKind::Leased), 192, 1),
    row("Quorate over HTTP, leased, 1000 clients", Service::Quorate(RequestKind::Leased), 192, 1000),
    row("Redis with a script", Service::Redis(1), 576, MANY),
    row("Redis with a script, 32 at a time", Service::Redis(32), 576, MANY),
    row("bare tonic", Service::BareTonic, 4, 1),
    row("envoyproxy/ratelimit with Redis over gRPC", Service::Ratelimit, 4, 1),
    row("Quorate over gRPC", Service::QuorateGrpc, 4, 1),
];

/// Many clients, so that their counters are spread over memory.
const MANY: u32 = 100_000;

const fn row(name: &'static str, service: Service, connections: u32, keys: u32) -> PeerRow {
    PeerRow { name, service, connections, keys }
}

/// The requests of each row are compared with those of this one.
const REFERENCES: [(usize, usize); 10] =
    [(1, 0), (2, 0), (3, 0), (3, 2), (4, 2), (5, 0), (6, 0), (7, 0), (12, 11), (12, 10)];

/// The processor time of processes that may not exist for some services.
fn cpu(processes: &[Process]) -> Result<Duration, String> {
    processes.iter().map(|process| process.cpu()).sum()
}

struct Services {
    axum: BareServer,
    hyper: BareServer,
    tonic: BareServer,
    throttlecrab: PeerServer,
    ratelimit: PeerServer,
    redis: PeerServer,
    cluster: Cluster,
}

impl Services {
    async fn start() -> Result<Self, String> {
        const BODY_BYTES: usize = 100;
        let cluster = cluster().await?;
        let redis = PeerServer::start(Peer::Redis, cluster.dir()).await?;
        Ok(Self {
            axum: BareServer::start("axum", BODY_BYTES)?,
            hyper: BareServer::start("hyper", BODY_BYTES)?,
            tonic: BareServer::start("tonic", BODY_BYTES)?,
            throttlecrab: PeerServer::start(Peer::Throttlecrab, cluster.dir()).await?,
            ratelimit: PeerServer::start(Peer::Ratelimit(redis.address), cluster.dir()).await?,
            redis,
            cluster,
        })
    }

    fn processes(&self, service: Service) -> Vec<Process> {
        match service {
            Service::BareAxum => vec![self.axum.process()],
            Service::BareHyper => vec![self.hyper.process()],
            Service::BareTonic => vec![self.tonic.process()],
            Service::Throttlecrab => vec![self.throttlecrab.process()],
            Service::Redis(_) => vec![self.redis.process()],
            Service::Ratelimit => vec![self.ratelimit.process(), self.redis.process()],
            Service::Quorate(_) | Service::QuorateGrpc => {
                self.cluster.nodes().iter().map(|node| Process(node.pid())).collect()
            }
        }
    }

    /// The addresses for the three load generators.
    fn targets(&self, service: Service) -> Vec<SocketAddr> {
        let one = match service {
            Service::BareAxum => self.axum.address(),
            Service::BareHyper => self.hyper.address(),
            Service::BareTonic => self.tonic.address(),
            Service::Throttlecrab => self.throttlecrab.address,
            Service::Ratelimit => self.ratelimit.address,
            Service::Redis(_) => self.redis.address,
            Service::Quorate(_) => return self.cluster.addresses(),
            Service::QuorateGrpc => return self.cluster.nodes().iter().map(Node::grpc).collect(),
        };
        vec![one; 3]
    }

    /// Requests per second, and processor time in seconds per million requests.
    async fn measure(&self, row: &PeerRow, span: Duration) -> Result<(f64, f64), String> {
        let (processes, targets) = (self.processes(row.service), self.targets(row.service));
        let (service, keys, connections) = (row.service, row.keys, row.connections);
        let http = move |targets: &[SocketAddr], kind| {
            let row = Row { name: "peers", kind, target: Target::All, keys, connections };
            wrk::load(targets, row, span).map(|load| (load.rate, load.requests as f64))
        };
        let load = move || match service {
            Service::BareAxum | Service::BareHyper => http(&targets, RequestKind::Increment),
            Service::Throttlecrab => http(&targets, RequestKind::Throttle),
            Service::Quorate(kind) => http(&targets, kind),
            Service::BareTonic | Service::Ratelimit | Service::QuorateGrpc => h2load::load(&targets, connections, span),
            Service::Redis(pipelined) => redis::load(targets[0], connections, pipelined, keys, span),
        };
        let before = cpu(&processes)?;
        let load = tokio::task::spawn_blocking(load).await.map_err(|error| error.to_string())?;
        let (rate, requests) = load.map_err(|why| format!("{}: {why}", row.name))?;
        Ok((rate, cpu(&processes)?.saturating_sub(before).as_secs_f64() / requests * 1e6))
    }
}

/// Measures all rows in rounds, and prints the progress.
pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let services = Services::start().await?;
    let mut figures = admissions::measure(&services).await?;
    let mut samples: [Vec<(f64, f64)>; ROWS.len()] = Default::default();
    for run in 0..=options.runs {
        for (row, samples) in ROWS.iter().zip(&mut samples) {
            // The first round only creates connections and counters.
            let seconds = if run == 0 { 1 } else { options.seconds };
            let sample = services.measure(row, Duration::from_secs(seconds)).await?;
            if run > 0 {
                println!("run {run} of {}: {:<44} {:>9}/s", options.runs, row.name, format_value(sample.0));
                samples.push(sample);
            }
        }
    }
    for (row, samples) in ROWS.iter().zip(&samples) {
        figures.push(Figure::new(row.name, "decisions/s", samples.iter().map(|sample| sample.0).collect()));
    }
    for (of, by) in REFERENCES {
        // Divides each run by the reference's run of the same round.
        let ratios = samples[of].iter().zip(&samples[by]).map(|(of, by)| of.0 / by.0).collect();
        figures.push(Figure::new(format!("{} / {}", ROWS[of].name, ROWS[by].name), "ratio", ratios));
    }
    for (row, samples) in ROWS.iter().zip(&samples) {
        let cpu = samples.iter().map(|sample| sample.1).collect();
        figures.push(Figure::new(format!("{}, processor time", row.name), "s per million decisions", cpu));
    }
    Ok(figures)
}
