//! Commands of the Redis protocol. Each has its own connection, so that it passes the Service and the firewall anew.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use quorate_harness::redis::Connection;

use crate::eventually;
use crate::port_probe::probe;

/// The port of a limiter and of its Service.
pub const REDIS_PORT: u16 = 6379;

/// Returns the reply as it is on the wire, such as `:1`.
pub async fn call(host: IpAddr, command: &str) -> String {
    Connection::open(SocketAddr::new(host, REDIS_PORT)).await.call(command).await
}

/// Waits until the port is open and the cluster has raised its feature level to that of keys.
pub async fn wait_for_port(deadline: Duration, host: IpAddr) {
    eventually(deadline, "the Redis protocol is served", async || {
        probe(SocketAddr::new(host, REDIS_PORT)).await.map_err(|error| error.to_string())?;
        let reply = call(host, "DBSIZE").await;
        if reply.starts_with(':') { Ok(()) } else { Err(reply) }
    })
    .await;
}
