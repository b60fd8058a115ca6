//! The date: it follows the majority of the wall clocks, through outages and drift.

use std::time::Duration;

use quorate_node_platform::Platform as _;
use quorate_node_replica::bugs::Bug;
use quorate_node_replica::consensus::Role;

use super::cluster::{
    COMMIT_TIME, Cluster, DELAY_MIN, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, TIMEOUT, config, script, sleep_ms, until,
};
use crate::calendar_clients::{CalendarPolicy, LEASED_DAY, MINUTE, MONTH, ensure_calendar_policies, settle};
use crate::run::Report;
use crate::wall_clock::{MIDNIGHT, SECOND};
use crate::world::WorldConfig;
use crate::{Sim, chance};

const DAY: i64 = 86_400 * SECOND.cast_signed();
const YEAR: i64 = 365 * DAY;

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

/// A month is used up. Then the clocks of a majority go back or forward by hundreds of days and return, several times. Only a
/// date that is later than all before may begin a period.
pub fn majority_of_the_clocks_is_wrong(seed: u64, bug: Option<Bug>) -> Report {
    let mid_month = || WorldConfig { first_date: MIDNIGHT.saturating_add_signed(10 * DAY), ..config() };
    script(seed, bug, mid_month, async |cluster| {
        use_up(cluster, MONTH).await;
        let is_admitted = async |hits| {
            let (running, request) = (cluster.node(chance::index(HOSTS.len())), MONTH.request("a", hits));
            running.until_crash(running.node.limiter().decide(&request, TIMEOUT)).await.unwrap().unwrap().admitted
        };
        cluster.run.ledger().dates_mut().set_wrong_majority(true);
        for round in 0..3 {
            let (error, spared) = ((100 + chance::below(400).cast_signed()) * DAY, chance::index(HOSTS.len() + 1));
            if round == 1 && seed.is_multiple_of(2) {
                move_date(cluster, error, spared).await;
                assert!(is_admitted(MONTH.limit).await, "a later month has its own quota");
            } else {
                move_date(cluster, -error, spared).await;
                assert!(chance::happens(600) || !is_admitted(1).await, "the date goes back, and adds quota");
            }
            move_date(cluster, 0, HOSTS.len()).await;
            assert!(!is_admitted(1).await, "the date returns, and adds quota");
        }
        cluster.run.ledger().dates_mut().set_wrong_majority(false);
    })
}

/// Gives all clocks but that of host `spared` this error, and waits until the date has followed.
async fn move_date(cluster: &Cluster, error: i64, spared: usize) {
    for host in HOSTS.into_iter().filter(|host| *host != spared) {
        cluster.run.set_wall_clock(host, error);
    }
    let is_moved = |date: u64| date.abs_diff(cluster.world().date().saturating_add_signed(error)) < 3 * SECOND;
    until("the date follows", COMMIT_TIME, || {
        HOSTS.iter().all(|host| cluster.node(*host).date().is_some_and(is_moved))
    })
    .await;
    sleep_ms(chance::below(3000)).await;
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

/// All nodes restart 15 s before midnight. Their logs end with an entry that they do not know to be committed, and whose
/// stamp is 40 s after the one before. The new leader can read a majority of the clocks before it can apply that entry.
pub fn restart_with_a_late_stamp_before_midnight(seed: u64, bug: Option<Bug>) -> Report {
    let early = || WorldConfig { first_date: MIDNIGHT - 60 * SECOND, ..config() };
    script(seed, bug, early, async |cluster| {
        use_up(cluster, MONTH).await;
        for host in HOSTS {
            cluster.run.world_handle().pause(host, Duration::from_mins(1));
        }
        sleep_until(cluster, MIDNIGHT - 15 * SECOND).await;
        let late = cluster.run.ledger().now() + 40 * SECOND;
        cluster.world().resume_all();
        until("the next entry", DELAY_MIN, || cluster.run.ledger().now() > late).await;
        for host in HOSTS {
            cluster.world().lose_power(host);
        }
        // A frame that is still on its way would tell a restarted node the stamp.
        Sim::sleep(COMMIT_TIME).await;

        let pair = [LEADER, FOLLOWER];
        cluster.start(&pair).await;
        let elected = || pair.into_iter().find(|host| cluster.node(*host).status().role == Role::Leader);
        until("the election", DELAY_MIN, || elected().is_some()).await;
        let leader = elected().unwrap();
        // Its entries reach the other node, but none is committed. It reads the clocks every second.
        cluster.world().disk(leader).stall_flushes();
        sleep_ms(1100).await;
        cluster.world().lose_power(leader);
        cluster.start(&[leader]).await;
        expect(cluster, LEADER, MONTH, false).await;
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

/// Charges one hit of a calendar limit, which needs a confirmed date. Call [`put_policies`] first.
pub async fn admit_by_date(cluster: &Cluster, host: usize) {
    expect(cluster, host, MONTH, true).await;
}

/// Adds the policies with calendar limits.
pub async fn put_policies(cluster: &Cluster) {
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
