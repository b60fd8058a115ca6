//! The namespace of a scenario: applies and reads its objects, and waits for their conditions.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::commands::{kubectl, try_kubectl};
use super::objects::{HTTP_PORT, cluster, condition, has_condition};
use super::port_probe::probe;
use crate::eventually;

/// How long Kubernetes nodes may take to learn the pods of a Service.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(30);

/// A namespace of a scenario.
#[derive(Clone, Copy)]
pub struct TestNamespace<'a> {
    /// A client of the API server.
    pub client: &'a Client,
    name: &'a str,
}

impl<'a> TestNamespace<'a> {
    pub(super) fn new(client: &'a Client, name: &str) -> Self {
        // Leaks a few names, which live as long as the test process anyway.
        Self { client, name: Box::leak(name.to_owned().into_boxed_str()) }
    }

    pub fn name(&self) -> &'a str {
        self.name
    }

    /// The API of a built-in kind in this namespace.
    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), self.name)
    }

    /// The API of a resource of Quorate in this namespace.
    pub fn resources(&self, kind: &str) -> Api<DynamicObject> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("quorate.dev", "v1alpha1", kind));
        Api::namespaced_with(self.client.clone(), self.name, &resource)
    }

    /// Applies a resource of Quorate, as `kubectl apply --server-side` does.
    pub async fn try_apply(&self, object: &Value) -> Result<(), String> {
        let [kind, name] = [&object["kind"], &object["metadata"]["name"]].map(|text| text.as_str().expect("a text"));
        let parameters = PatchParams::apply("quorate-tests").force();
        let applied = self.resources(kind).patch(name, &parameters, &Patch::Apply(object)).await;
        applied.map(drop).map_err(|error| error.to_string())
    }

    /// Like [`try_apply`](Self::try_apply), but panics on an error.
    pub async fn apply(&self, object: &Value) {
        self.try_apply(object).await.unwrap_or_else(|error| panic!("{object}: {error}"));
    }

    /// Creates the cluster `edge` with this number of limiters, and waits until it is ready.
    pub async fn create_cluster(&self, deadline: Duration, replicas: usize) {
        self.apply(&cluster("edge", replicas)).await;
        self.wait_until_reconciled(deadline, "edge").await;
    }

    /// Changes these fields of a `RateLimitCluster`'s spec.
    pub async fn patch_spec(&self, cluster: &str, fields: &Value) {
        let patch = Patch::Merge(json!({ "spec": fields }));
        let patched = self.resources("RateLimitCluster").patch(cluster, &PatchParams::default(), &patch).await;
        patched.unwrap_or_else(|error| panic!("{fields}: {error}"));
    }

    /// Deletes a resource of Quorate, without waiting for its removal.
    pub async fn delete(&self, kind: &str, name: &str) {
        let deleted = self.resources(kind).delete(name, &DeleteParams::default()).await;
        deleted.unwrap_or_else(|error| panic!("{kind} {name}: {error}"));
    }

    /// A resource of Quorate as JSON; `None` if it does not exist.
    pub async fn get(&self, kind: &str, name: &str) -> Option<Value> {
        let object = self.resources(kind).get_opt(name).await.unwrap_or_else(|error| panic!("{kind} {name}: {error}"));
        object.map(|object| serde_json::to_value(object).expect("JSON"))
    }

    /// Waits until `probe` succeeds for an object, and returns its result.
    pub async fn wait_for<T>(
        &self,
        deadline: Duration,
        (kind, name): (&str, &str),
        what: &str,
        probe: impl Fn(&Value) -> Result<T, String>,
    ) -> T {
        eventually(deadline, &format!("{kind} {name} of {}: {what}", self.name), async || {
            probe(&self.get(kind, name).await.ok_or("it does not exist")?)
        })
        .await
    }

    /// Waits until a condition of an object's current generation has this status:
    /// `wait_for_condition(TIMEOUT, ("RateLimitCluster", "edge"), "Ready", "True")`. Returns how long that took.
    pub async fn wait_for_condition(
        &self,
        deadline: Duration,
        object: (&str, &str),
        kind: &str,
        status: &str,
    ) -> Duration {
        let started = Instant::now();
        let what = format!("{kind} is {status}");
        self.wait_for(deadline, object, &what, |object| has_condition(object, kind, status)).await;
        started.elapsed()
    }

    /// Waits until a condition has this status and reason. Returns its message.
    pub async fn wait_for_reason(
        &self,
        deadline: Duration,
        object: (&str, &str),
        kind: &str,
        (status, reason): (&str, &str),
    ) -> String {
        let what = format!("{kind} is {status} with reason {reason}");
        self.wait_for(deadline, object, &what, |object| match condition(object, kind) {
            Some((is, why, message)) if (is, why) == (status, reason) => Ok(message.to_owned()),
            other => Err(format!("{other:?}")),
        })
        .await
    }

    /// Waits until a cluster is ready and the operator has reconciled it. Returns how long that took.
    pub async fn wait_until_reconciled(&self, deadline: Duration, cluster: &str) -> Duration {
        let started = Instant::now();
        self.wait_for(deadline, ("RateLimitCluster", cluster), "is ready and reconciled", |object| {
            has_condition(object, "Ready", "True")?;
            has_condition(object, "Degraded", "False")?;
            has_condition(object, "Progressing", "False")
        })
        .await;
        started.elapsed()
    }

    /// Waits until a policy is enforced. Returns how long that took.
    pub async fn wait_until_enforced(&self, deadline: Duration, policy: &str) -> Duration {
        self.wait_for_condition(deadline, ("QuotaPolicy", policy), "Enforced", "True").await
    }

    /// The status of a `RateLimitCluster`.
    pub async fn status(&self, cluster: &str) -> Value {
        self.get("RateLimitCluster", cluster).await.expect("the cluster exists")["status"].take()
    }

    /// Waits until a cluster's Service accepts connections, and returns its address. Only nodes of Kubernetes can reach
    /// it.
    pub async fn service(&self, cluster: &str) -> SocketAddr {
        let service = self.api::<Service>().get(cluster).await.unwrap_or_else(|error| panic!("{cluster}: {error}"));
        let address = service.spec.and_then(|spec| spec.cluster_ip).unwrap_or_default();
        let address = SocketAddr::new(address.parse().unwrap_or_else(|error| panic!("{address}: {error}")), HTTP_PORT);
        eventually(SERVICE_TIMEOUT, "the Service accepts connections", async || {
            probe(address).await.map_err(|error| error.to_string())
        })
        .await;
        address
    }

    /// The pods of a cluster, sorted by name.
    pub async fn pods(&self, cluster: &str) -> Vec<Pod> {
        self.of_cluster(cluster).await
    }

    /// The claims of a cluster, sorted by name.
    pub async fn claims(&self, cluster: &str) -> Vec<PersistentVolumeClaim> {
        self.of_cluster(cluster).await
    }

    async fn of_cluster<K>(&self, cluster: &str) -> Vec<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + std::fmt::Debug + DeserializeOwned,
    {
        let labels = format!("app.kubernetes.io/name=quorate,app.kubernetes.io/instance={cluster}");
        let listed = self.api::<K>().list(&ListParams::default().labels(&labels)).await;
        let mut items = listed.unwrap_or_else(|error| panic!("{cluster}: {error}")).items;
        items.sort_by(|a, b| a.meta().name.cmp(&b.meta().name));
        items
    }

    /// The uids of a cluster's pods, sorted by the pods' names.
    pub async fn pod_uids(&self, cluster: &str) -> Vec<String> {
        self.pods(cluster).await.into_iter().map(|pod| pod.metadata.uid.expect("every object has one")).collect()
    }

    /// The uids of a cluster's claims, sorted by the claims' names.
    pub async fn claim_uids(&self, cluster: &str) -> Vec<String> {
        self.claims(cluster).await.into_iter().map(|claim| claim.metadata.uid.expect("every object has one")).collect()
    }

    /// Sends the request with which a drain removes a pod.
    pub fn try_evict(&self, pod: &str) -> Result<String, String> {
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/eviction", self.name);
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        try_kubectl(&format!("create --raw {path} --filename -"), &eviction.to_string())
    }

    /// Runs `kubectl` in this namespace, with arguments that must not contain spaces.
    pub fn kubectl(&self, words: &str) -> String {
        kubectl(&format!("--namespace {} {words}", self.name))
    }
}
