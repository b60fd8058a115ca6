//! The objects that send a route's requests to a cluster. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use quorate_api::spec::{API_VERSION, BINDING_KIND};
use quorate_crds::cluster::CLUSTER_KIND;
use quorate_crds::cluster_metadata::InheritedMetadata;
use quorate_limits::PolicyName;
use serde_json::{Value, json};
use siphasher::sip::SipHasher13;

use crate::inherited::{metadata_patch, record};
use crate::names::{ClusterKey, Names};
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::foreign::extension_policy::{
    ADDRESS_ATTRIBUTE, CLAIMS_NAMESPACE, ExtensionPolicy, ROUTE_ATTRIBUTE,
};
use crate::policy::cache::foreign::kinds::{ENVOY_GROUP, GATEWAY_GROUP, HttpRoute, NetworkRules, ReferenceGrant};
use crate::policy::cache::foreign::object::{
    ForeignKind as _, Generated, KindName, MANAGED_BY, NAME_ANNOTATION, OWNER_ANNOTATION, RETIRED_ANNOTATION,
};
use crate::ports::GRPC_PORT;

/// A node may use the binding's whole `timeout`. Envoy waits this much longer, so that the policies' `onUnavailable` decides
/// and not `failOpen`.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(1);
/// More than the nodes take. When a circuit breaker opens, `failOpen` would let requests pass uncounted.
const STREAMS_MAX: u32 = 100_000;
const NAME_BYTES_MAX: usize = 253;
pub const BINDINGS_DEFINITION: &str = "quotabindings.quorate.dev";

/// An object with which Kubernetes deletes a generated one, unless that has another owner left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    api_version: &'static str,
    kind: &'static str,
    name: String,
    uid: Option<String>,
}

impl Owner {
    pub fn resource(kind: &'static str, name: &str, uid: Option<String>) -> Self {
        Self { api_version: API_VERSION, kind, name: name.to_owned(), uid }
    }

    pub fn definition_of_bindings(uid: &str) -> Self {
        let api_version = "apiextensions.k8s.io/v1";
        let kind = "CustomResourceDefinition";
        Self { api_version, kind, name: BINDINGS_DEFINITION.to_owned(), uid: Some(uid.to_owned()) }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct DesiredObject {
    pub kind: KindName,
    pub name: PolicyName,
    /// The first is the binding or cluster that it is for. Without any, an update keeps those that it has.
    owners: Vec<Owner>,
    /// Values of `null` remove an annotation.
    annotations: Value,
    inherited: InheritedMetadata,
    /// In a patch, the record of what the existing object has inherited.
    inherited_before: Option<String>,
    spec: Value,
}

impl DesiredObject {
    fn new(kind: KindName, name: PolicyName, owners: Vec<Owner>, spec: Value) -> Self {
        let mut annotations = json!({ NAME_ANNOTATION: name.name });
        if let Some(owner) = owners.first() {
            annotations[OWNER_ANNOTATION] = owner.name.as_str().into();
        }
        Self { kind, name, owners, annotations, inherited: InheritedMetadata::default(), inherited_before: None, spec }
    }

    pub fn inheriting(self, inherited: &InheritedMetadata) -> Self {
        Self { inherited: inherited.clone(), ..self }
    }

    /// Whether the object needs no update. Any added field could lift the quota, so the desired spec states the defaults.
    pub fn is_met_by(&self, existing: &Generated) -> bool {
        self.owners.first().is_some_and(|owner| owner.name == existing.owner)
            && self.owners.iter().filter_map(|owner| owner.uid.as_ref()).eq(&existing.owner_uids)
            && existing.retired_at.is_none()
            && existing.inherited == record(&self.inherited)
            && own_fields(existing).is_some_and(|spec| spec == self.spec)
    }

    /// The merge patch that also removes what somebody has added.
    pub fn into_patch_of(mut self, existing: &Generated) -> Self {
        if let Some(spec) = own_fields(existing) {
            remove_others(&mut self.spec, &spec);
        }
        self.inherited_before.clone_from(&existing.inherited);
        if existing.retired_at.is_some() {
            self.annotations[RETIRED_ANNOTATION] = Value::Null;
        }
        self
    }

    pub fn to_json(&self) -> Value {
        let PolicyName { namespace, name } = &self.name;
        let mut metadata = metadata_patch(&self.inherited, self.inherited_before.as_deref());
        metadata["name"] = name.as_str().into();
        metadata["namespace"] = namespace.as_str().into();
        metadata["labels"][MANAGED_BY.0] = MANAGED_BY.1.into();
        for (key, value) in self.annotations.as_object().into_iter().flatten() {
            metadata["annotations"][key] = value.clone();
        }
        let reference = |(position, Owner { api_version, kind, name, uid }): (usize, &Owner)| json!({ "apiVersion": api_version, "kind": kind, "name": name, "uid": uid, "controller": position == 0 });
        if !self.owners.is_empty() {
            metadata["ownerReferences"] = self.owners.iter().enumerate().map(reference).collect();
        }
        let api_version = format!("{}/{}", self.kind.group, self.kind.version);
        json!({ "apiVersion": api_version, "kind": self.kind.kind, "metadata": metadata, "spec": self.spec })
    }
}

/// The spec without the code that a user has added to an extension policy. That stays, because it does not affect the quota.
fn own_fields(existing: &Generated) -> Option<Value> {
    let mut spec: Value = serde_json::from_str(&existing.spec).ok()?;
    spec.as_object_mut()?.retain(|field, _| !["lua", "wasm", "dynamicModule"].contains(&field.as_str()));
    Some(spec)
}

/// Sets the fields to `null` that only `existing` has. A merge patch replaces lists as a whole.
fn remove_others(patch: &mut Value, existing: &Value) {
    if let (Value::Object(patch), Value::Object(existing)) = (patch, existing) {
        for (field, value) in existing {
            remove_others(patch.entry(field.as_str()).or_insert(Value::Null), value);
        }
    }
}

/// The name depends only on the route. So a route never has two such policies, and another binding takes it over without a gap.
pub fn extension_policy_name(route: &PolicyName) -> PolicyName {
    let mut name = format!("quorate-{}", route.name);
    if name.len() > NAME_BYTES_MAX {
        let hash = format!("-{:016x}", SipHasher13::new().hash(route.name.as_bytes()));
        name.truncate(name.floor_char_boundary(NAME_BYTES_MAX - hash.len()));
        name = format!("{}{hash}", name.trim_end_matches(['.', '-']));
    }
    PolicyName { namespace: route.namespace.clone(), name }
}

pub fn message_timeout(timeout: Duration) -> Duration {
    timeout + TIMEOUT_MARGIN
}

/// The entry of `extProc`. It names no body: a node asks for that of each response that it needs.
pub fn processor(cluster: &ClusterKey, timeout: Duration, fail_open: bool) -> Value {
    let processor = json!({
        "backendRefs": [{ "name": cluster.name, "namespace": cluster.namespace, "port": GRPC_PORT }],
        "failOpen": fail_open,
        "statusOnError": 503,
        "messageTimeout": format!("{}ms", message_timeout(timeout).as_millis()),
        "processingMode": {
            "allowModeOverride": true,
            "request": { "attributes": [ADDRESS_ATTRIBUTE, ROUTE_ATTRIBUTE] },
            "response": {},
        },
        "metadata": { "accessibleNamespaces": [CLAIMS_NAMESPACE] },
        "backendSettings": {
            "circuitBreaker": {
                "maxPendingRequests": STREAMS_MAX,
                "maxParallelRequests": STREAMS_MAX,
                "maxParallelRetries": STREAMS_MAX,
            },
            // Without it, a node refuses a part of a burst on a new connection.
            "http2": { "maxConcurrentStreams": 200 },
            "retry": {
                "numRetries": 3,
                "retryOn": { "triggers": ["connect-failure", "refused-stream", "reset", "unavailable"] },
                // Envoy Gateway needs both intervals, and Envoy also ends each try after the second.
                "perRetry": { "backOff": { "baseInterval": "25ms", "maxInterval": "60s" } },
            },
            "timeout": { "tcp": { "connectTimeout": "1s" } },
        },
    });
    skipping_unready(processor, fail_open)
}

/// By default Envoy calls unready pods once they are the majority, so each request would wait for frozen nodes before it fails
/// open.
pub fn skipping_unready(mut processor: Value, skips: bool) -> Value {
    if skips {
        processor["backendSettings"]["healthCheck"] = json!({ "panicThreshold": 0 });
    } else if let Some(settings) = processor["backendSettings"].as_object_mut() {
        settings.remove("healthCheck");
    }
    processor
}

/// The policy for a route and these of its rules.
pub fn extension_policy<'a>(
    binding: &BindingSummary,
    keeper: Option<Owner>,
    (route, rules): (&PolicyName, impl Iterator<Item = &'a str>),
    mut processor: Value,
) -> DesiredObject {
    processor["shadowMode"] = false.into();
    // The defaults of the API server.
    let backend = &mut processor["backendRefs"][0];
    (backend["group"], backend["kind"], backend["weight"]) = ("".into(), "Service".into(), 1.into());
    processor["backendSettings"]["circuitBreaker"]["maxConnections"] = 1024.into();
    let whole = json!({ "group": GATEWAY_GROUP, "kind": HttpRoute::NAME.kind, "name": route.name });
    let mut targets = vec![whole.clone()];
    for rule in rules {
        let mut target = whole.clone();
        target["sectionName"] = rule.into();
        targets.push(target);
    }
    let owner = Owner::resource(BINDING_KIND, &binding.name.name, binding.uid.clone());
    // Without `mergeType`, the Wasm and Lua of the Gateway's policy would no longer apply to the route.
    let spec = json!({ "targetRefs": targets, "mergeType": "StrategicMerge", "extProc": [processor] });
    let owners = [owner].into_iter().chain(keeper).collect();
    DesiredObject::new(ExtensionPolicy::NAME, extension_policy_name(route), owners, spec)
}

/// An extension policy that sends nothing and fails no request. Its backend stays the same, because Envoy resets the streams
/// of a cluster that changes. `None` if it has no processors.
pub fn retired(name: &PolicyName, existing: &Generated, now: Timestamp) -> Option<DesiredObject> {
    let mut processors = own_fields(existing)?.get_mut("extProc")?.take();
    for processor in processors.as_array_mut()?.iter_mut().filter_map(Value::as_object_mut) {
        processor.remove("processingMode");
        processor.insert("failOpen".to_owned(), true.into());
    }
    let spec = json!({ "extProc": processors });
    let mut retired = DesiredObject::new(ExtensionPolicy::NAME, name.clone(), Vec::new(), spec);
    retired.annotations[RETIRED_ANNOTATION] = format!("{now:.0}").into();
    Some(retired)
}

/// Lets the extension policies of a namespace refer to the cluster's Service. One grant can name only 16 namespaces.
pub fn grant(cluster: &ClusterKey, uid: Option<String>, namespace: &str) -> DesiredObject {
    let name =
        PolicyName { namespace: cluster.namespace.clone(), name: format!("quorate.{}.{namespace}", cluster.name) };
    let spec = json!({
        "from": [{ "group": ENVOY_GROUP, "kind": ExtensionPolicy::NAME.kind, "namespace": namespace }],
        "to": [{ "group": "", "kind": "Service", "name": cluster.name }],
    });
    DesiredObject::new(ReferenceGrant::NAME, name, vec![Owner::resource(CLUSTER_KIND, &cluster.name, uid)], spec)
}

pub fn network_policy_name(cluster: &ClusterKey) -> PolicyName {
    PolicyName { namespace: cluster.namespace.clone(), name: format!("quorate.{}.gateways", cluster.name) }
}

/// Lets Envoy Gateway's proxies in these namespaces use the gRPC port. It adds to the cluster's own network policy, which
/// depends only on the cluster's spec.
pub fn network_policy(cluster: &ClusterKey, uid: Option<String>, namespaces: &BTreeSet<String>) -> DesiredObject {
    let proxies = json!({
        // Anyone can give a pod these labels in a namespace of their own, so the namespace counts too.
        "namespaceSelector": {
            "matchExpressions": [{ "key": "kubernetes.io/metadata.name", "operator": "In", "values": namespaces }],
        },
        "podSelector": {
            "matchLabels": { "app.kubernetes.io/component": "proxy", "app.kubernetes.io/managed-by": "envoy-gateway" },
        },
    });
    let spec = json!({
        "podSelector": { "matchLabels": Names::new(cluster.name.as_str()).selector() },
        "policyTypes": ["Ingress"],
        "ingress": [{ "from": [proxies], "ports": [{ "port": "grpc", "protocol": "TCP" }] }],
    });
    let owners = vec![Owner::resource(CLUSTER_KIND, &cluster.name, uid)];
    DesiredObject::new(NetworkRules::NAME, network_policy_name(cluster), owners, spec)
}
