//! Starts four services of three processes each. All flush a decision on two disks before they respond.

use std::any::Any;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::server::Server;

use super::plain_load::{self, Protocol};
use crate::latency::arrivals::Pace;
use crate::peers::redis::redis_cli;
use crate::peers::servers::Peer;
use crate::peers::start_floor;
use crate::process::Process;
use crate::servers::ReferenceServer;
use crate::{previous, servers};

pub const NAMES: [&str; 4] = ["this build", "previous", "floor", "Redis"];

pub struct Sides {
    /// In the order of [`NAMES`].
    pub all: [Side; 4],
    /// The processes end when this is dropped.
    _running: Box<dyn Any>,
}

pub struct Side {
    pub processes: Vec<Process>,
    targets: Vec<SocketAddr>,
    protocol: Protocol,
}

impl Sides {
    /// The processes of each side store their data below these directories, one in each.
    pub async fn start(dirs: [&Path; 3]) -> Result<Self, String> {
        let this = ClusterBuilder::new(3).exclusive().build().await;
        let previous = ClusterBuilder::new(3).with_lock_of(&this).program(&previous::program()?).build().await;
        let nodes =
            [Side::of_cluster(&this, dirs, "this").await?, Side::of_cluster(&previous, dirs, "previous").await?];
        let floor = start_floor(dirs)?;
        let redis = start_redis(dirs, None).await?;
        let [this_side, previous_side] = nodes;
        let all = [
            this_side,
            previous_side,
            Side {
                processes: floor.iter().map(ReferenceServer::process).collect(),
                targets: vec![floor[0].address],
                protocol: Protocol::Http,
            },
            Side {
                processes: redis.iter().map(Process::of).collect(),
                targets: vec![redis[0].address],
                protocol: Protocol::Redis,
            },
        ];
        Ok(Self { all, _running: Box::new((this, previous, floor, redis)) })
    }
}

/// The primary comes first. `preloaded` is a library for `LD_PRELOAD`.
pub async fn start_redis(dirs: [&Path; 3], preloaded: Option<&Path>) -> Result<Vec<Server>, String> {
    let mut redis = vec![];
    for dir in dirs {
        redis.push(Peer::DurableRedis.start_with(dir, preloaded).await?);
    }
    for replica in &redis[1..] {
        follow(replica.address, redis[0].address).await?;
    }
    Ok(redis)
}

/// Makes a Redis the replica of another, and waits until it has an append-only file again.
async fn follow(replica: SocketAddr, primary: SocketAddr) -> Result<(), String> {
    redis_cli(primary, &["CONFIG", "SET", "repl-diskless-sync-delay", "0"])?;
    redis_cli(replica, &["REPLICAOF", &primary.ip().to_string(), &primary.port().to_string()])?;
    let lines = ["master_link_status:up", "aof_enabled:1", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"];
    eventually(TIMEOUT, "the replica of Redis is in sync", async || {
        let info = redis_cli(replica, &["INFO"])?;
        lines.iter().find(|line| !info.contains(**line)).map_or(Ok(()), |line| Err(format!("INFO lacks {line}")))
    })
    .await;
    Ok(())
}

impl Side {
    async fn of_cluster(cluster: &Cluster, dirs: [&Path; 3], name: &str) -> Result<Self, String> {
        for (node, dir) in cluster.nodes().iter().zip(dirs) {
            node.set("DATA_DIR", dir.join(format!("{name}-{}", node.name())).display().to_string());
        }
        cluster.start_nodes(..).await;
        servers::put_policies(cluster.node(0).admin_client()).await?;
        let targets = cluster.nodes().iter().map(Node::data).collect();
        Ok(Self { processes: servers::processes(cluster), targets, protocol: Protocol::Http })
    }

    /// Returns the response times in milliseconds, sorted. Each request is for another client.
    pub async fn load(&self, pace: Pace, span: Duration) -> Result<Vec<f64>, String> {
        plain_load::run(self.targets.clone(), self.protocol, pace, span).await
    }
}
