//! Idle connections to all ports take every file descriptor that the node gives them.

use std::net::{Ipv4Addr, SocketAddr};

use quorate_harness::backups::paid_cluster;
use quorate_harness::client::Client;
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

/// Few, so that this process needs no more than the usual 1,024.
const FILES: usize = 400;

/// A connection that has had a response, so that the node lets it be idle. `None` if the node has refused it.
async fn idle_connection(from: Ipv4Addr, to: SocketAddr) -> Option<TcpStream> {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((from, 0).into()).unwrap();
    let mut stream = socket.connect(to).await.unwrap();
    stream.write_all(b"GET /nothing HTTP/1.1\r\nhost: n\r\n\r\n").await.ok()?;
    let mut status = [0; 12];
    timeout(TIMEOUT, stream.read_exact(&mut status)).await.expect("the node accepts or refuses").ok()?;
    (&status != b"HTTP/1.1 503").then_some(stream)
}

async fn expect_healthy(node: &Node) {
    for path in ["/health", "/ready", "/metrics"] {
        Client::new(node.health()).with_timeout(TIMEOUT).get(path).await.unwrap().expect_status(200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_ports_full_of_idle_connections_probes_storage_and_peers_work() {
    let limit = format!("ulimit -n {FILES}; exec \"$@\"");
    let builder = ClusterBuilder::new(3).launched_with(&["/bin/sh", "-c", &limit, "sh"]);
    let cluster = paid_cluster(builder).await;
    let (node, other) = (cluster.node(0), cluster.node(1));
    other.kill();
    cluster.node(2).kill();

    // Several addresses, because one gets only a part of a port. The probes come from the first.
    let clients = [Ipv4Addr::LOCALHOST, cluster.spare_address(10), cluster.spare_address(11)];
    let mut idle = Vec::new();
    for port in [node.grpc(), node.data(), node.admin()] {
        let before = idle.len();
        for from in clients {
            while let Some(stream) = idle_connection(from, port).await {
                idle.push(stream);
            }
        }
        assert!(idle.len() > before, "the other ports have left nothing for {port}");
    }
    for from in clients {
        for _ in 0..20 {
            idle.push(idle_connection(from, node.health()).await.expect("a new connection replaces the oldest"));
        }
    }
    expect_healthy(node).await;

    // A quorum now needs new connections to and from the full node, and its log.
    other.start();
    other.wait_until_ready().await;
    eventually(TIMEOUT, "the cluster decides", async || other.client().expect_admitted("paid-a").await).await;
    let open = std::fs::read_dir(format!("/proc/{}/fd", node.pid())).unwrap().count();
    assert!((FILES / 2..FILES - 30).contains(&open), "{open} descriptors are open");

    drop(idle);
    eventually(TIMEOUT, "clients are served again", async || node.client().expect_admitted("paid-a").await).await;
    node.stop().await;
    let log = node.log();
    assert_eq!(log.matches("connections are in use").count(), 1, "{log}");
    assert!(!log.contains("cannot accept"), "{log}");
}
