//! What is wrong with the claim of a member. Pure.

use serde_json::Value;

use super::finding::{Finding, arguments, cluster_arguments, cluster_of, name};
use crate::kubectl::{self, CLAIM_PREFIX, is_current, is_terminating};

pub fn claim(claim: &Value, clusters: &[Value], classes: Option<&[Value]>) -> Option<Finding> {
    let cluster = clusters.iter().find(|cluster| name(cluster) == cluster_of(claim));
    let pod = kubectl::name(claim).strip_prefix(CLAIM_PREFIX)?;
    let ordinal: u64 = pod.rsplit('-').next()?.parse().ok()?;
    let is_spare = cluster.is_some_and(|cluster| {
        let replicas = ["spec", "status"].map(|part| cluster[part]["replicas"].as_u64());
        replicas.into_iter().all(|replicas| Some(ordinal) >= replicas)
    });
    if is_spare {
        let what = format!("claim {} never got a volume, and no pod needs it", name(claim));
        return is_pending(claim)
            .then(|| Finding::advice(what, format!("run: kubectl delete pvc {}", arguments(claim))));
    }
    if is_pending(claim) {
        return Some(pending_claim(claim, classes));
    }
    let cluster = cluster?;
    let status = &cluster["status"];
    let of_cluster = cluster_arguments(claim);
    let replace = format!("kubectl quorate replace {of_cluster} {pod}");
    if status["operation"]["kind"] == "ReplaceMember" && status["operation"]["pod"] == pod {
        return None;
    }
    if is_terminating(claim) {
        return Some(Finding::problem(
            format!("claim {} is being deleted, and loses its data when pod {pod} stops", name(claim)),
            format!("back up now: kubectl quorate backup {of_cluster} -o FILE\nthen run: {replace}"),
        ));
    }
    let wanted = cluster["spec"]["storage"]["storageClassName"].as_str()?;
    let is_due =
        status["observed"]["outdatedClaims"].as_array().is_some_and(|it| it.contains(&claim["metadata"]["uid"]));
    (claim["spec"]["storageClassName"] != wanted && is_current(cluster) && !is_due).then(|| {
        let what = format!("claim {} does not have the StorageClass {wanted} of its cluster", name(claim));
        Finding::advice(what, format!("to move it there, run: {replace}"))
    })
}

/// Whether a claim has no volume yet.
pub fn is_pending(claim: &Value) -> bool {
    claim["status"]["phase"] == "Pending"
}

fn pending_claim(claim: &Value, classes: Option<&[Value]>) -> Finding {
    let is_missing = |class: &&str| classes.is_some_and(|classes| classes.iter().all(|known| name(known) != *class));
    match claim["spec"]["storageClassName"].as_str().filter(is_missing) {
        Some(class) => Finding::problem(
            format!("claim {} needs the StorageClass {class}, which does not exist", name(claim)),
            "create the StorageClass, or correct spec.storage.storageClassName",
        ),
        None => Finding::problem(
            format!("claim {} has no volume yet", name(claim)),
            format!("see: kubectl describe pvc {}", arguments(claim)),
        ),
    }
}
