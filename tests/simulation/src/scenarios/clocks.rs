//! Cluster time: it never goes back, and never runs faster than the fastest clock.

use std::time::Duration;

use quorate_node_replica::bugs::Bug;
use quorate_node_replica::consensus::Role;

use super::cluster::{COMMIT_TIME, DELAY_MIN, FOLLOWER, HOSTS, LEADER, config, script, sleep_ms, until};
use crate::run::Report;
use crate::workload::{Key, Kind};

const COUNTER: Key = Key { kind: Kind::Long, client: "a" };

/// All clocks are accurate, so cluster time must advance by exactly the time between two requests.
pub fn two_requests_a_second_apart(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        cluster.admit(LEADER, COUNTER, 1).await;
        sleep_ms(1000).await;
        cluster.admit(LEADER, COUNTER, 1).await;
    })
}

/// A restarted node continues cluster time from the last entry that it knows to be committed. Here its log ends with a
/// much later entry, so its first stamp as the new leader is lower than the one before it.
pub fn restart_with_an_uncommitted_stamp(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        // After 10 s without requests, the leader writes an entry only every 2 s. An election takes less.
        sleep_ms(11_000).await;
        let entries = cluster.run.ledger().len();
        until("the next empty entry", Duration::from_millis(10), || cluster.run.ledger().len() > entries).await;
        sleep_ms(1900).await;

        cluster.world().cut_off(LEADER);
        assert_eq!(cluster.decide(LEADER, COUNTER, 1, COMMIT_TIME).await, None);
        for host in HOSTS {
            cluster.world().lose_power(host);
        }

        // Of these two, only the former leader can win: it has the longer log.
        cluster.world().network().heal();
        cluster.start(&[LEADER, FOLLOWER]).await;
        until("the election", DELAY_MIN, || cluster.node(LEADER).status().role == Role::Leader).await;

        // It proposes nothing until the follower has answered, which needs a flush.
        let disk = cluster.world().disk(FOLLOWER);
        let follows = || cluster.node(FOLLOWER).status().leader.is_some() && disk.unflushed() == 0;
        until("the follower has stored its leader", DELAY_MIN, follows).await;

        // It stamps the opening of its session before it can commit and apply the entry.
        disk.stall_flushes();
        sleep_ms(150).await;
        cluster.world().lose_power(FOLLOWER);
        cluster.start(&[FOLLOWER]).await;
        cluster.admit(LEADER, COUNTER, 1).await;
    })
}
