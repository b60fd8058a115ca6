//! Delays the traffic between nodes, without privileges or netem.
//!
//! Each node advertises an address of the relay. The relay delays the connections to it, and passes gossip on unchanged.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quorate_harness::cluster::{Cluster, GOSSIP_PORT, RAFT_PORT};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::timer::Timer;

/// Reads that wait for their time, in each direction of a connection.
const DELAYED_MAX: usize = 1024;
const READ_BYTES: usize = 64 << 10;

/// It accepts connections and packets until this is dropped.
pub struct Relay {
    _tasks: JoinSet<io::Result<()>>,
}

impl Relay {
    /// Changes the settings of nodes that have not started yet. `delay` is for each direction.
    pub async fn between(cluster: &Cluster, delay: Duration) -> io::Result<Self> {
        let (mut tasks, mut gossip, mut contacts) = (JoinSet::new(), vec![], vec![]);
        for (node, host) in cluster.nodes().iter().zip(101..) {
            let advertised = IpAddr::from(cluster.spare_address(host));
            node.set("ADVERTISE_HOST", advertised.to_string());
            contacts.push(format!("{advertised}:{GOSSIP_PORT}"));
            tasks.spawn(accept(TcpListener::bind((advertised, RAFT_PORT)).await?, node.raft(), delay));
            gossip.push((node.gossip(), UdpSocket::bind((advertised, GOSSIP_PORT)).await?));
        }
        let gossip = Arc::new(gossip);
        for (index, node) in cluster.nodes().iter().enumerate() {
            node.set("CLUSTERS", contacts.join(","));
            tasks.spawn(forward_gossip(Arc::clone(&gossip), index));
        }
        Ok(Self { _tasks: tasks })
    }
}

/// `nodes` has each node's own address, and the socket of its advertised one. A packet leaves through the socket of its
/// sender, so the receiver sees only advertised addresses.
async fn forward_gossip(nodes: Arc<Vec<(SocketAddr, UdpSocket)>>, index: usize) -> io::Result<()> {
    let ((receiver, socket), mut packet) = (&nodes[index], vec![0; READ_BYTES]);
    loop {
        let (length, from) = socket.recv_from(&mut packet).await?;
        if let Some((_, sender)) = nodes.iter().find(|(address, _)| *address == from) {
            sender.send_to(&packet[..length], receiver).await?;
        }
    }
}

async fn accept(listener: TcpListener, target: SocketAddr, delay: Duration) -> io::Result<()> {
    loop {
        let (near, _) = listener.accept().await?;
        // The task ends with the connection. A node reconnects after an error.
        tokio::spawn(async move {
            let far = TcpStream::connect(target).await?;
            near.set_nodelay(true)?;
            far.set_nodelay(true)?;
            let ((from_near, to_near), (from_far, to_far)) = (near.into_split(), far.into_split());
            tokio::try_join!(copy_later(from_near, to_far, delay), copy_later(from_far, to_near, delay))
        });
    }
}

/// Keeps reading while earlier bytes wait, so several messages can be in flight as on a real link.
async fn copy_later(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) -> io::Result<()> {
    let (sender, mut delayed) = mpsc::channel(DELAYED_MAX);
    let read = async move {
        let mut bytes = BytesMut::with_capacity(READ_BYTES);
        while from.read_buf(&mut bytes).await? > 0 && sender.send((Instant::now() + delay, bytes.split())).await.is_ok()
        {
            if bytes.capacity() < READ_BYTES / 4 {
                bytes.reserve(READ_BYTES);
            }
        }
        Ok::<_, io::Error>(())
    };
    let write = async move {
        let mut timer = Timer::new()?;
        while let Some((due, bytes)) = delayed.recv().await {
            timer.wait_until(due).await?;
            to.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}

#[cfg(test)]
mod tests {
    use quorate_harness::cluster::ClusterBuilder;

    use super::*;

    #[tokio::test]
    async fn bytes_arrive_in_order_and_not_before_the_delay() {
        let (cluster, delay) = (ClusterBuilder::new(1).build().await, Duration::from_millis(30));
        let node = TcpListener::bind(cluster.node(0).raft()).await.unwrap();
        let _relay = Relay::between(&cluster, delay).await.unwrap();
        let mut peer = TcpStream::connect((cluster.spare_address(101), RAFT_PORT)).await.unwrap();
        let (sent, mut received) = (Instant::now(), String::new());
        for piece in ["one ", "two"] {
            peer.write_all(piece.as_bytes()).await.unwrap();
        }
        peer.shutdown().await.unwrap();
        node.accept().await.unwrap().0.read_to_string(&mut received).await.unwrap();
        assert_eq!(received, "one two");
        assert!(sent.elapsed() >= delay);
    }
}
