//! What a cluster without requests sends.

use std::time::Duration;

use quorate_node_platform::Platform as _;
use quorate_simulation::Sim;
use quorate_simulation::scenarios::cluster::{self, Cluster, LEADER, script};
use quorate_simulation::workload::{Key, Kind};

use super::scenario_seeds;

const COUNTER: Key = Key { kind: Kind::Long, client: "a" };
const SPAN: Duration = Duration::from_secs(6);

/// The number of frames between all nodes in the next [`SPAN`].
async fn frames(cluster: &Cluster) -> u64 {
    let before = cluster.world().network().counts().frames;
    Sim::sleep(SPAN).await;
    cluster.world().network().counts().frames - before
}

#[test]
fn quiet_leader_sends_half_the_heartbeats_until_the_next_request_and_stays_leader() {
    for seed in scenario_seeds() {
        let report = script(seed, None, cluster::config, async |cluster| {
            let term = cluster.node(LEADER).status().term;
            cluster.admit(LEADER, COUNTER, 1).await;
            Sim::sleep(2 * SPAN).await;
            let quiet = frames(cluster).await;
            cluster.admit(LEADER, COUNTER, 1).await;
            let awake = frames(cluster).await;
            // Two followers get 60 heartbeats each while the leader is awake. Other frames come on top.
            assert!(quiet < 120 && awake > 120 + 48, "{quiet} frames while quiet, {awake} after a request");
            assert_eq!(cluster.node(LEADER).status().term, term);
        });
        assert!(report.violation.is_none(), "{report}");
    }
}
