//! The API server: its objects, and its responses.

use axum::http::Method;
use serde_json::{Value, json};

use super::{FakeKubernetes, Inner, failure, merge};

/// The collections whose objects have no namespace.
const CLUSTER_WIDE: [&str; 2] = ["/api/v1/nodes", "/apis/storage.k8s.io/v1/storageclasses"];

impl FakeKubernetes {
    /// Returns `None` for a watch, which is answered after the next change.
    pub(super) fn answer(&self, method: &Method, path: &str, query: &str, body: &Value) -> (u16, Option<Value>) {
        let mut inner = self.inner();
        if *method != Method::GET {
            inner.writes.push(format!("{method} {path}"));
        } else if !query.contains("watch=true") {
            inner.reads.push(path.to_owned());
        }
        if let Some(answer) = inner.instead(&format!("{method} {path}?{query}")) {
            return (answer.0, Some(answer.1));
        }
        if let Some(&(_, status)) = inner.missing.iter().find(|(plural, _)| path.contains(plural)) {
            return (status, Some(failure(status, "Missing")));
        }
        if query.contains("watch=true") {
            return (200, None);
        }
        let (status, answer) = match *method {
            Method::GET => inner.read(path, query),
            Method::POST => inner.create(path, body),
            Method::PUT => inner.replace(path, body),
            Method::PATCH => inner.apply(path, body),
            Method::DELETE => inner.delete(path, body),
            _ => (405, Value::Null),
        };
        drop(inner);
        self.changed.send_replace(());
        (status, Some(answer))
    }

    /// Waits for changes in a collection since the version in the query and returns them. The watch then ends and the
    /// client restarts it.
    pub(super) async fn watched(&self, collection: &str, query: &str) -> String {
        let since = query.split('&').find_map(|pair| pair.strip_prefix("resourceVersion="));
        let since: u64 = since.unwrap().parse().unwrap();
        let mut changed = self.changed.subscribe();
        loop {
            let lines: Vec<_> = self
                .inner()
                .changes
                .iter()
                .filter(|(version, path, ..)| *version > since && is_in(collection, path))
                .cloned()
                .collect();
            let lines: Vec<_> = lines
                .into_iter()
                .map(|(_, path, how, object)| {
                    let object = self.inner().defaulted(&path, object);
                    json!({"type": how, "object": object}).to_string()
                })
                .collect();
            if !lines.is_empty() {
                return lines.join("\n") + "\n";
            }
            changed.changed().await.unwrap();
        }
    }
}

impl Inner {
    pub(super) fn instead(&mut self, asked: &str) -> Option<(u16, Value)> {
        let at = self.instead.iter().position(|(request, ..)| asked.starts_with(request))?;
        let (_, status, answer) = self.instead.remove(at);
        Some((status, answer))
    }

    /// Stores an object under a new version, unless it is unchanged.
    pub(super) fn store(&mut self, path: &str, mut object: Value) -> Value {
        let before = self.objects.get(path);
        object["metadata"]["resourceVersion"] =
            before.map_or(Value::Null, |before| before["metadata"]["resourceVersion"].clone());
        if before != Some(&object) {
            if object["metadata"]["uid"].is_null() {
                object["metadata"]["uid"] = format!("uid-{}", self.version + 1).into();
            }
            let how = if before.is_some() { "MODIFIED" } else { "ADDED" };
            self.version += 1;
            object["metadata"]["resourceVersion"] = self.version.to_string().into();
            self.changes.push((self.version, path.to_owned(), how, object.clone()));
            self.objects.insert(path.to_owned(), object.clone());
        }
        object
    }

    pub(super) fn remove(&mut self, path: &str) {
        let mut object = self.objects.remove(path).unwrap();
        self.version += 1;
        object["metadata"]["resourceVersion"] = self.version.to_string().into();
        self.changes.push((self.version, path.to_owned(), "DELETED", object));
    }

    pub(super) fn list(&self, collection: &str) -> Vec<Value> {
        let found = self.objects.iter().filter(|(path, _)| is_in(collection, path));
        found.map(|(path, object)| self.defaulted(path, object.clone())).collect()
    }

    fn defaulted(&self, path: &str, mut object: Value) -> Value {
        let plural = path.rsplit('/').nth(1).unwrap_or_default();
        if let Some(fields) = self.defaults.get(plural) {
            let spec = std::mem::replace(&mut object["spec"], fields.clone());
            merge(&mut object["spec"], &spec);
        }
        object
    }

    fn read(&self, path: &str, query: &str) -> (u16, Value) {
        if path == "/apis/quorate.dev/v1alpha1" {
            let resource = |name| {
                let verbs = if self.terminating.contains(&name) { &["list"][..] } else { &["list", "create"] };
                json!({"name": name, "singularName": "", "kind": "", "namespaced": true, "verbs": verbs})
            };
            let resources = ["ratelimitclusters", "quotapolicies", "quotaoverrides", "quotabindings"].map(resource);
            return (200, json!({"groupVersion": "quorate.dev/v1alpha1", "resources": resources}));
        }
        if split(path).is_none() {
            let version = self.version.to_string();
            let name = query.split('&').find_map(|pair| pair.strip_prefix("fieldSelector=metadata.name%3D"));
            let mut items = self.list(path);
            items.retain(|item| name.is_none_or(|name| item["metadata"]["name"] == name));
            return (200, json!({"metadata": {"resourceVersion": version}, "items": items}));
        }
        let found = self.objects.get(path).map(|object| (200, self.defaulted(path, object.clone())));
        found.unwrap_or_else(|| (404, failure(404, "NotFound")))
    }

    fn create(&mut self, path: &str, body: &Value) -> (u16, Value) {
        if let Some(pod) = path.strip_suffix("/eviction") {
            return self.delete(pod, &body["deleteOptions"]);
        }
        let path = format!("{path}/{}", body["metadata"]["name"].as_str().unwrap_or_default());
        if self.objects.contains_key(&path) {
            return (409, failure(409, "AlreadyExists"));
        }
        (201, self.store(&path, body.clone()))
    }

    /// Replaces an object only if its version is the one that was read.
    fn replace(&mut self, path: &str, body: &Value) -> (u16, Value) {
        match self.objects.get(path) {
            None => (404, failure(404, "NotFound")),
            Some(there) if there["metadata"]["resourceVersion"] != body["metadata"]["resourceVersion"] => {
                (409, failure(409, "Conflict"))
            }
            Some(_) => (200, self.store(path, body.clone())),
        }
    }

    fn apply(&mut self, path: &str, body: &Value) -> (u16, Value) {
        let (path, is_status) = path.strip_suffix("/status").map_or((path, false), |path| (path, true));
        let there = self.objects.get(path);
        let wanted = &body["metadata"]["uid"];
        if is_status && there.is_none() {
            return (404, failure(404, "NotFound"));
        }
        if !wanted.is_null() && there.is_none_or(|there| there["metadata"]["uid"] != *wanted) {
            return (409, failure(409, "Conflict"));
        }
        if let Some(field) = self.undeclared.iter().find(|field| body["status"].get(field).is_some()) {
            let why = format!("failed to create typed patch object: .status.{field}: field not declared in schema");
            return (500, failure(500, &why));
        }
        let mut object = there.cloned().unwrap_or_else(|| json!({}));
        if let Some(status) = body.get("status") {
            // One field manager writes only the status of the policies, and no other writes that.
            let policies = object["status"]["policies"].clone();
            if status.get("policies").is_some_and(|_| status.as_object().unwrap().len() == 1) {
                object["status"]["policies"] = status["policies"].clone();
            } else {
                object["status"] = status.clone();
                if !policies.is_null() {
                    object["status"]["policies"] = policies;
                }
            }
        } else {
            merge(&mut object, body);
        }
        let object = self.store(path, object);
        (200, self.defaulted(path, object))
    }

    fn delete(&mut self, path: &str, options: &Value) -> (u16, Value) {
        let wanted = &options["preconditions"]["uid"];
        match self.objects.get(path) {
            None => (404, failure(404, "NotFound")),
            Some(object) if !wanted.is_null() && *wanted != object["metadata"]["uid"] => {
                (409, failure(409, "Conflict"))
            }
            Some(_) => {
                self.remove(path);
                (200, json!({"kind": "Status", "apiVersion": "v1", "status": "Success"}))
            }
        }
    }
}

/// The collections of an object in its namespace and in all namespaces: `…/namespaces/shop/pods/edge-0`. `None` if the
/// path is a collection.
fn split(path: &str) -> Option<(String, String)> {
    if let Some((collection, _)) = path.rsplit_once('/').filter(|(collection, _)| CLUSTER_WIDE.contains(collection)) {
        return Some((collection.to_owned(), collection.to_owned()));
    }
    let (above, below) = path.split_once("/namespaces/")?;
    let mut words = below.split('/');
    let namespace = words.next()?;
    let plural = words.next()?;
    let _ = words.next()?;
    Some((format!("{above}/namespaces/{namespace}/{plural}"), format!("{above}/{plural}")))
}

fn is_in(collection: &str, path: &str) -> bool {
    split(path).is_some_and(|(own, all)| collection == own || collection == all)
}
