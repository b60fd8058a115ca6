//! Sequences of events that have triggered bugs in openraft. They depend on races, which not every seed reproduces.

use std::sync::Arc;
use std::time::Duration;

use quorate_node_platform::Platform as _;
use quorate_node_replica::consensus::Role;

use super::under_load::{BOOTSTRAP_HOSTS, HOSTS, REPRODUCED, TIMEOUT, replay};
use crate::run::{Report, Run};
use crate::world::RunningNode;
use crate::{Sim, chance, nemesis};

/// The interval between two checks of a leader. It is so short that none of the leader's messages arrives in between.
const POLL_INTERVAL: Duration = Duration::from_micros(20);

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
