//! The objects that send a route's requests to a cluster. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::spec::{API_VERSION, BINDING_KIND};
use quorate_crds::cluster::CLUSTER_KIND;
use quorate_limits::PolicyName;
use serde_json::{Value, json};
use siphasher::sip::SipHasher13;

use crate::names::{ClusterKey, Names};
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::foreign::extension_policy::{ExtensionPolicy, ROUTE_ATTRIBUTE};
use crate::policy::cache::foreign::kinds::{ENVOY_GROUP, GATEWAY_GROUP, HttpRoute, NetworkRules, ReferenceGrant};
use crate::policy::cache::foreign::object::{
    ForeignKind as _, Generated, KindName, MANAGED_BY, NAME_ANNOTATION, OWNER_ANNOTATION,
};
use crate::ports::GRPC_PORT;

/// A node may use the binding's whole `timeout`. Envoy waits this much longer, so that the policies' `onUnavailable` decides
/// and not `failOpen`.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(1);
/// More than the nodes take. When a circuit breaker opens, `failOpen` would let requests pass uncounted.
const STREAMS_MAX: u32 = 100_000;
const NAME_BYTES_MAX: usize = 253;

#[derive(Clone, Debug, PartialEq)]
pub struct DesiredObject {
    pub kind: KindName,
    pub name: PolicyName,
    /// The kind, name and uid of the object with which Kubernetes deletes it.
    owner: (&'static str, String, Option<String>),
    spec: Value,
}

impl DesiredObject {
    /// Whether the object needs no update. The API server adds defaults to its spec.
    pub fn is_met_by(&self, existing: &Generated) -> bool {
        let (_, owner, uid) = &self.owner;
        (owner, uid) == (&existing.owner, &existing.owner_uid)
            && serde_json::from_str(&existing.spec).is_ok_and(|spec| is_part_of(&self.spec, &spec))
    }

    pub fn to_json(&self) -> Value {
        let ((kind, owner, uid), PolicyName { namespace, name }) = (&self.owner, &self.name);
        json!({
            "apiVersion": format!("{}/{}", self.kind.group, self.kind.version),
            "kind": self.kind.kind,
            "metadata": {
                "name": name,
                "namespace": namespace,
                "labels": { MANAGED_BY.0: MANAGED_BY.1 },
                "annotations": { NAME_ANNOTATION: name, OWNER_ANNOTATION: owner },
                "ownerReferences": [
                    { "apiVersion": API_VERSION, "kind": kind, "name": owner, "uid": uid, "controller": true }
                ],
            },
            "spec": self.spec,
        })
    }
}

fn is_part_of(part: &Value, whole: &Value) -> bool {
    match (part, whole) {
        (Value::Object(part), Value::Object(whole)) => {
            part.iter().all(|(key, part)| whole.get(key).is_some_and(|whole| is_part_of(part, whole)))
        }
        (Value::Array(part), Value::Array(whole)) => {
            part.len() == whole.len() && part.iter().zip(whole).all(|(part, whole)| is_part_of(part, whole))
        }
        _ => part == whole,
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

/// The entry of `extProc`. It names no body: a node asks for that of each response that it needs.
pub fn processor(cluster: &ClusterKey, timeout: Duration, fail_open: bool) -> Value {
    json!({
        "backendRefs": [{ "name": cluster.name, "namespace": cluster.namespace, "port": GRPC_PORT }],
        "failOpen": fail_open,
        "statusOnError": 503,
        "messageTimeout": format!("{}ms", (timeout + TIMEOUT_MARGIN).as_millis()),
        "processingMode": {
            "allowModeOverride": true,
            "request": { "attributes": ["source.address", ROUTE_ATTRIBUTE] },
            "response": {},
        },
        "metadata": { "accessibleNamespaces": ["envoy.filters.http.jwt_authn"] },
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
    })
}

pub fn extension_policy(binding: &BindingSummary, route: &PolicyName, mut processor: Value) -> DesiredObject {
    // Stated, so that turning it on is reverted.
    processor["shadowMode"] = false.into();
    DesiredObject {
        kind: ExtensionPolicy::NAME,
        name: extension_policy_name(route),
        owner: (BINDING_KIND, binding.name.name.clone(), binding.uid.clone()),
        spec: json!({
            "targetRefs": [{ "group": GATEWAY_GROUP, "kind": HttpRoute::NAME.kind, "name": route.name }],
            // Without it, the Wasm and Lua of the Gateway's policy would no longer apply to the route.
            "mergeType": "StrategicMerge",
            "extProc": [processor],
        }),
    }
}

/// Lets the extension policies of a namespace refer to the cluster's Service. One grant can name only 16 namespaces.
pub fn grant(cluster: &ClusterKey, uid: Option<String>, namespace: &str) -> DesiredObject {
    DesiredObject {
        kind: ReferenceGrant::NAME,
        name: PolicyName {
            namespace: cluster.namespace.clone(),
            name: format!("quorate.{}.{namespace}", cluster.name),
        },
        owner: (CLUSTER_KIND, cluster.name.clone(), uid),
        spec: json!({
            "from": [{ "group": ENVOY_GROUP, "kind": ExtensionPolicy::NAME.kind, "namespace": namespace }],
            "to": [{ "group": "", "kind": "Service", "name": cluster.name }],
        }),
    }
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
    DesiredObject {
        kind: NetworkRules::NAME,
        name: network_policy_name(cluster),
        owner: (CLUSTER_KIND, cluster.name.clone(), uid),
        spec: json!({
            "podSelector": { "matchLabels": Names::new(cluster.name.as_str()).selector() },
            "policyTypes": ["Ingress"],
            "ingress": [{ "from": [proxies], "ports": [{ "port": "grpc", "protocol": "TCP" }] }],
        }),
    }
}
