//! Disks are lost, damaged, or replaced by an older copy.

use std::time::Duration;

use quorate_harness::client::Outcome;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, RAFT_PORT, TIMEOUT, eventually, pause};
use quorate_harness::files::copy_folder;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn voter_loses_its_disk_it_does_not_vote_under_its_old_id() {
    let cluster =
        ClusterBuilder::new(3).set("DEFAULT_LIMIT", "5/24h").set("REPLACE_LOST_DISK_AFTER", "1h").start().await;
    let before = cluster.node(0).client().cluster_status().await.unwrap();
    assert_eq!(admitted(&all(&cluster), 3).await, 3);
    let replaced = cluster.node(2);
    replaced.kill();
    std::fs::remove_dir_all(replaced.data_dir()).unwrap();
    replaced.start();
    eventually(TIMEOUT, "the node responds", async || {
        replaced.client().get("/health").await.map_err(|error| error.to_string())
    })
    .await;
    // Long enough to bootstrap a cluster, join one, or start an election.
    pause(Duration::from_secs(2)).await;
    let after = cluster.node(0).client().cluster_status().await.unwrap();
    assert_eq!(after.cluster_id, before.cluster_id);
    let voters = |status: &quorate_harness::client::ClusterStatus| {
        let voters = status.members.iter().filter(|member| member.role == "Voter");
        let mut ids: Vec<_> = voters.map(|member| member.id.clone()).collect();
        ids.sort();
        ids
    };
    assert_eq!(voters(&after), voters(&before), "a node with an empty disk must not replace the old member by itself");
    assert!(admitted(&[cluster.node(0), cluster.node(1), replaced], 10).await <= 2, "3 of 5 were used");

    // Under another name it is a new member.
    replaced.kill();
    let _ = std::fs::remove_dir_all(replaced.data_dir());
    replaced.set("NODE_ID", "node-9");
    replaced.start();
    replaced.wait_until_ready().await;
    assert_eq!(replaced.client().increment("a").await, Outcome::Denied);
    let joined = replaced.client().cluster_status().await.unwrap();
    assert!(joined.members.iter().any(|member| member.name == "node-9" && member.role == "Learner"), "{joined:?}");
}

/// Waits until a node has exited with an error. Returns its last message.
async fn startup_error(node: &Node) -> String {
    let status = node.wait_for_exit(TIMEOUT).await;
    assert!(!status.success() && status.code().is_some(), "{status:?}");
    let log = node.log();
    assert!(!log.contains("panicked"), "{log}");
    log.lines().last().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn node_on_a_copy_of_an_earlier_start_exits_with_the_reason() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "9/24h").start().await;
    let node = cluster.node(1);
    for starts_ago in [1, 2] {
        node.stop().await;
        let copy = cluster.dir().join(format!("copy-{starts_ago}"));
        copy_folder(node.data_dir(), &copy);
        for _ in 0..starts_ago {
            node.start();
            node.wait_until_ready().await;
            assert_eq!(node.client().increment("a").await, Outcome::Admitted);
            node.stop().await;
        }
        let latest = cluster.dir().join(format!("present-{starts_ago}"));
        std::fs::rename(node.data_dir(), &latest).unwrap();
        copy_folder(&copy, node.data_dir());
        node.start();
        let error = startup_error(node).await;
        let reason = if starts_ago == 1 {
            "another process has also made start 2 with this node's data"
        } else {
            "but the cluster has already seen start"
        };
        assert!(error.contains(reason) && error.contains("start it with an empty DATA_DIR"), "{error}");
        // Repeated restarts by a supervisor do not make the node look newer.
        node.start();
        let again = startup_error(node).await;
        assert!(again.contains("cannot start") && again.contains(reason), "{again}");
        // The node's latest data is still valid.
        std::fs::remove_dir_all(node.data_dir()).unwrap();
        std::fs::rename(&latest, node.data_dir()).unwrap();
        node.start();
        node.wait_until_ready().await;
    }
    assert_eq!(admitted(&all(&cluster), 20).await, 6, "3 of 9 were used");
    assert!(cluster.nodes().iter().all(Node::is_running), "an old disk must not affect the other nodes");
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_without_entries_it_acknowledged_is_refused_by_the_leader() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "5/24h").start().await;
    let leader = cluster.leader().await;
    let follower = cluster.node((leader + 1) % 3);
    let others = [cluster.node(leader), cluster.node((leader + 2) % 3)];
    // A copy of a running node's data. The number of starts cannot distinguish it from the original.
    let copy = cluster.dir().join("copy");
    copy_folder(follower.data_dir(), &copy);
    assert_eq!(admitted(&others, 2).await, 2);
    follower.kill();
    std::fs::remove_dir_all(follower.data_dir()).unwrap();
    copy_folder(&copy, follower.data_dir());
    follower.start();
    let error = startup_error(follower).await;
    assert!(error.contains("this node had acknowledged the log up to entry"), "{error}");
    assert!(error.contains("start it with an empty DATA_DIR"), "{error}");
    others[0].wait_for_log("its data is an older copy").await;
    let refused_frames = others[0].client().metric("quorate_raft_older_disk_frames_total").await.unwrap();
    assert!(refused_frames > 0);
    assert_eq!(admitted(&others, 10).await, 3, "2 of 5 were used");
    assert!(others.iter().all(|node| node.is_running()), "an old disk must not affect the other nodes");
    assert_eq!(cluster.leader().await, leader);
}

/// Three running members, and a fourth node that has not started yet.
async fn three_members_of_four() -> Cluster {
    let cluster = ClusterBuilder::new(4).contacts(3).set("DEFAULT_LIMIT", "9/24h").build().await;
    cluster.start_nodes(..3).await;
    cluster
}

/// Asserts that the members are unchanged, that all three run and decide, and that none has logged an error.
async fn assert_unaffected(cluster: &Cluster, before: &[String]) {
    let three: Vec<&Node> = cluster.nodes()[..3].iter().collect();
    assert!(three.iter().all(|node| node.is_running()), "the members must keep running");
    assert_eq!(admitted(&three, 12).await, 9);
    for node in three {
        assert!(node.log().lines().all(|line| !line.contains("ERROR")), "{}", node.log());
        assert_eq!(voters(node).await, before);
    }
}

async fn voters(node: &Node) -> Vec<String> {
    let status = node.client().cluster_status().await.unwrap();
    let voters = status.members.iter().filter(|member| member.role != "Learner");
    let mut voters: Vec<_> = voters.map(|member| format!("{} {}", member.name, member.id)).collect();
    voters.sort();
    voters
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_of_a_running_nodes_data_is_refused_the_original_keeps_running() {
    let cluster = three_members_of_four().await;
    let before = voters(cluster.node(0)).await;
    let (original, outsider) = (cluster.node(1), cluster.node(3));
    copy_folder(original.data_dir(), outsider.data_dir());
    for name in [original.name(), outsider.name()] {
        outsider.set("NODE_ID", name);
        outsider.start();
        let error = startup_error(outsider).await;
        let at = format!("at {}:{RAFT_PORT}", original.ip());
        assert!(error.contains("another process runs as node") && error.contains(&at), "{error}");
        assert!(error.contains("empty DATA_DIR"), "{error}");
    }
    assert_unaffected(&cluster, &before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn second_node_with_the_name_of_a_member_is_refused() {
    let cluster = three_members_of_four().await;
    let before = voters(cluster.node(0)).await;
    let (member, outsider) = (cluster.node(1), cluster.node(3));
    outsider.set("NODE_ID", member.name());
    outsider.start();
    let error = startup_error(outsider).await;
    let running = format!("has the same NODE_ID {} at {}:{RAFT_PORT}", member.name(), member.ip());
    assert!(
        error.contains(&running)
            && error.contains("set NODE_ID to a name that no other node has")
            && error.contains("to replace that node, stop it"),
        "{error}"
    );
    assert_unaffected(&cluster, &before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_data_of_another_cluster_is_refused_with_the_reason() {
    // Of two nodes, one soon becomes the only voter. Its data is then a working cluster, wherever it is started.
    let other = ClusterBuilder::new(3).start().await;
    let cluster = ClusterBuilder::new(4).contacts(3).set("DEFAULT_LIMIT", "9/24h").with_lock_of(&other).build().await;
    cluster.start_nodes(..3).await;
    let before = voters(cluster.node(0)).await;
    other.node(0).stop().await;
    let outsider = cluster.node(3);
    copy_folder(other.node(0).data_dir(), outsider.data_dir());
    outsider.start();
    eventually(TIMEOUT, "the node reports that its data belongs to another cluster", async || {
        let response = outsider.client().get("/ready").await.map_err(|error| error.to_string())?.text();
        let has_reason = response.contains("this node's data belongs to cluster") && response.contains("CLUSTERS");
        if has_reason { Ok(()) } else { Err(response) }
    })
    .await;
    assert_unaffected(&cluster, &before).await;
    outsider.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn log_is_damaged_in_the_middle_the_node_refuses_to_start() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100/24h").start().await;
    assert_eq!(admitted(&all(&cluster), 30).await, 30);
    let node = cluster.node(0);
    node.kill();
    let (file, mut bytes) = node.last_log_file();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x40;
    std::fs::write(&file, &bytes).unwrap();
    node.start();
    startup_error(node).await;
    let log = node.log();
    assert!(log.contains(&file.display().to_string()) && log.contains("damaged"), "{log}");
    assert_eq!(std::fs::read(&file).unwrap(), bytes, "the damaged file must be kept for a repair");
    assert_eq!(cluster.node(1).client().increment("a").await, Outcome::Admitted);
    assert_eq!(cluster.node(2).client().check("a").await.unwrap().remaining_quota, Some(69));
}

#[tokio::test(flavor = "multi_thread")]
async fn log_is_torn_at_its_end_the_node_starts_and_catches_up() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100/24h").start().await;
    assert_eq!(admitted(&all(&cluster), 30).await, 30);
    let node = cluster.node(0);
    node.kill();
    let (last, bytes) = node.last_log_file();
    // The state after a crash: half of a record that was never acknowledged.
    std::fs::write(&last, [&bytes[..], &[0, 0, 0, 7, 1, 2]].concat()).unwrap();
    node.start();
    node.wait_until_ready().await;
    assert_eq!(node.client().check("a").await.unwrap().remaining_quota, Some(70));
}

/// Sends `times` requests to the nodes in turn. Returns how many were admitted.
async fn admitted(nodes: &[&Node], times: usize) -> u64 {
    let mut admitted = 0;
    for turn in 0..times {
        admitted += u64::from(nodes[turn % nodes.len()].client().increment("a").await == Outcome::Admitted);
    }
    admitted
}

fn all(cluster: &Cluster) -> Vec<&Node> {
    cluster.nodes().iter().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_restarted_low_on_disk_space_refuse_requests_with_the_reason() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "5/24h").start().await;
    for node in cluster.nodes() {
        node.stop().await;
        node.set("DISK_RESERVE", "1000000GiB");
    }
    cluster.nodes().iter().for_each(Node::start);
    for node in cluster.nodes() {
        // A client whose quota is used up would be denied without the log.
        let mut clients = 0;
        let refused = async || {
            clients += 1;
            match node.client().post(&format!("/rate/increment?client_id={clients}"), &json!({})).await {
                Ok(response) if response.text().contains("low on disk space") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        };
        eventually(TIMEOUT, "the response names the disk space", refused).await;
    }
}
