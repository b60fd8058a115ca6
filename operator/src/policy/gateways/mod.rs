//! Configures Envoy Gateway for the routes of all `QuotaBindings`, and writes their status. One task does that, because
//! bindings of different clusters can compete for a route.
//!
//! The [`watches`] put a summary of each route, Gateway and extension policy into the cache. From these and the bindings'
//! deliveries, [`plan`] chooses the objects to [`render`] and to [`write`](mod@write), the [`status`] and the [`notices`].
//! Nothing here calls a node.

pub mod cluster_facts;
pub mod credentials;
pub mod handshake;
pub mod notices;
pub mod plan;
pub mod precedence;
pub mod render;
pub mod secured;
pub mod status;
#[cfg(test)]
mod tests;
pub mod traffic;
pub mod user_policies;
pub mod watches;
pub mod write;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use quorate_api::http::policy_ref;
use quorate_crds::{ConditionType, RateLimitCluster, Reason};
use quorate_limits::PolicyName;
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::cluster_facts::{ClientSecrets, ClusterFacts, PodsWithTls};
use self::credentials::Credentials;
use self::notices::NoticePublisher;
use self::plan::{DeliveredBinding, GatewayInputs, GatewayPlan, ObjectKey, ObjectWrite};
use self::render::BINDINGS_DEFINITION;
use self::status::binding_status;
use super::admission::Admission;
use super::cache::ObjectCache;
use super::cache::binding_summary::BindingSummary;
use super::cache::delivery::Delivery;
use super::cache::index::Lookup;
use super::fair_queue::FairQueue;
use super::inbox::{Inbox, inbox};
use super::missing_clusters::missing_cluster;
use super::status_writer::{StatusWrite, StatusWriter, WRITES_IN_A_ROW, WRITES_MAX};
use crate::context::Context;
use crate::heartbeat::Heartbeat;
use crate::names::ClusterKey;

/// The value of the label `controller` in the metrics.
const CONTROLLER: &str = "gateway";
/// A write that the API server has rejected is repeated after this time, or when it changes.
const REJECTED_FOR: Duration = Duration::from_secs(30);
/// The interval at which the Secrets of a secured cluster are read. The operator may not watch Secrets.
const SECRETS_INTERVAL: Duration = Duration::from_secs(10);

const DEFINITION_INTERVAL: Duration = Duration::from_mins(5);

/// Runs until the sender of `stop` is dropped. Every write is complete or not made, so it stops immediately.
pub async fn run(context: Context, cache: Arc<ObjectCache>, stop: oneshot::Receiver<()>) {
    let (notifier, mut inbox) = inbox();
    let mut reconciler = GatewayReconciler {
        context: &context,
        cache: &cache,
        heartbeat: context.heartbeats.start("the reconciler of gateways"),
        rejected: HashMap::new(),
        futile: HashMap::new(),
        secrets: HashMap::new(),
        definition: None,
        notices: NoticePublisher::default(),
        unreported: FairQueue::default(),
    };
    let wake = async {
        loop {
            cache.gateway_work.notified().await;
            notifier.wake();
        }
    };
    let work = async {
        loop {
            let is_done = reconciler.reconcile(&mut inbox).await;
            reconciler.heartbeat.while_waiting(inbox.wait(is_done)).await;
        }
    };
    tokio::select! {
        _ = stop => {}
        () = watches::follow_all(&context, &cache), if context.proxy_namespace.is_some() => {}
        () = wake => {}
        () = work => {}
    }
}

struct GatewayReconciler<'a> {
    context: &'a Context,
    cache: &'a ObjectCache,
    heartbeat: Arc<Heartbeat>,
    /// The pending writes that the API server has rejected, with the time and its message.
    rejected: HashMap<ObjectKey, (ObjectWrite, Instant, String)>,
    /// The latest update of each object that has changed nothing.
    futile: HashMap<ObjectKey, ObjectWrite>,
    /// For each secured cluster with bindings: what was read, and when.
    secrets: HashMap<ClusterKey, (Credentials, Instant, Option<ClientSecrets>)>,
    /// When the CRD of bindings was read, and its uid.
    definition: Option<(Instant, Option<String>)>,
    notices: NoticePublisher,
    /// The bindings whose status is outdated.
    unreported: FairQueue,
}

impl GatewayReconciler<'_> {
    /// Reconciles once. Returns whether nothing is left to write.
    async fn reconcile(&mut self, inbox: &mut Inbox) -> bool {
        inbox.take();
        let started = Instant::now();
        self.read_secrets().await;
        self.read_definition().await;
        let Some(mut plan) = self.plan() else { return true };
        self.rejected.retain(|key, (write, ..)| plan.writes.get(key) == Some(write));
        self.futile.retain(|key, _| plan.needed.contains(key));
        let due = self.due_writes(std::mem::take(&mut plan.writes));
        let has_written = !due.is_empty();
        if has_written {
            self.write(due).await;
            let Some(next) = self.plan() else { return true };
            plan = next;
        }
        let are_published = self.notices.publish(&self.context.events, &self.heartbeat, &plan.notices).await;
        let prepare = |name: &PolicyName| {
            let (binding, report) = plan.reports.get(name)?;
            let (status, findings) = binding_status(binding, report, &Time(Timestamp::now()));
            (binding.status.as_ref() != Some(&status))
                .then(|| StatusWrite::Binding(Arc::clone(binding), status, findings))
        };
        self.unreported.extend(plan.reports.keys().filter(|name| prepare(name).is_some()).cloned());
        let writer = StatusWriter { context: self.context, cache: self.cache, heartbeat: &self.heartbeat };
        writer.write(&mut self.unreported, inbox, prepare).await;
        self.report_problems();
        if !plan.reports.is_empty() {
            self.context.metrics.reconciled(CONTROLLER, started.elapsed());
        }
        !has_written && are_published && self.unreported.is_empty()
    }

    fn report_problems(&self) {
        let with = |is_it: fn(&Condition) -> bool| -> Vec<_> {
            let has_it = |it: &&Arc<BindingSummary>| it.status.iter().flat_map(|it| &it.conditions).any(is_it);
            self.cache.bindings().listed().filter(has_it).map(|binding| policy_ref(&binding.name)).collect()
        };
        let unenforced = with(|it| it.type_ == ConditionType::Enforced.as_str() && it.status == "False");
        let unverified = with(|it| it.reason == Reason::Unverified.as_str());
        self.context.metrics.set_binding_problems(&unenforced, &unverified);
    }

    /// `None` until every watch has listed or failed: what is not listed yet would look missing.
    fn plan(&self) -> Option<GatewayPlan> {
        let context = self.context;
        let cache = self.cache;
        let proxy_namespace = context.proxy_namespace.as_deref();
        let has_tried = |scope: Option<&str>| proxy_namespace.is_none() || cache.gateways().has_tried(scope);
        let namespaces = &context.namespaces;
        if !(if namespaces.is_empty() { has_tried(None) } else { namespaces.iter().all(|it| has_tried(Some(it))) }) {
            return None;
        }
        let active = cache.clusters().filter(|cluster| cluster.metadata.deletion_timestamp.is_none());
        let facts = active.map(|resource| {
            let key = ClusterKey::of(&*resource);
            let read = self.secrets.get(&key);
            let secrets = read.and_then(|(.., secrets)| secrets.clone());
            // Only clusters with bindings need it.
            let pods = read.map_or_default(|_| PodsWithTls::of(&cache.pods_serve_tls(&key)));
            (key, ClusterFacts { admission: Admission::of(&resource), resource, secrets, pods })
        });
        let mut clusters: HashMap<_, _> = facts.collect();
        clusters
            .retain(|_, it| ["spec.allowedNamespaces", "spec.tenants"].iter().all(|field| it.resource.has_read(field)));
        let index = cache.bindings();
        let bindings: Vec<DeliveredBinding> = index.listed().map(|it| (Arc::clone(it), self.delivery(it))).collect();
        Some(plan::plan(&GatewayInputs {
            bindings: &bindings,
            is_deleted: &|name| matches!(index.find(name), Lookup::Absent),
            clusters: &clusters,
            labels: &cache.labels,
            objects: &cache.gateways(),
            proxy_namespace,
            refusals: &self.rejected.iter().map(|(key, (.., why))| (key.clone(), why.clone())).collect(),
            futile: &self.futile,
            definition_uid: self.definition.as_ref().and_then(|(_, uid)| uid.as_deref()),
            now: Timestamp::now(),
        }))
    }

    fn delivery(&self, binding: &BindingSummary) -> Option<Delivery> {
        let rejected = |rejection| Delivery::Rejected { rejection, has_previous: false };
        let Some(key) = &binding.cluster else { return binding.content.clone().err().map(rejected) };
        if let Some(cluster) = self.cache.active_cluster(key) {
            return self.cache.deliveries().of(&cluster, binding).cloned();
        }
        let accepted = binding.reported(ConditionType::Accepted);
        // An edit outdates the status, but the routes still name the cluster.
        let was_accepted = accepted
            .is_some_and(|it| it.status == "True" || it.reason == Reason::ClusterDeleted.as_str())
            || binding.routes.iter().any(|route| self.cache.gateways().sends(&binding.route(route), key));
        let mut rejection = missing_cluster(self.cache, "binding", key, was_accepted)?;
        if rejection.reason == Reason::ClusterDeleted && !binding.routes.is_empty() && !binding.fail_open {
            rejection
                .message
                .push_str(". Until then, or until you delete the binding or set failOpen, requests on its routes fail");
        }
        Some(rejected(rejection))
    }

    /// Only a binding with a cluster in another namespace needs it. An operator for single namespaces may not read it.
    async fn read_definition(&mut self) {
        let is_guest = |it: &Arc<BindingSummary>| {
            !it.routes.is_empty() && it.cluster.as_ref().is_some_and(|key| key.namespace != it.name.namespace)
        };
        let is_fresh = self.definition.as_ref().is_some_and(|(at, _)| at.elapsed() < DEFINITION_INTERVAL);
        if !self.cache.bindings().listed().any(is_guest) {
            // The CRD may be created again.
            self.definition = None;
        } else if !is_fresh && self.context.namespaces.is_empty() && self.context.proxy_namespace.is_some() {
            let definitions: Api<CustomResourceDefinition> = Api::all(self.context.client.clone());
            let uid = match definitions.get_metadata(BINDINGS_DEFINITION).await {
                Ok(definition) => definition.metadata.uid,
                Err(error) => {
                    tracing::info!("cannot read the CRD {BINDINGS_DEFINITION}: {error}");
                    self.definition.take().and_then(|(_, before)| before)
                }
            };
            self.definition = Some((Instant::now(), uid));
        }
    }

    async fn read_secrets(&mut self) {
        let used: HashSet<_> = self.cache.bindings().listed().filter_map(|binding| binding.cluster.clone()).collect();
        self.secrets.retain(|key, _| used.contains(key));
        for key in used {
            let Some(cluster) = self.cache.active_cluster(&key) else { continue };
            let credentials = self.credentials(&key, &cluster);
            if self.secrets.get(&key).is_some_and(|(of, at, _)| *of == credentials && at.elapsed() < SECRETS_INTERVAL) {
                continue;
            }
            self.heartbeat.beat();
            let clients = credentials.read(self.context, &cluster).await.unwrap_or_else(|error| {
                self.context.metrics.failed(CONTROLLER, error.label());
                tracing::warn!(cluster = %key, "{error}");
                self.secrets.remove(&key).and_then(|(.., before)| before)
            });
            self.secrets.insert(key, (credentials, Instant::now(), clients));
        }
    }

    fn credentials(&self, key: &ClusterKey, cluster: &RateLimitCluster) -> Credentials {
        let bindings = self.cache.bindings();
        let own = bindings.listed().filter(|binding| binding.cluster.as_ref() == Some(key));
        let routes = own.flat_map(|binding| binding.routes.iter().map(|route| binding.route(route)));
        Credentials::of(cluster, routes, &self.cache.gateways())
    }

    /// The writes of one reconciliation. Namespaces take turns.
    fn due_writes(&self, mut writes: BTreeMap<ObjectKey, ObjectWrite>) -> Vec<(ObjectKey, ObjectWrite)> {
        writes.retain(|key, _| self.rejected.get(key).is_none_or(|(_, at, _)| at.elapsed() >= REJECTED_FOR));
        let mut turns: HashMap<String, usize> = HashMap::new();
        let mut due: Vec<_> = writes.into_iter().collect();
        due.sort_by_cached_key(|(key, _)| {
            let turn = turns.entry(key.1.namespace.clone()).or_default();
            *turn += 1;
            (self.rejected.contains_key(key), *turn)
        });
        due.truncate(WRITES_IN_A_ROW);
        due
    }

    async fn write(&mut self, writes: Vec<(ObjectKey, ObjectWrite)>) {
        let context = self.context;
        let cache = self.cache;
        let one = |(key, write): (ObjectKey, ObjectWrite)| async move {
            let result = write::write(context, cache, &key, &write).await;
            (key, write, result)
        };
        let mut results = stream::iter(writes).map(one).buffer_unordered(WRITES_MAX);
        while let Some((key, write, result)) = results.next().await {
            self.heartbeat.beat();
            match result {
                // The next step may be due.
                Ok(true) => {
                    self.futile.remove(&key);
                    cache.gateway_work.notify_one();
                }
                Ok(false) => drop(self.futile.insert(key, write)),
                // The watch returns what has changed.
                Err(error) if error.is_gone_or_replaced() || error.is_end_of_namespace() => {}
                Err(error) => {
                    context.metrics.failed(CONTROLLER, error.label());
                    tracing::warn!("{error}");
                    if error.is_rejection() {
                        self.rejected.insert(key, (write, Instant::now(), error.short_message()));
                    }
                }
            }
        }
    }
}
