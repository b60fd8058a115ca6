//! A minimal client of the Redis protocol, which sends any bytes and returns replies as they are on the wire.

use std::net::SocketAddr;
use std::sync::Arc;

use redis_protocol::{resp2, resp3};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};

use crate::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

pub struct Connection {
    stream: Box<dyn Stream>,
    received: Vec<u8>,
    consumed: usize,
}

/// A command as an array of bulk strings.
pub fn encode(words: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        bytes.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
    }
    bytes
}

/// The same for words that are separated by spaces.
pub fn encode_line(command: &str) -> Vec<u8> {
    encode(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}

/// Starts a cluster with the Redis protocol, and waits until it accepts keys.
pub async fn start_cluster(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.redis().start().await;
    for node in cluster.nodes() {
        wait_for_keys(node).await;
    }
    cluster
}

/// Waits until the cluster has the feature level for keys, which it raises shortly after its nodes are ready.
pub async fn wait_for_keys(node: &Node) {
    eventually(TIMEOUT, "the cluster accepts keys", async || {
        let reply = Connection::open(node.redis_address()).await.call("DBSIZE").await;
        if reply.starts_with(':') { Ok(()) } else { Err(reply) }
    })
    .await;
}

impl Connection {
    pub async fn open(address: SocketAddr) -> Self {
        Self::over(connect(address).await)
    }

    /// Uses TLS, and trusts these authorities: certificates in PEM.
    pub async fn open_encrypted(address: SocketAddr, authorities: &str) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities.as_bytes()).map(Result::unwrap));
        let config = crate::tls::client_config(roots);
        let stream =
            TlsConnector::from(Arc::new(config)).connect(ServerName::from(address.ip()), connect(address).await);
        Self::over(stream.await.expect("the handshake succeeds"))
    }

    fn over(stream: impl Stream + 'static) -> Self {
        Self { stream: Box::new(stream), received: Vec::new(), consumed: 0 }
    }

    /// Sends a command whose words are separated by spaces, and returns its [reply](Self::reply).
    pub async fn call(&mut self, command: &str) -> String {
        self.pipeline(&[command]).await.remove(0)
    }

    /// Sends all commands in one write, and then reads their replies.
    pub async fn pipeline(&mut self, commands: &[impl AsRef<str>]) -> Vec<String> {
        let bytes: Vec<u8> = commands.iter().flat_map(|command| encode_line(command.as_ref())).collect();
        self.send(&bytes).await.expect("the connection is open");
        let mut replies = Vec::new();
        for command in commands {
            replies
                .push(self.reply().await.unwrap_or_else(|| panic!("closed before the reply to {}", command.as_ref())));
        }
        replies
    }

    pub async fn send(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// The next reply with spaces in place of line breaks, as in `:1`, `$2 10` or `*2 :1 +OK`. `None` once the server has
    /// closed the connection.
    pub async fn reply(&mut self) -> Option<String> {
        loop {
            let rest = &self.received[self.consumed..];
            let length = match resp2::decode::decode_range(rest) {
                Ok(frame) => frame.map(|(_, length)| length),
                Err(_) => resp3::decode::complete::decode_range(rest).expect("a valid reply").map(|(_, length)| length),
            };
            if let Some(length) = length {
                self.consumed += length;
                return Some(String::from_utf8_lossy(&rest[..length - 2]).replace("\r\n", " "));
            }
            self.received.drain(..std::mem::take(&mut self.consumed));
            self.received.reserve(16 << 10);
            let read = tokio::time::timeout(TIMEOUT, self.stream.read_buf(&mut self.received)).await;
            if read.expect("the server replies or closes the connection").unwrap_or(0) == 0 {
                return None;
            }
        }
    }

    /// All replies until the server closes the connection.
    pub async fn last_replies(mut self) -> Vec<String> {
        let mut replies = Vec::new();
        while let Some(reply) = self.reply().await {
            replies.push(reply);
        }
        replies
    }
}

async fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).await.unwrap_or_else(|error| panic!("{address}: {error}"));
    stream.set_nodelay(true).expect("a TCP socket");
    stream
}
