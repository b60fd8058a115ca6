//! `ratelimiter dev`, which `make run` starts.

use quorate_harness::client::Outcome;
use quorate_harness::cluster::{ClusterBuilder, Signal, runs};

use crate::shell::{Running, written};

#[tokio::test(flavor = "multi_thread")]
async fn dev_runs_with_256_open_files_keeps_its_counters_and_stops_quietly() {
    // It only reserves the ports and the folder.
    let cluster = ClusterBuilder::new(3).portable().build().await;
    let port = cluster.node(0).data().port();
    for round in 0..runs().max(3) {
        let output = format!("output-{round}");
        let line = format!("ulimit -n 256; DEFAULT_LIMIT=1000/24h exec ratelimiter dev --port {port} >{output} 2>&1");
        let dev = Running::start(&cluster, &line);
        written(&cluster, &output, "The cluster is ready.").await;
        for node in cluster.nodes() {
            assert_eq!(node.client().increment("alice").await, Outcome::Admitted);
        }
        assert_eq!(cluster.node(0).client().check("alice").await.unwrap().remaining_quota, Some(997 - 3 * round));
        for command in ["status", "top", "explain alice"] {
            assert!(Running::start(&cluster, &format!("ratelimiter {command} >/dev/null")).exit().await.success());
        }
        let before = written(&cluster, &output, "").await;
        dev.signal(Signal::INT);
        assert!(dev.exit().await.success());
        assert_eq!(written(&cluster, &output, "").await.strip_prefix(&before), Some(""), "it stops without a word");
    }
}
