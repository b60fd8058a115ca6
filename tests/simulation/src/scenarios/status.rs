//! What a node reports about the other members.

use futures::future::join;

use super::cluster::{Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, config, script, sleep_ms};
use crate::run::Report;
use crate::workload::{Key, Kind};

const COUNTER: Key = Key { kind: Kind::Long, client: "a" };
const ENTRIES: u64 = 5;

/// The leader's log grows while it waits for the status of a member that it cannot reach. Only that member lags.
pub fn log_grows_while_a_member_is_silent(seed: u64) -> Report {
    script(seed, None, config, async |cluster| {
        cluster.world().network().cut(LEADER, OTHER_FOLLOWER);
        let charge = async {
            // By then the follower has answered.
            sleep_ms(20).await;
            for _ in 0..ENTRIES {
                cluster.admit(LEADER, COUNTER, 1).await;
            }
        };
        let (reported, ()) = join(lags(cluster, LEADER), charge).await;
        // The leader writes entries of its own, and one may be on its way.
        assert!(matches!(reported, [Some(0..=1), Some(0..=1), None]), "the leader reports {reported:?}");
        let reported = lags(cluster, FOLLOWER).await;
        assert!(matches!(reported, [Some(0..=1), Some(0..=1), Some(ENTRIES..)]), "the follower reports {reported:?}");
    })
}

/// The lag of each host, as this host reports it.
async fn lags(cluster: &Cluster, host: usize) -> [Option<u64>; HOSTS.len()] {
    let running = cluster.node(host);
    let members = running.until_crash(running.node.survey()).await.expect("the host does not crash").members;
    HOSTS.map(|host| members.iter().find(|member| member.id == cluster.node(host).status().id)?.lag)
}
