//! Stops the operator before and after its writes, to prove that the next process continues where it stopped. This is a
//! layer around the Kubernetes client of `quorate-operator-that-stops`.
//!
//! A write has a name, for example `apply statefulsets edge of 3`, and two points: before it and after it. `STOPS`
//! names a folder with three files. `passed` lists each point that a process has reached. `at` lists the points at
//! which to stop, or is `all`. The first process that reaches such a point adds it to `stopped` and exits, so the next
//! process gets further. Events and the lease have no points. Requests to limiters need none, because they happen
//! between two writes.

use std::collections::HashSet;
use std::env;
use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::http::{Method, Request, Response};
use futures::future::BoxFuture;
use http_body_util::BodyExt as _;
use kube::client::{Body, ClientBuilder};
use kube::{Client, Config};
use parking_lot::Mutex;
use serde_json::Value;
use tower::{BoxError, Layer, Service};

/// The exit code at a point. The operator itself never uses it.
pub const EXIT_CODE: i32 = 99;

/// Creates a client that stops at the points in the folder that `STOPS` names.
pub fn connect(config: Config) -> Result<Client, String> {
    let builder = ClientBuilder::try_from(config).map_err(|error| error.to_string())?;
    Ok(builder.with_layer(&StopAtWrite::from_env()?).build())
}

/// The layer around a client.
#[derive(Clone, Debug)]
pub struct StopAtWrite(Arc<Points>);

#[derive(Debug)]
struct Points {
    folder: PathBuf,
    stop_at: HashSet<String>,
    /// The points at which an earlier process has stopped.
    stopped: HashSet<String>,
    passed: Mutex<HashSet<String>>,
}

impl StopAtWrite {
    fn from_env() -> Result<Self, String> {
        let folder = env::var("STOPS").map(PathBuf::from);
        let folder = folder.ok().filter(|folder| folder.is_dir()).ok_or("STOPS must name a folder")?;
        let lines = |file: &str| -> HashSet<String> {
            let text = fs::read_to_string(folder.join(file)).unwrap_or_default();
            text.lines().map(ToOwned::to_owned).collect()
        };
        let stop_at = lines("at");
        let stopped = lines("stopped");
        Ok(Self(Arc::new(Points { folder, stop_at, stopped, passed: Mutex::default() })))
    }
}

impl<S> Layer<S> for StopAtWrite {
    type Service = Stopping<S>;

    fn layer(&self, inner: S) -> Stopping<S> {
        Stopping { inner: Arc::new(Mutex::new(inner)), points: Arc::clone(&self.0) }
    }
}

/// A client that stops its process.
#[derive(Clone, Debug)]
pub struct Stopping<S> {
    /// Shared with calls in progress. kube's inner client cannot be cloned, and a call passes its first point before it
    /// uses it.
    inner: Arc<Mutex<S>>,
    points: Arc<Points>,
}

impl<S, B> Service<Request<Body>> for Stopping<S>
where
    S: Service<Request<Body>, Response = Response<B>> + Send + 'static,
    S::Future: Send,
    S::Error: Into<BoxError>,
{
    type Response = Response<B>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<B>, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.lock().poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let inner = Arc::clone(&self.inner);
        let call = move |request| inner.lock().call(request);
        let points = Arc::clone(&self.points);
        Box::pin(async move {
            if request.method() == Method::GET {
                return call(request).await.map_err(Into::into);
            }
            let (head, body) = request.into_parts();
            let body = body.collect().await.map_err(BoxError::from)?.to_bytes().to_vec();
            let name = name(&head.method, head.uri.path(), &body);
            if let Some(name) = &name {
                points.pass(&format!("before {name}"))?;
            }
            let response = call(Request::from_parts(head, Body::from(body))).await.map_err(Into::into)?;
            if let Some(name) = name.filter(|_| response.status().is_success()) {
                points.pass(&format!("after {name}"))?;
            }
            Ok(response)
        })
    }
}

impl Points {
    /// Records the point, and exits if the process must stop there.
    fn pass(&self, point: &str) -> io::Result<()> {
        if !self.passed.lock().insert(point.to_owned()) {
            return Ok(());
        }
        self.append("passed", point)?;
        if (self.stop_at.contains(point) || self.stop_at.contains("all")) && !self.stopped.contains(point) {
            self.append("stopped", point)?;
            std::process::exit(EXIT_CODE);
        }
        Ok(())
    }

    fn append(&self, file: &str, point: &str) -> io::Result<()> {
        let file = fs::OpenOptions::new().create(true).append(true).open(self.folder.join(file));
        file?.write_all(format!("{point}\n").as_bytes())
    }
}

/// The name of a write; `None` for one without points.
fn name(method: &Method, path: &str, body: &[u8]) -> Option<String> {
    let parts: Vec<&str> = path.trim_start_matches('/').split('/').collect();
    let below = parts.iter().position(|part| *part == "namespaces").map(|at| &parts[(at + 2).min(parts.len())..])?;
    let body: Value = serde_json::from_slice(body).unwrap_or(Value::Null);
    let named = body["metadata"]["name"].as_str().unwrap_or_default();
    match (method, below) {
        (_, ["events" | "leases", ..]) => None,
        // All statuses of a policy have one name. How many there are depends on how quickly members follow.
        (_, ["quotapolicies", name, "status"]) => Some(format!("status of policy {name}")),
        (_, [_, name, "status"]) if !body["status"]["policies"].is_null() => Some(format!("status {name}: policies")),
        // Only the operation matters, because the rest of the status is written again anyway. The number of replicas
        // distinguishes two operations of one kind.
        (_, [_, name, "status"]) => {
            let operation = &body["status"]["operation"];
            let text = |key: &str| operation[key].as_str().map_or_default(ToOwned::to_owned);
            let words = [text("kind"), text("pod"), operation["replicas"].as_i64().map_or_default(|n| n.to_string())];
            let words: Vec<_> = words.into_iter().filter(|word| !word.is_empty()).collect();
            (!words.is_empty()).then(|| format!("status {name}: {}", words.join(" ")))
        }
        (&Method::POST, [_, name, "eviction"]) => Some(format!("evict {name}")),
        (&Method::POST, [kind]) => Some(format!("create {kind} {}", without_namespace(named))),
        (&Method::DELETE, [kind, name]) => Some(format!("delete {kind} {}", without_namespace(name))),
        (_, ["statefulsets", name]) => Some(format!("apply statefulsets {name} of {}", body["spec"]["replicas"])),
        (_, ["poddisruptionbudgets", name]) => {
            Some(format!("apply poddisruptionbudgets {name} of {}", body["spec"]["minAvailable"]))
        }
        (_, [kind, name]) => Some(format!("apply {kind} {}", without_namespace(name))),
        _ => None,
    }
}

/// Keys lie in the operator's namespace, so their names begin with the cluster's namespace, which differs in each run.
fn without_namespace(name: &str) -> &str {
    name.split_once('.').map_or(name, |(_, rest)| rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn named(method: &Method, path: &str, body: &Value) -> Option<String> {
        name(method, &format!("/apis/x/v1/namespaces/shop/{path}"), &serde_json::to_vec(body).unwrap())
    }

    #[test]
    fn writes_are_named_after_their_object_and_operation() {
        let some = |text: &str| Some(text.to_owned());
        let set = json!({"spec": {"replicas": 3}});
        assert_eq!(named(&Method::PATCH, "statefulsets/edge", &set), some("apply statefulsets edge of 3"));
        assert_eq!(named(&Method::POST, "pods/edge-1/eviction", &json!({})), some("evict edge-1"));
        assert_eq!(named(&Method::DELETE, "secrets/shop.edge.keys", &json!({})), some("delete secrets edge.keys"));
        let keys = json!({"metadata": {"name": "shop.edge.keys"}});
        assert_eq!(named(&Method::POST, "secrets", &keys), some("create secrets edge.keys"));
        let bootstrap = json!({"metadata": {"name": "edge-founding"}});
        assert_eq!(named(&Method::POST, "configmaps", &bootstrap), some("create configmaps edge-founding"));
        let operation = json!({"status": {"operation": {"kind": "ScaleDown", "pod": "edge-4", "replicas": 4}}});
        assert_eq!(
            named(&Method::PATCH, "ratelimitclusters/edge/status", &operation),
            some("status edge: ScaleDown edge-4 4")
        );
        let policies = json!({"status": {"policies": {"enforced": "1/1", "revision": 2}}});
        assert_eq!(named(&Method::PATCH, "ratelimitclusters/edge/status", &policies), some("status edge: policies"));
        let enforced = json!({"status": {"limits": "1/1m"}});
        assert_eq!(named(&Method::PATCH, "quotapolicies/clients/status", &enforced), some("status of policy clients"));
    }

    #[test]
    fn events_leases_and_plain_status_updates_have_no_name() {
        assert_eq!(named(&Method::PATCH, "ratelimitclusters/edge/status", &json!({"status": {"ready": "3/3"}})), None);
        assert_eq!(named(&Method::POST, "events", &json!({})), None);
        assert_eq!(named(&Method::PUT, "leases/quorate-operator", &json!({})), None);
    }
}
