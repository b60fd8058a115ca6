//! Nodes find each other under the names that DNS servers really serve, and restart while DNS fails.

use std::fs;
use std::net::{SocketAddr, UdpSocket};

use quorate_harness::cluster::{Cluster, ClusterBuilder, GOSSIP_PORT, Node, TIMEOUT, eventually};
use quorate_harness::dns::DnsServer;
use quorate_node_storage::read_addresses;

/// As Docker Swarm names the tasks of the service `limiter` in the stack `shop`.
const NAME: &str = "tasks.shop_limiter.";

async fn restart_with(cluster: &Cluster, dns: SocketAddr) {
    for node in cluster.nodes() {
        node.kill();
        node.set("DNS_SERVER", dns.to_string());
    }
    cluster.start_nodes(..).await;
}

async fn wait_for_gossip(cluster: &Cluster) {
    for node in cluster.nodes() {
        eventually(TIMEOUT, "gossip has found all nodes", async || {
            match node.client().metric("quorate_gossip_peers").await? {
                3 => Ok(()),
                peers => Err(format!("{} knows {peers}", node.name())),
            }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_of_a_name_with_an_underscore_restart_while_dns_fails_or_hangs() {
    let contacts = format!("{NAME}:{GOSSIP_PORT}");
    let cluster = ClusterBuilder::new(3).set("CLUSTERS", &contacts).set("BOOTSTRAP_EXPECT", "3").build().await;
    let dns = DnsServer::start((cluster.spare_address(250), 21053).into());
    dns.set(NAME, cluster.nodes().iter().map(Node::ip).collect());
    restart_with(&cluster, dns.address()).await;
    for node in cluster.nodes() {
        eventually(TIMEOUT, "the addresses are saved", async || match read_addresses(node.data_dir()) {
            Ok(saved) if saved.contains_key(&contacts) => Ok(()),
            saved => Err(format!("{saved:?}")),
        })
        .await;
    }

    dns.remove(NAME);
    let silent = UdpSocket::bind((cluster.spare_address(251), 21053)).unwrap();
    for server in [dns.address(), silent.local_addr().unwrap()] {
        restart_with(&cluster, server).await;
        wait_for_gossip(&cluster).await;
    }
    cluster.node(0).wait_for_log("a name no longer resolves").await;

    // A data directory of 0.4 has only the addresses at which the members have joined.
    for node in cluster.nodes() {
        node.kill();
        fs::remove_file(node.data_dir().join("addresses.json")).unwrap();
    }
    restart_with(&cluster, dns.address()).await;
}
