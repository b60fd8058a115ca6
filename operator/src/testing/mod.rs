//! An API server and nodes in memory, for the tests of this crate. The API server stores objects, serves watches,
//! records writes, and can return prepared responses. The nodes share one set of policies. Only the parts of Kubernetes
//! and of the limiter that the tests need are implemented.

pub mod aging;
mod api_server;
pub mod bindings;
mod nodes;
pub mod overrides;
pub mod policies;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::{Request, Response};
use http_body_util::BodyExt as _;
use kube::Client;
use kube::client::Body;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tower::service_fn;

use crate::context::Context;
use crate::events::Events;
use crate::heartbeat::Heartbeats;
use crate::limiter::{Limiters, Ports};
use crate::metrics::Metrics;
use nodes::{SharedPolicies, node};
use overrides::SharedOverrides;

/// The default namespace of all objects.
pub const NAMESPACE: &str = "shop";
/// How long a test waits before it fails.
const PATIENCE: Duration = Duration::from_secs(30);

/// Waits for a future that completes unless the product has a bug.
pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    timeout(PATIENCE, future).await.unwrap_or_else(|_| panic!("waited in vain for {what}"))
}

#[derive(Default)]
struct Inner {
    /// The objects by path: `/api/v1/namespaces/shop/pods/edge-0`.
    objects: BTreeMap<String, Value>,
    /// The version of the last change.
    version: u64,
    /// The changes: version, path, type of the change, and the object after it.
    changes: Vec<(u64, String, &'static str, Value)>,
    /// Defaults that are added to each spec when it is read, by the plural name of the kind.
    defaults: HashMap<&'static str, Value>,
    /// The writes in order: method and path.
    writes: Vec<String>,
    /// The reads in order: path, or node and path. Watches are not included.
    reads: Vec<String>,
    /// Status fields that the CRDs do not declare.
    undeclared: Vec<&'static str>,
    /// The plural names of the definitions that are being deleted.
    terminating: Vec<&'static str>,
    /// The plural names of the kinds for which every request fails, each with its status.
    missing: Vec<(&'static str, u16)>,
    /// Prepared responses: the start of method and path, and the response. Each is used once.
    instead: Vec<(String, u16, Value)>,
    /// The response of each pod's node, by the last number of its address.
    nodes: HashMap<u8, Value>,
    /// The number of denied requests of each node, by the same key.
    denied: HashMap<u8, Value>,
    /// The policies that the nodes share.
    policies: SharedPolicies,
    overrides: SharedOverrides,
}

/// The API server and the nodes. Clones share their state.
#[derive(Clone, Default)]
pub struct FakeKubernetes {
    inner: Arc<Mutex<Inner>>,
    /// Notified of each change.
    changed: watch::Sender<()>,
}

impl FakeKubernetes {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// A client of the API server.
    pub fn client(&self) -> Client {
        let kubernetes = self.clone();
        let answer = move |request: Request<Body>| {
            let kubernetes = kubernetes.clone();
            async move {
                let (head, body) = request.into_parts();
                let bytes = body.collect().await.unwrap().to_bytes();
                let body = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
                let query = head.uri.query().unwrap_or_default();
                let (status, answer) = kubernetes.answer(&head.method, head.uri.path(), query, &body);
                if status == 0 {
                    std::future::pending::<()>().await;
                }
                let answer = match answer {
                    Some(answer) => serde_json::to_vec(&answer).unwrap(),
                    None => kubernetes.watched(head.uri.path(), query).await.into_bytes(),
                };
                Ok::<_, std::convert::Infallible>(Response::builder().status(status).body(Body::from(answer)).unwrap())
            }
        };
        Client::new(service_fn(answer), NAMESPACE)
    }

    /// A client of the nodes. Pod `N` has the address `127.0.0.N+1`.
    pub async fn limiters(&self) -> Limiters {
        let listener = TcpListener::bind("0.0.0.0:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let routes = Router::new().fallback(node).with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, routes).await });
        Limiters::new(Ports { http: port, admin: port })
    }

    /// The context of an operator in this Kubernetes.
    pub async fn context(&self) -> Context {
        let client = self.client();
        Context {
            events: Events::new(client.clone(), "test".to_owned()),
            client,
            limiters: self.limiters().await,
            namespaces: Vec::new(),
            own_namespace: "quorate-system".to_owned(),
            is_in_pod: true,
            proxy_namespace: None,
            metrics: Arc::new(Metrics::new().unwrap()),
            heartbeats: Heartbeats::default(),
        }
    }

    pub fn put(&self, path: &str, object: Value) {
        self.inner().store(path, object);
        self.changed.send_replace(());
    }

    pub fn get(&self, path: &str) -> Option<Value> {
        self.inner().objects.get(path).cloned()
    }

    /// All objects of a collection: `/api/v1/pods`, `/api/v1/namespaces/shop/pods`.
    pub fn list(&self, collection: &str) -> Vec<Value> {
        self.inner().list(collection)
    }

    pub fn change(&self, path: &str, change: &Value) {
        let mut object = self.get(path).unwrap();
        merge(&mut object, change);
        self.put(path, object);
    }

    pub fn remove(&self, path: &str) {
        self.inner().remove(path);
        self.changed.send_replace(());
    }

    /// Waits until `probe` returns a value.
    pub async fn until<T>(&self, what: &str, probe: impl Fn(&Self) -> Option<T>) -> T {
        let end = Instant::now() + PATIENCE;
        loop {
            if let Some(found) = probe(self) {
                return found;
            }
            assert!(Instant::now() < end, "waited in vain for {what}; {:#?}", self.inner().objects);
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Prepares the response to the next request that starts like this. Status 0 means no response.
    pub fn respond_once(&self, request: &str, status: u16, body: Value) {
        self.inner().instead.push((request.to_owned(), status, body));
    }

    /// Sets the response of this pod's node about its cluster; `None` means no response.
    pub fn set_node(&self, ordinal: u8, answer: Option<Value>) {
        let mut inner = self.inner();
        match answer {
            Some(answer) => inner.nodes.insert(ordinal + 1, answer),
            None => inner.nodes.remove(&(ordinal + 1)),
        };
    }

    /// Sets how many requests each policy has denied on this pod's node.
    pub fn set_denied(&self, ordinal: u8, counts: &[(&str, u64)]) {
        let counts = counts.iter().map(|(name, count)| ((*name).to_owned(), json!(count))).collect();
        self.inner().denied.insert(ordinal + 1, Value::Object(counts));
    }

    /// Replaces all policies of an owner on the nodes.
    pub fn set_policies(&self, owner: &str, policies: &[Value]) {
        self.inner().policies.apply(owner, policies);
    }

    /// Adds fields with defaults to the CRDs. From now on all objects contain them when read, without a new version.
    pub fn defaults(&self, plural: &'static str, fields: Value) {
        self.inner().defaults.insert(plural, fields);
    }

    /// Simulates an older CRD that does not declare this status field, so the API server rejects it.
    pub fn undeclare(&self, field: &'static str) {
        self.inner().undeclared.push(field);
    }

    /// Sets which CRDs are being deleted, by their plural names.
    pub fn set_terminating(&self, plurals: &[&'static str]) {
        self.inner().terminating = plurals.to_vec();
    }

    /// Adds these fields to every spec that the nodes return, as newer nodes would.
    pub fn add_to_policies(&self, fields: Value) {
        self.inner().policies.added = fields;
    }

    /// The spec of the policy `NAMESPACE/NAME` on the nodes.
    pub fn policy_spec(&self, name: &str) -> Value {
        self.inner().policies.rows[name]["spec"].clone()
    }

    /// The revision of the policies on the nodes, and the first limit of each by name.
    pub fn policies(&self) -> (u64, Vec<(String, i64)>) {
        let inner = self.inner();
        let limit = |row: &Value| row["spec"]["limits"][0]["limit"].as_i64().unwrap();
        (inner.policies.revision, inner.policies.rows.iter().map(|(name, row)| (name.clone(), limit(row))).collect())
    }

    /// The writes since the last call, without Events.
    pub fn writes(&self) -> Vec<String> {
        let mut writes = std::mem::take(&mut self.inner().writes);
        writes.retain(|write| !write.contains("/events"));
        writes
    }

    /// The reads since the last call: `/api/v1/pods`, `node 0 /v1/cluster`.
    pub fn reads(&self) -> Vec<String> {
        std::mem::take(&mut self.inner().reads)
    }
}

/// An error response of the API server.
pub fn failure(code: u16, reason: &str) -> Value {
    json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": reason, "reason": reason, "code": code})
}

fn merge(into: &mut Value, from: &Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (key, value) in from {
                merge(into.entry(key.clone()).or_insert(Value::Null), value);
            }
        }
        (into, from) => from.clone_into(into),
    }
}
