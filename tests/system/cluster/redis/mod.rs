//! The Redis protocol on real nodes, with a raw client. Real clients and a real Redis are in the program `redis`.

use quorate_harness::cluster::Node;
use quorate_harness::redis::{Connection, start_cluster};

mod availability;
mod bad_input;
mod security;
mod unsupported;

async fn connect(node: &Node) -> Connection {
    Connection::open(node.redis_address()).await
}
