//! A client of the API server that sends and returns plain JSON, so that it depends on no version of the resources.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate_harness::client::Client;
use quorate_harness::cluster::TIMEOUT;
use serde_json::Value;

pub const NAMESPACES: &str = "/api/v1/namespaces";
pub const CLUSTERS: Resource = Resource("/apis/quorate.dev/v1alpha1", "ratelimitclusters");
pub const POLICIES: Resource = Resource("/apis/quorate.dev/v1alpha1", "quotapolicies");
pub const OVERRIDES: Resource = Resource("/apis/quorate.dev/v1alpha1", "quotaoverrides");
pub const STATEFUL_SETS: Resource = Resource("/apis/apps/v1", "statefulsets");
pub const PODS: Resource = Resource("/api/v1", "pods");
pub const CLAIMS: Resource = Resource("/api/v1", "persistentvolumeclaims");
pub const SECRETS: Resource = Resource("/api/v1", "secrets");

/// The pause between two polls whose result is not timed.
pub const POLL: Duration = Duration::from_millis(500);
/// How long the operator may take for anything. Only a failing benchmark waits this long.
pub const DEADLINE: Duration = Duration::from_mins(5);

/// The path of a resource's API group, and its plural.
#[derive(Clone, Copy)]
pub struct Resource(&'static str, &'static str);

impl Resource {
    /// The path of its collection in a namespace.
    pub fn of(self, namespace: &str) -> String {
        format!("{}/namespaces/{namespace}/{}", self.0, self.1)
    }

    /// The path of one object. `name` may end with a subresource.
    pub fn named(self, namespace: &str, name: &str) -> String {
        format!("{}/{name}", self.of(namespace))
    }
}

/// Has one request in flight at a time.
pub struct Api {
    client: Client,
    /// Sends the content type of a merge patch.
    patches: Client,
}

impl Api {
    /// `authority` is a certificate in PEM.
    pub fn new(server: SocketAddr, authority: &str, token: &str) -> Self {
        let bearer = format!("Bearer {token}");
        let client =
            || Client::new(server).trusting(authority).with_timeout(TIMEOUT).header("authorization", bearer.as_bytes());
        Self { client: client(), patches: client().header("content-type", b"application/merge-patch+json") }
    }

    pub async fn get(&mut self, path: &str) -> Result<Value, String> {
        call(&mut self.client, Method::GET, path, Bytes::new()).await
    }

    /// `object` is JSON or YAML.
    pub async fn create(&mut self, collection: &str, object: String) -> Result<Value, String> {
        call(&mut self.client, Method::POST, collection, object.into()).await
    }

    pub async fn patch(&mut self, path: &str, changes: &Value) -> Result<Value, String> {
        call(&mut self.patches, Method::PATCH, path, changes.to_string().into()).await
    }
}

async fn call(client: &mut Client, method: Method, path: &str, body: Bytes) -> Result<Value, String> {
    let failed = |why: String| format!("{method} {path}: {why}");
    let response = client.send(method.clone(), path, body).await.map_err(|error| failed(error.to_string()))?;
    if response.status < 300 { Ok(response.json()) } else { Err(failed(response.text())) }
}

/// Checks that the condition `kind` has this status for the object's current generation.
pub fn has_condition(object: &Value, kind: &str, status: &str) -> Result<(), String> {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    let condition = conditions.find(|condition| condition["type"] == kind).unwrap_or(&Value::Null);
    if condition["status"] == status && condition["observedGeneration"] == object["metadata"]["generation"] {
        return Ok(());
    }
    Err(format!("{} has the status {}", object["metadata"]["name"], object["status"]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn condition_of_an_older_generation_does_not_count() {
        let policy = |generation: u32| {
            let condition = json!({"type": "Enforced", "status": "True", "observedGeneration": 1});
            json!({"metadata": {"generation": generation}, "status": {"conditions": [condition]}})
        };
        assert!(has_condition(&policy(1), "Enforced", "True").is_ok());
        assert!(has_condition(&policy(2), "Enforced", "True").is_err());
        assert!(has_condition(&policy(1), "Enforced", "False").is_err());
        assert!(has_condition(&json!({}), "Enforced", "True").is_err());
    }
}
