//! Releases differ in when they take a silent leader for lost, so a mixed majority must still elect another.

use quorate_harness::cluster::Signal;

use super::{assert_counted_once, old_nodes, start_loads, upgrade};

#[tokio::test(flavor = "multi_thread")]
async fn since_0_4_an_old_and_a_new_voter_replace_a_frozen_leader() {
    let cluster = old_nodes().start().await;
    let leader = cluster.leader().await;
    upgrade(cluster.node((leader + 1) % 3)).await;
    let loads = start_loads(&cluster).await;
    let progress = async || {
        for (_, load) in &loads {
            load.wait_for_more_admitted(50).await;
        }
    };
    progress().await;
    cluster.node(leader).signal(Signal::STOP);
    progress().await;
    cluster.node(leader).signal(Signal::CONT);
    progress().await;
    assert_counted_once(&cluster, loads).await;
}
