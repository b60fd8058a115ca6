//! Determines the owner of an object with a name that this cluster needs. Objects of others are never changed.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use quorate_api::spec::API_VERSION;
use quorate_crds::cluster::CLUSTER_KIND;

use super::validate::DesiredCluster;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    Ours,
    /// It has no controller but all the labels that the operator sets, as after `kubectl delete --cascade=orphan` or a
    /// restore by Velero. The operator does not adopt it: if owner references are checked, setting one requires the
    /// permission to delete the object, which the operator does not have. `kubectl quorate adopt` does.
    Orphan,
    /// A deleted cluster of the same name controlled it, so Kubernetes is about to delete it.
    Predecessor,
    Foreign,
}

impl Ownership {
    pub fn of(desired: &DesiredCluster, metadata: &ObjectMeta) -> Self {
        let labels = metadata.labels.as_ref();
        let has = |(key, value)| labels.and_then(|labels| labels.get(key)) == Some(value);
        let is_labelled = desired.names.labels().iter().all(has);
        let is_of_this_name = |owner: &&OwnerReference| {
            (owner.api_version.as_str(), owner.kind.as_str()) == (API_VERSION, CLUSTER_KIND)
                && owner.name == desired.names.cluster()
        };
        let mut owners = metadata.owner_references.iter().flatten();
        let controller = owners.clone().find(|owner| owner.controller == Some(true));
        // The network policy may have an owner that does not control it.
        match controller.or_else(|| owners.find(is_of_this_name).filter(|_| is_labelled)) {
            Some(owner) if owner.uid == desired.uid => Self::Ours,
            Some(owner) if is_of_this_name(&owner) => Self::Predecessor,
            None if is_labelled => Self::Orphan,
            _ => Self::Foreign,
        }
    }
}

/// An object that prevents this cluster from creating its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameConflict {
    /// The object's kind, namespace and name: `Service shop/edge`.
    pub object: String,
    /// The owner; never [`Ownership::Ours`].
    pub ownership: Ownership,
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::validate::validate;

    fn ownership(metadata: &Value) -> Ownership {
        let cluster = json!({
            "apiVersion": API_VERSION, "kind": CLUSTER_KIND,
            "metadata": {"name": "edge", "namespace": "shop", "uid": "u"}, "spec": {"version": "0.1.0"},
        });
        let desired = validate(&serde_json::from_value(cluster).unwrap()).unwrap();
        Ownership::of(&desired, &serde_json::from_value(metadata.clone()).unwrap())
    }

    fn owned(kind: &str, name: &str, uid: &str, controls: bool) -> Value {
        json!([{"apiVersion": API_VERSION, "kind": kind, "name": name, "uid": uid, "controller": controls}])
    }

    #[test]
    fn object_belongs_to_its_controller() {
        for (expected, owners) in [
            (Ownership::Ours, owned(CLUSTER_KIND, "edge", "u", true)),
            (Ownership::Predecessor, owned(CLUSTER_KIND, "edge", "v", true)),
            (Ownership::Foreign, owned(CLUSTER_KIND, "other", "v", true)),
            (Ownership::Foreign, owned("Application", "edge", "v", true)),
            (Ownership::Foreign, owned(CLUSTER_KIND, "edge", "u", false)),
            (Ownership::Foreign, json!([])),
        ] {
            assert_eq!(ownership(&json!({"name": "edge", "ownerReferences": owners})), expected, "{owners}");
        }
    }

    #[test]
    fn object_without_a_controller_and_with_all_labels_is_an_orphan() {
        let labels = Value::from_iter(crate::names::Names::new("edge").labels());
        assert_eq!(ownership(&json!({"name": "edge", "labels": labels})), Ownership::Orphan);
        for (expected, owners) in [
            (Ownership::Foreign, owned("Application", "a", "v", true)),
            (Ownership::Ours, owned(CLUSTER_KIND, "edge", "u", false)),
            (Ownership::Predecessor, owned(CLUSTER_KIND, "edge", "v", false)),
        ] {
            let labelled = json!({"name": "edge", "labels": labels, "ownerReferences": owners});
            assert_eq!(ownership(&labelled), expected, "{owners}");
        }
        for label in ["app.kubernetes.io/instance", "app.kubernetes.io/managed-by"] {
            let mut other = labels.clone();
            other[label] = "other".into();
            assert_eq!(ownership(&json!({"name": "edge", "labels": other})), Ownership::Foreign, "{label}");
        }
    }
}
