//! Signals to a node that still reads its policies.

use std::fs;

use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Signal, TIMEOUT, eventually};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe;

use super::create_pipe;

/// The node reads its policy file until the sender is dropped.
async fn reading_node() -> (Cluster, pipe::Sender) {
    let cluster = ClusterBuilder::new(1).set("POLICIES", "{dir}/p.json").build().await;
    let path = cluster.dir().join("p.json");
    create_pipe(&path);
    cluster.node(0).start();
    let open = async || pipe::OpenOptions::new().open_sender(&path).map_err(|error| error.to_string());
    let sender = eventually(TIMEOUT, "the node opens the policy file", open).await;
    (cluster, sender)
}

#[tokio::test(flavor = "multi_thread")]
async fn sighup_arrives_during_the_start_and_the_new_files_take_effect() {
    let file = |quota| policy("p", "", &json!([limit("FixedWindow", quota, "24h")])).to_string();
    let (cluster, mut sender) = reading_node().await;
    let (node, path) = (cluster.node(0), cluster.dir().join("p.json"));
    fs::remove_file(&path).unwrap();
    fs::write(&path, file(7)).unwrap();
    node.signal(Signal::HUP);
    sender.write_all(file(3).as_bytes()).await.unwrap();
    drop(sender);
    node.wait_until_ready().await;
    assert_eq!(node.client().check("a").await.unwrap().remaining_quota, Some(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_ends_a_node_whose_policy_file_hangs() {
    let (cluster, _sender) = reading_node().await;
    let node = cluster.node(0);
    node.signal(Signal::TERM);
    eventually(TIMEOUT, "the node ends", async || if node.is_running() { Err(node.log()) } else { Ok(()) }).await;
}
