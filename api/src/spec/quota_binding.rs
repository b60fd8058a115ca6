//! The spec of a `QuotaBinding`: which requests of a gateway go to a domain, and where their keys and costs come from.

use quorate_limits::Costs;
use quorate_limits::binding::{Binding, KeySource};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::binding_cost::HEADER_NAME;
use super::{API_VERSION, ClusterRef, CostSpec, ENTRIES_MAX, PolicyMetadata, default_domain};
use crate::duration::Duration;

pub const BINDING_KIND: &str = "QuotaBinding";
/// The API group of the routes that a binding can target.
pub const ROUTE_GROUP: &str = "gateway.networking.k8s.io";
/// Their kind.
pub const ROUTE_KIND: &str = "HTTPRoute";

pub(crate) const TIMEOUT_BOUNDS: &str = "give 10ms to 10s";
pub(crate) const NO_NAMESPACE: &str = "is not supported: a binding targets routes of its own namespace; leave it out, and put the binding next to the route";
pub(crate) const NO_SECTION: &str = "is not supported: a binding targets whole routes; leave it out, and match on a key from Path or Method in the policy";
pub(crate) const ONLY_WITH_MODEL_USAGE: &str = "is only valid with a cost from ModelUsage; leave it out";
pub(crate) const NAMES_MISPLACED: &str = "is only valid for HeaderDigest, instead of name; leave it out";
const HAS_MODEL_USAGE: &str = "(has(self.costs) && self.costs.exists(cost, cost.from == 'ModelUsage'))";

/// A `QuotaBinding` as the HTTP API shows it: the resource without what only Kubernetes knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "QuotaBinding")]
pub struct BindingDocument {
    /// The group and version of the resource.
    #[schemars(extend("const" = API_VERSION))]
    api_version: String,
    /// The kind of the resource.
    #[schemars(extend("const" = BINDING_KIND))]
    kind: String,
    /// Its name and namespace.
    pub metadata: PolicyMetadata,
    /// The same fields as on Kubernetes.
    pub spec: QuotaBindingSpec,
}

impl BindingDocument {
    pub fn new(metadata: PolicyMetadata, spec: QuotaBindingSpec) -> Self {
        Self { api_version: API_VERSION.to_owned(), kind: BINDING_KIND.to_owned(), metadata, spec }
    }
}

/// Which requests of a gateway are counted in a domain, and where their keys and costs come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `keys`")]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.clusterRef)", "message": "is missing; write clusterRef: {name: …}", "fieldPath": ".clusterRef"},
    {
        "rule": format!("!has(self.askForUsage) || self.askForUsage || {HAS_MODEL_USAGE}"),
        "message": ONLY_WITH_MODEL_USAGE,
        "fieldPath": ".askForUsage",
    },
    {
        "rule": format!("!has(self.allowUnmetered) || !self.allowUnmetered || {HAS_MODEL_USAGE}"),
        "message": ONLY_WITH_MODEL_USAGE,
        "fieldPath": ".allowUnmetered",
    },
]))]
pub struct QuotaBindingSpec {
    /// The cluster that decides the requests. A cluster in another namespace must admit the binding's namespace.
    /// Required on Kubernetes, and ignored in files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<ClusterRef>,
    /// The routes whose requests are counted: whole `HTTPRoute`s of this namespace. A route can have only one binding.
    /// Without routes, a gateway must name the binding itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = Binding::ROUTES_MAX))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub target_refs: Vec<TargetRef>,
    /// The domain whose policies count the requests. At most 128 bytes.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = 128))]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "bytes(self).size() <= 128", "message": "has more than 128 bytes; give at most 128"},
    ]))]
    pub domain: String,
    /// `true` makes the gateway admit requests when it can reach no node. For requests that a node cannot decide in time,
    /// see the policies' `onUnavailable`. Ignored in files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fail_open: bool,
    /// How long a node may take to decide a request, from 10ms to 10s. The default outlasts a leader election.
    #[serde(default = "default_timeout")]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": Duration::rule("self", "10ms", "10s"), "message": format!("is out of bounds; {TIMEOUT_BOUNDS}")},
    ]))]
    pub timeout: Duration,
    /// The entries of the descriptor that each request makes.
    #[schemars(length(min = 1, max = ENTRIES_MAX))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["key"]))]
    pub keys: Vec<KeySpec>,
    /// What a request costs besides its hit. Costs that come from the response are reserved when the request arrives, and
    /// settled when the response ends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = Costs::UNITS_MAX))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["unit"]))]
    pub costs: Vec<CostSpec>,
    /// Only with a cost from `ModelUsage`. By default the node adds `stream_options.include_usage` to streamed completions, so
    /// that they report their tokens. `false` is for backends that refuse this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask_for_usage: Option<bool>,
    /// Only with a cost from `ModelUsage`. `true` admits requests whose tokens cannot be counted, such as WebSocket sessions and
    /// batches. Each costs its `reserve`, or an estimate if its answer is streamed. By default they are refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unmetered: bool,
}

/// A route in the binding's namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `group`, `kind` and `name`")]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "!has(self.__namespace__)", "message": NO_NAMESPACE, "fieldPath": ".namespace"},
    {"rule": "!has(self.sectionName)", "message": NO_SECTION, "fieldPath": ".sectionName"},
]))]
pub struct TargetRef {
    /// The route's API group.
    #[serde(default = "route_group")]
    #[schemars(length(max = 253), extend("enum" = [ROUTE_GROUP]))]
    pub group: String,
    /// The route's kind.
    #[serde(default = "route_kind")]
    #[schemars(length(max = 63), extend("enum" = [ROUTE_KIND]))]
    pub kind: String,
    /// The route's name.
    #[schemars(length(min = 1, max = 253))]
    #[schemars(regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$"))]
    pub name: String,
    /// Not allowed: a binding targets routes of its own namespace.
    // This and `sectionName` are in the schema, so that the API server gives the reason instead of dropping them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub namespace: Option<String>,
    /// Not allowed: a binding targets whole routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub section_name: Option<String>,
}

impl TargetRef {
    pub fn route(name: impl Into<String>) -> Self {
        Self { group: route_group(), kind: route_kind(), name: name.into(), namespace: None, section_name: None }
    }
}

/// An entry of the descriptor, and where its value comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object like {key: path, from: Path}")]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "bytes(self.key).size() <= 256", "message": "key has more than 256 bytes", "fieldPath": ".key"},
    {
        "rule": "has(self.name) || has(self.names) || (self.from != 'Claim' && self.from != 'Header' && self.from != 'HeaderDigest')",
        "message": "is missing; name the claim or header",
        "fieldPath": ".name",
    },
    {
        "rule": "!has(self.name) || self.from == 'Claim' || self.from == 'Header' || self.from == 'HeaderDigest'",
        "message": "is only valid for Claim and Header, and for HeaderDigest; leave it out",
        "fieldPath": ".name",
    },
    {
        "rule": "!has(self.name) || bytes(self.name).size() <= 256",
        "message": "name has more than 256 bytes",
        "fieldPath": ".name",
    },
    {
        "rule": format!("!has(self.name) || !self.from.startsWith('Header') || self.name.matches(\"{HEADER_NAME}\")"),
        "message": "is not a valid header name; write it like X-Client-Id",
        "fieldPath": ".name",
    },
    {
        "rule": "!has(self.names) || (self.from == 'HeaderDigest' && !has(self.name))",
        "message": NAMES_MISPLACED,
        "fieldPath": ".names",
    },
    {
        "rule": "has(self.value) || self.from != 'Constant'",
        "message": "is missing; give the value of the Constant",
        "fieldPath": ".value",
    },
    {
        "rule": "!has(self.value) || self.from == 'Constant'",
        "message": "is only valid for Constant; leave it out",
        "fieldPath": ".value",
    },
    {
        "rule": "!has(self.value) || bytes(self.value).size() <= 256",
        "message": "value has more than 256 bytes",
        "fieldPath": ".value",
    },
]))]
pub struct KeySpec {
    /// The key, as policies name it in `countBy` and `match`. Unique within the binding.
    #[schemars(length(min = 1, max = 256))]
    pub key: String,
    /// The source of the value: a `Claim` of the JWT that the gateway has verified, a request `Header`, the `HeaderDigest`
    /// of a secret header, the client's `Address`, the `Path` without the query, the `Method`, the `Host` in lower case and without
    /// the port, the `Route` as `namespace/name`, or a `Constant`. A missing claim or header is an empty value.
    #[schemars(schema_with = "key_from")]
    pub from: KeyFrom,
    /// The name of the claim or header. For a nested claim it can be a JSON pointer, such as `/kubernetes.io/namespace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub name: Option<String>,
    /// For a `HeaderDigest`, instead of `name`: the headers that may carry the secret, such as
    /// `[Authorization, X-Api-Key]`. A request with different secrets in them is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = KeySource::HEADERS_MAX))]
    #[schemars(inner(length(min = 1, max = 256), regex(pattern = HEADER_NAME)))]
    pub names: Option<Vec<String>>,
    /// The value of a `Constant`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub value: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyFrom {
    Claim,
    Header,
    Address,
    Path,
    Method,
    Host,
    Route,
    Constant,
    HeaderDigest,
}

fn default_timeout() -> Duration {
    Duration::from_seconds(3)
}

fn route_group() -> String {
    ROUTE_GROUP.to_owned()
}

fn route_kind() -> String {
    ROUTE_KIND.to_owned()
}

pub(crate) fn key_from(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "enum": ["Claim", "Header", "Address", "Path", "Method", "Host", "Route", "Constant", "HeaderDigest"],
    })
}
