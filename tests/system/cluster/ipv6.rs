//! Clusters that use only IPv6, on `::1`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};

use quorate_harness::client::{Client, Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use quorate_harness::dns::DnsServer;
use serde_json::json;

/// Asserts that a quota holds across the nodes, all of which admit some requests.
async fn assert_shared_quota(cluster: &Cluster) {
    let policy = policy("six", "six-", &json!([limit("FixedWindow", 3, "24h")]));
    cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    for turn in 0..9 {
        let outcome = cluster.node(turn % 3).client().increment("six-a").await;
        assert_eq!(outcome, if turn < 3 { Outcome::Admitted } else { Outcome::Denied }, "{turn}");
    }
    eventually(TIMEOUT, "all members are reachable", async || {
        let status = cluster.node(0).client().cluster_status().await?;
        let reachable = status.members.iter().filter(|member| member.reachable).count();
        if reachable == 3 { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ipv6_only_nodes_bootstrap_and_survive_the_loss_of_their_leader() {
    let cluster = ClusterBuilder::new(3).on_ipv6().start().await;
    assert_shared_quota(&cluster).await;
    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    let other = cluster.node((leader + 1) % 3);
    eventually(TIMEOUT, "the other nodes decide", async || other.client().expect_admitted("six-b").await).await;
    cluster.node(leader).start();
    cluster.wait_until_ready().await;
    assert_eq!(cluster.node(leader).client().increment("six-a").await, Outcome::Denied);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_find_each_other_through_aaaa_records_only() {
    let cluster = ClusterBuilder::new(3).on_ipv6().exclusive().build().await;
    let dns = DnsServer::start((Ipv6Addr::LOCALHOST, 0).into());
    let mut contacts = vec![];
    for node in cluster.nodes() {
        let name = format!("{}.limiter.test", node.name());
        dns.set(&name, vec![node.ip()]);
        contacts.push(format!("{name}:{}", node.gossip().port()));
    }
    for node in cluster.nodes() {
        node.set("CLUSTERS", contacts.join(","));
        node.set("DNS_SERVER", dns.address().to_string());
        node.unset("BIND_HOST");
        node.unset("ADVERTISE_HOST");
        node.start();
    }
    cluster.wait_until_ready().await;
    assert_shared_quota(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_listens_on_ipv4_and_ipv6_unless_bind_host_is_0_0_0_0() {
    let cluster = ClusterBuilder::new(1).on_ipv6().exclusive().build().await;
    let node = cluster.node(0);
    node.unset("BIND_HOST");
    node.unset("ADVERTISE_HOST");
    node.unset("CLUSTERS");
    node.start();
    node.wait_until_ready().await;
    let at = |ip: IpAddr| SocketAddr::from((ip, node.data().port()));
    assert_eq!(Client::new(at(Ipv4Addr::LOCALHOST.into())).increment("a").await, Outcome::Admitted);
    assert_eq!(node.client().increment("a").await, Outcome::Admitted);
    node.stop().await;
    node.set("BIND_HOST", "0.0.0.0");
    node.start();
    let mut client = Client::new(at(Ipv4Addr::LOCALHOST.into()));
    eventually(TIMEOUT, "the node decides", async || client.expect_admitted("a").await).await;
    assert!(TcpStream::connect(at(Ipv6Addr::LOCALHOST.into())).is_err());
}
