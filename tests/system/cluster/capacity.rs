//! The maximum number of counters changes while the cluster runs.

use quorate_harness::backups::{charge, paid_cluster, set_counters_max};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn share_is_full_a_higher_maximum_admits_new_clients_also_after_restarts() {
    let cluster = paid_cluster(ClusterBuilder::new(3)).await;
    let node = cluster.node(1);
    set_counters_max(node, 20).await.unwrap();
    for client in 0..10 {
        charge(node, &format!("paid-{client}"), 1).await;
    }
    let refused =
        node.client().post("/rate/increment?client_id=paid-10", &Value::Null).await.unwrap().expect_status(503);
    assert!(refused.text().contains("share of counters"), "{}", refused.text());
    eventually(TIMEOUT, "the share is full", async || {
        match node.client().metric("quorate_counters_share_used_ratio").await? {
            1 => Ok(()),
            ratio => Err(ratio.to_string()),
        }
    })
    .await;

    let error = set_counters_max(node, 3).await.unwrap_err();
    assert!(error.contains("countersMax: 3 is out of bounds; give 4 to 1000000000"), "{error}");
    set_counters_max(node, 22).await.unwrap();
    assert_eq!(node.client().metric("quorate_counters_max").await, Ok(22));
    cluster.nodes().iter().for_each(quorate_harness::cluster::Node::kill);
    cluster.start_nodes(..).await;
    assert_eq!(charge(node, "paid-10", 1).await, 99);
    assert_eq!(
        cluster.node(2).admin_client().get("/v1/settings").await.unwrap().json::<Value>(),
        json!({"countersMax": 22})
    );
}
