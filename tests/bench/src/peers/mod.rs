//! Measures other rate limiters and the floor next to Quorate, on the same host and in the same rounds.
//!
//! The other rate limiters decide in memory, and write to no disk. Quorate replicates each decision to three disks.

use std::path::Path;

use self::servers::Peer;
use crate::Options;
use crate::process::Process;
use crate::report::{Figure, ratio};
use crate::rows::{ENVOY, FEW, RequestKind, Row, SINGLES};
use crate::servers::{ReferenceServer, cluster};
use crate::throughput::{self, Target};

mod admissions;
pub mod redis;
mod redis_benchmark;
pub mod redis_protocol;
pub mod servers;

/// The length of the bare server's body, with which its response is about as long as a node's with all headers.
const BODY_BYTES: &str = "100";

const RATIOS: [(&str, &str); 6] = [
    ("Quorate, 3 x 192", "throttlecrab"),
    ("Quorate, 3 x 64", "throttlecrab"),
    ("Quorate, gRPC", "envoyproxy/ratelimit"),
    ("Quorate, 3 x 192", "floor"),
    ("Quorate, 3 x 192, CPU time", "floor, CPU time"),
    ("Quorate, one client, CPU time", "floor, one client, CPU time"),
];

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = cluster().await?;
    let bare = ReferenceServer::start("bare_server", &[BODY_BYTES])?;
    let floor = start_floor([cluster.dir(); 3])?;
    let throttlecrab = Peer::Throttlecrab.start(cluster.dir()).await?;
    let redis = Peer::Redis.start(cluster.dir()).await?;
    let ratelimit = Peer::Ratelimit(redis.address).start(cluster.dir()).await?;
    let admitted = admissions::measure(&cluster, throttlecrab.address, ratelimit.address, redis.address).await?;

    let named = |name, row| Row { name, ..row };
    let one_client = Row { connections: 1, ..SINGLES };
    let other = |address, processes| Target::Other(vec![address; 3], processes);
    let floor_processes = Vec::from(floor.each_ref().map(ReferenceServer::process));
    let rows = [
        (named("bare axum", SINGLES), other(bare.address, vec![bare.process()])),
        (named("floor", SINGLES), other(floor[0].address, floor_processes.clone())),
        (named("Quorate, 3 x 192", SINGLES), Target::plain(&cluster)),
        (
            Row { name: "throttlecrab", kind: RequestKind::Throttle, ..SINGLES },
            other(throttlecrab.address, vec![Process::of(&throttlecrab)]),
        ),
        (Row { name: "Quorate, 3 x 64", connections: FEW, ..SINGLES }, Target::plain(&cluster)),
        (
            named("envoyproxy/ratelimit", ENVOY),
            other(ratelimit.address, vec![Process::of(&ratelimit), Process::of(&redis)]),
        ),
        (named("Quorate, gRPC", ENVOY), Target::plain(&cluster)),
        (named("floor, one client", one_client), Target::Other(vec![floor[0].address], floor_processes)),
        (named("Quorate, one client", one_client), Target::Leader(&cluster)),
    ];
    let mut figures = throughput::measure(options, &rows).await?;
    figures.extend(RATIOS.map(|(of, by)| ratio(&figures, of, by)));
    figures.extend(admitted);
    Ok(figures)
}

/// The leader, and its two followers, each with its log in one of the directories.
pub fn start_floor(dirs: [&Path; 3]) -> Result<[ReferenceServer; 3], String> {
    let [own, first, second] = [0, 1, 2].map(|index| dirs[index].join(format!("floor-{index}")).display().to_string());
    let (first, second) = (ReferenceServer::start("floor", &[&first])?, ReferenceServer::start("floor", &[&second])?);
    let leader = ReferenceServer::start("floor", &[&own, &first.address.to_string(), &second.address.to_string()])?;
    Ok([leader, first, second])
}
