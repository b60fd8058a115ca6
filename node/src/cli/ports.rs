//! The sockets of a node. They are bound before its disk is touched.

use std::fmt;
use std::io;
use std::net::SocketAddr;

use quorate_node_network::gossip::UdpDatagrams;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

use crate::config::Listen;

/// Connections that may wait to be accepted. The kernel caps this at `net.core.somaxconn`, 4096 by default. With the
/// usual backlog of 1024, clients that all connect at the same time, for example after a restart, are reset by the
/// kernel a second later.
const BACKLOG: u32 = 65_535;

pub(super) struct Ports {
    pub server: TcpListener,
    pub admin: TcpListener,
    pub raft: TcpListener,
    pub grpc: TcpListener,
    pub health: TcpListener,
    pub resp: Option<TcpListener>,
    pub discovery: UdpDatagrams,
}

#[derive(Debug)]
pub(super) struct PortError {
    address: SocketAddr,
    protocol: &'static str,
    setting: &'static str,
    error: io::Error,
}

impl Ports {
    pub(super) async fn bind(listen: &Listen) -> Result<Self, PortError> {
        Ok(Self {
            server: tcp(listen.server, "SERVER_PORT")?,
            admin: tcp(listen.admin, "ADMIN_PORT")?,
            raft: tcp(listen.raft, "RAFT_PORT")?,
            grpc: tcp(listen.grpc, "GRPC_PORT")?,
            health: tcp(listen.health, "HEALTH_PORT")?,
            resp: listen.resp.map(|address| tcp(address, "RESP_PORT")).transpose()?,
            discovery: UdpDatagrams::bind(listen.discovery).await.map_err(|error| PortError {
                address: listen.discovery,
                protocol: "UDP",
                setting: "DISCOVERY_PORT",
                error,
            })?,
        })
    }
}

fn tcp(address: SocketAddr, setting: &'static str) -> Result<TcpListener, PortError> {
    listen_on(address).map_err(|error| PortError { address, protocol: "TCP", setting, error })
}

fn listen_on(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if address.is_ipv6() {
        // A socket on `::` accepts IPv4 too, whatever the system's default is.
        SockRef::from(&socket).set_only_v6(false)?;
    }
    // As the standard library's listener does: a restart need not wait for old connections to time out.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

impl PortError {
    /// The port, if it is in use, as in `TCP port 20001 of 127.0.0.1`.
    pub(super) fn port_in_use(&self) -> Option<String> {
        (self.error.kind() == io::ErrorKind::AddrInUse).then(|| self.port())
    }

    pub(super) fn is_of_redis_protocol(&self) -> bool {
        self.setting == "RESP_PORT"
    }

    fn port(&self) -> String {
        format!("{} port {} of {}", self.protocol, self.address.port(), self.address.ip())
    }
}

impl fmt::Display for PortError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, setting, error, .. } = self;
        let host_setting = if *setting == "ADMIN_PORT" { "ADMIN_HOST" } else { "BIND_HOST" };
        write!(f, "cannot listen on {} ({setting}): {error}; ", self.port())?;
        match error.kind() {
            io::ErrorKind::AddrInUse => write!(
                f,
                "another program, or an outgoing connection of one, uses this port; stop it, or set {setting} to a \
                 free port, best below 32768, where Linux by default begins no outgoing connections"
            ),
            io::ErrorKind::PermissionDenied => {
                write!(f, "this user lacks the permission; set {setting} to 1024 or higher")
            }
            io::ErrorKind::AddrNotAvailable => {
                write!(f, "{} is not an address of this machine; correct {host_setting}", address.ip())
            }
            _ => write!(f, "check {setting} and {host_setting}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::UdpSocket;

    use super::*;

    fn listen(port: u16) -> Listen {
        let free = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        Listen {
            server: free,
            admin: free,
            raft: (Ipv4Addr::LOCALHOST, port).into(),
            discovery: free,
            grpc: free,
            health: free,
            resp: None,
        }
    }

    async fn refusal(listen: &Listen) -> String {
        Ports::bind(listen).await.err().unwrap().to_string()
    }

    #[tokio::test]
    async fn port_in_use_is_named_with_its_setting() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = taken.local_addr().unwrap().port();
        let error = refusal(&listen(port)).await;
        assert!(error.starts_with(&format!("cannot listen on TCP port {port} of 127.0.0.1 (RAFT_PORT): ")), "{error}");
        assert!(
            error.contains("another program, or an outgoing connection of one, uses this port; stop it"),
            "{error}"
        );
        assert!(error.contains("or set RAFT_PORT to a free port, best below 32768"), "{error}");
    }

    #[tokio::test]
    async fn udp_port_in_use_is_named_with_its_setting() {
        let taken = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = taken.local_addr().unwrap().port();
        let listen = Listen { discovery: (Ipv4Addr::LOCALHOST, port).into(), ..listen(0) };
        let error = refusal(&listen).await;
        assert!(
            error.starts_with(&format!("cannot listen on UDP port {port} of 127.0.0.1 (DISCOVERY_PORT): ")),
            "{error}"
        );
    }

    #[tokio::test]
    async fn foreign_address_is_named_with_its_setting() {
        let listen = Listen { server: "192.0.2.1:20001".parse().unwrap(), ..listen(0) };
        let error = refusal(&listen).await;
        assert!(error.ends_with("192.0.2.1 is not an address of this machine; correct BIND_HOST"), "{error}");
    }
}
