//! Tests the Redis protocol with real programs: Redis as the reference, its client libraries, web frameworks, and envoyproxy/ratelimit.
//!
//! `make test-redis` installs the programs and runs these tests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod comparison;
mod frameworks;
mod libraries;
mod random_commands;
mod ratelimit;
mod service;

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_harness::certificates::{create_certificates, new_token};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use quorate_harness::files::target_folder;
use quorate_harness::redis::{Connection, start_cluster};

/// Something that `tests/tools.sh` has installed.
fn tool(path: &str) -> PathBuf {
    let path = target_folder().join("tools").join(path);
    assert!(path.exists(), "{} does not exist: run these tests with `make test-redis`", path.display());
    path
}

/// One node that requires TLS and a token.
struct SecuredNode {
    cluster: Cluster,
    address: SocketAddr,
    /// The token of the client `counter`.
    token: String,
    /// The file with the CA's certificate.
    ca: String,
}

impl SecuredNode {
    async fn start() -> Self {
        let builder = ClusterBuilder::new(1).redis().set("SERVER_TLS_DIR", "{dir}/certs/node");
        let cluster = builder.set("TOKENS_FILE", "{dir}/tokens").build().await;
        create_certificates(&cluster.dir().join("certs"), &cluster);
        let (token, line) = new_token("counter", "count");
        std::fs::write(cluster.dir().join("tokens"), line).unwrap();
        cluster.start_nodes(..).await;
        let ca = cluster.dir().join("certs/ca.crt").display().to_string();
        let address = cluster.node(0).redis_address();
        let mut connection = Connection::open_encrypted(address, &std::fs::read_to_string(&ca).unwrap()).await;
        assert_eq!(connection.call(&format!("AUTH {token}")).await, "+OK");
        eventually(TIMEOUT, "the node accepts keys", async || {
            let reply = connection.call("DBSIZE").await;
            if reply == ":0" { Ok(()) } else { Err(reply) }
        })
        .await;
        Self { cluster, address, token, ca }
    }
}
