//! Finds the other nodes and their addresses: SWIM membership by foca over datagrams.
//!
//! Gossip provides names, addresses and hints on liveness. It does not know which nodes vote, and consensus continues
//! without it.

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_node_platform::ClusterId;
use serde::{Deserialize, Serialize};

mod agent;
mod codec;
mod contacts;
mod handle;
mod schedule;
mod sealed;
mod shared;
#[cfg(test)]
mod tests;
mod udp;

pub use codec::NODE_NAME_BYTES_MAX;
#[cfg(feature = "testing")]
pub use codec::parse_packet;
pub use contacts::{ContactError, ContactList, DnsContacts, advertise_host, is_dns_name};
pub use handle::Gossip;
pub use shared::Counts;
pub use udp::UdpDatagrams;

/// The record that a node announces of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The Raft id, which identifies the peer. A node that comes back with an empty disk is another peer with the same
    /// name.
    pub node: u64,
    /// The number of starts of its disk. Of two records of one node, the one with the higher (boot, version) is valid.
    pub boot: u64,
    /// Counts changes of this record within one boot.
    pub version: u32,
    pub name: String,
    /// The node's cluster, if it has one. Packets of another cluster are dropped.
    pub cluster: Option<ClusterId>,
    pub gossip_address: SocketAddr,
    /// Where consensus listens, `host:port`.
    pub raft_address: String,
}

pub trait Datagrams: Send + Sync + 'static {
    /// Best effort.
    fn send(&self, to: SocketAddr, packet: Bytes);
    /// Waits for the next datagram. One caller at a time.
    fn receive(&self) -> BoxFuture<'_, io::Result<(SocketAddr, Bytes)>>;
}

/// Where to find other nodes. Resolved repeatedly, because addresses change.
pub trait Contacts: Send + Sync + 'static {
    /// The current gossip addresses. Omits names that do not resolve.
    fn resolve(&self) -> BoxFuture<'static, Vec<SocketAddr>>;
}
