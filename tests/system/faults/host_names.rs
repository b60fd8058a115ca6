//! Nodes that advertise host names restart while these do not resolve.

use std::fs;

use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};
use quorate_node_storage::read_addresses;

/// Lets a node resolve names only with the file `hosts` in its working directory.
const OWN_HOSTS: &str = "mount --bind hosts /etc/hosts && mount --bind nsswitch.conf /etc/nsswitch.conf && exec \"$@\"";

#[tokio::test(flavor = "multi_thread")]
async fn advertised_names_stop_resolving_and_restarted_nodes_become_ready() {
    let launcher = ["/usr/bin/unshare", "--mount", "/bin/sh", "-c", OWN_HOSTS, "sh"];
    let cluster = ClusterBuilder::new(3).launched_with(&launcher).build().await;
    let mut hosts = Vec::new();
    for node in cluster.nodes() {
        node.set("ADVERTISE_HOST", format!("shop_{}.test", node.name()));
        hosts.push(format!("{} shop_{}.test\n", node.ip(), node.name()));
    }
    fs::write(cluster.dir().join("hosts"), hosts.concat()).unwrap();
    fs::write(cluster.dir().join("nsswitch.conf"), "hosts: files\n").unwrap();
    cluster.start_nodes(..).await;
    for node in cluster.nodes() {
        eventually(TIMEOUT, "all three names are saved", async || match read_addresses(node.data_dir()) {
            Ok(saved) if saved.len() == 3 => Ok(()),
            saved => Err(format!("{saved:?}")),
        })
        .await;
    }

    for node in cluster.nodes() {
        node.kill();
    }
    fs::write(cluster.dir().join("hosts"), "").unwrap();
    cluster.start_nodes(..).await;
}
