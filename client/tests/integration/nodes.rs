// A cluster of the harness, with what this crate's client needs. The example in the crate's documentation includes this
// file too.

use quorate_client::{Client, Error};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT};

/// Nodes of one cluster. They stop when this is dropped.
struct Nodes {
    cluster: Cluster,
}

impl Nodes {
    /// Starts a cluster with these settings, and waits until it grants locks.
    async fn start(count: u8, settings: &[(&str, &str)]) -> Self {
        Self::start_cluster(ClusterBuilder::new(count).build().await, settings).await
    }

    /// Like [`Self::start`], for a test that needs the addresses first.
    async fn start_cluster(cluster: Cluster, settings: &[(&str, &str)]) -> Self {
        for node in cluster.nodes() {
            // The harness turns the default limit off, and these tests count against it.
            node.unset("DEFAULT_LIMIT");
            for (name, value) in settings {
                node.set(name, *value);
            }
        }
        cluster.start_nodes(..).await;
        let nodes = Self { cluster };
        let client = Client::builder().endpoints(nodes.urls()).deadline(TIMEOUT).build().unwrap();
        match client.lock("started").await {
            Ok(lock) => lock.release().await.unwrap(),
            Err(Error::Refused { status: 401, .. }) => {}
            Err(error) => panic!("the nodes did not start: {error}"),
        }
        nodes
    }

    fn urls(&self) -> Vec<String> {
        self.cluster.addresses().iter().map(|address| format!("http://{address}")).collect()
    }

    /// A client of all nodes.
    fn client(&self) -> Client {
        Client::builder().endpoints(self.urls()).build().unwrap()
    }
}
