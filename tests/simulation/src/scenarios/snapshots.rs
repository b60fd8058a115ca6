//! A snapshot that takes longer to send than the leader takes to make the next one.

use std::time::Duration;

use quorate_limits::{KeyOperation, Keyspace};
use quorate_node_platform::Platform as _;
use quorate_node_replica::consensus::Tuning;

use super::cluster::{self, Cluster, LEADER, OTHER_FOLLOWER, TIMEOUT, script, sleep_ms};
use crate::Sim;
use crate::run::Report;
use crate::world::WorldConfig;

/// A follower needs such a snapshot while the log keeps growing. It must catch up.
pub fn slow_transfer(seed: u64) -> Report {
    script(seed, None, config, catch_up)
}

/// The same where the leader may keep no log for it, which shows that the transfer is slow enough.
pub fn slow_transfer_without_log(seed: u64) -> Report {
    let config = || WorldConfig { tuning: Tuning { keep_for_follower: 0, ..config().tuning }, ..config() };
    script(seed, None, config, catch_up)
}

fn config() -> WorldConfig {
    let tuning = Tuning { snapshot_every: 20, keep_behind_snapshot: 2, snapshot_piece_bytes: 64, ..Tuning::default() };
    WorldConfig { tuning, ..cluster::config() }
}

async fn catch_up(cluster: &Cluster) {
    let leader = cluster.node(LEADER);
    let keyspace = leader.node.limiter().keyspace("redis").unwrap();
    let write = async |keys: u16| {
        let operations = increments(&keyspace, keys);
        leader.until_crash(leader.node.limiter().apply_to_keys(&keyspace, &operations, TIMEOUT)).await;
        sleep_ms(20).await;
    };
    cluster.world().crash(OTHER_FOLLOWER);
    write(1500).await;
    let away_until = Sim::now() + Duration::from_secs(4);
    while Sim::now() < away_until {
        write(1).await;
    }
    cluster.start(&[OTHER_FOLLOWER]).await;
    let (deadline, applied) = (Sim::now() + TIMEOUT, |host| cluster.node(host).status().applied.unwrap_or(0));
    while applied(OTHER_FOLLOWER) + 5 < applied(LEADER) {
        assert!(Sim::now() < deadline, "the follower does not catch up");
        write(1).await;
    }
}

fn increments(keyspace: &Keyspace, keys: u16) -> Vec<KeyOperation> {
    (0..keys).map(|number| KeyOperation::Add { key: keyspace.key(&number.to_le_bytes()), by: 1 }).collect()
}
