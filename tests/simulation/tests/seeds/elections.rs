//! When a leader that refuses connections or is silent is replaced without the timers, and when it is not.

use std::io::ErrorKind::{ConnectionRefused, ConnectionReset};
use std::time::Duration;

use futures::future::join_all;
use quorate_harness::cluster::figure;
use quorate_node_platform::Platform as _;
use quorate_node_replica::consensus::Tuning;
use quorate_node_replica::peers::raft::EVIDENCE_LEVEL;
use quorate_simulation::host::TRUE_RATE;
use quorate_simulation::run::run_scenario;
use quorate_simulation::scenarios::cluster::{
    self, COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, script, sleep_ms, until, with_policy,
};
use quorate_simulation::scenarios::dates;
use quorate_simulation::world::{RunningNode, WorldConfig};
use quorate_simulation::{Sim, chance};

use super::durations::{COUNTER, all_admit, longest, timed, under_load};
use super::{scenario_seeds, seeds};

/// The documented time without a decision after the leader's process has ended.
const FAILOVER_MAX: Duration = Duration::from_millis(200);
/// The same after its host is lost, or its process frozen.
const SILENT_FAILOVER_MAX: Duration = Duration::from_millis(750);
const FOLLOWERS: [usize; 2] = [FOLLOWER, OTHER_FOLLOWER];

/// Three hosts, and `LATER` that can join.
fn config<const LATER: usize>() -> WorldConfig {
    let clock_rates = vec![TRUE_RATE; HOSTS.len() + LATER];
    let config = WorldConfig { later_hosts: LATER, clock_rates, ..cluster::config() };
    with_policy(config, COUNTER.kind.policy(1_000_000))
}

#[track_caller]
#[expect(clippy::needless_pass_by_value, reason = "every caller writes the closure in place")]
fn assert_passes(config: fn() -> WorldConfig, steps: impl AsyncFn(&Cluster)) {
    for seed in scenario_seeds() {
        let report = script(seed, None, config, &steps);
        assert!(report.violation.is_none(), "{report}");
    }
}

/// Starts the hosts that join later, and waits until the cluster has so many voters.
async fn grow(cluster: &Cluster, hosts: &[usize], voters: usize) {
    cluster.start(hosts).await;
    let has_voters = |node: &RunningNode| node.status().members.iter().filter(|it| it.voter).count() == voters;
    let is_complete = || cluster.world().all_running().iter().all(|node| node.is_ready() && has_voters(node));
    until("all have joined", COMMIT_TIME, is_complete).await;
    sleep_ms(500).await;
}

/// The highest term of any node.
fn term(cluster: &Cluster) -> u64 {
    cluster.world().all_running().iter().map(|node| node.status().term).max().unwrap()
}

fn early_elections(cluster: &Cluster) -> u64 {
    cluster.world().all_running().iter().map(RunningNode::early_elections).sum()
}

/// Crashes the leader. Returns how long it takes until `decide` ends, for which one election must be enough.
async fn failover(cluster: &Cluster, decide: impl Future) -> Duration {
    let before = term(cluster);
    cluster.world().crash(LEADER);
    let outage = timed(decide).await;
    assert_eq!((term(cluster), early_elections(cluster)), (before + 1, 1));
    outage
}

#[test]
fn leader_crashes_under_load_decisions_resume_within_200_ms() {
    let mut outages = Vec::new();
    // More seeds than other scenarios, because the followers' logs differ only in some.
    for seed in 0..seeds() {
        let report = script(seed, None, config::<0>, async |cluster| {
            outages.push(Box::pin(under_load(cluster, failover(cluster, all_admit(cluster, &FOLLOWERS)))).await);
        });
        assert!(report.violation.is_none(), "{report}");
    }
    outages.sort();
    let (median, worst) = (outages[outages.len() / 2], outages[outages.len() - 1]);
    figure(&format!("from the leader's crash until both others decide: {median:.3?} (median), {worst:.3?} (worst)"));
    assert!(worst < FAILOVER_MAX, "{outages:?}");
}

#[test]
fn quiet_leader_crashes_calendar_limits_resume_within_200_ms() {
    let outage = longest("from a quiet leader's crash until the date is confirmed", async |cluster| {
        dates::put_policies(cluster).await;
        Sim::sleep(chance::millis(12_000, 13_000)).await;
        failover(cluster, join_all(FOLLOWERS.map(|host| dates::admit_by_date(cluster, host)))).await
    });
    assert!(outage < FAILOVER_MAX, "{outage:?}");
}

#[test]
fn leader_crashes_the_follower_with_the_longer_log_replaces_it() {
    for (behind, ahead) in [(FOLLOWER, OTHER_FOLLOWER), (OTHER_FOLLOWER, FOLLOWER)] {
        assert_passes(config::<0>, async |cluster| {
            cluster.world().network().cut(LEADER, behind);
            cluster.admit(LEADER, COUNTER, 1).await;
            // The commit makes the leader send the entry once more.
            Sim::sleep(COMMIT_TIME).await;
            cluster.world().network().heal();
            let outage = failover(cluster, all_admit(cluster, &FOLLOWERS)).await;
            assert!(outage < FAILOVER_MAX, "{outage:?}");
            assert_eq!(cluster.node(ahead).early_elections(), 1);
        });
    }
}

#[test]
fn leader_restarts_after_20_ms_it_is_still_replaced_early() {
    assert_passes(config::<0>, async |cluster| {
        let restart = async {
            sleep_ms(20).await;
            cluster.start(&[LEADER]).await;
        };
        let outage = failover(cluster, async { futures::join!(all_admit(cluster, &FOLLOWERS), restart) }).await;
        assert!(outage < FAILOVER_MAX, "{outage:?}");
    });
}

#[test]
fn leader_of_five_crashes_one_election_is_enough_even_with_a_silent_voter() {
    for survivors in [&[1, 2, 3, 4][..], &[1, 2, 3]] {
        assert_passes(config::<2>, async |cluster| {
            grow(cluster, &[3, 4], 5).await;
            if !survivors.contains(&4) {
                cluster.world().cut_off(4);
            }
            let outage = failover(cluster, all_admit(cluster, survivors)).await;
            assert!(outage < FAILOVER_MAX, "{outage:?} with {survivors:?}");
        });
    }
}

#[test]
fn leaders_host_falls_silent_decisions_resume_within_750_ms() {
    let outage = longest("from the loss of the leader's host until both other nodes decide", async |cluster| {
        let failover = async {
            cluster.world().cut_off(LEADER);
            cluster.world().crash(LEADER);
            let outage = timed(all_admit(cluster, &FOLLOWERS)).await;
            assert!(outage > Tuning::default().election_max, "{outage:?}");
            assert_eq!(early_elections(cluster), 0);
            outage
        };
        Box::pin(under_load(cluster, failover)).await
    });
    assert!(outage < SILENT_FAILOVER_MAX, "{outage:?}");
}

/// Freezes the leader, and returns how long it takes until these hosts decide. Its return must cause no second election.
async fn freeze_leader(cluster: &Cluster, survivors: &[usize]) -> Duration {
    let before = term(cluster);
    assert!(cluster.run.world_handle().pause(LEADER, Duration::from_secs(3)));
    let outage = timed(all_admit(cluster, survivors)).await;
    sleep_ms(4000).await;
    assert_eq!(term(cluster), before + 1);
    outage
}

#[test]
fn leader_of_five_freezes_one_election_is_enough_even_with_a_silent_voter() {
    for (survivors, longest) in [(&[1, 2, 3, 4][..], SILENT_FAILOVER_MAX), (&[1, 2, 3], Duration::from_millis(850))] {
        assert_passes(config::<2>, async |cluster| {
            grow(cluster, &[3, 4], 5).await;
            if !survivors.contains(&4) {
                cluster.world().cut_off(4);
            }
            let outage = freeze_leader(cluster, survivors).await;
            assert!(outage < longest, "{outage:?} with {survivors:?}");
        });
    }
}

#[test]
fn leader_on_slow_links_stays_until_it_freezes() {
    assert_passes(config::<0>, async |cluster| {
        for from in HOSTS {
            for to in HOSTS {
                cluster.world().network().slow_down(from, to, Duration::from_millis(50));
            }
        }
        assert_no_election(cluster).await;
        let outage = freeze_leader(cluster, &FOLLOWERS).await;
        assert!(outage < 2 * SILENT_FAILOVER_MAX, "{outage:?}");
    });
}

#[test]
fn any_hosts_pause_for_400_ms_there_is_no_election() {
    assert_passes(config::<0>, async |cluster| {
        let before = term(cluster);
        // If a majority also loses heartbeats, the leader's lease may lapse, and an election is right.
        cluster.world().network().keep_frames_to_paused();
        for paused in [&[LEADER][..], &FOLLOWERS, &HOSTS] {
            // A quiet leader sends fewer heartbeats.
            for idle_ms in [0, 12_000] {
                Sim::sleep(chance::millis(idle_ms, idle_ms + 200)).await;
                for host in paused {
                    assert!(cluster.run.world_handle().pause(*host, Duration::from_millis(400)));
                }
                assert_no_election(cluster).await;
            }
        }
        assert_eq!(term(cluster), before);
    });
}

#[test]
fn followers_miss_the_leader_one_after_the_other_there_is_no_election() {
    assert_passes(config::<0>, async |cluster| {
        let before = term(cluster);
        for follower in FOLLOWERS {
            cluster.world().network().cut(LEADER, follower);
            assert_no_election(cluster).await;
            cluster.world().network().heal();
            sleep_ms(1000).await;
        }
        assert_eq!(term(cluster), before);
    });
}

#[test]
fn leader_crashes_while_members_run_an_older_release_the_timers_replace_it() {
    let older = || WorldConfig { first_feature_level: EVIDENCE_LEVEL - 1, ..config::<0>() };
    let report = run_scenario(0, None, older, |run| async move {
        let cluster = Cluster { run };
        cluster.bootstrap_at(EVIDENCE_LEVEL - 1).await;
        cluster.world().crash(LEADER);
        all_admit(&cluster, &FOLLOWERS).await;
        assert_eq!(early_elections(&cluster), 0);
    });
    assert!(report.violation.is_none(), "{report}");
}

/// The oracles check that nothing is over-admitted or lost while the old leader continues to work.
#[test]
fn running_leader_seems_to_refuse_a_majority_it_costs_one_election() {
    assert_passes(config::<0>, async |cluster| {
        let before = term(cluster);
        let refusals = async {
            for host in FOLLOWERS {
                cluster.world().network().reject(host, LEADER, ConnectionRefused);
                // Its appends would withdraw the evidence.
                cluster.world().network().cut(LEADER, host);
            }
            until("an election begins", Duration::from_millis(1), || term(cluster) > before).await;
            cluster.world().network().heal();
            let outage = timed(all_admit(cluster, &HOSTS)).await;
            sleep_ms(2000).await;
            outage
        };
        Box::pin(under_load(cluster, refusals)).await;
        assert_eq!((term(cluster), early_elections(cluster)), (before + 1, 1));
    });
}

/// Fails if an election begins within a few seconds without requests, in which evidence lasts longest.
async fn assert_no_election(cluster: &Cluster) {
    let before = term(cluster);
    sleep_ms(3000).await;
    assert_eq!((term(cluster), early_elections(cluster)), (before, 0));
    cluster.admit(LEADER, COUNTER, 1).await;
}

#[test]
fn leader_refuses_one_follower_and_a_learner_there_is_no_election() {
    assert_passes(config::<1>, async |cluster| {
        grow(cluster, &[3], 3).await;
        for bad in FOLLOWERS {
            let network = cluster.world().network();
            network.reject(bad, LEADER, ConnectionRefused);
            network.reject(3, LEADER, ConnectionRefused);
            assert_no_election(cluster).await;
            // Without appends, nothing withdraws its evidence.
            network.cut(LEADER, bad);
            assert_no_election(cluster).await;
            // The evidence of the first follower must not add up with that of the second.
            network.heal();
            sleep_ms(2000).await;
        }
    });
}

#[test]
fn leader_closes_connections_over_its_limit_there_is_no_election() {
    assert_passes(config::<0>, async |cluster| {
        for host in FOLLOWERS {
            cluster.world().network().reject(host, LEADER, ConnectionReset);
        }
        assert_no_election(cluster).await;
    });
}
