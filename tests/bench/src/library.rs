//! Measures checks through the Rust library: with and without combining, next to throttlecrab-server's single requests.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use quorate_client::{Client, ClientBuilder};
use quorate_harness::cluster::Cluster;

use crate::peers::servers::Peer;
use crate::process::Process;
use crate::report::{Figure, median, ratio};
use crate::rows::{PREFIX, RequestKind, Row, SINGLES};
use crate::throughput::{self, Target};
use crate::wrk::Throughput;
use crate::{Options, servers};

/// As many as the three load generators of the other rows have connections.
const CALLERS: u32 = 3 * SINGLES.connections;
const COMBINING: Row = Row { name: "combining", kind: RequestKind::Hits, connections: CALLERS, ..SINGLES };
const NOT_COMBINING: Row = Row { name: "not combining", ..COMBINING };
const TO_LEADER: Row = Row { name: "to the leader", ..COMBINING };
const THROTTLECRAB: Row = Row { name: "throttlecrab", kind: RequestKind::Throttle, ..SINGLES };

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = servers::cluster().await?;
    let throttlecrab = Peer::Throttlecrab.start(cluster.dir()).await?;
    let client = |builder| connect(&cluster, builder);
    let (combining, not_combining) = (client(Client::builder())?, client(Client::builder().combine(false))?);
    let rows = [
        (COMBINING, Target::Library(&cluster, combining)),
        (THROTTLECRAB, Target::Other(vec![throttlecrab.address; 3], vec![Process::of(&throttlecrab)])),
        (TO_LEADER, Target::Library(&cluster, client(Client::builder().prefer_leader())?)),
        (NOT_COMBINING, Target::Library(&cluster, not_combining)),
    ];
    let mut figures = throughput::measure(options, &rows).await?;
    let lone = [true, false].map(|combines| client(Client::builder().prefer_leader().combine(combines)));
    let [with, without] = lone;
    figures.extend(lone_latencies(options, [with?, without?]).await?);
    let ratios = [
        (COMBINING.name, THROTTLECRAB.name),
        (TO_LEADER.name, THROTTLECRAB.name),
        (NOT_COMBINING.name, THROTTLECRAB.name),
        ("combining, CPU time", "not combining, CPU time"),
        ("lone, combining", "lone, not combining"),
    ];
    figures.extend(ratios.map(|(of, by)| ratio(&figures, of, by)));
    Ok(figures)
}

fn connect(cluster: &Cluster, builder: ClientBuilder) -> Result<Client, String> {
    let urls = cluster.addresses().into_iter().map(|address| format!("http://{address}"));
    builder.endpoints(urls).build().map_err(|error| error.to_string())
}

/// Lets the row's callers send one check after the other.
pub async fn load(client: &Client, row: Row, span: Duration) -> Result<Throughput, String> {
    let began = Instant::now();
    let caller = |index: u32| {
        let client = client.clone();
        tokio::spawn(async move {
            let mut checks = 0;
            while began.elapsed() < span {
                admit(&client, (u64::from(index) + checks * u64::from(row.connections)) % u64::from(row.keys)).await?;
                checks += 1;
            }
            Ok::<_, String>(checks)
        })
    };
    let counts = try_join_all((0..row.connections).map(caller)).await.map_err(|error| error.to_string())?;
    let requests: u64 = counts.into_iter().sum::<Result<_, _>>()?;
    Ok(Throughput { requests, rate: requests as f64 / began.elapsed().as_secs_f64() })
}

/// The median latency of a check without any other. The two clients alternate, so that the disk's moods affect both.
async fn lone_latencies(options: Options, clients: [Client; 2]) -> Result<[Figure; 2], String> {
    let mut figures = ["lone, combining", "lone, not combining"].map(|name| Figure::new(name, "ms", vec![]));
    for _ in 0..options.runs {
        let (began, mut latencies) = (Instant::now(), [vec![], vec![]]);
        while began.elapsed() < options.span() {
            for (client, latencies) in clients.iter().zip(&mut latencies) {
                let sent = Instant::now();
                admit(client, 0).await?;
                latencies.push(sent.elapsed().as_secs_f64() * 1000.0);
            }
        }
        figures.iter_mut().zip(latencies).for_each(|(figure, latencies)| figure.runs.push(median(&latencies)));
    }
    Ok(figures)
}

async fn admit(client: &Client, key: u64) -> Result<(), String> {
    let decision = client.check(format!("{PREFIX}{key}")).await.map_err(|error| error.to_string())?;
    if decision.admitted && !decision.limits.is_empty() { Ok(()) } else { Err(format!("unexpected: {decision:?}")) }
}
