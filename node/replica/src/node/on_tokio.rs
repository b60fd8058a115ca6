//! Starts, serves and stops a node on tokio.
//!
//! Rust compiles generic code and async functions in the crate that uses them. These functions are neither, so that
//! consensus and openraft are compiled once, here, and not again after each change in an API or a command.

use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use quorate_node_network::gossip::{Contacts, Datagrams};
use quorate_node_network::transport::{Service, Transport};
use quorate_node_platform::Tokio;
use quorate_node_storage::Disk;

use super::{End, Node, NodeOptions};

/// See [`Node::start`].
#[inline(never)]
pub fn start(
    options: NodeOptions,
    disk: Disk,
    transport: Arc<dyn Transport>,
    datagrams: Arc<dyn Datagrams>,
    contacts: Arc<dyn Contacts>,
) -> BoxFuture<'static, io::Result<Arc<Node<Tokio>>>> {
    Box::pin(async move { Box::pin(Node::start(options, &disk, transport, datagrams, contacts)).await })
}

/// What answers the frames of other nodes.
#[inline(never)]
pub fn service(node: Arc<Node<Tokio>>) -> Arc<dyn Service> {
    node
}

/// See [`Node::ended`].
#[inline(never)]
pub fn ended(node: &Node<Tokio>) -> BoxFuture<'_, End> {
    Box::pin(node.ended())
}

/// See [`Node::drain`].
#[inline(never)]
pub fn drain(node: &Node<Tokio>) -> BoxFuture<'_, ()> {
    Box::pin(node.drain())
}

/// See [`Node::stop`].
#[inline(never)]
pub fn stop(node: &Node<Tokio>) -> BoxFuture<'_, ()> {
    Box::pin(node.stop())
}
