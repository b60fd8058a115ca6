//! A cluster loses its quorum for good, and a new one starts from its survivor.
//!
//! The [ledger](crate::oracles::ledger) follows one log from its first entry, so it ends with the old cluster. In the new one,
//! all nodes must have the same state after each entry, and the script checks what clients see.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_limits::{LockOutcome, Restore};
use quorate_node_platform::Platform as _;
use quorate_node_replica::node::Backup;
use quorate_node_replica::probe::{self, Step};

use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, TIMEOUT, config, until};
use crate::run::{Report, run_scenario};
use crate::workload::{self, Key, Kind};
use crate::world::{RunningNode, WorldConfig};
use crate::{Sim, chance, hold_clients};

const COUNTER: Key = Key { kind: Kind::Long, client: "a" };
const PAUSE: Duration = Duration::from_secs(15);
/// The host on which a disk of the old cluster returns.
const LATE: usize = 3;

fn with_a_spare_host() -> WorldConfig {
    let config = config();
    WorldConfig { later_hosts: 1, clock_rates: vec![config.clock_rates[0]; HOSTS.len() + 1], ..config }
}

/// The leader and one follower acknowledge hits, and the leader and the other follower are lost. The survivor's state is restored
/// twice, each time with power losses at random moments.
pub fn lost_quorum(seed: u64) -> Report {
    run_scenario(seed, None, with_a_spare_host, |run| async move {
        let cluster = Cluster { run };
        cluster.bootstrap().await;
        let mut token = acquire(&cluster.node(LEADER), "old").await.expect("the lock is free");
        cluster.world().cut_off(OTHER_FOLLOWER);
        let left = charge(&cluster.node(LEADER), 2).await.expect("the cluster has a quorum");
        cluster.world().lose_power(LEADER);
        if chance::happens(500) {
            cluster.world().lose_power(FOLLOWER);
            cluster.start(&[FOLLOWER]).await;
        }
        let survivor = cluster.node(FOLLOWER);
        assert!(survivor.until_crash(survivor.node.backup()).await.unwrap().is_err(), "there is no leader");
        let backup = survivor.until_crash(async { survivor.node.stale_backup() }).await.unwrap().unwrap();
        cluster.world().disk(LATE).restore(cluster.world().disk(OTHER_FOLLOWER).copy().expect("the disk has data"));
        cluster.world().network().heal();
        for round in 1..=2 {
            let began = Sim::now();
            restore(&cluster, &backup, round * 1000).await;
            cluster.start(&[LATE]).await;
            let (node, old) = (cluster.node(chance::index(HOSTS.len())), cluster.node(LATE));
            assert_eq!(charge(&node, 1).await, Some(left - 1), "acknowledged hits are lost or counted twice");
            assert!(charge(&old, 1).await.is_none() && !old.is_ready(), "a node of the old cluster decides");
            let before = token;
            token = loop {
                if let Some(token) = acquire(&node, "new").await {
                    break token;
                }
                assert!(Sim::now() < began + PAUSE + 3 * TIMEOUT, "the pause does not end");
                Sim::sleep(Duration::from_millis(500)).await;
            };
            assert!(Sim::now() >= began + PAUSE && token > before, "token {token} after {before}, or during the pause");
        }
    })
}

/// Replaces the cluster, and waits until the new one is ready.
async fn restore(cluster: &Cluster, backup: &Backup, wall_clock_us: u64) {
    let world = cluster.world();
    world.stop_all();
    world.stop_bootstrapping();
    probe::watch(None);
    // The tasks of the old nodes end.
    Sim::sleep(Duration::from_secs(6)).await;
    watch_for_agreement();
    for host in HOSTS {
        world.disk(host).wipe();
    }
    cluster.start(&HOSTS).await;
    let restore =
        Restore { backup: 1, age_ns: 0, wall_clock_us, pause_ns: Some(hold_clients::nanos(PAUSE)), voters: 3 };
    let mut losses = chance::index(4);
    while cluster.node(LEADER).node.restored_from(restore.backup).is_none() {
        let (first, state) = (cluster.node(LEADER), backup.state.clone().thaw().restore(&restore).unwrap());
        let power_loss = async {
            if losses > 0 {
                losses -= 1;
                Sim::sleep(chance::micros(0, 12_000)).await;
                world.crash(LEADER);
            }
        };
        let (restored, ()) = futures::join!(first.until_crash(first.node.restore(state)), power_loss);
        assert!(restored.is_none_or(|restored| restored.is_ok()), "the restore fails");
        cluster.start(&[LEADER]).await;
    }
    until("all nodes are ready", COMMIT_TIME, || {
        let first = cluster.node(LEADER);
        let voters = first.status().members.iter().filter(|member| member.voter).count();
        assert!(voters == HOSTS.len() || !first.is_ready(), "a node is ready with {voters} voters");
        HOSTS.iter().all(|host| cluster.node(*host).is_ready())
    })
    .await;
}

fn watch_for_agreement() {
    let mut hashes = BTreeMap::new();
    probe::watch(Some(Box::new(move |step, state| {
        if let Step::Applied { at, .. } = step
            && state.restored_from().is_some()
        {
            let hash = state.state_hash();
            assert_eq!(*hashes.entry(at.index).or_insert(hash), hash, "two states after entry {at}");
        }
    })));
}

/// Returns the hits that are left, if there is a decision.
async fn charge(running: &RunningNode, hits: i64) -> Option<u64> {
    let request = workload::request(&[COUNTER], hits);
    let verdict = running.until_crash(running.node.limiter().decide(&request, Duration::from_secs(3))).await?.ok()?;
    verdict.limits().next().map(|limit| limit.remaining)
}

async fn acquire(running: &RunningNode, lock: &str) -> Option<u64> {
    let acquiring = running.node.limiter().acquire_lock(hold_clients::acquire(lock, TIMEOUT), Duration::ZERO);
    match running.until_crash(acquiring).await? {
        Ok(LockOutcome::Acquired(acquired)) => Some(acquired.token),
        _ => None,
    }
}
