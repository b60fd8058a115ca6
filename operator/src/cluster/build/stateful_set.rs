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
use crate::inherited::{inherit, recorded};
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

/// Copies metadata, size and class of the running `StatefulSet`'s claim template, which cannot change. For another
/// template, the planner replaces the `StatefulSet`.
pub fn keep_claim_template(set: &mut StatefulSet, running: Option<&StatefulSet>) {
    let Some(running) = running.and_then(first_claim) else { return };
    for claim in set.spec.volume_claim_templates.iter_mut().flatten() {
        claim.metadata.clone_from(&running.metadata);
        if let Some((spec, running)) = claim.spec.as_mut().zip(running.spec.as_ref()) {
            spec.resources.clone_from(&running.resources);
            spec.storage_class_name.clone_from(&running.storage_class_name);
        }
    }
}

pub fn claim_template(set: &StatefulSet) -> Option<&PersistentVolumeClaimSpec> {
    first_claim(set)?.spec.as_ref()
}

/// The [record](crate::inherited::record) of what new claims inherit.
pub fn inherited_by_claims(set: &StatefulSet) -> Option<String> {
    recorded(&first_claim(set)?.metadata)
}

fn first_claim(set: &StatefulSet) -> Option<&PersistentVolumeClaim> {
    set.spec.volume_claim_templates.as_ref()?.first()
}

fn claim(desired: &DesiredCluster) -> PersistentVolumeClaim {
    let storage = &desired.spec.storage;
    let own =
        ObjectMeta { name: Some(VOLUME.to_owned()), labels: Some(desired.names.labels()), ..ObjectMeta::default() };
    PersistentVolumeClaim {
        metadata: inherit(&desired.spec.inherited_metadata, own),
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
