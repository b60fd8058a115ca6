//! A cluster loses its quorum for good, and a new one starts from its survivor.
//!
//! The [ledger](crate::oracles::ledger) follows one log from its first entry, so it ends with the old cluster. In the new one,
//! all nodes must have the same state after each entry, and the script checks what clients see.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_limits::{Acquire, Date, LockCommand, LockOutcome, ReservationCommand, ReservationId, ReservationOutcome};
use quorate_node_platform::Platform as _;
use quorate_node_replica::backup_file;
use quorate_node_replica::node::Backup;
use quorate_node_replica::probe::{self, Step};

use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, TIMEOUT, config, until};
use crate::host::HostInstant;
use crate::run::{Report, run_scenario};
use crate::wall_clock::SECOND;
use crate::workload::{self, Key, Kind, SLOTS};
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
        for _ in 0..2 {
            let began = Sim::now();
            Box::pin(restore(&cluster, &backup, Some(PAUSE), 0)).await;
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

fn with_long_slots() -> WorldConfig {
    let mut config = config();
    let slots = config.policies.iter_mut().filter(|policy| policy.domain == workload::slot_request().domain);
    slots.for_each(|policy| policy.limits[0].window_ns = 600 * SECOND);
    config
}

/// A follower stops while one client has a lock and all slots. They may pass to a second client before the other nodes are lost.
/// After a restore from the follower, with any delay and clock, both clients go on renewing, and a third one asks.
pub fn old_holders_renew(seed: u64) -> Report {
    run_scenario(seed, None, with_long_slots, |run| async move {
        let cluster = Cluster { run };
        cluster.bootstrap().await;
        cluster.run.check_dates(TIMEOUT).await;
        let (leader, is_passed_on) = (cluster.node(LEADER), seed % 3 != 2);
        let mut clients = [Holder::new(30), Holder::new(60), Holder::new(30)];
        clients[0].ask(&leader).await;
        Sim::sleep(4 * COMMIT_TIME).await;
        cluster.world().crash(FOLLOWER);
        if is_passed_on {
            if seed % 3 == 1 {
                Sim::sleep(Duration::from_secs(32)).await;
            } else {
                clients[0].release(&leader).await;
            }
            clients[1].ask(&leader).await;
            assert_eq!(clients[1].holds(), [true; 2], "the lock and the slots are free");
        }
        cluster.world().stop_all();
        cluster.start(&[FOLLOWER]).await;
        let survivor = cluster.node(FOLLOWER);
        let mut backup = survivor.until_crash(async { survivor.node.stale_backup() }).await.unwrap().unwrap();
        Sim::sleep(chance::millis(0, 10_000)).await;
        let error_seconds = if is_passed_on { [0, -20, -35, -400 * 86_400, 400 * 86_400][chance::index(5)] } else { 0 };
        // Nothing in the file shows that the clock is behind.
        backup.header.created_at = backup.header.as_of;
        Box::pin(restore(&cluster, &backup, None, error_seconds)).await;

        let (began, old_token) = (Sim::now(), clients[0].token.max(clients[1].token));
        while Sim::now() < began + Duration::from_secs(66) {
            let node = cluster.node(chance::index(HOSTS.len()));
            clients[0].renew(&node).await;
            clients[1].renew(&node).await;
            clients[2].ask(&node).await;
            for (kind, what) in ["the lock", "the slots"].into_iter().enumerate() {
                let holds = clients.each_ref().map(|client| client.holds()[kind]);
                assert!(holds.iter().filter(|it| **it).count() <= 1, "two clients hold {what}: {holds:?}");
            }
            Sim::sleep(chance::millis(1000, 3000)).await;
        }
        let [first, _, third] = &mut clients;
        third.ask(&cluster.node(LEADER)).await;
        if is_passed_on {
            assert!(third.holds() == [true; 2] && third.token > old_token, "the new client is not served");
        } else {
            assert_eq!(first.holds(), [true; 2], "a young backup keeps its holders");
        }
    })
}

/// A client of one lock and of all slots. It believes the cluster about how long it has them.
struct Holder {
    request: Acquire,
    token: Option<u64>,
    reservation: Option<ReservationId>,
    /// Of the lock, and of the slots.
    ends: [HostInstant; 2],
}

impl Holder {
    fn new(ttl_seconds: u64) -> Self {
        let request = hold_clients::acquire("job", Duration::from_secs(ttl_seconds));
        Self { request, token: None, reservation: None, ends: [Sim::now(); 2] }
    }

    fn holds(&self) -> [bool; 2] {
        self.ends.map(|end| Sim::now() < end)
    }

    /// Asks for what it does not hold.
    async fn ask(&mut self, running: &RunningNode) {
        let (limiter, sent, [has_lock, has_slots]) = (running.node.limiter(), Sim::now(), self.holds());
        if !has_lock
            && let Some(Ok(LockOutcome::Acquired(acquired))) =
                running.until_crash(limiter.acquire_lock(self.request.clone(), Duration::ZERO)).await
        {
            (self.token, self.ends[0]) = (Some(acquired.token), sent + Duration::from_nanos(acquired.left_ns));
        }
        let options = hold_clients::reserve_slots(SLOTS, Duration::from_nanos(self.request.ttl_ns), Duration::ZERO);
        if !has_slots
            && let Some(Ok(Ok(verdict))) =
                running.until_crash(limiter.attempt(&workload::slot_request(), options, TIMEOUT)).await
            && let Some((id, left)) = verdict.reservation
        {
            (self.reservation, self.ends[1]) = (Some(id), sent + left);
        }
    }

    /// Renews its owner, and whatever it has held and not released.
    async fn renew(&mut self, running: &RunningNode) {
        let (limiter, sent, Acquire { lock, owner, ttl_ns, .. }) =
            (running.node.limiter(), Sim::now(), self.request.clone());
        let of_owner = LockCommand::RenewOwner { domain: lock.domain.clone(), owner: owner.clone(), ttl_ns };
        running.until_crash(limiter.change_lock(of_owner)).await;
        let (Some(token), Some(reservation)) = (self.token, self.reservation) else { return };
        let renewal = limiter.change_lock(LockCommand::Renew { lock, owner, token, ttl_ns });
        if let Some(Ok(LockOutcome::Renewed { left_ns })) = running.until_crash(renewal).await {
            self.ends[0] = sent + Duration::from_nanos(left_ns);
        }
        let renewal = limiter.change_reservation(ReservationCommand::Renew { reservation, ttl_ns }, TIMEOUT);
        if let Some(Ok(ReservationOutcome::Live { left_ns })) = running.until_crash(renewal).await {
            self.ends[1] = sent + Duration::from_nanos(left_ns);
        }
    }

    async fn release(&mut self, running: &RunningNode) {
        let (limiter, Acquire { lock, owner, .. }) = (running.node.limiter(), self.request.clone());
        self.ends = [Sim::now(); 2];
        let release = LockCommand::Release { lock, owner, token: self.token.unwrap() };
        running.until_crash(limiter.change_lock(release)).await.unwrap().unwrap();
        let release = ReservationCommand::Release(self.reservation.take().unwrap());
        running.until_crash(limiter.change_reservation(release, TIMEOUT)).await.unwrap().unwrap();
    }
}

/// Replaces the cluster, and waits until the new one is ready. The restoring machine's clock is ahead by `error_seconds`.
async fn restore(cluster: &Cluster, backup: &Backup, pause: Option<Duration>, error_seconds: i64) {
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
    let mut losses = chance::index(4);
    while cluster.node(LEADER).node.restored_from(backup.header.id()).is_none() {
        let now = Date(world.date().saturating_add_signed(error_seconds * SECOND.cast_signed()));
        let restored = backup_file::restore(&backup.header, backup.state.clone().thaw(), HOSTS.len(), pause, now);
        let (first, state) = (cluster.node(LEADER), restored.unwrap().state);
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
