//! Disks that lose what was written: no acknowledged decision may be lost with it.

use std::time::Duration;

use quorate_node_replica::bugs::Bug;

use super::cluster::{COMMIT_TIME, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, config, script, sleep_ms};
use crate::nemesis;
use crate::run::Report;
use crate::workload::{Key, Kind};

const COUNTER: Key = Key { kind: Kind::Long, client: "a" };

/// No disk completes the flush of a request's entry, and then all hosts lose power. The request must not be answered.
pub fn power_loss_while_flushes_stall(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        for host in HOSTS {
            cluster.world().disk(host).stall_flushes();
        }
        cluster.decide(LEADER, COUNTER, 1, COMMIT_TIME).await;
        for host in HOSTS {
            cluster.world().lose_power(host);
        }
        // An append that is still on its way would bring the entry to a restarted node.
        sleep_ms(200).await;
        cluster.start(&HOSTS).await;
        cluster.admit(LEADER, COUNTER, 1).await;
    })
}

/// Two nodes commit an entry. One of them stays down, and the other returns on an empty disk. Its vote must not elect
/// the third node, which lacks the entry.
pub fn only_surviving_copy_is_lost(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        cluster.world().cut_off(OTHER_FOLLOWER);
        cluster.admit(LEADER, COUNTER, 1).await;

        cluster.world().crash(LEADER);
        cluster.world().crash(FOLLOWER);
        nemesis::erase_disk(&cluster.world().disk(FOLLOWER));
        // The network repeats some frames a little later. Such a copy would bring the entry to the third node.
        sleep_ms(50).await;
        cluster.world().network().heal();
        cluster.start(&[FOLLOWER]).await;
        cluster.decide(OTHER_FOLLOWER, COUNTER, 1, Duration::from_secs(5)).await;
    })
}
