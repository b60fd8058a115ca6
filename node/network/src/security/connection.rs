//! Opens connections, with TLS or without, and closes them when the certificates change.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use quorate_certificates::Identity;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::sleep;

use super::tls::{Mode, Tls};

/// The type of the first record of a TLS connection (RFC 8446, 5.1). Neither HTTP nor the nodes' protocol begins with
/// it.
const TLS_HANDSHAKE: u8 = 22;

/// Current certificates. `None` for a port without TLS.
pub type TlsSource = Option<watch::Receiver<Arc<Tls>>>;

/// The bytes of a connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// An open connection.
pub struct Connection {
    pub stream: Box<dyn Stream>,
    /// The identity in the certificate of the other side.
    pub other: Option<Identity>,
    pub trust: Trust,
}

/// Why a connection was refused.
#[derive(Debug, thiserror::Error)]
pub enum Refused {
    #[error("the connection is not encrypted, but must be")]
    Plain,
    /// The certificate is missing, expired, or not for the right part of this cluster.
    #[error("{0}")]
    Certificate(io::Error),
    /// The other side closed it.
    #[error("{0}")]
    Broken(#[from] io::Error),
}

/// Accepts a connection. The mode decides whether it must be encrypted.
///
/// # Errors
/// Why the connection must be closed.
pub async fn accept(stream: TcpStream, tls: &TlsSource) -> Result<Connection, Refused> {
    let Some(source) = tls else { return Ok(plain(stream, None)) };
    let now = Arc::clone(&source.borrow());
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 {
        return Err(Refused::Broken(io::ErrorKind::UnexpectedEof.into()));
    }
    if first[0] == TLS_HANDSHAKE {
        let (stream, other) = now.accept(stream).await.map_err(Refused::Certificate)?;
        let trust = Trust { valid_until: other.as_ref().map(|other| other.not_after), ..Trust::new(source, now, true) };
        Ok(Connection { stream: Box::new(stream), other: other.and_then(|other| other.identity), trust })
    } else if now.mode == Mode::Require {
        Err(Refused::Plain)
    } else {
        Ok(plain(stream, Some((source, now))))
    }
}

/// Opens a connection to another node. The mode decides whether it is encrypted.
///
/// # Errors
/// The other node was not reached, or is not a node of this cluster.
pub async fn connect(stream: TcpStream, tls: &TlsSource) -> io::Result<Connection> {
    let Some(source) = tls else { return Ok(plain(stream, None)) };
    let now = Arc::clone(&source.borrow());
    if now.mode == Mode::Accept {
        return Ok(plain(stream, Some((source, now))));
    }
    let stream = now.connect(stream).await?;
    Ok(Connection { stream: Box::new(stream), other: None, trust: Trust::new(source, now, true) })
}

fn plain(stream: TcpStream, tls: Option<(&watch::Receiver<Arc<Tls>>, Arc<Tls>)>) -> Connection {
    let trust = tls.map_or_else(Trust::forever, |(source, now)| Trust::new(source, now, false));
    Connection { stream: Box::new(stream), other: None, trust }
}

/// The certificates under which a connection was opened.
pub struct Trust {
    opened_with: Option<(watch::Receiver<Arc<Tls>>, Arc<Tls>, bool)>,
    valid_until: Option<SystemTime>,
}

impl Trust {
    /// For connections without certificates.
    pub fn forever() -> Self {
        Self { opened_with: None, valid_until: None }
    }

    fn new(source: &watch::Receiver<Arc<Tls>>, then: Arc<Tls>, is_tls: bool) -> Self {
        Self { opened_with: Some((source.clone(), then, is_tls)), valid_until: None }
    }

    /// Waits until an authority that was trusted no longer is, or a plain connection is no longer allowed.
    pub async fn ended(&mut self) {
        if let Some((source, then, is_tls)) = &mut self.opened_with
            && source.wait_for(|now| !now.keeps(then, *is_tls)).await.is_ok()
        {
            return;
        }
        pending::<()>().await;
    }

    /// The same, and also waits for the end of the other side's certificate. Nodes do not use this: they would lose
    /// their majority at that moment, and cannot open new connections anyway.
    pub async fn ended_or_expired(&mut self) {
        let left = self.valid_until.map(|until| until.duration_since(SystemTime::now()).unwrap_or_default());
        tokio::select! {
            () = self.ended() => {}
            () = async { sleep(left.unwrap_or_default()).await }, if left.is_some() => {}
        }
    }
}
