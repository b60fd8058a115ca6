//! Simulated clients of locks and slots.

use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::{Acquire, LockCommand, LockName, LockOutcome, ReservationCommand};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{AttemptOptions, AttemptVerdict, Reservation};

use super::clients::{LARGE_DEADLINE, any_running, send};
use super::host::HostInstant;
use super::run::Run;
use super::world::RunningNode;
use super::{Sim, chance, workload};

/// The locks, and how many may hold each.
const LOCKS: [(&str, u32); 3] = [("x", 1), ("y", 1), ("shared", 2)];

pub fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap()
}

/// A request of a new owner for an exclusive lock.
pub fn acquire(name: &str, ttl: Duration) -> Acquire {
    let lock = LockName { domain: "default".into(), name: name.into() };
    let owner = format!("{:x}", Sim::random()).into();
    Acquire { lock, owner, id: "".into(), ttl_ns: nanos(ttl), permits: 1, delay_ns: 0, wait: None }
}

pub fn reserve_slots(slots: u64, ttl: Duration, wait: Duration) -> AttemptOptions {
    AttemptOptions { reservation: Some(Reservation { ttl, slots, wait, owner: None }), ..AttemptOptions::default() }
}

/// Until when a client may use what it has got for `left`. A clock of the cluster may be a tenth too fast.
fn usable_until(sent: HostInstant, left: Duration) -> HostInstant {
    sent + left * 9 / 10
}

/// Waits for a random time, but not beyond `until`.
async fn work(until: HostInstant) {
    Sim::sleep(chance::millis(0, 1500).min(until.saturating_duration_since(Sim::now()))).await;
}

/// Takes a lock, uses it for a while, and releases it through any node. Some clients renew it, and some vanish.
pub async fn use_lock(run: &Run, running: &RunningNode) {
    let (name, permits) = LOCKS[chance::index(LOCKS.len())];
    let wait = if chance::happens(300) { Duration::ZERO } else { chance::millis(100, 3000) };
    let delay_ns = if chance::happens(200) { nanos(chance::millis(0, 500)) } else { 0 };
    let acquire = Acquire { permits, delay_ns, ..acquire(name, chance::millis(300, 4000)) };
    let Acquire { lock, owner, ttl_ns, .. } = acquire.clone();
    if let Some(other) = any_running(run).filter(|_| chance::happens(300)) {
        let copy = acquire.clone();
        // A client that got no answer in time closed this connection. The node may notice that late.
        Sim::spawn(async move {
            Sim::sleep(chance::millis(0, 2000)).await;
            let call = other.until_crash(other.node.limiter().acquire_lock(copy, wait));
            drop(Sim::timeout(chance::millis(0, 400), call).await);
        });
    }
    let sent = Sim::now();
    let call = running.node.limiter().acquire_lock(acquire, wait);
    let what = format!("acquire lock {name} for {owner} within {wait:?}");
    let response = send(run, running, &what, wait + LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await;
    let Some(Ok(LockOutcome::Acquired(acquired))) = response else { return };
    let (token, until) = (acquired.token, usable_until(sent, Duration::from_nanos(acquired.left_ns)));
    if Sim::now() >= until {
        return;
    }
    run.verify(|witness, _| witness.locks.begin(&lock, token, permits));
    work(until).await;
    if chance::happens(300) {
        let owner = Arc::clone(&owner);
        let renew = if chance::happens(500) {
            LockCommand::Renew { lock: lock.clone(), owner, token, ttl_ns }
        } else {
            LockCommand::RenewOwner { domain: Arc::clone(&lock.domain), owner, ttl_ns }
        };
        let sent = Sim::now();
        let left_ns = match Sim::timeout(until.saturating_duration_since(sent), change_lock(run, renew)).await {
            Some(Some(LockOutcome::Renewed { left_ns })) => left_ns,
            Some(Some(LockOutcome::Owner(status))) => status.left_ns,
            _ => 0,
        };
        work(usable_until(sent, Duration::from_nanos(left_ns))).await;
    }
    run.witness().locks.end(&lock, token);
    if chance::happens(700) {
        change_lock(run, LockCommand::Release { lock, owner, token }).await;
    }
}

/// Sends a command through any node.
async fn change_lock(run: &Run, command: LockCommand) -> Option<LockOutcome> {
    let (running, what) = (any_running(run)?, format!("{command:?}"));
    let call = running.node.limiter().change_lock(command);
    send(run, &running, &what, LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await?.ok()
}

/// Takes slots, uses them for a while, and releases them through any node. Some clients vanish instead.
pub async fn use_slots(run: &Run, running: &RunningNode) {
    let wait = if chance::happens(300) { Duration::ZERO } else { chance::millis(100, 3000) };
    let slots = if chance::happens(200) { workload::SLOTS } else { 1 };
    let options = reserve_slots(slots, chance::millis(300, 6000), wait);
    let request = workload::slot_request();
    let sent = Sim::now();
    let call = running.node.limiter().attempt(&request, options, LARGE_DEADLINE);
    let what = format!("take {slots} slots within {wait:?}");
    let response = send(run, running, &what, wait + LARGE_DEADLINE, call, |answer| {
        format!("{answer:?}").chars().take(90).collect()
    });
    let Some(Ok(Ok(AttemptVerdict { reservation: Some((reservation, left)), .. }))) = response.await else { return };
    let until = usable_until(sent, left);
    if Sim::now() >= until {
        return;
    }
    run.verify(|witness, _| witness.slots.begin(slots, workload::SLOTS));
    work(until).await;
    run.witness().slots.end(slots);
    if let Some(running) = any_running(run).filter(|_| chance::happens(700)) {
        let call = running.node.limiter().change_reservation(ReservationCommand::Release(reservation), LARGE_DEADLINE);
        send(run, &running, "release slots", LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await;
    }
}
