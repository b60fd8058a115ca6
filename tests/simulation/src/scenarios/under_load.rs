//! Rare situations among random clients: full demand for leases, long queues, and late copies of messages.

use std::sync::Arc;
use std::time::Duration;

use quorate_node_platform::Platform as _;
use quorate_node_replica::bugs::Bug;
use quorate_node_replica::consensus::Tuning;

use super::cluster::{self, with_policy};
use crate::host::TRUE_RATE;
use crate::run::{Report, Run, run_scenario};
use crate::world::{RunningNode, World, WorldConfig};
use crate::{Sim, chance, clients, hold_clients, workload};

/// The number of nodes that bootstrap these worlds. The others join later.
pub(super) const BOOTSTRAP_HOSTS: usize = cluster::HOSTS.len();
pub(super) const HOSTS: usize = 5;
/// How long a replay waits for each of its events.
pub(super) const TIMEOUT: Duration = Duration::from_mins(1);
/// The event that shows that a replay has reached the situation that it tests.
pub(super) const REPRODUCED: &str = "situation reproduced";

/// A world with frequent snapshots, so that a node that was away for a moment needs one.
fn config() -> WorldConfig {
    let tuning = Tuning { snapshot_every: 20, keep_behind_snapshot: 2, ..Tuning::default() };
    WorldConfig {
        later_hosts: HOSTS - BOOTSTRAP_HOSTS,
        clock_rates: vec![TRUE_RATE; HOSTS],
        tuning,
        ..cluster::config()
    }
}

/// Whether the replay has reached the situation that it tests.
pub fn is_reproduced(report: &Report) -> bool {
    report.events.iter().any(|event| event.contains(REPRODUCED))
}

/// Runs a sequence of events while clients send requests. Then all faults are repaired, and the final state is checked.
pub(super) fn replay<F: Future<Output = ()>>(
    seed: u64,
    bug: Option<Bug>,
    events: impl FnOnce(Arc<Run>) -> F,
) -> Report {
    replay_in(config, seed, bug, events)
}

fn replay_in<F: Future<Output = ()>>(
    config: fn() -> WorldConfig,
    seed: u64,
    bug: Option<Bug>,
    events: impl FnOnce(Arc<Run>) -> F,
) -> Report {
    run_scenario(seed, bug, config, |run| async move {
        let events = async {
            events(Arc::clone(&run)).await;
            run.repair().await;
        };
        run.with_clients(events).await;
    })
}

/// Clients that want more than leases and limits give, as in [`ask_for_leases`].
const GREEDY_CLIENTS: usize = 9;

/// All nodes use leases until their limits deny more. Again and again one of them cannot take the next lease, because it
/// is cut off, and its clock is slower than the others.
pub fn full_demand_for_leases(seed: u64, bug: Option<Bug>) -> Report {
    // One is never used up, so that nodes use leases of it until their time is over.
    let plenty = || with_policy(drifting(), workload::leased_policy("total", 1_000_000));
    replay_in(plenty, seed, bug, ask_for_leases)
}

/// Three hosts whose clocks are as fast or as slow as they may be.
fn drifting() -> WorldConfig {
    let rate = |_| if chance::happens(500) { 900 } else { 1100 };
    WorldConfig { later_hosts: 0, clock_rates: (0..BOOTSTRAP_HOSTS).map(rate).collect(), ..config() }
}

async fn ask_for_leases(run: Arc<Run>) {
    let world = run.world_handle();
    if upgraded_leader(&run).await.is_none() {
        return;
    }
    let until = Sim::now() + Duration::from_secs(8);
    for _ in 0..GREEDY_CLIENTS {
        let run = Arc::clone(&run);
        Sim::spawn(async move {
            while Sim::now() < until && run.is_passing() {
                let running = run.world().all_running();
                clients::use_leases(&run, &running[chance::index(running.len())]).await;
            }
        });
    }
    while Sim::now() < until && run.is_passing() {
        Sim::sleep(chance::millis(50, 400)).await;
        world.cut_off(chance::index(BOOTSTRAP_HOSTS));
        Sim::sleep(chance::millis(50, 1500)).await;
        world.network().heal();
    }
}

/// Many clients wait for the same locks and slots, while clocks drift and a node is cut off for a while.
pub fn long_queues(seed: u64, bug: Option<Bug>) -> Report {
    replay_in(drifting, seed, bug, |run| async move {
        if upgraded_leader(&run).await.is_none() {
            return;
        }
        let until = Sim::now() + Duration::from_secs(6);
        let client = async |wants_lock| {
            while Sim::now() < until && run.is_passing() {
                Sim::sleep(chance::millis(1, 40)).await;
                let Some(running) = clients::any_running(&run) else { return };
                if wants_lock {
                    hold_clients::use_lock(&run, &running).await;
                } else {
                    hold_clients::use_slots(&run, &running).await;
                }
            }
        };
        let outage = async {
            Sim::sleep(chance::millis(1000, 3000)).await;
            run.world().cut_off(chance::index(BOOTSTRAP_HOSTS));
            Sim::sleep(chance::millis(50, 1500)).await;
            run.world().network().heal();
        };
        futures::join!(futures::future::join_all((0..20).map(|number| client(number % 4 > 0))), outage);
    })
}

/// Waits for a leader of a cluster that has reached the feature level of this release.
async fn upgraded_leader(run: &Run) -> Option<RunningNode> {
    // A new cluster has its feature level before its policies.
    let have_policies = || run.world().all_running().iter().all(|running| running.node.rules().is_bootstrapped());
    run.world().eventually(TIMEOUT, |world| world.leader().filter(|_| run.is_upgraded() && have_policies())).await.ok()
}

/// Slightly longer than a node waits for the opening of its session before it opens the next one.
const NEXT_SESSION: Duration = Duration::from_secs(6);

/// A follower's first opening of a session stays in the network until the next one is in use. Then copies of everything
/// that the follower has sent arrive once more, in order. None of it may count twice.
pub fn late_copies_of_session_messages(seed: u64, bug: Option<Bug>) -> Report {
    replay(seed, bug, deliver_late_copies)
}

async fn deliver_late_copies(run: Arc<Run>) {
    let world = run.world_handle();
    let Ok(leader) = world.eventually(TIMEOUT, World::leader).await.map(|leader| leader.incarnation) else { return };
    // Only then are sessions numbered.
    if world.eventually(TIMEOUT, |_| run.is_upgraded().then_some(())).await.is_err() {
        return;
    }
    let follower = (leader.host + 1) % BOOTSTRAP_HOSTS;
    world.network().record_forwarded_parts(follower);
    world.crash(follower);
    let others = (0..HOSTS).filter(|other| *other != follower);
    others.for_each(|other| world.network().cut(follower, other));
    world.start(follower).await;
    Sim::sleep(NEXT_SESSION).await;
    world.network().heal();
    // The next opening is sent again after a second, and then clients use the session.
    Sim::sleep(Duration::from_secs(3)).await;
    let Some(running) = world.running(follower) else { return };
    let copies = world.network().deliver_recorded_parts(running.incarnation).await;
    if world.leader().is_some_and(|now| now.incarnation == leader) {
        world.history().record(format_args!("{REPRODUCED}: {copies} copies"));
    }
}
