//! Datagrams over a UDP socket.

use std::io;
use std::net::{IpAddr, SocketAddr};

use bytes::{Bytes, BytesMut};
use futures::future::{BoxFuture, FutureExt as _};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;

use super::Datagrams;

/// The size of our largest packet and one byte, which reveals a longer one.
const RECEIVE_BYTES: usize = super::codec::PACKET_BYTES_MAX + 1;

/// A bound UDP socket. If it is bound to `::` it also receives IPv4. IPv4 peers have IPv4 addresses here in either
/// case.
#[derive(Debug)]
pub struct UdpDatagrams {
    socket: UdpSocket,
    /// Whether this is an IPv6 socket, for which IPv4 addresses must be mapped to IPv6 ones (RFC 4291, 2.5.5.2).
    is_ipv6: bool,
}

impl UdpDatagrams {
    /// Binds `address`; port 0 takes a free one. Must be called on a tokio runtime.
    ///
    /// # Errors
    /// When the address cannot be bound.
    #[expect(clippy::unused_async, reason = "only within a runtime can the socket be registered")]
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = open(address)
            .map_err(|error| io::Error::new(error.kind(), format!("cannot bind UDP {address} for gossip: {error}")))?;
        Ok(Self { socket, is_ipv6: address.is_ipv6() })
    }

    /// # Errors
    /// When the system does not report it.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

fn open(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    if address.is_ipv6() {
        // Some systems have another default.
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}

/// An address as an IPv6 socket expects it: IPv4 is mapped to IPv6.
fn mapped(address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) => (ip.to_ipv6_mapped(), address.port()).into(),
        IpAddr::V6(_) => address,
    }
}

/// The reverse of [`mapped`].
fn unmapped(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => (ip, address.port()).into(),
        // Unchanged, to keep its scope.
        IpAddr::V6(_) => address,
    }
}

impl Datagrams for UdpDatagrams {
    fn send(&self, to: SocketAddr, packet: Bytes) {
        let target = if self.is_ipv6 { mapped(to) } else { to };
        // Gossip repeats itself, so a packet that cannot be sent now is dropped.
        if let Err(error) = self.socket.try_send_to(&packet, target) {
            tracing::debug!(%to, %error, "cannot send gossip");
        }
    }

    fn receive(&self) -> BoxFuture<'_, io::Result<(SocketAddr, Bytes)>> {
        async move {
            let mut packet = BytesMut::with_capacity(RECEIVE_BYTES);
            let (_, from) = self.socket.recv_buf_from(&mut packet).await?;
            Ok((unmapped(from), packet.freeze()))
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use super::*;

    #[tokio::test]
    async fn socket_on_all_addresses_serves_ipv4_and_ipv6_peers() {
        let every = UdpDatagrams::bind((Ipv6Addr::UNSPECIFIED, 0).into()).await.unwrap();
        let port = every.local_addr().unwrap().port();
        for ip in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
            let peer = UdpDatagrams::bind((ip, 0).into()).await.unwrap();
            let address = peer.local_addr().unwrap();
            peer.socket.writable().await.unwrap();
            peer.send((ip, port).into(), Bytes::from_static(b"request"));
            assert_eq!(every.receive().await.unwrap(), (address, Bytes::from_static(b"request")), "{ip}");
            every.socket.writable().await.unwrap();
            every.send(address, Bytes::from_static(b"response"));
            assert_eq!(peer.receive().await.unwrap(), ((ip, port).into(), Bytes::from_static(b"response")), "{ip}");
        }
    }
}
