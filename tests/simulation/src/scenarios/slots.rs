//! A concurrency limit: slots stay taken until their reservation ends, and those who wait get them in order.

use std::time::Duration;

use quorate_node_platform::Platform as _;
use quorate_node_replica::bugs::Bug;

use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, LEADER, OTHER_FOLLOWER, TIMEOUT, config, script};
use crate::Sim;
use crate::hold_clients::reserve_slots;
use crate::run::Report;
use crate::workload::{SLOTS, slot_request};

/// How long each reservation lasts.
const TTL: Duration = Duration::from_secs(3);

/// One client has all slots. Another one asks for a slot when three quarters of their time have passed.
pub fn request_late_in_a_reservation(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        assert!(take(cluster, LEADER, SLOTS, Duration::ZERO).await);
        Sim::sleep(TTL * 3 / 4).await;
        take(cluster, FOLLOWER, 1, Duration::ZERO).await;
    })
}

/// One slot is free, and a client waits for all of them. Then another client asks for the free one.
pub fn small_request_behind_a_large_one(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        assert!(take(cluster, LEADER, SLOTS - 1, Duration::ZERO).await);
        let large = take(cluster, FOLLOWER, SLOTS, Duration::from_secs(1));
        let small = async {
            Sim::sleep(COMMIT_TIME).await;
            take(cluster, OTHER_FOLLOWER, 1, Duration::ZERO).await
        };
        futures::join!(large, small);
    })
}

/// A new client waits for slots. Returns whether it got them.
pub async fn take(cluster: &Cluster, host: usize, slots: u64, wait: Duration) -> bool {
    let (running, request) = (cluster.node(host), slot_request());
    let call = running.node.limiter().attempt(&request, reserve_slots(slots, TTL, wait), TIMEOUT);
    let answer = running.until_crash(call).await.unwrap().expect("the cluster decides");
    answer.expect("the outcome is a verdict").reservation.is_some()
}
