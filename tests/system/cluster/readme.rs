//! The requests in the README return the responses that it shows. `make test-first-run` also runs the command that starts
//! its cluster.

use quorate_harness::cluster::{ClusterBuilder, DATA_PORT, GRPC_PORT};
use quorate_harness::files::repository_path;
use quorate_harness::readme::{PROTOCOLS, TRY_IT, send_requests};

#[tokio::test(flavor = "multi_thread")]
async fn readme_requests_return_what_the_readme_shows() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "10/60s").start().await;
    let readme = repository_path("README.md");
    let address_of = |port: u16| match port.checked_sub(GRPC_PORT) {
        Some(node) => cluster.node(node.into()).grpc(),
        None => cluster.node((port - DATA_PORT).into()).data(),
    };
    assert_eq!(send_requests(&readme, TRY_IT, address_of).await, ["/rate/increment", "/rate/check"]);
    let protocols = send_requests(&readme, PROTOCOLS, address_of).await;
    assert_eq!(protocols, ["/rate/increment", "/v1/check", "/v1/authorize", "grpc", "/bucket", "/example"]);
}
