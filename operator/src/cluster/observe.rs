//! Reads the current state of one cluster: its objects from the API server (never from a cache), and the responses of
//! its nodes.

use std::time::SystemTime;

use futures::future::join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use quorate_api::http::ClusterAnswer;

use super::build;
use super::key_store::{self, StoredKeys};
use super::machines::{self, Machines};
use super::ownership::{NameConflict, Ownership};
use super::validate::DesiredCluster;
use super::volumes::is_class_missing;
use crate::context::Context;
use crate::error::Error;
use crate::limiter::{Limiters, Target};
use crate::template_generation::Generation;
use crate::write_status::Namespaced;

/// Everything that was read about one cluster. The parts differ in age by at most the time of one response.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    pub stateful_set: Option<StatefulSet>,
    /// The pods that the cluster's labels select.
    pub pods: Vec<Pod>,
    /// The claims that the cluster's labels select.
    pub claims: Vec<PersistentVolumeClaim>,
    pub machines: Machines,
    /// See the function `is_class_missing`.
    pub is_class_missing: bool,
    pub bootstrap_record: Option<ConfigMap>,
    /// The metadata of the cluster's existing objects, by kind.
    pub objects: Vec<(&'static str, ObjectMeta)>,
    /// An object that does not belong to this cluster but has a name that it needs.
    pub name_conflict: Option<NameConflict>,
    /// The responses to `GET /v1/cluster`, by pod. Pods that did not respond are missing.
    pub answers: Vec<(String, ClusterAnswer)>,
    /// The keys with which the nodes were called, and those that they should have.
    pub keys: StoredKeys,
    /// When the certificate in the nodes' Secret expires, even if that Secret is an orphan.
    pub certificate_expires: Option<SystemTime>,
}

impl Observation {
    /// The leader's response.
    pub fn leader(&self) -> Option<&ClusterAnswer> {
        leader_of(self.answers.iter().map(|(_, answer)| answer))
    }

    /// The metadata of the cluster's object with this kind and name; `None` if it does not exist.
    pub fn metadata_of(&self, kind: &str, name: &str) -> Option<&ObjectMeta> {
        let is_it = |(other, metadata): &&(&str, ObjectMeta)| *other == kind && metadata.name.as_deref() == Some(name);
        self.objects.iter().find(is_it).map(|(_, metadata)| metadata)
    }

    pub fn target_of(&self, id: u64) -> Option<Target> {
        let (name, _) = self.answers.iter().find(|(_, answer)| answer.node.0 == id)?;
        self.pods.iter().filter_map(Target::of).find(|target| target.pod == *name)
    }
}

/// The leader's response. If two nodes report that they lead, the one with the higher term is the leader.
pub(super) fn leader_of<'a>(answers: impl IntoIterator<Item = &'a ClusterAnswer>) -> Option<&'a ClusterAnswer> {
    let leads = |answer: &&ClusterAnswer| answer.leader == Some(answer.node);
    answers.into_iter().filter(leads).max_by_key(|answer| answer.term)
}

/// Observes a cluster. If an object belongs to a deleted cluster of the same name, the nodes are not called.
/// `known` are machines from the previous observation.
pub(super) async fn observe(
    context: &Context,
    desired: &DesiredCluster,
    mut known: Machines,
) -> Result<Observation, Error> {
    let namespace = &desired.namespace;
    let names = &desired.names;
    let selected = ListParams::default().labels(&names.selector_text());
    let sets = context.api::<StatefulSet>(Some(namespace));
    let maps = context.api::<ConfigMap>(Some(namespace));
    let claims = context.api::<PersistentVolumeClaim>(Some(namespace));
    let pods = context.api::<Pod>(Some(namespace));
    let set = names.cluster();
    let peers = names.peers();
    let map = names.bootstrap_record();
    let (stateful_set, record, claims, pods, others) = tokio::try_join!(
        async { sets.get_opt(&set).await.map_err(Error::api(format!("reading StatefulSet {namespace}/{set}"))) },
        async { maps.get_opt(&map).await.map_err(Error::api(format!("reading ConfigMap {namespace}/{map}"))) },
        async { claims.list(&selected).await.map_err(Error::api(format!("listing claims in {namespace}"))) },
        async { pods.list(&selected).await.map_err(Error::api(format!("listing pods in {namespace}"))) },
        Box::pin(async {
            tokio::try_join!(
                metadata::<Service>(context, namespace, &set),
                metadata::<Service>(context, namespace, &peers),
                metadata::<NetworkPolicy>(context, namespace, &set),
                metadata::<PodDisruptionBudget>(context, namespace, &set),
                read_node_secret(context, desired),
            )
        }),
    )?;
    let (service, headless, network_policy, budget, node_secret) = others;
    let ready_service = if build::may_have_ready_service(desired, service.as_ref()) {
        metadata::<Service>(context, namespace, &build::ready_service_name(desired)).await?
    } else {
        None
    };
    // A single pod needs no disruption budget, so a budget with that name may belong to anyone.
    let set_pods = stateful_set.as_ref().and_then(|set| set.spec.replicas).unwrap_or(0);
    let is_claim_deleted = claims.iter().any(|claim| claim.metadata.deletion_timestamp.is_some());
    let needs_budget = desired.replicas > 1 || set_pods > 1 || is_claim_deleted;
    let found = [
        ("StatefulSet", stateful_set.as_ref().map(|set| set.metadata.clone())),
        ("ConfigMap", record.as_ref().map(|map| map.metadata.clone())),
        ("Service", service),
        ("Service", headless),
        ("Service", ready_service),
        ("NetworkPolicy", network_policy),
        ("PodDisruptionBudget", budget),
        ("Secret", node_secret.as_ref().map(|secret| secret.metadata.clone())),
    ];
    let mut found: Vec<_> = found.into_iter().filter_map(|(kind, metadata)| Some((kind, metadata?))).collect();
    let needed = found.iter().filter(|(kind, _)| needs_budget || *kind != "PodDisruptionBudget");
    let name_conflict = name_conflict(desired, needed);
    if name_conflict.as_ref().is_some_and(|conflict| conflict.ownership == Ownership::Predecessor) {
        return Ok(Observation { name_conflict, ..Observation::default() });
    }
    let is_ours = |metadata: &ObjectMeta| Ownership::of(desired, metadata) == Ownership::Ours;
    found.retain(|(_, metadata)| is_ours(metadata));
    let mounted = node_secret.as_ref().filter(|secret| is_ours(&secret.metadata));
    let keys = if mounted.is_some() || desired.template_generation != Generation::One {
        load_keys(context, desired, mounted).await?
    } else {
        StoredKeys::default()
    };
    let answers = call_nodes(&context.limiters, &pods.items).await;
    machines::keep_reusable(&mut known, desired, &pods.items, &answers);
    let mut machines = Box::pin(machines::read_hosts(context, desired, &pods.items, known)).await;
    // A cluster with a silent pod is reconciled often, and has a graver problem than its spread.
    if answers.len() == pods.items.len() {
        Box::pin(machines::add_alternatives(context, &pods.items, &mut machines)).await;
    }
    Ok(Observation {
        objects: found,
        is_class_missing: Box::pin(is_class_missing(context, desired, stateful_set.as_ref(), &claims.items)).await?,
        stateful_set: stateful_set.filter(|set| is_ours(&set.metadata)),
        pods: pods.items,
        claims: claims.items,
        machines,
        bootstrap_record: record.filter(|map| is_ours(&map.metadata)),
        name_conflict,
        answers,
        keys,
        certificate_expires: certificate_expires(desired, node_secret.as_ref()),
    })
}

/// Observes only the keys of a cluster. `None` if the nodes' Secret is not its own.
pub(super) async fn observe_keys(context: &Context, desired: &DesiredCluster) -> Result<Option<Observation>, Error> {
    let mounted = read_node_secret(context, desired).await?;
    if mounted.as_ref().is_some_and(|secret| Ownership::of(desired, &secret.metadata) != Ownership::Ours) {
        return Ok(None);
    }
    Ok(Some(Observation {
        keys: load_keys(context, desired, mounted.as_ref()).await?,
        objects: mounted.into_iter().map(|secret| ("Secret", secret.metadata)).collect(),
        ..Observation::default()
    }))
}

async fn read_node_secret(context: &Context, desired: &DesiredCluster) -> Result<Option<Secret>, Error> {
    let namespace = &desired.namespace;
    let name = desired.names.node_keys();
    let found = context.api::<Secret>(Some(namespace)).get_opt(&name).await;
    found.map_err(Error::api(format!("reading Secret {namespace}/{name}")))
}

/// Reads the keys. From now on both controllers call the nodes with them.
async fn load_keys(context: &Context, desired: &DesiredCluster, mounted: Option<&Secret>) -> Result<StoredKeys, Error> {
    let keys = key_store::load(context, desired, mounted).await?;
    if let Some(Err(error)) = keys.keys.as_ref().map(|keys| context.limiters.set_keys(&desired.key(), keys)) {
        tracing::error!(cluster = %desired.key(), "cannot issue the operator's certificate: {error}");
    }
    Ok(keys)
}

fn certificate_expires(desired: &DesiredCluster, secret: Option<&Secret>) -> Option<SystemTime> {
    secret
        .filter(|secret| Ownership::of(desired, &secret.metadata) != Ownership::Foreign)
        .and_then(key_store::expiry_of)
}

/// Reads only the metadata, which is sufficient to determine the owner.
async fn metadata<K: Namespaced>(context: &Context, namespace: &str, name: &str) -> Result<Option<ObjectMeta>, Error> {
    let found = context.api::<K>(Some(namespace)).get_metadata_opt(name).await;
    let found = found.map_err(Error::api(format!("reading {} {namespace}/{name}", K::kind(&()))))?;
    Ok(found.map(|found| found.metadata))
}

/// Prefers an object that needs action by the user to one that Kubernetes will delete with its former cluster.
fn name_conflict<'a>(
    desired: &DesiredCluster,
    found: impl Iterator<Item = &'a (&'static str, ObjectMeta)>,
) -> Option<NameConflict> {
    let conflicts = found.map(|(kind, metadata)| {
        let name = metadata.name.as_deref().unwrap_or_default();
        let object = format!("{kind} {}/{name}", desired.namespace);
        NameConflict { object, ownership: Ownership::of(desired, metadata) }
    });
    conflicts
        .filter(|conflict| conflict.ownership != Ownership::Ours)
        .min_by_key(|conflict| conflict.ownership == Ownership::Predecessor)
}

/// Calls all pods concurrently, so that those that do not respond delay the result only by one deadline.
async fn call_nodes(limiters: &Limiters, pods: &[Pod]) -> Vec<(String, ClusterAnswer)> {
    let calls = pods.iter().filter_map(Target::of).map(|target| async move {
        match limiters.cluster(&target).await {
            Ok(answer) => target.is_sender_of(&answer).then_some((target.pod, answer)),
            Err(error) => {
                tracing::debug!("{error}");
                None
            }
        }
    });
    join_all(calls).await.into_iter().flatten().collect()
}
