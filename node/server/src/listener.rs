//! Accepts the connections of a port, or of a Unix socket.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_node_network::security::{self, Connection, Stream, TlsSource, Trust};
use quorate_node_platform::os::os;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

use super::access::{Origin, PeerAddress};

/// What the kernel keeps for a client that does not read. By default it copies up to 4 MiB for each connection.
const UNSENT_BYTES_MAX: u32 = 64 << 10;

/// How long a connection is idle before the kernel checks whether its client still exists. Redis waits as long.
const KEEPALIVE: Duration = Duration::from_mins(5);

/// Where a server accepts connections.
pub enum Listener {
    Tcp(TcpListener, TlsSource),
    /// Only for users who may open the file.
    Unix(UnixListener),
}

pub(super) enum Accepted {
    Tcp(TcpStream, SocketAddr, TlsSource),
    Unix(UnixStream),
}

impl Listener {
    /// The port, for the log.
    pub(super) fn name(&self) -> String {
        match self {
            Self::Tcp(listener, _) => listener.local_addr().map_or_default(|at| at.port().to_string()),
            Self::Unix(_) => "the Unix socket".to_owned(),
        }
    }

    /// A connection whose client reads nothing for `unread` is closed.
    pub(super) async fn accept(&self, unread: Duration) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener, tls) => {
                let (stream, from) = listener.accept().await?;
                // On macOS it fails if the client has already reset the connection, which is no failure of the port.
                let _ = stream.set_nodelay(true);
                // The kernel closes an HTTP/1 connection whose client reads nothing.
                os().bound_sending(&stream, unread, UNSENT_BYTES_MAX)?;
                Ok(Accepted::Tcp(stream, from, tls.clone()))
            }
            Self::Unix(listener) => Ok(Accepted::Unix(listener.accept().await?.0)),
        }
    }
}

impl Accepted {
    /// The address of the client. `None` for a Unix socket.
    pub(super) fn from(&self) -> Option<IpAddr> {
        match self {
            Self::Tcp(_, from, _) => Some(from.ip().to_canonical()),
            Self::Unix(_) => None,
        }
    }

    /// Lets the kernel close the connection if its client has vanished. For connections that may be idle forever.
    pub(super) fn keep_alive(&self) {
        if let Self::Tcp(stream, ..) = self {
            // The connection works without it.
            let _ = SockRef::from(stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE));
        }
    }

    /// Waits until the client has sent something, or the connection has ended.
    pub(super) async fn readable(&self) {
        if let Self::Tcp(stream, ..) = self {
            // An error happens again when the connection is opened.
            let _ = stream.peek(&mut [0]).await;
        }
    }

    /// Sends a response at once, if it fits into the empty send buffer, and closes the connection.
    pub(super) fn refuse(&self, response: &[u8]) {
        let _ = match self {
            Self::Tcp(stream, _, None) => stream.try_write(response),
            // Without a handshake, a client cannot read it.
            Self::Tcp(_, _, Some(_)) => Ok(0),
            Self::Unix(stream) => stream.try_write(response),
        };
    }

    /// Exchanges certificates, if the port has any.
    pub(super) async fn open(self) -> Result<(Box<dyn Stream>, Arc<Origin>, Trust), security::Refused> {
        match self {
            Self::Tcp(stream, from, tls) => {
                let Connection { stream, other, trust } = security::accept(stream, &tls).await?;
                Ok((stream, Arc::new(Origin { place: PeerAddress::Remote(from), certificate: other }), trust))
            }
            Self::Unix(stream) => {
                let origin = Origin { place: PeerAddress::Socket, certificate: None };
                Ok((Box::new(stream), Arc::new(origin), Trust::forever()))
            }
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn kernel_takes_little_for_a_client_that_does_not_read() {
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(port.local_addr().unwrap()).await.unwrap();
        let accepted = Listener::Tcp(port, None).accept(Duration::from_secs(30)).await.unwrap();
        let Accepted::Tcp(stream, ..) = accepted else { panic!("it came over TCP") };
        stream.writable().await.unwrap();
        let taken: usize = std::iter::from_fn(|| stream.try_write(&[0; 4096]).ok()).sum();
        let received = SockRef::from(&client).recv_buffer_size().unwrap();
        // The last segment is still filled.
        assert!(taken <= received + 2 * UNSENT_BYTES_MAX as usize, "{taken} bytes");
    }
}
