//! One address for all nodes, as a Service of Kubernetes provides it.

use std::net::SocketAddr;

use quorate_harness::cluster::{Cluster, Node};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

/// Passes each connection on to the next node that accepts it. It ends with the test's runtime.
pub async fn start_service(cluster: &Cluster) -> SocketAddr {
    let listener = TcpListener::bind((cluster.spare_address(90), 6379)).await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut nodes: Vec<_> = cluster.nodes().iter().map(Node::redis_address).collect();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            nodes.rotate_left(1);
            let nodes = nodes.clone();
            tokio::spawn(async move {
                let mut node = TcpStream::connect(nodes.as_slice()).await?;
                client.set_nodelay(true)?;
                node.set_nodelay(true)?;
                copy_bidirectional(&mut client, &mut node).await
            });
        }
    });
    address
}
