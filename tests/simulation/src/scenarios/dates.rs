//! The date: it follows the majority of the wall clocks, through outages and drift.

use std::time::Duration;

use quorate_node_platform::Platform as _;
use quorate_node_replica::bugs::Bug;

use super::cluster::{
    COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, TIMEOUT, config, script, sleep_ms, until,
};
use crate::Sim;
use crate::calendar_clients::{CalendarPolicy, LEASED_DAY, MINUTE, MONTH, ensure_calendar_policies, settle};
use crate::run::Report;
use crate::wall_clock::{MIDNIGHT, SECOND};
use crate::world::WorldConfig;

const YEAR: i64 = 365 * 86_400 * SECOND.cast_signed();

/// The leader's clock jumps a year ahead. Later another node fails, so that no majority agrees.
pub fn leaders_clock_jumps_a_year(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        use_up(cluster, MONTH).await;
        cluster.run.set_wall_clock(LEADER, YEAR);
        sleep_ms(3000).await;
        expect(cluster, FOLLOWER, MONTH, false).await;
        cluster.world().crash(OTHER_FOLLOWER);
        sleep_ms(3000).await;
        expect(cluster, LEADER, MONTH, false).await;
    })
}

/// A member leaves, so that one voter and a learner remain. Then the voter's clock jumps a year ahead.
pub fn only_voters_clock_jumps_a_year(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        use_up(cluster, MONTH).await;
        let (leader, leaving) = (cluster.node(LEADER), cluster.node(OTHER_FOLLOWER).node.identity().node);
        leader.until_crash(leader.node.limiter().decommission(leaving, TIMEOUT)).await.unwrap().unwrap();
        let voters = || leader.status().members.iter().filter(|member| member.voter).count();
        until("one voter is left", COMMIT_TIME, || voters() == 1 && !cluster.run.has_member(leaving)).await;
        cluster.run.set_wall_clock(LEADER, YEAR);
        sleep_ms(3000).await;
        expect(cluster, FOLLOWER, MONTH, false).await;
        // It returns as a new node.
        cluster.world().crash(OTHER_FOLLOWER);
    })
}

/// All nodes are down across the end of a month. A request waits for them when they return.
pub fn outage_across_midnight(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        use_up(cluster, MONTH).await;
        cluster.world().stop_all();
        sleep_until(cluster, MIDNIGHT + 5 * SECOND).await;
        cluster.start(&HOSTS).await;
        expect(cluster, FOLLOWER, MONTH, true).await;
    })
}

/// The leader's monotonic clock is a tenth too fast or too slow, for a minute.
pub fn cluster_time_drifts(seed: u64, bug: Option<Bug>) -> Report {
    let fast = || WorldConfig { clock_rates: vec![1100, 1000, 900], ..config() };
    let slow = || WorldConfig { clock_rates: vec![900, 1000, 1100], ..config() };
    script(seed, bug, if seed.is_multiple_of(2) { fast } else { slow }, async |cluster| {
        for _ in 0..120 {
            sleep_ms(500).await;
            cluster.run.check_dates(Duration::ZERO).await;
        }
    })
}

/// Reservations and leases are open at midnight, and their unused hits come back when the next day is used up.
pub fn reservations_and_leases_at_midnight(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let (run, follower) = (&cluster.run, cluster.node(FOLLOWER));
        put_policies(cluster).await;
        sleep_until(cluster, MIDNIGHT - 400 * SECOND / 1000).await;
        let reservation = MINUTE.reserve(run, &follower, "a", (10, 0)).await.expect("the limit is unused");
        while cluster.world().date() < MIDNIGHT + 3 * SECOND {
            for host in HOSTS {
                LEASED_DAY.decide(run, &cluster.node(host), ("a", 1), TIMEOUT).await;
            }
            sleep_ms(20).await;
        }
        assert!(run.ledger().counts().calendar_leases > 0, "no node has taken a lease");
        expect(cluster, LEADER, LEASED_DAY, false).await;
        use_up(cluster, MINUTE).await;
        settle(run, reservation, 0).await;
        expect(cluster, LEADER, MINUTE, false).await;
    })
}

async fn sleep_until(cluster: &Cluster, date: u64) {
    Sim::sleep(Duration::from_nanos(date - cluster.world().date())).await;
}

async fn put_policies(cluster: &Cluster) {
    ensure_calendar_policies(&cluster.run, &cluster.node(LEADER)).await;
    Sim::sleep(4 * COMMIT_TIME).await;
}

async fn use_up(cluster: &Cluster, policy: CalendarPolicy) {
    put_policies(cluster).await;
    assert_eq!(policy.decide(&cluster.run, &cluster.node(LEADER), ("a", policy.limit), TIMEOUT).await, Some(true));
}

/// The first decision about one more hit must be this one.
async fn expect(cluster: &Cluster, host: usize, policy: CalendarPolicy, admitted: bool) {
    let deadline = Sim::now() + TIMEOUT;
    while cluster.run.is_passing() {
        if let Some(decided) = policy.decide(&cluster.run, &cluster.node(host), ("a", 1), TIMEOUT).await {
            return assert_eq!(decided, admitted, "{policy:?} on {host}");
        }
        assert!(Sim::now() < deadline, "node {host} decides nothing");
        Sim::sleep(COMMIT_TIME).await;
    }
}
