//! Sends messages between nodes: one request frame and one answer frame, over one of a few lanes.
//!
//! The transport does not know what is in a frame. `peers` defines that; every frame names its cluster and its
//! receiver.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::io::{ReadHalf, WriteHalf};

use crate::security::Stream;

mod frame;
mod refusals;
mod server;
mod tcp;
#[cfg(test)]
mod tests;

pub use frame::FRAME_BYTES_MAX;
#[cfg(feature = "testing")]
pub use frame::parse_stream;
pub use server::serve;
pub use tcp::TcpTransport;

type Source = ReadHalf<Box<dyn Stream>>;
type Sink = WriteHalf<Box<dyn Stream>>;

/// Each lane has a connection of its own, so that a large frame on one never delays another. The connection's preface
/// contains the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Log replication.
    Log = 0,
    /// Heartbeats, votes, and other small urgent frames.
    Control = 1,
    Snapshot = 2,
    /// Parts and reads for the leader.
    Forward = 3,
}

/// The client's side. Dropping the future abandons the answer, and also the request if sending has not begun.
pub trait Transport: Send + Sync + 'static {
    /// Sends `frame` to `address` (`host:port`) and waits for its answer. It has no timeout; the caller sets one.
    fn call(&self, address: &str, lane: Lane, frame: Bytes) -> BoxFuture<'static, io::Result<Bytes>>;

    /// Opens a connection of its own to `address`, sends no frame, and returns why it ended or was not opened. The
    /// kind is `ConnectionRefused` only if the host has reported that nothing listens there. Dropping the future closes
    /// the connection.
    fn watch(&self, address: &str) -> BoxFuture<'static, io::Error>;
}

/// The server's side: answers every frame. `None` closes the connection, because the frame was not valid.
pub trait Service: Send + Sync + 'static {
    /// Whether a node of the cluster is at this address. It may connect when strangers have used up all places.
    fn knows(&self, _address: IpAddr) -> bool {
        false
    }

    /// Called concurrently. The frames of a connection are first polled in order.
    fn handle(self: Arc<Self>, frame: Bytes) -> BoxFuture<'static, Option<Bytes>>;
}
