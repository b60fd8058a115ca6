//! A node's identity: a random id, created once for each empty disk, and its promise.

use std::collections::BTreeMap;

use quorate_node_platform::ClusterId;
use serde::{Deserialize, Serialize};

/// A promise to form one cluster with exactly these members, and no other. It is on the disk before it is given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    pub cluster: ClusterId,
    /// Raft id and name of each initial member.
    pub members: BTreeMap<u64, String>,
}

/// The content of `node.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The Raft id: random, never reused, lost with the disk.
    pub node: u64,
    /// The member's name. It does not identify the node: after the loss of its disk, a new node has the same name.
    pub name: String,
    /// The number of starts of this disk, beginning at 1. It is on the disk before the node sends anything.
    pub boot: u64,
    pub cluster: Option<ClusterId>,
    /// The last address of this disk's node, `host:port`. A node on a copy of the disk asks there whether another one
    /// runs.
    pub address: Option<String>,
    /// Why this disk must no longer be used: the cluster knows that it is stale. Recorded so that another start does
    /// not make it look newer.
    pub refused: Option<String>,
    /// Its promise from the bootstrap of its cluster.
    pub promise: Option<Promise>,
    /// Whether its cluster has removed this node. The next start archives all its data and creates a new identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
}

/// A node cannot restore a backup, because it has a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {node} already belongs to cluster {cluster}, and nothing was changed. A restore starts a new cluster: use a node \
     with an empty DATA_DIR and BOOTSTRAP_EXPECT=0"
)]
pub struct AlreadyInCluster {
    node: String,
    cluster: ClusterId,
}

impl Identity {
    /// That of an empty disk at its first start. Frames use the id 0 for an unknown node, so it becomes 1.
    pub fn first(node: u64, name: String, address: Option<String>) -> Self {
        Self { node: node.max(1), name, boot: 1, cluster: None, address, refused: None, promise: None, removed: false }
    }

    /// Succeeds if this node has never belonged to a cluster, nor promised to.
    ///
    /// # Errors
    /// It has a cluster.
    pub fn check_unused(&self) -> Result<(), AlreadyInCluster> {
        let Some(cluster) = self.cluster.or(self.promise.as_ref().map(|promise| promise.cluster)) else {
            return Ok(());
        };
        Err(AlreadyInCluster { node: self.name.clone(), cluster })
    }
}
