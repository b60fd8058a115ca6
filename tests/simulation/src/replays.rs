//! Reproduces rare sequences of events: those that have triggered bugs in openraft, late copies of messages, a leader
//! that does not know of its successor, full demand for leases, and long queues.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::Policy;
use quorate_membership::ReplacementRules;
use quorate_node::admission::Consistency;
use quorate_node::bugs::Bug;
use quorate_node::consensus::{FEATURE_LEVEL, Role, Tuning};
use quorate_node::platform::Platform as _;

use super::host::TRUE_RATE;
use super::run::{Report, Run, run_scenario};
use super::workload::Kind;
use super::world::{RunningNode, World, WorldConfig};
use super::{Sim, chance, clients, hold_clients, nemesis, workload};

/// The number of nodes that bootstrap these worlds. The others join later.
const BOOTSTRAP_HOSTS: usize = 3;
const HOSTS: usize = 5;
/// The interval between two checks of a leader. It is so short that none of the leader's messages arrives in between.
const POLL_INTERVAL: Duration = Duration::from_micros(20);
/// How long a replay waits for each of its events.
const TIMEOUT: Duration = Duration::from_mins(1);
/// The event that shows that a replay has reached the situation that it tests.
const REPRODUCED: &str = "situation reproduced";

/// A world with frequent snapshots, so that a node that was away for a moment needs one.
fn config() -> WorldConfig {
    let tuning = Tuning { snapshot_every: 20, keep_behind_snapshot: 2, ..Tuning::default() };
    WorldConfig {
        bootstrap_hosts: BOOTSTRAP_HOSTS,
        later_hosts: HOSTS - BOOTSTRAP_HOSTS,
        clock_rates: vec![TRUE_RATE; HOSTS],
        policies: workload::first_policies(false),
        tuning,
        replacing: ReplacementRules { lost_after: Duration::from_secs(1), interval: Duration::from_millis(500) },
        slow_disks_permille: 0,
        first_feature_level: FEATURE_LEVEL,
        is_large: false,
    }
}

/// Whether the replay has reached the situation that it tests.
pub fn is_reproduced(report: &Report) -> bool {
    report.events.iter().any(|event| event.contains(REPRODUCED))
}

/// Runs a sequence of events while clients send requests. Then all faults are repaired, and the final state is checked.
fn replay<F: Future<Output = ()>>(seed: u64, bug: Option<Bug>, events: impl FnOnce(Arc<Run>) -> F) -> Report {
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

/// openraft #1808 (fixed in 0.10.0-alpha.26): a leader was cut off right after it had appended a membership. When a
/// snapshot replaced its log, it kept this membership, because the snapshot's own membership has a lower index. It
/// could then be elected by voters that no other node counts.
pub fn uncommitted_membership_before_a_snapshot(seed: u64) -> Report {
    replay(seed, None, cut_off_promoting_leader)
}

async fn cut_off_promoting_leader(run: Arc<Run>) {
    if let Some((leader, membership)) = promotion(&run).await {
        replace_log_by_snapshot(&run, leader, membership).await;
    }
}

/// Waits for a leader that has appended a membership with more voters, before any other node knows it. Returns the
/// leader and the index of the membership.
async fn promotion(run: &Run) -> Option<(usize, u64)> {
    let world = run.world();
    let (until, mut have_all_joined) = (Sim::now() + TIMEOUT, false);
    while Sim::now() < until && run.is_passing() {
        // No member is promoted before all have joined, and frequent checks take most of a replay's time.
        Sim::sleep(if have_all_joined { POLL_INTERVAL } else { 100 * POLL_INTERVAL }).await;
        let Some(leader) = world.leader() else { continue };
        let status = leader.status();
        have_all_joined = status.members.len() == HOSTS;
        let voters = status.members.iter().filter(|member| member.voter).count();
        let index = status.membership_index;
        let has_it = |node: &RunningNode| node.status().membership_index >= index;
        if voters > BOOTSTRAP_HOSTS && world.all_running().iter().filter(|node| has_it(node)).count() == 1 {
            return Some((leader.incarnation.host, index?));
        }
        if voters > BOOTSTRAP_HOSTS {
            return None;
        }
    }
    None
}

/// Cuts off the leader together with the nodes that joined later, so that the other nodes cannot promote these. Once
/// the others have purged the entries of that time, the leader receives their snapshot, and must forget its own
/// membership.
async fn replace_log_by_snapshot(run: &Run, leader: usize, stale: u64) {
    let world = run.world();
    let (inside, outside): (Vec<_>, Vec<_>) = (0..HOSTS).partition(|host| *host == leader || *host >= BOOTSTRAP_HOSTS);
    for (from, to) in inside.iter().flat_map(|from| outside.iter().map(move |to| (*from, *to))) {
        world.network().cut(from, to);
        world.network().cut(to, from);
    }
    world.history().record(format_args!("{leader} is cut off with membership {stale}"));
    let successor = |host: &usize| {
        let status = world.running(*host)?.status();
        let is_past = status.snapshot.is_some_and(|id| id.index > stale + 4);
        (status.role == Role::Leader && is_past).then_some(status.membership_index?)
    };
    let Ok(current) = world.eventually(TIMEOUT, |_| outside.iter().find_map(successor)).await else { return };
    let is_stale = world.running(leader).and_then(|it| it.status().membership_index) == Some(stale);
    if current >= stale || !is_stale {
        return;
    }
    world.history().record(format_args!("{REPRODUCED}: membership {stale}, the others have {current}"));
    world.network().heal();
    let until = Sim::now() + TIMEOUT;
    while Sim::now() < until && run.is_passing() {
        Sim::sleep(POLL_INTERVAL).await;
        let Some(status) = world.running(leader).map(|it| it.status()) else { return };
        if status.snapshot.is_some_and(|id| id.index > stale) {
            if status.membership_index == Some(stale) {
                let what =
                    format_args!("{leader} still has membership {stale} after it installed a snapshot: {status:?}");
                world.history().record_violation(what);
            }
            return;
        }
    }
}

/// openraft #1544 (open): the task that sends the log to a follower panicked when logs conflicted during fast changes
/// of the membership. This replay keeps cutting off and crashing leaders while members are promoted, decommissioned and
/// replaced. Any panic is a violation.
pub fn log_conflicts_during_membership_changes(seed: u64) -> Report {
    replay(seed, None, cause_log_conflicts)
}

async fn cause_log_conflicts(run: Arc<Run>) {
    Sim::sleep(chance::millis(500, 3000)).await;
    let before = run.world().network().counts().conflicts;
    nemesis::change_members(&run, Duration::from_secs(15)).await;
    let conflicts = run.world().network().counts().conflicts - before;
    if conflicts > 0 {
        run.world().history().record(format_args!("{REPRODUCED}: {conflicts} log conflicts"));
    }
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
        cut_off(&world, chance::index(BOOTSTRAP_HOSTS));
        Sim::sleep(chance::millis(50, 1500)).await;
        world.network().heal();
    }
}

fn cut_off(world: &World, host: usize) {
    for other in (0..world.config().hosts()).filter(|other| *other != host) {
        world.network().cut(host, other);
        world.network().cut(other, host);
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
            cut_off(run.world(), chance::index(BOOTSTRAP_HOSTS));
            Sim::sleep(chance::millis(50, 1500)).await;
            run.world().network().heal();
        };
        futures::join!(futures::future::join_all((0..20).map(|number| client(number % 4 > 0))), outage);
    })
}

/// A node takes a lease of a bucket, and uses it only when the bucket has refilled, together with the whole bucket.
pub fn burst_at_the_end_of_a_lease(seed: u64, bug: Option<Bug>) -> Report {
    let fast_bucket = || {
        let mut bucket = workload::leased_policy("bucket", 1000);
        bucket.limits[0].burst = 200;
        with_policy(WorldConfig { later_hosts: 0, ..config() }, bucket)
    };
    replay_in(fast_bucket, seed, bug, |run| async move {
        let Some(leader) = upgraded_leader(&run).await else { return };
        let requests = vec![workload::leased_request("bucket", 4); 80];
        for _ in 0..4 {
            Sim::sleep(Duration::from_millis(1200)).await;
            leader.node.limiter().decide(&requests[0], TIMEOUT).await.ok();
            leader.node.limiter().decide(&requests[0], TIMEOUT).await.ok();
            Sim::sleep(chance::millis(40, 80)).await;
            leader.node.limiter().decide_all(&requests, Duration::from_secs(1)).await;
        }
    })
}

fn with_policy(mut config: WorldConfig, policy: Policy) -> WorldConfig {
    config.policies.retain(|other| other.name != policy.name);
    config.policies.push(policy);
    config
}

/// Waits for a leader of a cluster that has reached the feature level of this release.
async fn upgraded_leader(run: &Run) -> Option<RunningNode> {
    run.world().eventually(TIMEOUT, |world| world.leader().filter(|_| run.is_upgraded())).await.ok()
}

/// A leader is cut off, and clients keep reading from it while its successor changes a policy.
pub fn reads_from_a_former_leader(seed: u64, bug: Option<Bug>) -> Report {
    replay_in(drifting, seed, bug, |run| async move {
        let Some(leader) = upgraded_leader(&run).await else { return };
        let host = leader.incarnation.host;
        let Some(other) = run.world().running((host + 1) % BOOTSTRAP_HOSTS) else { return };
        cut_off(run.world(), host);
        for _ in 0..4 {
            clients::change_policy(&run, &other, Kind::Changing.policy(10 + chance::below(80))).await;
            clients::check(&run, &leader, Consistency::Linearizable).await;
        }
    })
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
