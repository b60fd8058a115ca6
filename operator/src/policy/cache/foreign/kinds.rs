//! The fields that the operator reads from the objects of Gateway API. Pure.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::DynamicObject;
use quorate_limits::PolicyName;
use serde::Deserialize;
use serde_json::Value;

use super::object::{ForeignKind, KindName, field};
use crate::ports::GRPC_PORT;

pub const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
pub const ENVOY_GROUP: &str = "gateway.envoyproxy.io";
/// The memory of a short text or a small struct, without its characters.
pub const ITEM_BYTES: usize = 128;
/// Maximum length of a message of Envoy Gateway that is kept.
pub const MESSAGE_BYTES_MAX: usize = 400;

/// Any reference of Gateway API, with its defaults filled in by [`Self::resolved`].
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Reference {
    pub group: Option<String>,
    pub kind: String,
    pub namespace: String,
    pub name: String,
    pub section_name: Option<String>,
}

impl Reference {
    /// `kind` is the default, and `holder` the object that has the reference.
    pub fn resolved(mut self, kind: &str, holder: &DynamicObject) -> Self {
        if self.kind.is_empty() {
            kind.clone_into(&mut self.kind);
        }
        if self.namespace.is_empty() {
            self.namespace = holder.metadata.namespace.clone().unwrap_or_default();
        }
        self.group.get_or_insert_with(|| GATEWAY_GROUP.to_owned());
        self
    }

    pub fn to(kind: KindName, object: &PolicyName) -> Self {
        let PolicyName { namespace, name } = object.clone();
        Self { group: Some(kind.group.to_owned()), kind: kind.kind.to_owned(), namespace, name, section_name: None }
    }

    pub fn object(&self) -> PolicyName {
        PolicyName { namespace: self.namespace.clone(), name: self.name.clone() }
    }

    pub fn is_same_object(&self, other: &Self) -> bool {
        (&self.kind, &self.namespace, &self.name) == (&other.kind, &other.namespace, &other.name)
    }

    pub fn bytes(&self) -> usize {
        2 * ITEM_BYTES + self.namespace.len() + self.name.len() + self.section_name.as_ref().map_or(0, String::len)
    }
}

/// The items of a list; none if it is missing.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The condition of this type in the status for a parent or an ancestor.
pub fn condition<'a>(status: &'a Value, type_: &str) -> Option<&'a Value> {
    items(&status["conditions"]).find(|condition| condition["type"] == type_)
}

/// The message of a condition, as a part of a sentence.
pub fn message(condition: &Value) -> String {
    let text = condition["message"].as_str().unwrap_or_default();
    text[..text.floor_char_boundary(MESSAGE_BYTES_MAX)].trim_end_matches('.').to_owned()
}

/// Reads a field with `from` and `selector`; `None` stands for the object's own namespace.
pub fn namespace_selector(namespaces: &Value) -> Option<LabelSelector> {
    match namespaces["from"].as_str() {
        Some("All") => Some(LabelSelector::default()),
        Some("Selector") => Some(field(&namespaces["selector"])),
        _ => None,
    }
}

const fn of_gateway_api(kind: &'static str, plural: &'static str, version: &'static str) -> KindName {
    KindName { kind, plural, group: GATEWAY_GROUP, version }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRoute {
    pub parents: Vec<RouteParent>,
    pub hostnames: Vec<String>,
    /// The names of its rules, sorted; one `None` stands for all rules without a name.
    pub rules: Vec<Option<String>>,
    /// The backends that it calls on the port that a cluster has for gRPC.
    pub grpc_backends: Vec<Reference>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteParent {
    pub reference: Reference,
    pub port: Option<u16>,
    /// The controller that has reported on this parent; `None` if none has.
    pub controller: Option<String>,
    pub is_accepted: bool,
    /// Why some requests fail, although the route is accepted.
    pub problem: Option<String>,
}

impl RouteParent {
    /// An installation may choose its controller's name, and usually keeps the domain.
    pub fn is_envoy_gateway(&self) -> bool {
        self.controller.as_ref().is_some_and(|name| name.split('/').next() == Some(ENVOY_GROUP))
    }
}

impl ForeignKind for HttpRoute {
    const NAME: KindName = of_gateway_api("HTTPRoute", "httproutes", "v1");

    fn read(object: &DynamicObject) -> Self {
        let resolve = |reference: &Value| field::<Reference>(reference).resolved(Gateway::NAME.kind, object);
        let parent = |reference: &Value| {
            let port = field(&reference["port"]);
            let reference = resolve(reference);
            let status = items(&object.data["status"]["parents"]).find(|it| resolve(&it["parentRef"]) == reference);
            let found =
                |type_, value: &str| status.and_then(|it| condition(it, type_)).filter(|it| it["status"] == value);
            RouteParent {
                reference,
                port,
                controller: status.map(|status| field(&status["controllerName"])),
                is_accepted: found("Accepted", "True").is_some(),
                problem: found("ResolvedRefs", "False").or_else(|| found("PartiallyInvalid", "True")).map(message),
            }
        };
        let spec = &object.data["spec"];
        let backends = items(&spec["rules"]).flat_map(|rule| items(&rule["backendRefs"]));
        let mut rules: BTreeSet<Option<String>> = items(&spec["rules"]).map(|rule| field(&rule["name"])).collect();
        if rules.is_empty() {
            rules.insert(None);
        }
        Self {
            parents: items(&spec["parentRefs"]).map(parent).collect(),
            hostnames: field(&spec["hostnames"]),
            rules: rules.into_iter().collect(),
            grpc_backends: backends
                .filter(|backend| backend["port"] == GRPC_PORT && backend["weight"] != 0)
                .map(|backend| field::<Reference>(backend).resolved("Service", object))
                .collect(),
        }
    }

    fn bytes(&self) -> usize {
        let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
        let parents = self.parents.iter().map(|it| it.reference.bytes() + length(&it.controller) + length(&it.problem));
        let rules = self.rules.iter().map(|name| size_of_val(name) + length(name));
        let hostnames = self.hostnames.iter().map(|name| size_of_val(name) + name.len());
        parents.chain(rules).chain(hostnames).chain(self.grpc_backends.iter().map(Reference::bytes)).sum()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Gateway {
    /// The Secret with the certificate that it shows to backends.
    pub client_certificate: Option<PolicyName>,
    pub invalid_listeners: Vec<InvalidListener>,
}

impl ForeignKind for Gateway {
    const NAME: KindName = of_gateway_api("Gateway", "gateways", "v1");

    fn read(object: &DynamicObject) -> Self {
        let secret = &object.data["spec"]["tls"]["backend"]["clientCertificateRef"];
        Self {
            client_certificate: secret
                .is_object()
                .then(|| field::<Reference>(secret).resolved("Secret", object).object()),
            invalid_listeners: InvalidListener::all_of(object),
        }
    }

    fn bytes(&self) -> usize {
        let secret = self.client_certificate.as_ref().map_or(0, |it| ITEM_BYTES + it.namespace.len() + it.name.len());
        secret + self.invalid_listeners.iter().map(|it| it.bytes).sum::<usize>()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct ListenerSet {
    pub gateway: Reference,
    pub invalid_listeners: Vec<InvalidListener>,
}

impl ForeignKind for ListenerSet {
    const NAME: KindName = of_gateway_api("ListenerSet", "listenersets", "v1");

    fn read(object: &DynamicObject) -> Self {
        Self {
            gateway: field::<Reference>(&object.data["spec"]["parentRef"]).resolved(Gateway::NAME.kind, object),
            invalid_listeners: InvalidListener::all_of(object),
        }
    }

    fn bytes(&self) -> usize {
        self.gateway.bytes() + self.invalid_listeners.iter().map(|it| it.bytes).sum::<usize>()
    }
}

/// A listener for HTTP that Envoy Gateway does not serve.
#[derive(Clone, Debug, PartialEq)]
pub struct InvalidListener {
    pub name: String,
    pub why: String,
    pub port: u16,
    pub hostname: Option<String>,
    /// The namespaces whose routes it takes; `None` for its own.
    pub namespaces: Option<LabelSelector>,
    bytes: usize,
}

impl InvalidListener {
    /// Of a Gateway or a `ListenerSet`.
    fn all_of(object: &DynamicObject) -> Vec<Self> {
        let status = &object.data["status"];
        let failed = |status, type_, harmless: &[&str]| {
            let is_harmless = |it: &Value| harmless.iter().any(|reason| it["reason"] == *reason);
            condition(status, type_).filter(|it| it["status"] == "False" && !is_harmless(it)).map(message)
        };
        let whole = failed(status, "Accepted", &["Pending", "ListenersNotValid"]);
        let invalid = |listener: &Value| {
            let own = items(&status["listeners"]).find(|it| it["name"] == listener["name"]);
            let why = own.and_then(|own| failed(own, "Programmed", &["Pending"])).or_else(|| whole.clone())?;
            Some(Self {
                name: field(&listener["name"]),
                port: field(&listener["port"]),
                hostname: field(&listener["hostname"]),
                namespaces: namespace_selector(&listener["allowedRoutes"]["namespaces"]),
                // Short strings take several times their length.
                bytes: why.len() + 8 * listener.to_string().len(),
                why,
            })
        };
        let is_http = |listener: &&Value| matches!(listener["protocol"].as_str(), Some("HTTP" | "HTTPS"));
        items(&object.data["spec"]["listeners"]).filter(is_http).filter_map(invalid).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReferenceGrant {
    /// The namespaces whose extension policies it allows to refer to `to`.
    pub from: Vec<String>,
    /// An empty name stands for all objects of the kind.
    pub to: Vec<Reference>,
}

impl ForeignKind for ReferenceGrant {
    const NAME: KindName = of_gateway_api("ReferenceGrant", "referencegrants", "v1beta1");

    fn read(object: &DynamicObject) -> Self {
        let spec = &object.data["spec"];
        let from = items(&spec["from"]).filter(|it| it["group"] == ENVOY_GROUP && it["kind"] == "EnvoyExtensionPolicy");
        Self { from: from.map(|it| field(&it["namespace"])).collect(), to: field(&spec["to"]) }
    }

    fn bytes(&self) -> usize {
        self.from.len() * ITEM_BYTES + self.to.iter().map(Reference::bytes).sum::<usize>()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackendTlsPolicy {
    pub targets: Vec<Reference>,
    pub validation: Validation,
}

/// How the proxies check the certificate of a backend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Validation {
    pub hostname: String,
    /// If there are any, the certificate needs one of them in place of `hostname`.
    pub subject_alt_names: Vec<AlternativeName>,
    /// Without any, the proxies trust their system's CAs.
    pub ca_certificate_refs: Vec<Reference>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct AlternativeName {
    pub hostname: Option<String>,
    pub uri: Option<String>,
}

impl ForeignKind for BackendTlsPolicy {
    const NAME: KindName = of_gateway_api("BackendTLSPolicy", "backendtlspolicies", "v1");

    fn read(object: &DynamicObject) -> Self {
        let spec = &object.data["spec"];
        Self { targets: field(&spec["targetRefs"]), validation: field(&spec["validation"]) }
    }

    fn bytes(&self) -> usize {
        let Validation { hostname, subject_alt_names, ca_certificate_refs } = &self.validation;
        let references: usize = self.targets.iter().chain(ca_certificate_refs).map(Reference::bytes).sum();
        // A name has at most 253 characters.
        references + hostname.len() + subject_alt_names.len() * 3 * ITEM_BYTES
    }
}

/// A `NetworkPolicy`, read as if it were the operator's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkRules {
    /// The namespaces whose proxies it lets in.
    pub namespaces: Vec<String>,
}

impl ForeignKind for NetworkRules {
    const NAME: KindName =
        KindName { kind: "NetworkPolicy", plural: "networkpolicies", group: "networking.k8s.io", version: "v1" };

    fn read(object: &DynamicObject) -> Self {
        let selector = &object.data["spec"]["ingress"][0]["from"][0]["namespaceSelector"];
        Self { namespaces: field(&selector["matchExpressions"][0]["values"]) }
    }

    fn bytes(&self) -> usize {
        self.namespaces.len() * ITEM_BYTES
    }
}
