//! The other ports still respond when the data port has reached its maximum number of connections.

use std::process::Command;

use quorate_harness::client::{Client, open_connection};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, binary, eventually};

const CONNECTIONS: usize = 8;

#[tokio::test(flavor = "multi_thread")]
async fn data_port_at_its_connection_limit_health_and_admin_ports_respond() {
    let cluster = ClusterBuilder::new(1).set("CONNECTIONS_MAX", CONNECTIONS.to_string()).start().await;
    let node = cluster.node(0);
    let mut connections = vec![];
    eventually(TIMEOUT, "all connections are in use", async || match open_connection(node.data()).await {
        Ok(connection) => {
            connections.push(connection);
            Err(format!("{} in use", connections.len()))
        }
        _ if connections.len() < CONNECTIONS => Err(format!("{} in use, others are still closing", connections.len())),
        _ => Ok(()),
    })
    .await;
    assert_eq!(connections.len(), CONNECTIONS);

    let mut health = Client::new(node.health());
    for path in ["/health", "/ready", "/metrics"] {
        assert_eq!(health.get(path).await.unwrap().status, 200, "{path}");
    }
    for path in ["/v1/cluster", "/v1/policies", "/v1/policies/quorate/bucket", "/v1/denied"] {
        assert_eq!(node.admin_client().get(path).await.unwrap().status, 200, "{path}");
    }
    let status = |arguments: &[&str]| Command::new(binary()).arg("status").args(arguments).output().unwrap().status;
    assert!(status(&["--ready", "--server", &node.health().to_string()]).success());
    assert!(status(&["--server", &node.admin().to_string()]).success());
    assert!(!status(&["--server", &node.data().to_string()]).success(), "the data port has free connections");
    drop(connections);
}
