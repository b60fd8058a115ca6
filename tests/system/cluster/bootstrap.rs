//! The bootstrap results in one cluster, in whichever order and with whichever delays the nodes start. Later members
//! join it.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use quorate_harness::client::{Client, ClusterStatus, Outcome};
use quorate_harness::cluster::{
    Cluster, ClusterBuilder, DATA_PORT, GOSSIP_PORT, Node, TIMEOUT, binary, eventually, figure, pause,
};
use quorate_harness::dns::DnsServer;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

/// The seeds for the orders and delays. An error message names the seed that failed.
const SEEDS: std::ops::Range<u64> = 0..6;

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_started_in_any_order_bootstrap_one_cluster() {
    for_each_seed(async |seed| {
        start_in_random_order(ClusterBuilder::new(3), seed).await;
    })
    .await;
    figure(&format!("first start of 3 in {} orders: one cluster id each time", SEEDS.count()));
}

#[tokio::test(flavor = "multi_thread")]
async fn five_nodes_started_in_any_order_bootstrap_one_cluster() {
    for_each_seed(async |seed| {
        start_in_random_order(ClusterBuilder::new(5), seed).await;
    })
    .await;
    figure(&format!("first start of 5 in {} orders: one cluster id each time", SEEDS.count()));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_a_changing_dns_name_bootstrap_one_cluster() {
    for_each_seed(async |seed| {
        let mut random = StdRng::seed_from_u64(seed);
        let cluster = ClusterBuilder::new(3).build().await;
        let addresses: Vec<IpAddr> = cluster.nodes().iter().map(Node::ip).collect();
        let unused = IpAddr::from(cluster.spare_address(200));
        let dns = DnsServer::start((cluster.spare_address(250), 21053).into());
        let mut order: Vec<_> = cluster.nodes().iter().collect();
        order.shuffle(&mut random);
        for node in order {
            node.set("CLUSTERS", format!("limiter.test:{GOSSIP_PORT}"));
            node.set("BOOTSTRAP_EXPECT", "3");
            node.set("DNS_SERVER", dns.address().to_string());
            node.start();
            // The DNS changes during the start: no such name, no address, some of the addresses, and one where no node
            // runs, in any order.
            for _ in 0..3 {
                let mut known: Vec<_> = addresses.iter().copied().filter(|_| random.random_bool(0.4)).collect();
                known.push(unused);
                known.shuffle(&mut random);
                match random.random_range(0..4) {
                    0 => dns.remove("limiter.test"),
                    1 => dns.set("limiter.test", vec![]),
                    _ => dns.set("limiter.test", known),
                }
                pause(Duration::from_millis(random.random_range(0..400))).await;
            }
        }
        dns.set("limiter.test", addresses);
        assert_one_cluster(&cluster, seed).await;
    })
    .await;
    figure(&format!("first start of 3 with one DNS name in {} orders: one cluster id each time", SEEDS.count()));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_killed_during_the_bootstrap_still_form_one_cluster() {
    for_each_seed(async |seed| {
        let mut random = StdRng::seed_from_u64(seed);
        let cluster = ClusterBuilder::new(3).build().await;
        for node in cluster.nodes() {
            node.start();
        }
        for _ in 0..4 {
            pause(Duration::from_millis(random.random_range(0..300))).await;
            let node = cluster.node(random.random_range(0..3));
            node.kill();
            node.start();
        }
        assert_one_cluster(&cluster, seed).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_of_three_nodes_do_not_bootstrap_until_the_third_starts() {
    let cluster = ClusterBuilder::new(3).build().await;
    cluster.node(0).start();
    cluster.node(2).start();
    eventually(TIMEOUT, "both nodes respond and are not ready", async || {
        for index in [0, 2] {
            let response = cluster.node(index).client().get("/ready").await.map_err(|error| error.to_string())?;
            assert_eq!(response.status, 503, "a node without a cluster cannot be ready: {}", response.text());
        }
        Ok(())
    })
    .await;
    // Much longer than three nodes take to bootstrap a cluster.
    pause(Duration::from_secs(3)).await;
    assert_eq!(cluster.node(0).client().increment("a").await, Outcome::Unavailable);
    assert_eq!(cluster.node(2).client().get("/ready").await.unwrap().status, 503);
    cluster.node(1).start();
    assert_one_cluster(&cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fourth_node_becomes_a_learner_and_with_the_fifth_both_vote() {
    let cluster = ClusterBuilder::new(5).contacts(3).build().await;
    cluster.start_nodes(..3).await;
    let before = cluster.node(0).client().cluster_status().await.unwrap();
    cluster.node(3).start();
    let four = members(&cluster, 4).await;
    assert_eq!(four.cluster_id, before.cluster_id);
    assert_eq!((four.count("Voter"), four.count("Learner")), (3, 1), "{four:?}");
    let fourth = four.members.iter().find(|member| member.name == "node-4").unwrap();
    assert_eq!(fourth.role, "Learner");
    cluster.node(3).wait_until_ready().await;
    assert_eq!(cluster.node(3).client().increment("a").await, Outcome::Admitted, "a learner serves requests too");

    cluster.node(4).start();
    // Followers learn of the change after the leader.
    for node in cluster.nodes() {
        eventually(TIMEOUT, "there are five voters", async || {
            let status = node.client().cluster_status().await?;
            if status.count("Voter") == 5 { Ok(()) } else { Err(format!("{status:?}")) }
        })
        .await;
    }
    assert_one_cluster(&cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_restarted_at_another_address_stays_the_same_member() {
    let cluster = ClusterBuilder::new(3).start().await;
    let before = cluster.node(0).client().cluster_status().await.unwrap();
    let moved = cluster.node(2);
    moved.stop().await;
    let address = cluster.spare_address(99).to_string();
    for name in ["BIND_HOST", "ADMIN_HOST", "ADVERTISE_HOST"] {
        moved.set(name, &*address);
    }
    moved.start();
    let new_address = SocketAddr::from((cluster.spare_address(99), DATA_PORT));
    let mut client = Client::new(new_address);
    eventually(TIMEOUT, "the node is ready at its new address", async || match client.get("/ready").await {
        Ok(response) if response.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    assert_eq!(client.increment("a").await, Outcome::Admitted);
    let after = client.cluster_status().await.unwrap();
    let names = |status: &ClusterStatus| {
        let mut names: Vec<_> = status.members.iter().map(|m| (m.name.clone(), m.id.clone(), m.role.clone())).collect();
        names.sort();
        names
    };
    assert_eq!((names(&after), after.cluster_id), (names(&before), before.cluster_id));
}

/// Runs the seeds concurrently; the harness limits how many clusters exist. One after the other, each seed would queue
/// behind all other tests, and the last ones would run on an idle host.
async fn for_each_seed(run: impl AsyncFn(u64)) {
    join_all(SEEDS.map(|seed| run(seed))).await;
}

/// Starts the nodes in an order and with delays that are derived from `seed`.
async fn start_in_random_order(builder: ClusterBuilder, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let cluster = builder.build().await;
    let mut order: Vec<_> = cluster.nodes().iter().collect();
    order.shuffle(&mut random);
    for node in order {
        node.start();
        pause(Duration::from_millis(random.random_range(0..700))).await;
    }
    assert_one_cluster(&cluster, seed).await;
}

/// Waits until all nodes are ready, and asserts that they report the same cluster with each other as voters.
async fn assert_one_cluster(cluster: &Cluster, seed: u64) {
    cluster.wait_until_ready().await;
    let mut ids = vec![];
    for node in cluster.nodes() {
        let status = node.client().cluster_status().await.unwrap();
        let mut names: Vec<_> = status.members.iter().map(|member| member.name.clone()).collect();
        names.sort();
        let expected: Vec<_> = cluster.nodes().iter().map(|node| node.name().to_owned()).collect();
        assert_eq!(names, expected, "seed {seed}, on {}", node.name());
        assert_eq!(status.count("Voter"), cluster.nodes().len(), "seed {seed}: {status:?}");
        ids.push(status.cluster_id);
    }
    ids.dedup();
    assert_eq!(ids.len(), 1, "seed {seed}: more than one cluster: {ids:?}");
    assert!(!ids[0].is_empty());
}

async fn members(cluster: &Cluster, count: usize) -> ClusterStatus {
    eventually(TIMEOUT, &format!("there are {count} members"), async || {
        let status = cluster.node(0).client().cluster_status().await?;
        if status.members.len() == count { Ok(status) } else { Err(format!("{status:?}")) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn status_command_fails_with_the_reason_until_the_node_is_ready() {
    let cluster = ClusterBuilder::new(3).build().await;
    let node = cluster.node(0);
    let status = || {
        let server = node.health().to_string();
        let output = std::process::Command::new(binary()).args(["status", "--ready", "--server", &server]).output();
        let output = output.unwrap();
        let text = String::from_utf8_lossy(if output.status.success() { &output.stdout } else { &output.stderr });
        (output.status.code(), text.into_owned())
    };
    node.start();
    eventually(TIMEOUT, "the node reports that it is not ready", async || match status() {
        (Some(1), output) if output.contains("has not joined a cluster") => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    cluster.nodes()[1..].iter().for_each(Node::start);
    eventually(TIMEOUT, "the node is ready", async || match status() {
        (Some(0), output) if output == "ready\n" => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}
