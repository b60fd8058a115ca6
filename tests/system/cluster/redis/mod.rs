//! The Redis protocol on real nodes, with a raw client. Real clients and a real Redis are in the program `redis`.

use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};
use quorate_harness::redis::{Connection, wait_for_keys};

mod availability;
mod bad_input;
mod security;

/// Starts a cluster that accepts keys.
async fn start(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.redis().start().await;
    for node in cluster.nodes() {
        wait_for_keys(node).await;
    }
    cluster
}

async fn connect(node: &Node) -> Connection {
    Connection::open(node.redis_address()).await
}
