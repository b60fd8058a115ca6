//! `kubectl quorate adopt`: makes a `RateLimitCluster` the owner of its objects. Velero restores them without owners, and
//! `kubectl delete --cascade=orphan` leaves them so. The operator has no permission to set owners.

use quorate_crds::cluster::{CLUSTER_KIND, CLUSTER_LABEL};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::kubectl::{Kubectl, MANAGED, name};

const KINDS: &str = "statefulsets,services,configmaps,secrets,networkpolicies,poddisruptionbudgets,cronjobs,jobs";

pub fn run(kubectl: &Kubectl, cluster: &str) -> Result<(), Failure> {
    let owner = kubectl.json(&["get", "ratelimitcluster", cluster])?;
    let selector = format!("{MANAGED},{CLUSTER_LABEL}={cluster}");
    let mut adopted = 0;
    for object in kubectl.select(KINDS, &selector)? {
        let Some(owners) = new_owners(&object, &owner) else { continue };
        let kind = object["kind"].as_str().unwrap_or_default();
        let patch = json!({"metadata": {"uid": object["metadata"]["uid"], "ownerReferences": owners}});
        kubectl.text(&["patch", kind, name(&object), "--type=merge", "--patch", &patch.to_string()])?;
        println!("adopted {kind} {}", name(&object));
        adopted += 1;
    }
    if adopted == 0 {
        println!(
            "{cluster} has no objects without an owner; if it reports NotOurs, see: kubectl quorate status {cluster}"
        );
    }
    Ok(())
}

/// `None` if the object belongs to the cluster already, or if something else controls it.
fn new_owners(object: &Value, cluster: &Value) -> Option<Vec<Value>> {
    let uid = &cluster["metadata"]["uid"];
    let mut owners = object["metadata"]["ownerReferences"].as_array().cloned().unwrap_or_default();
    if owners.iter().any(|owner| owner["uid"] == *uid) {
        return None;
    }
    // A former cluster of this name.
    owners.retain(|owner| owner["kind"] != CLUSTER_KIND || owner["name"] != name(cluster));
    if owners.iter().any(|owner| owner["controller"] == true) {
        return None;
    }
    owners.push(json!({
        "apiVersion": cluster["apiVersion"], "kind": CLUSTER_KIND, "name": name(cluster), "uid": uid,
        "controller": true, "blockOwnerDeletion": true,
    }));
    Some(owners)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_objects_that_nothing_else_controls_are_adopted() {
        let cluster = json!({"metadata": {"name": "edge", "uid": "new"}});
        let uids = |owners: Value| {
            let owners = new_owners(&json!({"metadata": {"ownerReferences": owners}}), &cluster)?;
            Some(owners.iter().map(|owner| owner["uid"].clone()).collect::<Value>())
        };
        let owned =
            |kind, name, uid, controls| json!([{"kind": kind, "name": name, "uid": uid, "controller": controls}]);
        assert_eq!(uids(Value::Null), Some(json!(["new"])));
        assert_eq!(uids(owned(CLUSTER_KIND, "edge", "old", true)), Some(json!(["new"])));
        assert_eq!(uids(owned("Application", "shop", "app", false)), Some(json!(["app", "new"])));
        assert_eq!(uids(owned(CLUSTER_KIND, "edge", "new", false)), None);
        assert_eq!(uids(owned(CLUSTER_KIND, "other", "other", true)), None);
        assert_eq!(uids(owned("CronJob", "edge-backup", "cron", true)), None);
    }
}
