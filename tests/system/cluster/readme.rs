//! The commands of the README and the first pages print what these show. `make test-first-run` also runs `make run`.

use std::net::SocketAddr;

use quorate_harness::cluster::{ADMIN_PORT, Cluster, ClusterBuilder, DATA_PORT, GRPC_PORT, binary};
use quorate_harness::files::repository_path;
use quorate_harness::readme::{PROTOCOLS, TRY_IT, Terminal};
use quorate_limits::Date;

use crate::released_data::{build_clock, clock};

const EXPORT: &str = "## Export a month";

/// A terminal in which the README's ports lead to this cluster. A single node serves the ports of all three.
fn terminal(cluster: &Cluster) -> Terminal<impl Fn(u16) -> SocketAddr> {
    let node = move |number: u16| cluster.node(usize::from(number) % cluster.nodes().len());
    Terminal::new(binary(), repository_path(""), move |port| match port {
        GRPC_PORT.. => node(port - GRPC_PORT).grpc(),
        ADMIN_PORT..GRPC_PORT => node(port - ADMIN_PORT).admin(),
        _ => node(port - DATA_PORT).data(),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn readme_requests_return_what_the_readme_shows() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "10/60s").start().await;
    let mut terminal = terminal(&cluster);
    assert_eq!(terminal.run_section(&repository_path("README.md"), TRY_IT).await, ["apply", "/v1/authorize"]);
    let protocols = terminal.run_section(&repository_path("docs/which-api.md"), PROTOCOLS).await;
    assert_eq!(protocols, ["/rate/increment", "/v1/check", "/v1/authorize", "grpc", "/bucket", "/example"]);

    // The tutorial shows a new cluster, and says that the README's policy raises the revision.
    terminal.expect_instead(r#""revision":1"#, r#""revision":2"#);
    let tutorial = terminal.run_section(&repository_path("docs/tutorial.md"), "### Use up a quota").await;
    assert_eq!(tutorial, ["/rate/increment", "/rate/check", "/v1/check", "/rate/increment"]);

    terminal.expect_instead("revision 2", "revision 3");
    terminal.expect_current_month().await;
    let billing = terminal.run_section(&repository_path("docs/billing.md"), EXPORT).await;
    assert_eq!(billing, ["apply", "/v1/authorize", "accounts"]);
}

/// One node, because a preloaded clock is set in whole seconds, and those of several nodes might not agree.
#[tokio::test(flavor = "multi_thread")]
async fn month_is_about_to_end_the_export_is_checked_in_the_next() {
    let cluster = ClusterBuilder::new(1).build().await;
    build_clock(&cluster);
    for (name, value) in clock(&cluster, Date::parse("2028-01-31T23:59:55Z").unwrap().seconds()) {
        cluster.node(0).set(name, value);
    }
    cluster.start_nodes(..).await;
    let mut terminal = terminal(&cluster);
    assert_eq!(terminal.expect_current_month().await.to_string(), "2028-02-01");
    terminal.run_section(&repository_path("docs/billing.md"), EXPORT).await;
}
