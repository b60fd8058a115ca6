//! A new cluster has the feature level of its nodes from its first decision on, and shows it.

use futures::future::join_all;
use quorate_harness::cluster::{ClusterBuilder, Node, run_command};
use quorate_limits::feature_level::LATEST;
use serde_json::Value;

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_has_its_level_before_it_decides() {
    let cluster = ClusterBuilder::new(3).start().await;
    join_all(cluster.nodes().iter().map(Node::stop)).await;
    for node in cluster.nodes() {
        let (is_read, log) = run_command(&["inspect", node.data_dir().to_str().unwrap(), "--entries", "1000"]);
        assert!(is_read, "{log}");
        // A node answers 503 until it has applied the bootstrap.
        let (before, _) = log.split_once("Bootstrap").expect(&log);
        assert!(before.contains("RaiseFeatureLevel"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_ready_node_shows_the_level() {
    let cluster = ClusterBuilder::new(3).start().await;
    for node in cluster.nodes() {
        let status: Value = node.client().get("/v1/cluster").await.unwrap().json();
        assert_eq!(status["featureLevel"], LATEST, "{status}");
        for member in status["members"].as_array().unwrap().iter().filter(|member| member["reachable"] == true) {
            assert_eq!(member["supportedFeatureLevel"], LATEST, "{status}");
        }
        assert_eq!(node.client().metric("quorate_feature_level").await.unwrap(), u64::from(LATEST));
        let (is_shown, text) = run_command(&["status", "--server", &node.data().to_string()]);
        assert!(is_shown && text.contains(&format!("  feature level {LATEST}\n")), "{text}");
    }
}
