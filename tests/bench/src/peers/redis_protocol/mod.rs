//! Measures Quorate's Redis protocol next to throttlecrab-server and Redis, in the same rounds: `make bench ONLY=redis`.
//!
//! The rows of a ratio get the same load generators, connections and keys. Figures are only reported if the counters
//! contain every decision that the load generators counted.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use self::commands::Counting;
use super::redis;
use super::redis_benchmark::{CommandLoad, RANDOM_KEY};
use super::servers::Peer;
use crate::process::{Process, total_cpu};
use crate::report::{Figure, format_value};
use crate::rows::{Access, MANY};
use crate::{Options, h2load};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::redis::start_cluster;
use quorate_harness::server::Server;

mod commands;
mod totals;

/// Each row has one load generator for each node of Quorate, whatever it measures.
const GENERATORS: u8 = 3;
/// Connections of each redis-benchmark, as in the rows over HTTP.
const CONNECTIONS: u32 = 192;
/// Connections of each h2load, as in the rows over gRPC.
const GRPC_CONNECTIONS: u32 = 4;

/// The server that has the counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Store {
    Quorate,
    Throttlecrab,
    Redis,
    DurableRedis,
}

#[derive(Clone, Copy, Debug)]
enum Workload {
    /// From redis-benchmark, with this many in flight on each connection.
    Commands(Counting, u32),
    /// From h2load, through one envoyproxy/ratelimit for each load generator.
    Ratelimit,
}

#[derive(Clone, Copy, Debug)]
struct StoreRow {
    name: &'static str,
    store: Store,
    workload: Workload,
}

const fn row(name: &'static str, store: Store, workload: Workload) -> StoreRow {
    StoreRow { name, store, workload }
}

const ROWS: [StoreRow; 9] = [
    row("throttlecrab-server, THROTTLE", Store::Throttlecrab, Workload::Commands(Counting::Throttle, 1)),
    row("Quorate, CL.THROTTLE", Store::Quorate, Workload::Commands(Counting::CellThrottle, 1)),
    row("Redis, script, pipelines of 32", Store::Redis, Workload::Commands(Counting::Script, 32)),
    row("Quorate, CL.THROTTLE, pipelines of 32", Store::Quorate, Workload::Commands(Counting::CellThrottle, 32)),
    row("Redis, INCR, pipelines of 32", Store::Redis, Workload::Commands(Counting::Increment, 32)),
    row("Quorate, INCR, pipelines of 32", Store::Quorate, Workload::Commands(Counting::Increment, 32)),
    row("ratelimit on Redis with appendfsync always", Store::DurableRedis, Workload::Ratelimit),
    row("ratelimit on Quorate", Store::Quorate, Workload::Ratelimit),
    row("ratelimit on Redis in memory", Store::Redis, Workload::Ratelimit),
];

/// Indexes into [`ROWS`]: Quorate's row, and the neighbouring row that it is divided by.
const RATIOS: [(usize, usize); 5] = [(1, 0), (3, 2), (5, 4), (7, 6), (7, 8)];

/// The result of one row in one round.
#[derive(Clone, Copy, Debug)]
struct RowSample {
    /// Decisions per second.
    rate: f64,
    decisions: u64,
    /// Of the store and of envoyproxy/ratelimit, but not of the load generators.
    cpu: Duration,
}

struct Stores {
    /// Each envoyproxy/ratelimit with its store. They come first, so that they end before the stores.
    ratelimits: Vec<(Store, Server)>,
    throttlecrab: Server,
    redis: Server,
    durable_redis: Server,
    cluster: Cluster,
    script_digest: String,
}

impl Stores {
    async fn start() -> Result<Self, String> {
        let cluster = start_cluster(ClusterBuilder::new(GENERATORS).exclusive()).await;
        let redis = Peer::Redis.start(cluster.dir()).await?;
        let mut stores = Self {
            ratelimits: vec![],
            throttlecrab: Peer::ThrottlecrabResp.start(cluster.dir()).await?,
            durable_redis: Peer::DurableRedis.start(cluster.dir()).await?,
            script_digest: redis::load_script(redis.address)?,
            redis,
            cluster,
        };
        for store in [Store::Quorate, Store::Redis, Store::DurableRedis] {
            for address in stores.addresses(store) {
                let ratelimit = Peer::Ratelimit(address).start(stores.cluster.dir()).await?;
                stores.ratelimits.push((store, ratelimit));
            }
        }
        Ok(stores)
    }

    /// The store's only server; `None` for Quorate.
    fn peer(&self, store: Store) -> Option<&Server> {
        match store {
            Store::Quorate => None,
            Store::Throttlecrab => Some(&self.throttlecrab),
            Store::Redis => Some(&self.redis),
            Store::DurableRedis => Some(&self.durable_redis),
        }
    }

    /// One address for each load generator.
    fn addresses(&self, store: Store) -> Vec<SocketAddr> {
        match self.peer(store) {
            Some(peer) => vec![peer.address; GENERATORS.into()],
            None => self.cluster.nodes().iter().map(Node::redis_address).collect(),
        }
    }

    fn ratelimits(&self, store: Store) -> impl Iterator<Item = &Server> {
        self.ratelimits.iter().filter(move |(own, _)| *own == store).map(|(_, ratelimit)| ratelimit)
    }

    fn processes(&self, row: StoreRow) -> Vec<Process> {
        let mut processes = match self.peer(row.store) {
            Some(peer) => vec![Process::of(peer)],
            None => self.cluster.nodes().iter().map(|node| Process(node.pid())).collect(),
        };
        if matches!(row.workload, Workload::Ratelimit) {
            processes.extend(self.ratelimits(row.store).map(Process::of));
        }
        processes
    }

    /// Puts load on a row for about `span`, if its rate stays near `expected_rate`.
    fn measure(&self, row: StoreRow, span: Duration, expected_rate: f64) -> Result<RowSample, String> {
        let processes = self.processes(row);
        let before = total_cpu(&processes)?;
        let (rate, decisions) = match row.workload {
            Workload::Commands(counting, pipelined) => {
                // Each write is one pipeline. A connection makes at least a few.
                let writes = expected_rate * span.as_secs_f64() / f64::from(u32::from(GENERATORS) * pipelined);
                let commands = (writes as u64).max(u64::from(4 * CONNECTIONS)) * u64::from(pipelined);
                let key = counting.key_prefix(pipelined) + RANDOM_KEY;
                let load = CommandLoad { connections: CONNECTIONS, pipelined, keys: MANY, commands };
                let rate = load.run(&self.addresses(row.store), &counting.decision(&key, &self.script_digest))?;
                (rate, commands * u64::from(GENERATORS))
            }
            Workload::Ratelimit => {
                let targets: Vec<_> = self.ratelimits(row.store).map(|ratelimit| ratelimit.address).collect();
                let load = h2load::load(&targets, GRPC_CONNECTIONS, &Access::default(), span)?;
                (load.rate, load.requests)
            }
        };
        Ok(RowSample { rate, decisions, cpu: total_cpu(&processes)?.saturating_sub(before) })
    }

    /// Fails unless the row's counters contain the decisions of all its `samples`.
    async fn check_total(&self, row: StoreRow, samples: &[RowSample], started: SystemTime) -> Result<(), String> {
        let address = self.addresses(row.store)[0];
        let (total, unanswered_max) = match row.workload {
            Workload::Commands(counting, pipelined) => (totals::of_commands(address, counting, pipelined).await?, 0),
            // h2load abandons the requests that are in flight when its time is over.
            Workload::Ratelimit => (
                totals::of_ratelimit(address, started).await?,
                u32::from(GENERATORS) * GRPC_CONNECTIONS * h2load::STREAMS,
            ),
        };
        let counted: u64 = samples.iter().map(|sample| sample.decisions).sum();
        println!("{}: the load counted {counted} decisions, and the counters contain {total}", row.name);
        if (counted..=counted + u64::from(unanswered_max) * samples.len() as u64).contains(&total) {
            return Ok(());
        }
        Err(format!("{}: the totals differ, so decisions failed, were lost or were counted twice", row.name))
    }
}

/// Rounds that are not reported. The first finds each row's rate, and the second creates the keys.
const WARM_UPS: u32 = 2;

/// Measures all rows in rounds, and prints the progress.
pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let started = SystemTime::now();
    let stores = Stores::start().await?;
    let mut samples: [Vec<RowSample>; ROWS.len()] = Default::default();
    for round in 0..WARM_UPS + options.runs {
        let span = Duration::from_secs(if round == 0 { 1 } else { options.seconds });
        let label = match round.checked_sub(WARM_UPS) {
            Some(run) => format!("run {} of {}", run + 1, options.runs),
            None => "warming up".to_owned(),
        };
        let mut turns: Vec<_> = ROWS.into_iter().zip(&mut samples).collect();
        // Neither side of a ratio is always first.
        if round % 2 == 1 {
            turns.reverse();
        }
        for (row, samples) in turns {
            let expected_rate = samples.last().map_or(0.0, |sample| sample.rate);
            let sample = tokio::task::block_in_place(|| stores.measure(row, span, expected_rate));
            let sample = sample.map_err(|why| format!("{}: {why}", row.name))?;
            println!("{label}: {:<44} {:>9}/s", row.name, format_value(sample.rate));
            samples.push(sample);
        }
    }
    for (row, samples) in ROWS.into_iter().zip(&samples) {
        stores.check_total(row, samples, started).await?;
    }
    Ok(figures(&samples.each_ref().map(|samples| &samples[WARM_UPS as usize..])))
}

fn figures(samples: &[&[RowSample]]) -> Vec<Figure> {
    let mut figures = vec![];
    for (row, samples) in ROWS.iter().zip(samples) {
        figures.push(Figure::new(row.name, "decisions/s", samples.iter().map(|sample| sample.rate).collect()));
    }
    for (of, by) in RATIOS {
        // Divides each run by the other row's run of the same round.
        let ratios = samples[of].iter().zip(samples[by]).map(|(of, by)| of.rate / by.rate).collect();
        figures.push(Figure::new(format!("{} / {}", ROWS[of].name, ROWS[by].name), "ratio", ratios));
    }
    for (row, samples) in ROWS.iter().zip(samples) {
        let cpu = samples.iter().map(|sample| sample.cpu.as_secs_f64() * 1e6 / sample.decisions as f64).collect();
        figures.push(Figure::new(format!("{}, CPU time", row.name), "µs per decision", cpu));
    }
    figures
}
