//! The `StatefulSet`, with its pods and claims.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec, StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{ClusterSize, owned, pod, pods};
use crate::cluster::validate::DesiredCluster;
use crate::names::VOLUME;

/// `Parallel`, because nodes bootstrap their cluster together. `OnDelete`, because the planner decides which pod is
/// replaced next; Kubernetes' own order may stop a healthy voter while another is unhealthy. Claims outlive the
/// `StatefulSet`, because only the planner knows which data is no longer needed.
pub(super) fn stateful_set(desired: &DesiredCluster, size: ClusterSize) -> StatefulSet {
    StatefulSet {
        metadata: owned(desired, desired.names.cluster()),
        spec: StatefulSetSpec {
            replicas: Some(i32::try_from(size.pods).unwrap_or(i32::MAX)),
            service_name: Some(desired.names.peers()),
            pod_management_policy: Some("Parallel".to_owned()),
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("OnDelete".to_owned()),
                rolling_update: None,
            }),
            persistent_volume_claim_retention_policy: Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some("Retain".to_owned()),
                when_scaled: Some("Retain".to_owned()),
            }),
            revision_history_limit: Some(2),
            selector: pods(desired),
            template: pod::template(desired),
            volume_claim_templates: Some(vec![claim(desired)]),
            ..StatefulSetSpec::default()
        },
        status: None,
    }
}

/// Copies size and class of the running `StatefulSet`'s claim template, which cannot change. Claims grow after they are
/// bound, and the planner replaces a `StatefulSet` that has no volumes.
pub fn keep_claim_template(set: &mut StatefulSet, running: Option<&StatefulSet>) {
    let Some(running) = running.and_then(claim_template) else { return };
    for claim in set.spec.volume_claim_templates.iter_mut().flatten().filter_map(|claim| claim.spec.as_mut()) {
        claim.resources.clone_from(&running.resources);
        claim.storage_class_name.clone_from(&running.storage_class_name);
    }
}

pub fn claim_template(set: &StatefulSet) -> Option<&PersistentVolumeClaimSpec> {
    set.spec.volume_claim_templates.as_ref()?.first()?.spec.as_ref()
}

fn claim(desired: &DesiredCluster) -> PersistentVolumeClaim {
    let storage = &desired.spec.storage;
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(VOLUME.to_owned()),
            labels: Some(desired.names.labels()),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: storage.storage_class_name.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: Some(BTreeMap::from([("storage".to_owned(), Quantity::from(&storage.size))])),
                limits: None,
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}
