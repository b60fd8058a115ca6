//! Applies the objects of a cluster and performs the next step. Everything here can be repeated safely: a repeated step
//! has no effect, and an object is changed only if its uid is the one that was observed.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::Status;
use quorate_api::http::HexId;
use serde::Serialize;
use serde_json::json;

use super::applied::Intent;
use super::bootstrap_record::BootstrapRecord;
use super::build::{self, ClusterSize};
use super::key_store::{self, node_secret};
use super::observe::Observation;
use super::ownership::Ownership;
use super::plan::Step;
use super::records::Records;
use super::validate::DesiredCluster;
use crate::context::Context;
use crate::error::{Error, done_or_gone};
use crate::keys::Keys;
use crate::limiter::CallError;
use crate::names::{ARGO_CD_ANNOTATIONS, CLUSTER_FIELD_MANAGER, CLUSTER_ID_ANNOTATION};
use crate::write_status::Namespaced;

/// How often to apply an object again because it has changed in the meantime.
const NEWER_VERSIONS_MAX: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The step is complete, or was complete before.
    Done,
    /// The step is not possible yet. Contains what it waits for.
    Rejected(String),
}

/// Changes one cluster. All errors are those of the API server.
#[derive(Clone, Copy)]
pub struct Applier<'a> {
    pub context: &'a Context,
    pub(super) records: &'a Records,
    pub desired: &'a DesiredCluster,
    pub observation: &'a Observation,
}

impl Applier<'_> {
    /// Stores the keys, and passes them to the nodes. In this order, because lost keys could not be replaced without
    /// the nodes' files.
    pub async fn apply_keys(self, keys: &Keys) -> Result<(), Error> {
        let serial = key_store::store(self.context, self.desired, &self.observation.keys, keys).await?;
        self.apply(&node_secret(self.desired, keys, serial, &self.context.own_namespace)).await
    }

    /// Applies the objects, in the order that [`ClusterSize::is_set_first`] determines.
    pub async fn apply_objects(self, size: ClusterSize) -> Result<(), Error> {
        let mut objects = build::build(self.desired, size, self.context.pod_namespace());
        build::keep_claim_template(&mut objects.stateful_set, self.observation.stateful_set.as_ref());
        let before = self.observation.stateful_set.as_ref().and_then(|set| set.spec.replicas);
        let set_first = size.is_set_first(before.and_then(|pods| usize::try_from(pods).ok()));
        // The Service for clients records whether this one may exist, so it is applied in between.
        if objects.ready_service.is_none() {
            self.delete_observed::<Service>(&build::ready_service_name(self.desired)).await?;
        }
        self.apply(&objects.service).await?;
        if let Some(service) = &objects.ready_service {
            self.apply(service).await?;
        }
        self.apply(&objects.peers).await?;
        self.apply(&objects.network_policy).await?;
        if set_first {
            self.apply(&objects.stateful_set).await?;
        }
        if let Some(budget) = &objects.disruption_budget {
            self.apply(budget).await?;
        } else {
            // A single pod has none, because it would block every drain.
            self.delete_observed::<PodDisruptionBudget>(&self.desired.names.cluster()).await?;
        }
        if set_first { Ok(()) } else { self.apply(&objects.stateful_set).await }
    }

    pub async fn perform(self, step: &Step) -> Result<Outcome, Error> {
        let names = &self.desired.names;
        match step {
            Step::RecordBootstrap(record) => self.record_bootstrap(record).await?,
            Step::DeleteRecord => self.delete_observed::<ConfigMap>(&names.bootstrap_record()).await?,
            Step::Bootstrap { pod, members } => {
                let name = names.pod(*pod);
                let id = members.iter().find(|(_, member)| **member == name).map(|(id, _)| *id);
                let Some(target) = id.and_then(|id| self.observation.target_of(id)) else {
                    return Ok(Outcome::Rejected(format!("pod {name} to respond")));
                };
                return Ok(outcome(self.context.limiters.bootstrap(&target, members).await));
            }
            Step::Decommission { id } => {
                let leader = self.observation.leader().and_then(|leader| self.observation.target_of(leader.node.0));
                let Some(target) = leader else { return Ok(Outcome::Rejected("a leader".to_owned())) };
                if self.desired.is_redundant() {
                    return Ok(outcome(self.context.limiters.replace_member(&target, HexId(*id)).await));
                }
                return Ok(outcome(self.context.limiters.decommission(&target, HexId(*id)).await));
            }
            Step::MarkClaim { claim, uid, cluster, is_deleted_with_cluster } => {
                self.mark_claim(*claim, uid, cluster.as_deref(), *is_deleted_with_cluster).await?;
            }
            Step::Evict { pod, uid } => return self.evict(&names.pod(*pod), uid).await,
            Step::DeletePod { pod, uid } => self.delete::<Pod>(&names.pod(*pod), uid).await?,
            Step::ForceDeletePod { pod, uid } => {
                self.delete_with::<Pod>(&names.pod(*pod), uid, DeleteParams::default().grace_period(0)).await?;
            }
            Step::OrphanStatefulSet => {
                if let Some(uid) = self.observation.stateful_set.as_ref().and_then(|set| set.metadata.uid.as_ref()) {
                    self.delete_with::<StatefulSet>(&names.cluster(), uid, DeleteParams::orphan()).await?;
                }
            }
            Step::DeleteStatefulSet => self.delete_observed::<StatefulSet>(&names.cluster()).await?,
            Step::DeleteClaim { claim, uid } => self.delete::<PersistentVolumeClaim>(&names.claim(*claim), uid).await?,
        }
        Ok(Outcome::Done)
    }

    fn api<K: Namespaced>(self) -> Api<K> {
        self.context.api(Some(&self.desired.namespace))
    }

    /// Applies an object and reverts changes by others. The uid ensures that it is the observed object, and its version
    /// that it still belongs to this cluster: somebody may just have deleted the cluster with `--cascade=orphan`, and with
    /// an owner that no longer exists, Kubernetes would delete the object. If the object did not exist when it was
    /// observed but was created since, the API server rejects the request, because it is applied without force.
    ///
    /// Sends nothing if neither `object` nor the observed object has changed since the last apply. For that, `observe`
    /// must list the object in [`Observation::objects`].
    async fn apply<K: Namespaced + Serialize>(self, object: &K) -> Result<(), Error> {
        let kind = K::kind(&());
        let name = object.meta().name.clone().unwrap_or_default();
        let api = self.api::<K>();
        let mut object = object.clone();
        let observed = self.observation.metadata_of(&kind, &name);
        let key = self.desired.key();
        let intent = Intent::of(&kind, &name, &object);
        if self.records.with(&key, |record| record.applied.is_current(&intent, observed)) {
            return Ok(());
        }
        let remember = |applied: K| self.records.with(&key, |record| record.applied.insert(intent, applied.meta()));
        object.meta_mut().uid = observed.and_then(|metadata| metadata.uid.clone());
        object.meta_mut().resource_version = observed.and_then(|metadata| metadata.resource_version.clone());
        let params = PatchParams { force: observed.is_some(), ..PatchParams::apply(CLUSTER_FIELD_MANAGER) };
        let context = || Error::api(format!("applying {kind} {}/{name}", self.desired.namespace));
        for _ in 0..NEWER_VERSIONS_MAX {
            match api.patch(&name, &params, &Patch::Apply(&object)).await {
                Err(kube::Error::Api(status)) if status.is_conflict() && observed.is_some() => {}
                applied => return applied.map(remember).map_err(context()),
            }
            // Something has changed, most often its status.
            let found = api.get_metadata(&name).await.map_err(context())?.metadata;
            if found.uid != object.meta().uid || Ownership::of(self.desired, &found) != Ownership::Ours {
                break;
            }
            object.meta_mut().resource_version = found.resource_version;
        }
        api.patch(&name, &params, &Patch::Apply(&object)).await.map(remember).map_err(context())
    }

    /// Deletes one of [`Observation::objects`], if it exists.
    async fn delete_observed<K: Namespaced>(self, name: &str) -> Result<(), Error> {
        match self.observation.metadata_of(&K::kind(&()), name).and_then(|metadata| metadata.uid.as_ref()) {
            Some(uid) => self.delete::<K>(name, uid).await,
            None => Ok(()),
        }
    }

    /// Deletes only the object with this uid, not a new one of the same name.
    async fn delete<K: Namespaced>(self, name: &str, uid: &str) -> Result<(), Error> {
        self.delete_with::<K>(name, uid, DeleteParams::default()).await
    }

    async fn delete_with<K: Namespaced>(self, name: &str, uid: &str, params: DeleteParams) -> Result<(), Error> {
        let preconditions = Preconditions { uid: Some(uid.to_owned()), resource_version: None };
        let params = params.preconditions(preconditions);
        let deleted = self.api::<K>().delete(name, &params).await;
        done_or_gone(deleted, format!("deleting {} {}/{name}", K::kind(&()), self.desired.namespace))
    }

    async fn record_bootstrap(self, record: &BootstrapRecord) -> Result<(), Error> {
        let map = record.to_config_map(self.desired);
        let name = self.desired.names.bootstrap_record();
        let created = self.api::<ConfigMap>().create(&PostParams::default(), &map).await;
        match created {
            // Another operator created it first, and the next reconciliation reads it.
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            created => {
                created.map(drop).map_err(Error::api(format!("creating ConfigMap {}/{name}", self.desired.namespace)))
            }
        }
    }

    /// The uid ensures that the observed claim is changed. Without it, a deleted claim would be created again.
    async fn mark_claim(
        self,
        claim: usize,
        uid: &str,
        cluster: Option<&str>,
        is_deleted_with_cluster: bool,
    ) -> Result<(), Error> {
        let namespace = &self.desired.namespace;
        let name = self.desired.names.claim(claim);
        let mut annotations: BTreeMap<_, _> = ARGO_CD_ANNOTATIONS.into();
        annotations.extend(cluster.map(|cluster| (CLUSTER_ID_ANNOTATION, cluster)));
        let mut metadata = json!({ "name": name, "namespace": namespace, "uid": uid, "annotations": annotations });
        if is_deleted_with_cluster {
            metadata["ownerReferences"] = json!([build::owner(self.desired, false)]);
        }
        let patch = json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata });
        let params = PatchParams::apply(CLUSTER_FIELD_MANAGER).force();
        let marked = self.api::<PersistentVolumeClaim>().patch(&name, &params, &Patch::Apply(patch)).await;
        done_or_gone(marked, format!("annotating claim {namespace}/{name}"))
    }

    /// `Api::evict` of kube 5.0 writes `delete_options`, not `deleteOptions`, so the API server would ignore the uid.
    async fn evict(self, name: &str, uid: &str) -> Result<Outcome, Error> {
        let namespace = &self.desired.namespace;
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": { "name": name, "namespace": namespace },
            "deleteOptions": { "preconditions": { "uid": uid } },
        });
        let api = self.api::<Pod>();
        match api.create_subresource::<_, Status>("eviction", name, &PostParams::default(), &eviction).await {
            Err(kube::Error::Api(status)) if status.code == 429 => Ok(Outcome::Rejected(format!(
                "the disruption budget to allow the eviction of pod {name}: {}",
                status.message
            ))),
            evicted => done_or_gone(evicted, format!("evicting pod {namespace}/{name}")).map(|()| Outcome::Done),
        }
    }
}

/// A node rejects a request for reasons that may pass, such as an initial member that is not running yet.
fn outcome<T>(result: Result<T, CallError>) -> Outcome {
    match result {
        Ok(_) => Outcome::Done,
        Err(error) => Outcome::Rejected(error.to_string()),
    }
}
