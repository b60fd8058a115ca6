//! Clusters whose wall clocks a test can set.
//!
//! libfaketime replaces the C library's clock functions for a node. By default it shifts `CLOCK_MONOTONIC` too, which a
//! change of a real wall clock never does. One test does this nevertheless, because only the clock's differences may
//! count.

use std::path::PathBuf;

use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use serde_json::json;

pub const DAY_SECONDS: i64 = 86_400;

fn libfaketime() -> PathBuf {
    let mut folders = std::fs::read_dir("/usr/lib").unwrap().flatten().map(|entry| entry.path());
    let library = folders.find_map(|dir| Some(dir.join("faketime/libfaketimeMT.so.1")).filter(|path| path.exists()));
    library.expect("libfaketime must be installed: run `make test-faults`")
}

/// Three nodes whose wall clocks begin with these offsets in seconds, and are changed by [`set_clock`].
pub async fn start(offsets: [i64; 3], fakes_monotonic: bool) -> Cluster {
    let cluster = ClusterBuilder::new(3).set("LD_PRELOAD", libfaketime().display().to_string()).build().await;
    for (index, node) in cluster.nodes().iter().enumerate() {
        node.set("FAKETIME_TIMESTAMP_FILE", clock_file(&cluster, index).display().to_string());
        node.set("FAKETIME_NO_CACHE", "1");
        node.set("FAKETIME_DONT_FAKE_MONOTONIC", if fakes_monotonic { "0" } else { "1" });
        set_clock(&cluster, index, offsets[index]);
        node.start();
    }
    cluster.wait_until_ready().await;
    cluster
}

fn clock_file(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.dir().join(format!("clock-{node}"))
}

/// Sets the offset of the node's wall clock.
pub fn set_clock(cluster: &Cluster, node: usize, seconds: i64) {
    let file = clock_file(cluster, node);
    // Replaced atomically, because a node that reads a partial file would stop.
    let new = file.with_extension("new");
    std::fs::write(&new, format!("{seconds:+}s")).unwrap();
    std::fs::rename(new, file).unwrap();
}

/// Makes `node` the leader.
pub async fn transfer_leadership(cluster: &Cluster, node: usize) {
    eventually(TIMEOUT, "the node is the leader", async || {
        let leader = cluster.leader().await;
        if leader == node {
            return Ok(());
        }
        let status = cluster.node(leader).client().cluster_status().await?;
        let name = cluster.node(node).name();
        let target =
            status.members.iter().find(|member| member.name == name).ok_or("the node is not a member")?.id.clone();
        let mut admin = cluster.node(leader).admin_client();
        let response = admin.post("/v1/cluster/transfer-leader", &json!({"to": target})).await;
        Err(response.map_or_else(|error| error.to_string(), |response| response.text()))
    })
    .await;
}
