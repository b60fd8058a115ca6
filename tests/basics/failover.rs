//! A quota holds while nodes are killed.

use quorate_harness::client::Outcome;
use quorate_harness::cluster::{ClusterBuilder, Node};
use quorate_harness::load::{Load, assert_charged};

const LIMIT: u64 = 600;

#[tokio::test(flavor = "multi_thread")]
async fn leader_and_then_all_nodes_are_killed_and_exactly_the_limit_is_charged() {
    let cluster = ClusterBuilder::new(3).portable().set("DEFAULT_LIMIT", format!("{LIMIT}/24h")).start().await;
    let leader = cluster.leader().await;
    let running = Load { connections: 6, ..Load::increments(cluster.addresses(), "alice") }.paced().start();
    running.wait_for_admitted(50).await;
    cluster.node(leader).kill();
    running.wait_for_denied(20).await;
    let history = running.stop().await;
    assert_charged(LIMIT, history.admitted(), history.unknown());

    cluster.nodes().iter().for_each(Node::kill);
    cluster.start_nodes(..).await;
    for node in cluster.nodes() {
        assert_eq!(node.client().increment("alice").await, Outcome::Denied);
        assert_eq!(node.client().increment("bob").await, Outcome::Admitted);
    }
}
