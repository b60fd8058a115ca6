//! Slow disks and starved leaders cause two of the alerts. The tests follow the runbook to find the cause and to repair it.

use std::fs;
use std::process::Command;

use quorate_harness::client::Outcome;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, Signal, TIMEOUT, eventually, run_command};
use quorate_harness::files::repository_path;
use quorate_harness::load::Load;

/// Three nodes whose disks [`delay_flushes`] can slow down.
pub async fn start() -> Cluster {
    let builder = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100000000/24h").set("LD_PRELOAD", "{dir}/slow.so");
    let cluster = builder.under_load().build().await;
    let (source, library) = (repository_path("tests/system/cluster/slow_flushes.c"), cluster.dir().join("slow.so"));
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([library, source]).status().unwrap().success());
    for node in cluster.nodes() {
        node.set("FLUSH_DELAY_FILE", node.data_dir().with_extension("delay").display().to_string());
    }
    cluster.start_nodes(..).await;
    cluster
}

pub fn delay_flushes(node: &Node, milliseconds: u32) {
    fs::write(node.data_dir().with_extension("delay"), milliseconds.to_string()).unwrap();
}

/// The number of all observations of a histogram, and of those above 100 ms.
async fn observations(node: &Node, histogram: &str) -> (u64, u64) {
    let metrics = node.client().get("/metrics").await.unwrap().text();
    let up_to = |bound: &str| -> u64 {
        let buckets = metrics.lines().filter(|line| line.starts_with(histogram));
        let bound = format!("le=\"{bound}\"}} ");
        buckets.map(|line| line.split_once(&bound).map_or(0, |(_, count)| count.parse().unwrap())).sum()
    };
    (up_to("+Inf"), up_to("+Inf") - up_to("0.1"))
}

/// Sends requests to a node. Returns the nodes on which most observations of the histogram were slow meanwhile.
async fn slow_nodes(cluster: &Cluster, target: usize, histogram: &str) -> Vec<usize> {
    let mut before = Vec::new();
    for node in cluster.nodes() {
        before.push(observations(node, histogram).await);
    }
    Load { connections: 1, requests: 6, ..Load::increments(vec![cluster.node(target).data()], "a") }.run().await;
    let mut slow_nodes = Vec::new();
    for (index, (all_before, slow_before)) in before.into_iter().enumerate() {
        let (all, slow) = observations(cluster.node(index), histogram).await;
        if 2 * (slow - slow_before) > all - all_before {
            slow_nodes.push(index);
        }
    }
    slow_nodes
}

async fn wait_for_slow_nodes(cluster: &Cluster, target: usize, histogram: &str, expected: &[usize]) {
    eventually(TIMEOUT, &format!("{histogram} is high on the nodes {expected:?}"), async || {
        let found = slow_nodes(cluster, target, histogram).await;
        if found == expected { Ok(()) } else { Err(format!("on {found:?}")) }
    })
    .await;
}

const DECISIONS: &str = "quorate_decision_seconds";
const FLUSHES: &str = "quorate_storage_flush_seconds";

#[tokio::test(flavor = "multi_thread")]
async fn two_disks_are_slow_metrics_name_them_and_one_repair_is_enough() {
    let cluster = start().await;
    let leader = cluster.leader().await;
    let followers: Vec<_> = (0..3).filter(|node| *node != leader).collect();
    for follower in &followers {
        delay_flushes(cluster.node(*follower), 150);
    }
    wait_for_slow_nodes(&cluster, leader, FLUSHES, &followers).await;
    wait_for_slow_nodes(&cluster, leader, DECISIONS, &[leader]).await;
    delay_flushes(cluster.node(followers[0]), 0);
    wait_for_slow_nodes(&cluster, leader, DECISIONS, &[]).await;
    assert_eq!(cluster.node(leader).client().increment("a").await, Outcome::Admitted);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_get_no_processor_time_elections_repeat_until_they_do() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100000000/24h").under_load().start().await;
    let term = async |node: usize| cluster.node(node % 3).client().metric("quorate_raft_term").await.unwrap();
    let first = term(0).await;
    // The alert fires after more than three elections.
    while term(0).await <= first + 3 {
        let leader = cluster.leader().await;
        let before = term(leader).await;
        cluster.node(leader).signal(Signal::STOP);
        let wait_for_new_leader = async |node: usize| {
            eventually(TIMEOUT, "the node knows a new leader", async || {
                let status = cluster.node(node % 3).client().cluster_status().await?;
                if status.term > before && status.leader.is_some() { Ok(()) } else { Err(format!("{status:?}")) }
            })
            .await;
        };
        wait_for_new_leader(leader + 1).await;
        cluster.node(leader).signal(Signal::CONT);
        wait_for_new_leader(leader).await;
    }
    let load = Load::increments(cluster.addresses(), "a").start();
    eventually(TIMEOUT, "one leader makes many decisions", async || {
        let before = term(0).await;
        load.wait_for_admitted(load.admitted() + 1000).await;
        let (_, status) = run_command(&["status", "--server", &cluster.node(0).data().to_string()]);
        if status.contains(&format!("term {before} ")) { Ok(()) } else { Err(status) }
    })
    .await;
}
