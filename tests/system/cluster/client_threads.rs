//! The number of client threads follows the settings and the CPUs that the process may use.

use std::fs;

use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};

/// Checks the metric, the log, and the threads of the process.
async fn expect_threads(builder: ClusterBuilder, expected: u64, reason: &str) {
    let cluster = builder.start().await;
    let node = cluster.node(0);
    assert_eq!(node.client().metric("quorate_client_threads").await.unwrap(), expected);
    node.wait_for_log(&format!("client threads: {expected}, because {reason}")).await;
    // Threads for blocking work, such as that scrape, have the same name and stay for 10 s.
    eventually(TIMEOUT, "the process has these threads, and few for blocking work", async || {
        let tasks = fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap();
        let names = tasks.filter_map(|task| fs::read_to_string(task.ok()?.path().join("comm")).ok());
        let found = names.filter(|name| name.trim() == "clients").count() as u64;
        if (expected..expected + 4).contains(&found) { Ok(()) } else { Err(format!("{found} threads")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_pinned_to_one_core_has_one_client_thread() {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let allowed = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:")).unwrap();
    let core = allowed.trim().split(['-', ',']).next().unwrap();
    let pinned = ClusterBuilder::new(1).launched_with(&["taskset", "--cpu-list", core]);
    expect_threads(pinned, 1, "the number of available cores is 1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_threads_wins_over_the_variable_of_tokio() {
    let both = ClusterBuilder::new(1).set("CLIENT_THREADS", "9").set("TOKIO_WORKER_THREADS", "20");
    expect_threads(both, 9, "CLIENT_THREADS is set").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn variable_of_tokio_sets_the_client_threads() {
    expect_threads(ClusterBuilder::new(1).set("TOKIO_WORKER_THREADS", "7"), 7, "TOKIO_WORKER_THREADS is set").await;
}
