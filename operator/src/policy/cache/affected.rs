//! Determines what the change of a cluster or of a pod affects. It compares only the relevant parts of each object, so
//! the operator's own writes trigger nothing.

use std::collections::HashMap;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{cluster_id, pod_cluster};
use crate::context::ClusterObject;
use crate::names::ClusterKey;

/// The uid, the generation of the spec, whether it is being deleted, and the id that its nodes report.
type ClusterFingerprint = (Option<String>, Option<i64>, bool, Option<String>);

#[derive(Debug, Default)]
pub struct AffectedClusters {
    clusters: HashMap<ClusterKey, ClusterFingerprint>,
    pods: HashMap<(ClusterKey, String), IpAddr>,
}

impl AffectedClusters {
    /// Records a cluster. Returns whether its change concerns its policies.
    pub fn cluster(&mut self, cluster: &ClusterObject) -> bool {
        let is_deleted = cluster.metadata.deletion_timestamp.is_some();
        let now = (cluster.uid(), cluster.metadata.generation, is_deleted, cluster_id(cluster).map(ToOwned::to_owned));
        self.clusters.insert(ClusterKey::of(cluster), now.clone()) != Some(now)
    }

    pub fn forget_cluster(&mut self, key: &ClusterKey) {
        self.clusters.remove(key);
    }

    /// Records the address of a pod. Returns its cluster if the address has changed.
    pub fn pod(&mut self, pod: &Pod, now: Option<IpAddr>) -> Option<ClusterKey> {
        let key = pod_cluster(pod)?;
        let name = (key.clone(), pod.name_any());
        let before = match now {
            Some(now) => self.pods.insert(name, now),
            None => self.pods.remove(&name),
        };
        (before != now).then_some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::policies::{at, cluster};

    #[test]
    fn cluster_is_affected_by_its_spec_its_bootstrap_and_its_deletion() {
        let mut affected = AffectedClusters::default();
        let mut cluster = cluster("shop/edge", &[]);
        assert!(affected.cluster(&cluster.clone().into()));
        assert!(!affected.cluster(&cluster.clone().into()));
        cluster.status = Some(serde_json::from_value(serde_json::json!({ "clusterId": "c1" })).unwrap());
        assert!(affected.cluster(&cluster.clone().into()), "its nodes have an id");
        cluster.status.as_mut().unwrap().ready_replicas = 3;
        assert!(!affected.cluster(&cluster.clone().into()), "only its status changed");
        cluster.metadata.deletion_timestamp = Some(at(1));
        assert!(affected.cluster(&cluster.into()));
    }

    #[test]
    fn pod_affects_its_cluster_when_its_address_changes() {
        let mut affected = AffectedClusters::default();
        let mut record = |name: &str, last: Option<u8>| {
            let labels = serde_json::json!({ "app.kubernetes.io/instance": "edge" });
            let pod = serde_json::json!({ "metadata": { "name": name, "namespace": "shop", "labels": labels } });
            let key = affected.pod(&serde_json::from_value(pod).unwrap(), last.map(|last| [10, 0, 0, last].into()));
            key.is_some_and(|key| key.to_string() == "shop/edge")
        };
        assert_eq!([Some(1), Some(1), Some(2), None].map(|last| record("edge-0", last)), [true, false, true, true]);
        assert!(!record("edgy", Some(3)), "not a pod of the cluster");
    }
}
