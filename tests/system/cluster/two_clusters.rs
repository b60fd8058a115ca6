//! Nodes that were each a cluster by itself are started together.

use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_ran_alone_are_not_ready_together_with_their_old_data() {
    let cluster = ClusterBuilder::new(2).build().await;
    let contacts = cluster.nodes().iter().map(|node| node.gossip().to_string()).collect::<Vec<_>>().join(",");
    for node in cluster.nodes() {
        node.unset("CLUSTERS");
        node.start();
        node.wait_until_ready().await;
        node.stop().await;
        node.set("CLUSTERS", &*contacts);
    }
    cluster.nodes().iter().for_each(Node::start);
    for node in cluster.nodes() {
        eventually(TIMEOUT, "it is not ready, and says what to do", async || {
            let ready = node.client().get("/ready").await.map_err(|error| error.to_string())?;
            let is_told = ready.text().contains("but the nodes at CLUSTERS belong to another");
            if ready.status == 503 && is_told { Ok(()) } else { Err(ready.text()) }
        })
        .await;
    }

    let (first, second) = (cluster.node(0), cluster.node(1));
    second.stop().await;
    std::fs::remove_dir_all(second.data_dir()).unwrap();
    second.start();
    cluster.wait_until_ready().await;
    let [one, other] =
        [first.client().cluster_status().await.unwrap(), second.client().cluster_status().await.unwrap()];
    assert_eq!((one.cluster_id, one.members.len()), (other.cluster_id, 2));
}
