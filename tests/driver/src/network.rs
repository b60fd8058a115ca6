//! The network of a node that is alone. It opens no socket.

use std::future::{pending, ready};
use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_node_network::gossip::{Contacts, Datagrams};
use quorate_node_network::transport::{Lane, Transport};

pub(crate) struct NoNetwork;

impl Transport for NoNetwork {
    fn call(&self, _address: &str, _lane: Lane, _frame: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        Box::pin(ready(Err(io::ErrorKind::NetworkUnreachable.into())))
    }

    fn watch(&self, _address: &str) -> BoxFuture<'static, io::Error> {
        Box::pin(pending())
    }
}

impl Datagrams for NoNetwork {
    fn send(&self, _to: SocketAddr, _packet: Bytes) {}

    fn receive(&self) -> BoxFuture<'_, io::Result<(SocketAddr, Bytes)>> {
        Box::pin(pending())
    }
}

impl Contacts for NoNetwork {
    fn resolve(&self) -> BoxFuture<'static, Vec<SocketAddr>> {
        Box::pin(ready(Vec::new()))
    }
}
