//! The controller of `RateLimitClusters`. `reconcile` calls its stages, each a file: [`validate`], [`observe`] with
//! `ownership` and [`state`], [`mod@plan`], `status` with its [`conditions`], [`build`] and `apply`. Only `observe` and
//! `apply` use a client; the other stages are pure: they use no client, no clock and no randomness.
//!
//! `records` is all that the operator remembers about a cluster in between: `requeue` determines when to reconcile it
//! again, `api_errors` which errors to report, `applied` which objects need no write, and `leader_poll` detects changes
//! that no Kubernetes object shows. `renewal` keeps the certificates valid when the stages fail, and `stuck_pods`
//! explains why a pod does not start. `machines` reads the Kubernetes Nodes for `observe`.
//!
//! The nodes' autopilot changes the membership. The operator only requests changes, and does what requires Kubernetes:
//! it manages pods, claims and rollouts.

pub mod bootstrap_record;
pub mod build;
pub mod capacity;
pub mod conditions;
mod deleted_claims;
pub mod encryption;
pub mod key_store;
pub mod observe;
pub mod operation;
pub mod plan;
pub mod state;
pub mod validate;

mod api_errors;
mod applied;
mod apply;
mod backup;
mod clocks;
mod inheritance;
mod issuer;
mod leader_poll;
mod machines;
mod memory;
mod moving_pods;
mod ownership;
mod prepare;
mod reconcile;
mod records;
mod renewal;
mod requeue;
mod silent_pods;
mod slots;
mod status;
mod stuck_pods;
mod volumes;
mod warning_events;

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt as _};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{self, Controller};
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::{PredicateConfig, WatchStreamExt as _, watcher};
use kube::{Api, Resource};
use quorate_crds::cluster_backup::RESTORE_ANNOTATION;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

use crate::context::{ClusterObject, Context};
use crate::limiter::Limiters;
use crate::names::{ANY_CLUSTER, ClusterKey};
use crate::write_status::Namespaced;
pub use prepare::preview;
use reconcile::Reconciler;
use records::Records;

/// The value of the label `controller` in the metrics.
const CONTROLLER: &str = "cluster";
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until `stop` becomes true, and then completes the current reconciliations.
pub async fn run(context: Context, stop: watch::Receiver<bool>) {
    let scopes = context.apis::<ClusterObject>().into_iter().map(|clusters| run_one(&context, clusters, stop.clone()));
    join_all(scopes).await;
}

/// Runs the controller for all namespaces, or for one.
async fn run_one(context: &Context, clusters: Api<ClusterObject>, mut stop: watch::Receiver<bool>) {
    let reconciler = Arc::new(Reconciler::new(context.clone()));
    let (trigger, triggered) = mpsc::unbounded();
    let stopping = Arc::clone(&reconciler);
    let controller = controller(context, clusters, triggered).graceful_shutdown_on(async move {
        // An error means that the sender is gone, which also means to stop.
        let _ = stop.wait_for(|stop| *stop).await;
        stopping.slots.close();
    });
    let results = controller.run(reconcile::reconcile, reconcile::after_error, Arc::clone(&reconciler));
    let reconciliations = results.for_each(|result| {
        match result {
            Ok(_) | Err(controller::Error::ReconcilerFailed(..)) => {}
            // An object of a deleted cluster has changed, or its leader.
            Err(controller::Error::ObjectNotFound(cluster)) => {
                reconciler.forget(&ClusterKey { namespace: cluster.namespace.unwrap_or_default(), name: cluster.name });
            }
            Err(error) => {
                context.metrics.failed(CONTROLLER, "Watch");
                tracing::warn!("a watch failed and is restarted: {error}");
            }
        }
        std::future::ready(())
    });
    let polls = poll_leaders(&reconciler.records, &context.limiters, |key| {
        // An error means that the controller has stopped.
        let _ = trigger.unbounded_send(object_ref(&key));
    });
    // Reconciliations and polls share this task. Each reconciliation and each request to a node has a deadline.
    let heartbeat = context.heartbeats.start("the controller of RateLimitClusters");
    let both = async {
        tokio::select! {
            () = reconciliations => {}
            () = polls => {}
        }
    };
    heartbeat.while_waiting(both).await;
}

/// Watches the clusters, all objects that they own, and pods and claims by their labels. For everything except the
/// clusters it receives only metadata, which is enough to know which cluster changed.
///
/// The controller of policies has its own watches of clusters and pods. kube could share one watch between both
/// (`reflect_shared`, in 5.0), but that would be worse than a second watch: a subscriber receives neither deletions nor
/// the end of a list, which the policies need; one that is slow stops the watch for the other; and one that reaches an
/// object after its deletion may never be woken again (`ReflectHandle::poll_next` returns `Pending` without a waker).
fn controller(
    context: &Context,
    clusters: Api<ClusterObject>,
    triggered: impl Stream<Item = ObjectRef<ClusterObject>> + Send + 'static,
) -> Controller<ClusterObject> {
    let namespace = clusters.namespace().map(ToOwned::to_owned);
    let namespace = namespace.as_deref();
    let ours = || watcher::Config::default().labels(ANY_CLUSTER);
    let (known, writer) = reflector::store();
    let changes = watcher(clusters, watcher::Config::default())
        .backoff(crate::watch_backoff::WatchBackoff::default())
        .modify(|cluster| cluster.meta_mut().managed_fields = None)
        .reflect(writer)
        .applied_objects()
        .predicate_filter(relevant_parts, PredicateConfig::default());
    Controller::for_stream(changes, known)
        .owns(context.api::<PartialObjectMeta<StatefulSet>>(namespace), ours())
        .owns(context.api::<PartialObjectMeta<Service>>(namespace), ours())
        .owns(context.api::<PartialObjectMeta<NetworkPolicy>>(namespace), ours())
        .owns(context.api::<PartialObjectMeta<PodDisruptionBudget>>(namespace), ours())
        .watches(context.api::<PartialObjectMeta<Pod>>(namespace), ours(), cluster_of)
        .watches(context.api::<PartialObjectMeta<PersistentVolumeClaim>>(namespace), ours(), cluster_of)
        .watches(context.api::<PartialObjectMeta<Job>>(namespace), ours().labels(backup::ANY_JOB), cluster_of)
        .reconcile_on(triggered)
}

/// A hash of what requires a reconciliation: the object's uid, its spec, its deletion, and which fields the CRD makes
/// visible. A change of the status, which the operator writes itself, does not trigger one.
#[allow(clippy::unnecessary_wraps, reason = "it is a predicate of kube, which may know no value")]
fn relevant_parts(cluster: &ClusterObject) -> Option<u64> {
    let metadata = cluster.meta();
    let mut hasher = DefaultHasher::new();
    (&metadata.uid, metadata.generation, metadata.deletion_timestamp.is_some()).hash(&mut hasher);
    (cluster.unknown(), cluster.errors().len()).hash(&mut hasher);
    metadata.annotations.as_ref().and_then(|annotations| annotations.get(RESTORE_ANNOTATION)).hash(&mut hasher);
    Some(hasher.finish())
}

#[allow(clippy::needless_pass_by_value, reason = "as the controller calls it")]
fn cluster_of<K: Namespaced>(object: PartialObjectMeta<K>) -> Option<ObjectRef<ClusterObject>> {
    ClusterKey::by_label(&object).as_ref().map(object_ref)
}

fn object_ref(key: &ClusterKey) -> ObjectRef<ClusterObject> {
    ObjectRef::new(&key.name).within(&key.namespace)
}

/// Polls the leaders, each independently of the others. A cluster whose leader has `changed` is polled again only once
/// it was reconciled.
async fn poll_leaders(records: &Records, limiters: &Limiters, changed: impl Fn(ClusterKey)) {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // At most one poll of each cluster is in progress.
    let mut polls = FuturesUnordered::new();
    let mut polled = HashSet::new();
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                for (key, leader) in records.leaders().into_iter().filter(|(key, _)| polled.insert(key.clone())) {
                    polls.push(async move { (leader.has_changed(limiters).await, key) });
                }
            }
            Some((has_changed, key)) = polls.next() => {
                polled.remove(&key);
                if has_changed {
                    records.with(&key, |record| record.leader = None);
                    changed(key);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::heartbeat::HANGS_AFTER;
    use crate::testing::FakeKubernetes;

    #[test]
    fn only_a_change_by_others_triggers_a_reconciliation() {
        let relevant = |metadata: serde_json::Value, spec: serde_json::Value, status: serde_json::Value| {
            let mut cluster = json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster", "status": status,
                "metadata": {"name": "edge", "namespace": "shop", "uid": "u", "generation": 1},
                "spec": {"version": "0.2.0"},
            });
            cluster["metadata"].as_object_mut().unwrap().extend(metadata.as_object().unwrap().clone());
            cluster["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
            relevant_parts(&serde_json::from_value(cluster).unwrap())
        };
        let none = || json!({});
        let before = relevant(none(), none(), none());
        let written = relevant(json!({"resourceVersion": "9"}), none(), json!({"replicas": 3, "leader": "edge-0"}));
        assert_eq!(written, before, "the operator's own status");
        for (metadata, spec) in [
            (json!({"uid": "v"}), none()),
            (json!({"generation": 2}), none()),
            (json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}), none()),
            (none(), json!({"newer": true})),
            (none(), json!({"replicas": "three"})),
        ] {
            assert_ne!(relevant(metadata.clone(), spec.clone(), none()), before, "{metadata} {spec}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_controller_has_a_heartbeat_and_a_blocked_one_is_reported() {
        let context = FakeKubernetes::default().context().await;
        let heartbeats = context.heartbeats.clone();
        let (_stop, stopping) = watch::channel(false);
        let mut running = Box::pin(run(context, stopping));
        timeout(2 * HANGS_AFTER, &mut running).await.expect_err("it runs until it is stopped");
        assert_eq!(heartbeats.hanging(), None);
        // The controller's future is not polled, as if something in it blocked the thread.
        sleep(2 * HANGS_AFTER).await;
        let why = heartbeats.hanging().expect("the blocked controller is detected");
        assert!(why.contains("RateLimitClusters"), "{why}");
    }
}
