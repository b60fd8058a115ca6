//! Connects to a port of a Service that kube-proxy may not route yet.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::TcpSocket;

/// The kernel tracks an unrouted attempt for two minutes, and does not route a later connection from the same port either. Linux
/// gives odd ports to `bind` and even ones to `connect`, so this binds its socket to stay out of the way of a scenario's clients.
pub async fn probe(address: SocketAddr) -> io::Result<()> {
    let (socket, any) = match address {
        SocketAddr::V4(_) => (TcpSocket::new_v4()?, Ipv4Addr::UNSPECIFIED.into()),
        SocketAddr::V6(_) => (TcpSocket::new_v6()?, Ipv6Addr::UNSPECIFIED.into()),
    };
    socket.bind(SocketAddr::new(any, 0))?;
    socket.connect(address).await.map(drop)
}
