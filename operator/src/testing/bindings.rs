//! Bindings and the objects of Gateway API, as the API server returns them.

use serde_json::{Value, json};

use super::{FakeKubernetes, merge};

pub const ENVOY_GATEWAY: &str = "gateway.envoyproxy.io/gatewayclass-controller";

/// `changes` are merged into the object.
pub fn with(mut object: Value, changes: &Value) -> Value {
    merge(&mut object, changes);
    object
}

/// Applies a merge patch, in which `null` removes a field.
pub fn merge_patch(object: &mut Value, patch: &Value) {
    let (Value::Object(fields), Value::Object(patch)) = (&mut *object, patch) else { return patch.clone_into(object) };
    for (field, value) in patch {
        if value.is_null() {
            fields.remove(field);
        } else {
            merge_patch(fields.entry(field.as_str()).or_insert_with(|| json!({})), value);
        }
    }
}

/// An object `NAMESPACE/NAME`.
pub fn object(api_version: &str, kind: &str, name: &str, spec: &Value) -> Value {
    let (namespace, short) = name.split_once('/').unwrap();
    let metadata = json!({ "namespace": namespace, "name": short, "uid": format!("uid-{short}"), "generation": 1 });
    json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec })
}

pub fn gateway_object(kind: &str, name: &str, spec: &Value) -> Value {
    let version = if kind == "ReferenceGrant" { "v1beta1" } else { "v1" };
    object(&format!("gateway.networking.k8s.io/{version}"), kind, name, spec)
}

pub fn target(kind: &str, name: &str) -> Value {
    json!({ "group": "gateway.networking.k8s.io", "kind": kind, "name": name })
}

/// A binding for the cluster `shop/edge` and the domain `api`, created at this second.
pub fn binding(name: &str, routes: &[&str], second: u8) -> Value {
    let spec = json!({
        "clusterRef": { "name": "edge", "namespace": "shop" },
        "targetRefs": routes.iter().map(|route| target("HTTPRoute", route)).collect::<Vec<_>>(),
        "domain": "api",
        "keys": [{ "key": "client_id", "from": "Claim", "name": "org_id" }],
    });
    let created = json!({ "metadata": { "creationTimestamp": format!("2026-01-01T00:00:{second:02}Z") } });
    with(object("quorate.dev/v1alpha1", "QuotaBinding", name, &spec), &created)
}

/// A route that this controller has accepted for the Gateway `infra/eg`.
pub fn route(name: &str, controller: &str) -> Value {
    route_under(name, controller, &json!({ "name": "eg", "namespace": "infra" }))
}

pub fn route_under(name: &str, controller: &str, parent: &Value) -> Value {
    let conditions = json!([{ "type": "Accepted", "status": "True" }]);
    let status =
        json!({ "parents": [{ "parentRef": parent, "controllerName": controller, "conditions": conditions }] });
    with(gateway_object("HTTPRoute", name, &json!({ "parentRefs": [parent] })), &json!({ "status": status }))
}

pub fn gateway() -> Value {
    gateway_object("Gateway", "infra/eg", &json!({}))
}

pub fn user_policy(name: &str, spec: &Value) -> Value {
    object("gateway.envoyproxy.io/v1alpha1", "EnvoyExtensionPolicy", name, spec)
}

/// What Envoy Gateway adds to a policy of generation 1, from the type, status and reason of each condition.
pub fn reported(conditions: &[[&str; 3]]) -> Value {
    let condition = |[type_, status, reason]: &[&str; 3]| json!({ "type": type_, "status": status, "reason": reason, "message": "Because.", "observedGeneration": 1 });
    let ancestor = json!({
        "ancestorRef": { "kind": "Gateway", "name": "eg", "namespace": "infra" },
        "conditions": conditions.iter().map(condition).collect::<Vec<_>>(),
    });
    json!({ "metadata": { "generation": 1 }, "status": { "ancestors": [ancestor] } })
}

pub fn accepted() -> Value {
    reported(&[["Accepted", "True", "Accepted"]])
}

/// Where the API server keeps the object.
pub fn path_of(object: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let plural = format!("{}s", text(&object["kind"]).to_lowercase()).replace("policys", "policies");
    let namespace = text(&object["metadata"]["namespace"]);
    let name = text(&object["metadata"]["name"]);
    format!("/apis/{}/namespaces/{namespace}/{plural}/{name}", text(&object["apiVersion"]))
}

impl FakeKubernetes {
    /// Returns its path.
    pub fn add(&self, object: Value) -> String {
        let path = path_of(&object);
        self.put(&path, object);
        path
    }

    /// Sets the kinds for which every request fails, by their plural names, each with its status.
    pub fn set_missing(&self, kinds: &[(&'static str, u16)]) {
        self.inner().missing = kinds.to_vec();
    }

    /// Replaces all bindings of an owner on the nodes.
    pub fn set_bindings(&self, owner: &str, bindings: &[Value]) {
        self.inner().policies.apply_bindings(owner, bindings, true);
    }

    /// The names of the bindings on the nodes.
    pub fn bindings(&self) -> Vec<String> {
        self.inner().policies.bindings.keys().cloned().collect()
    }
}
