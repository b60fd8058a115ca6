//! A lock has one holder at a time, its fencing tokens grow, and those who still wait get it in order.

use std::time::Duration;

use quorate_limits::{Acquire, LockCommand, LockOutcome};
use quorate_node_platform::Platform as _;
use quorate_node_replica::bugs::Bug;

use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, LEADER, OTHER_FOLLOWER, TIMEOUT, config, script};
use crate::run::Report;
use crate::world::World;
use crate::{Sim, clients, hold_clients};

/// A client holds and releases the lock. The next one acquires it from a new leader.
pub fn failover_between_two_holders(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        reservation(cluster, FOLLOWER).await.release(cluster).await;
        cluster.world().crash(LEADER);
        let has_leader = cluster.world().eventually(TIMEOUT, World::leader).await;
        has_leader.expect("the other nodes elect a leader");
        reservation(cluster, FOLLOWER).await;
    })
}

/// One client holds the lock, a second one waits in vain, and then a third one asks for it.
pub fn waiter_gives_up_while_the_lock_is_held(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        reservation(cluster, LEADER).await;
        acquire(cluster, FOLLOWER, Duration::from_millis(200)).await;
        acquire(cluster, OTHER_FOLLOWER, Duration::ZERO).await;
    })
}

/// The lock is released while a client whose wait has ended still has its place in the queue.
pub fn release_after_a_wait_has_ended(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let holder = reservation(cluster, LEADER).await;
        acquire(cluster, FOLLOWER, Duration::from_millis(200)).await;
        holder.release(cluster).await;
    })
}

/// Two clients begin to wait, one after the other. Then the lock is released.
pub fn release_with_two_waiters(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let holder = reservation(cluster, LEADER).await;
        let first = acquire(cluster, FOLLOWER, Duration::from_secs(1));
        let second = async {
            Sim::sleep(COMMIT_TIME).await;
            acquire(cluster, OTHER_FOLLOWER, Duration::from_secs(1)).await
        };
        let release = async {
            Sim::sleep(2 * COMMIT_TIME).await;
            holder.release(cluster).await;
        };
        futures::join!(first, second, release);
    })
}

/// A client that holds the lock, which the witness knows.
pub struct Holder {
    host: usize,
    request: Acquire,
    token: u64,
}

impl Holder {
    pub async fn release(self, cluster: &Cluster) {
        let (running, Acquire { lock, owner, .. }) = (cluster.node(self.host), self.request);
        cluster.run.witness().locks.end(&lock, self.token);
        let call = running.node.limiter().change_lock(LockCommand::Release { lock, owner, token: self.token });
        let response = clients::send(&cluster.run, &running, "release", TIMEOUT, call, |it| format!("{it:?}")).await;
        response.unwrap().expect("the cluster releases the lock");
    }
}

/// A new client acquires the lock, which must be free.
pub async fn reservation(cluster: &Cluster, host: usize) -> Holder {
    acquire(cluster, host, Duration::ZERO).await.expect("the lock is free")
}

/// A new client waits for the lock. Returns `None` if it does not get it.
pub async fn acquire(cluster: &Cluster, host: usize, wait: Duration) -> Option<Holder> {
    let (running, request) = (cluster.node(host), hold_clients::acquire("x", TIMEOUT));
    let call = running.node.limiter().acquire_lock(request.clone(), wait);
    let what = format!("acquire for {} within {wait:?}", request.owner);
    let response = clients::send(&cluster.run, &running, &what, wait + TIMEOUT, call, |it| format!("{it:?}")).await;
    let LockOutcome::Acquired(acquired) = response?.expect("the cluster answers") else { return None };
    cluster.run.verify(|witness, _| witness.locks.begin(&request.lock, acquired.token, request.permits));
    Some(Holder { host, request, token: acquired.token })
}
