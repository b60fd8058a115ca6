//! Policies and a prepared cluster, for the tests of the controller of policies.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::runtime::reflector::store;
use kube::runtime::reflector::store::Writer;
use kube::runtime::watcher::Event;
use quorate_crds::{QuotaPolicy, RateLimitCluster};
use quorate_limits::PolicyName;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::FakeKubernetes;
use crate::context::{ClusterObject, Context};
use crate::policy::cache::policy_summary::PolicySummary;
use crate::policy::cache::{ObjectCache, Scope};

/// A policy `NAMESPACE/NAME` for `CLUSTER` or `NAMESPACE/CLUSTER`, with this limit per minute.
pub fn policy(name: &str, cluster: &str, limit: i64) -> QuotaPolicy {
    let (namespace, name) = name.split_once('/').unwrap();
    let cluster = match cluster.split_once('/') {
        Some((namespace, name)) => json!({ "name": name, "namespace": namespace }),
        None => json!({ "name": cluster }),
    };
    serde_json::from_value(json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaPolicy",
        "metadata": { "name": name, "namespace": namespace, "uid": format!("uid-{name}"), "generation": 1 },
        "spec": {
            "clusterRef": cluster,
            "limits": [{ "name": "minute", "algorithm": "FixedWindow", "limit": limit, "window": "1m" }]
        }
    }))
    .unwrap()
}

/// The summary of such a [`policy`].
pub fn summary(name: &str, cluster: &str, limit: i64) -> PolicySummary {
    PolicySummary::of(&policy(name, cluster, limit).into())
}

pub fn name(text: &str) -> PolicyName {
    let (namespace, name) = text.split_once('/').unwrap();
    PolicyName { namespace: namespace.to_owned(), name: name.to_owned() }
}

/// Valid limits and overrides that take about 35 kB as JSON, and 300 kB on the nodes.
pub fn large_spec() -> Value {
    let name = |number: usize| format!("{number:x>63}");
    let limit = |number| json!({ "name": name(number), "algorithm": "FixedWindow", "limit": 1, "window": "1m" });
    let one = |number: usize| json!({ "match": [{ "key": "k", "exact": number.to_string() }], "limits": [{ "name": name(0), "limit": 2 }] });
    json!({ "limits": (0..16).map(limit).collect::<Vec<_>>(), "overrides": (0..256).map(one).collect::<Vec<_>>() })
}

/// A cluster `NAMESPACE/NAME` that admits these namespaces.
pub fn cluster(name: &str, allowed: &[&str]) -> RateLimitCluster {
    let (namespace, name) = name.split_once('/').unwrap();
    serde_json::from_value(json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "RateLimitCluster",
        "metadata": { "name": name, "namespace": namespace },
        "spec": { "version": "0.1.0", "allowedNamespaces": allowed }
    }))
    .unwrap()
}

pub fn at(second: i64) -> Time {
    Time(Timestamp::from_second(second).unwrap())
}

/// The path of a policy `NAMESPACE/NAME`.
pub fn path(name: &str) -> String {
    let (namespace, name) = name.split_once('/').unwrap();
    format!("/apis/quorate.dev/v1alpha1/namespaces/{namespace}/quotapolicies/{name}")
}

/// A cache that changes only when the test says so.
pub struct ManualCache {
    pub cache: Arc<ObjectCache>,
    clusters: Writer<ClusterObject>,
    pods: Writer<Pod>,
}

impl ManualCache {
    pub fn new() -> Self {
        let (cluster_store, clusters) = store();
        let (pod_store, pods) = store();
        let cache = ObjectCache::new(
            vec![Scope { namespace: None, objects: cluster_store }],
            vec![Scope { namespace: None, objects: pod_store }],
        );
        Self { cache: Arc::new(cache), clusters, pods }
    }

    /// Lists the current objects. Returns the policies that have changed.
    pub fn refresh(&mut self, kubernetes: &FakeKubernetes) -> Vec<PolicyName> {
        let list = |plural| kubernetes.list(&format!("/apis/quorate.dev/v1alpha1/{plural}"));
        listing(list("ratelimitclusters")).for_each(|event| self.clusters.apply_watcher_event(&event));
        listing(kubernetes.list("/api/v1/pods")).for_each(|event| self.pods.apply_watcher_event(&event));
        let touched = listing(list("quotapolicies")).flat_map(|event| self.cache.policies().apply(None, event));
        touched.map(|touched| touched.name).collect()
    }

    /// Like [`refresh`](Self::refresh), for overrides.
    pub fn refresh_overrides(&self, kubernetes: &FakeKubernetes) -> Vec<PolicyName> {
        let events = listing(kubernetes.list("/apis/quorate.dev/v1alpha1/quotaoverrides"));
        events.flat_map(|event| self.cache.overrides().apply(None, event)).map(|touched| touched.name).collect()
    }
}

/// The events of a watch that lists these objects.
pub fn listing<K: DeserializeOwned>(objects: Vec<Value>) -> impl Iterator<Item = Event<K>> {
    let objects = objects.into_iter().map(|object| Event::InitApply(serde_json::from_value(object).unwrap()));
    [Event::Init].into_iter().chain(objects).chain([Event::InitDone])
}

/// The number of policies in each set that the nodes have received since the last call.
pub fn sent(kubernetes: &FakeKubernetes) -> Vec<usize> {
    std::mem::take(&mut kubernetes.inner().policies.sent)
}

/// The path of the cluster that [`serving`] creates.
pub const CLUSTER: &str = "/apis/quorate.dev/v1alpha1/namespaces/shop/ratelimitclusters/edge";

/// A Kubernetes with the cluster `shop/edge` of three nodes, which already has a policy, and an operator's context.
pub async fn serving() -> (FakeKubernetes, Context) {
    let kubernetes = FakeKubernetes::default();
    kubernetes.put(CLUSTER, bootstrapped("u"));
    for ordinal in 0..3 {
        let name = format!("edge-{ordinal}");
        kubernetes.put(
            &format!("/api/v1/namespaces/shop/pods/{name}"),
            json!({
                "metadata": { "name": name, "namespace": "shop", "labels": { "app.kubernetes.io/instance": "edge" } },
                "status": { "phase": "Running", "podIP": format!("127.0.0.{}", ordinal + 1) }
            }),
        );
        kubernetes.set_node(ordinal, Some(node(ordinal)));
    }
    let first =
        json!({ "metadata": { "name": "default", "namespace": "quorate" }, "spec": policy("q/d", "e", 10).spec });
    kubernetes.set_policies("builtin", &[first]);
    let context = kubernetes.context().await;
    (kubernetes, context)
}

/// The cluster of [`serving`] with this uid.
pub fn bootstrapped(uid: &str) -> Value {
    let mut cluster = serde_json::to_value(cluster("shop/edge", &[])).unwrap();
    cluster["metadata"]["uid"] = uid.into();
    cluster["status"] = json!({ "clusterId": "c1" });
    cluster
}

/// The response of one of its nodes. The members have applied all policies.
pub fn node(ordinal: u8) -> Value {
    let member = |ordinal: u8| {
        json!({
            "name": format!("edge-{ordinal}"), "id": format!("{}", ordinal + 1), "role": "Voter", "lag": 0,
            "appliedRevision": null, "version": "0.1.0", "reachable": true
        })
    };
    json!({
        "clusterId": "c1", "node": format!("{}", ordinal + 1), "leader": "1", "term": 1, "revision": 0,
        "members": [member(0), member(1), member(2)], "intents": [], "autopilot": null
    })
}

/// Applies a policy with this limit for this cluster.
pub fn apply(kubernetes: &FakeKubernetes, name: &str, cluster: &str, limit: i64) {
    let mut object = serde_json::to_value(policy(name, cluster, limit)).unwrap();
    if let Some(existing) = kubernetes.get(&path(name)) {
        object["metadata"]["generation"] = (existing["metadata"]["generation"].as_i64().unwrap() + 1).into();
        object["status"] = existing["status"].clone();
    }
    kubernetes.put(&path(name), object);
}

/// The conditions of a policy's current generation: `Accepted=True Valid, Enforced=True OnEveryMember, 3/3`.
pub fn conditions(kubernetes: &FakeKubernetes, name: &str) -> String {
    let policy = kubernetes.get(&path(name)).unwrap();
    let status = &policy["status"];
    if status["observedGeneration"] != policy["metadata"]["generation"] {
        return "nothing".to_owned();
    }
    let mut texts = Vec::new();
    let is_own = |condition: &&Value| condition["type"] != "Reconciling" && condition["type"] != "Stalled";
    for condition in status["conditions"].as_array().unwrap().iter().filter(is_own) {
        let [kind, is, reason] = ["type", "status", "reason"].map(|key| condition[key].as_str().unwrap());
        texts.push(format!("{kind}={is} {reason}"));
    }
    texts.extend(status["enforcedOn"].as_str().map(ToOwned::to_owned));
    texts.join(", ")
}

/// What Flux sees of the object with this path: `Stalled ClusterNotFound`, or nothing.
pub fn kstatus(kubernetes: &FakeKubernetes, path: &str) -> String {
    let object = kubernetes.get(path).unwrap();
    let conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    let found = conditions.filter(|it| it["type"] == "Reconciling" || it["type"] == "Stalled");
    found.flat_map(|it| ["type", "reason"].map(|key| it[key].as_str().unwrap())).collect::<Vec<_>>().join(" ")
}

/// The result of [`conditions`] for a policy that all members enforce.
pub const ENFORCED: &str = "Accepted=True Valid, Enforced=True OnEveryMember, 3/3";
