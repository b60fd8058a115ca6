//! What the only surviving node reports about its leader, whichever node was killed first.

use std::time::{Duration, Instant};

use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, documented_duration, eventually, pause};

/// Many heartbeats, and several elections without a winner.
const OBSERVATION_TIME: Duration = Duration::from_secs(3);
/// Two election timeouts, as docs/reference/metrics.md states for `quorate_raft_has_leader`.
const REPORT_MAX: Duration = Duration::from_millis(1200);

/// What a node reports about its leader: in `/v1/cluster`, as a metric, and in `/raft/stats`.
async fn leader_reports(node: &Node) -> (Option<String>, bool, String) {
    let leader = node.client().cluster_status().await.unwrap().leader;
    let metrics = node.client().get("/metrics").await.unwrap().text();
    let has_leader = metrics.lines().any(|line| line == "quorate_raft_has_leader 1");
    assert!(has_leader || metrics.lines().any(|line| line == "quorate_raft_has_leader 0"), "{metrics}");
    (leader, has_leader, node.client().stats().await.unwrap()["last_contact"].clone())
}

fn no_leader() -> (Option<String>, bool, String) {
    (None, false, "never".to_owned())
}

/// Kills two nodes, either at the same time or the second one after the cluster has recovered from the first. The
/// survivor must report that there is no leader, and keep reporting it.
async fn kill_two_nodes(cluster: &Cluster, what: &str, killed: [usize; 2], is_simultaneous: bool) {
    cluster.node(killed[0]).kill();
    if !is_simultaneous {
        // The two surviving nodes elect a leader.
        eventually(TIMEOUT, "the remaining nodes agree on a leader", async || {
            let mut leaders = Vec::new();
            for node in cluster.nodes().iter().filter(|node| node.is_running()) {
                leaders.push(leader_reports(node).await.0);
            }
            if leaders[0].is_some() && leaders[0] == leaders[1] { Ok(()) } else { Err(format!("{leaders:?}")) }
        })
        .await;
    }
    cluster.node(killed[1]).kill();
    let started = Instant::now();
    let survivor = cluster.nodes().iter().find(|node| node.is_running()).unwrap();
    eventually(TIMEOUT, &format!("{what}: the survivor reports no leader"), async || {
        let leader_reports = leader_reports(survivor).await;
        if leader_reports == no_leader() { Ok(()) } else { Err(format!("{leader_reports:?}")) }
    })
    .await;
    documented_duration(&format!("{what}: until the survivor reports no leader"), started.elapsed(), REPORT_MAX);
    pause(OBSERVATION_TIME).await;
    assert_eq!(leader_reports(survivor).await, no_leader(), "{what}: it reports a leader again");
    eventually(TIMEOUT, &format!("{what}: the survivor logs it"), async || {
        let log = survivor.log();
        let last = log.lines().rfind(|line| line.contains("the cluster has "));
        if last.is_some_and(|line| line.contains("no leader")) { Ok(()) } else { Err(format!("{last:?}")) }
    })
    .await;
    for node in killed {
        cluster.node(node).start();
    }
    cluster.wait_until_ready().await;
    eventually(TIMEOUT, &format!("{what}: all nodes report a leader"), async || {
        for node in cluster.nodes() {
            let leader_reports = leader_reports(node).await;
            if leader_reports.0.is_none() || !leader_reports.1 {
                return Err(format!("{}: {leader_reports:?}", node.name()));
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn last_running_node_reports_that_there_is_no_leader() {
    let cluster = ClusterBuilder::new(3).start().await;
    for is_simultaneous in [true, false] {
        let how = if is_simultaneous { "both at the same time" } else { "one after the other" };
        let leader = cluster.leader().await;
        let [first, second] = [(leader + 1) % 3, (leader + 2) % 3];
        kill_two_nodes(&cluster, &format!("leader, then follower, {how}"), [leader, first], is_simultaneous).await;
        let leader = cluster.leader().await;
        let other = [first, second].into_iter().find(|node| *node != leader).unwrap();
        kill_two_nodes(&cluster, &format!("follower, then leader, {how}"), [other, leader], is_simultaneous).await;
        let leader = cluster.leader().await;
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        kill_two_nodes(&cluster, &format!("both followers, {how}"), followers, is_simultaneous).await;
    }
    drop(cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_without_a_quorum_does_not_invite_an_empty_node() {
    let cluster = ClusterBuilder::new(3).start().await;
    let leader = cluster.leader().await;
    let [leader, stopped, empty] = [0, 1, 2].map(|next| cluster.node((leader + next) % 3));
    stopped.kill();
    empty.kill();
    eventually(TIMEOUT, "the leader has lost its quorum", async || leader_reports(leader).await.0.map_or(Ok(()), Err))
        .await;
    std::fs::remove_dir_all(empty.data_dir()).unwrap();
    // Under its old name it would be invited only once gossip has given up on the old member.
    empty.set("NODE_ID", "node-9");
    empty.start();
    eventually(TIMEOUT, "the empty node finds the leader", async || {
        let log = empty.log();
        if log.contains("is already in a cluster") || log.contains("by invitation") { Ok(()) } else { Err(log) }
    })
    .await;
    pause(OBSERVATION_TIME).await;
    assert_eq!(empty.client().cluster_status().await.unwrap().cluster_id, "");
    stopped.start();
    empty.wait_until_ready().await;
}
