//! A leader keeps deciding over slow links, and after a transfer that fails.

use std::time::Duration;

use quorate_simulation::scenarios::cluster::{self, FOLLOWER, LEADER, OTHER_FOLLOWER, script, sleep_ms};
use quorate_simulation::workload::{Key, Kind};

use super::scenario_seeds;

const COUNTER: Key = Key { kind: Kind::Long, client: "a" };

#[test]
fn round_trip_is_longer_than_a_heartbeat_and_the_idle_leader_stays() {
    for seed in scenario_seeds() {
        let report = script(seed, None, cluster::config, async |cluster| {
            let (network, term) = (cluster.world().network(), cluster.node(LEADER).status().term);
            for follower in [FOLLOWER, OTHER_FOLLOWER] {
                network.slow_down(LEADER, follower, Duration::from_millis(75));
                network.slow_down(follower, LEADER, Duration::from_millis(75));
            }
            sleep_ms(15_000).await;
            assert_eq!(cluster.decide(LEADER, COUNTER, 1, Duration::from_secs(1)).await, Some(true));
            assert_eq!(cluster.node(LEADER).status().term, term);
        });
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn successor_is_cut_off_and_decisions_resume_after_one_election() {
    for seed in scenario_seeds() {
        let report = script(seed, None, cluster::config, async |cluster| {
            let (leader, successor) = (cluster.node(LEADER), cluster.node(FOLLOWER).node.identity().node);
            cluster.admit(LEADER, COUNTER, 1).await;
            sleep_ms(50).await;
            cluster.world().cut_off(FOLLOWER);
            let (_, decided) =
                futures::join!(leader.until_crash(leader.node.transfer_leader(Some(successor))), async {
                    sleep_ms(50).await;
                    cluster.decide(LEADER, COUNTER, 1, Duration::from_secs(2)).await
                });
            assert_eq!(decided, Some(true));
        });
        assert!(report.violation.is_none(), "{report}");
    }
}
