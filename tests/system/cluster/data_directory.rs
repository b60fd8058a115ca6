//! A node's data directory is not where the node expects it: at the start, or while the node runs.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use quorate_harness::backups::{Invocation, LIMIT, charge, paid_cluster};
use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually};

const LOST: &str = "this node has lost its data";

async fn expect_refusal(node: &Node, advice: &str) {
    let before = node.log().len();
    node.start();
    assert!(!node.wait_for_exit(TIMEOUT).await.success());
    let log = node.log().split_off(before);
    assert!(log.contains(advice), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_new_name_stops_and_names_its_data() {
    // As the image runs: without `CLUSTERS` and `DATA_DIR`, and with a volume at `./data`.
    let builder = ClusterBuilder::new(1).set("CLUSTERS", "").set("DATA_DIR", "").set("NODE_ID", "former-host");
    let cluster = paid_cluster(builder).await;
    let node = cluster.node(0);
    charge(node, "paid-a", 7).await;
    node.kill();

    for (name, data_dir) in [("", ""), ("renamed", ""), ("", "./data")] {
        node.set("NODE_ID", name);
        node.set("DATA_DIR", data_dir);
        expect_refusal(node, "To use that data, set DATA_DIR=./data/former-host.").await;
    }
    assert_eq!(fs::read_dir(cluster.dir().join("data")).unwrap().count(), 1, "a refused start has left files");

    node.set("DATA_DIR", "./data/former-host");
    cluster.start_nodes(..).await;
    assert_eq!(charge(node, "paid-a", 1).await, LIMIT - 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_node_starts_in_the_working_directory_of_a_stopped_one() {
    let cluster = ClusterBuilder::new(2).set("CLUSTERS", "").set("DATA_DIR", "").build().await;
    for node in cluster.nodes() {
        node.start();
        node.wait_until_ready().await;
        node.kill();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_data_and_backups_are_closed_to_other_users() {
    let cluster = ClusterBuilder::new(1).build().await;
    let (node, top) = (cluster.node(0), cluster.dir().join("new"));
    node.set("DATA_DIR", "./new/node");
    cluster.start_nodes(..).await;
    Invocation::of(&format!("backup {}/backups/ --server {}", top.display(), node.admin())).bytes().await;
    node.stop().await;
    Invocation::of(&format!("restore {0}/backups/ --members 1 --data-dir {0}/restored", top.display())).bytes().await;
    assert_eq!(fs::read_dir(&top).unwrap().count(), 3);
    let mut paths = vec![top];
    while let Some(path) = paths.pop() {
        let expected = if path.is_dir() { 0o700 } else { 0o600 };
        assert_eq!(path.metadata().unwrap().mode() & 0o777, expected, "{}", path.display());
        paths.extend(fs::read_dir(path).into_iter().flatten().map(|entry| entry.unwrap().path()));
    }
}

async fn expect_loss(node: &Node) {
    let mut health = Client::new(node.health()).with_timeout(TIMEOUT);
    eventually(TIMEOUT, "the node is not ready, and has logged why", async || {
        let ready = health.get("/ready").await.map_err(|error| error.to_string())?;
        let is_reported = ready.status == 503 && ready.text().contains(LOST) && node.log().contains(LOST);
        if is_reported { Ok(()) } else { Err(ready.text()) }
    })
    .await;
    assert_eq!(health.metric("quorate_storage_data_lost").await, Ok(1));
    // A failing liveness probe would restart the node, and destroy the last copy of its state.
    assert!(health.get("/health").await.unwrap().expect_status(200).text().contains(LOST));
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_directory_is_reported_and_a_backup_has_all_that_was_acknowledged() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    charge(node, "paid-a", 7).await;
    fs::remove_dir_all(node.data_dir()).unwrap();
    expect_loss(node).await;
    assert_eq!(node.client().increment("paid-a").await, Outcome::Unavailable);

    let backup = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    node.kill();
    let restore = format!("restore - --members 1 --data-dir {}", node.data_dir().display());
    Invocation::of(&restore).input(&backup).bytes().await;
    cluster.start_nodes(..).await;
    assert_eq!(charge(node, "paid-a", 1).await, LIMIT - 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_decides_only_while_a_majority_has_its_directories() {
    let cluster = paid_cluster(ClusterBuilder::new(3)).await;
    let away = |node: &Node| node.data_dir().with_extension("away");
    // An unmounted volume leaves an empty directory.
    let unmount = async |node: &Node| {
        fs::rename(node.data_dir(), away(node)).unwrap();
        fs::create_dir(node.data_dir()).unwrap();
        expect_loss(node).await;
    };
    let first = cluster.leader().await;
    unmount(cluster.node(first)).await;
    let leader = eventually(TIMEOUT, "another node leads", async || match cluster.leader().await {
        leader if leader == first => Err("the same leader".to_owned()),
        leader => Ok(leader),
    })
    .await;
    let (second, leader) = (cluster.node(3 - first - leader), cluster.node(leader));
    eventually(TIMEOUT, "two nodes decide", async || leader.client().expect_admitted("paid-a").await).await;

    unmount(second).await;
    assert_eq!(leader.client().increment("paid-a").await, Outcome::Unavailable);

    fs::rename(away(second), second.data_dir()).unwrap();
    second.wait_until_ready().await;
    eventually(TIMEOUT, "decisions resume", async || second.client().expect_admitted("paid-a").await).await;
    assert_eq!(fs::read_dir(cluster.node(first).data_dir()).unwrap().count(), 0, "it wrote to another directory");
}
