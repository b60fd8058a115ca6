//! The fields of a `RateLimitCluster` that describe its pods: their image, resources and placement.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Affinity, Toleration, TopologySpreadConstraint};
use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::pod_schemas::{self, OBJECT_NAME, foreign_keys};
use crate::quantity::Quantity;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Image {
    /// The image without its tag, which is `spec.version`. The chart's value `nodeImage.repository` sets the default
    /// for new clusters.
    #[serde(default = "default_repository")]
    #[schemars(length(min = 1, max = 255), regex(pattern = r"^[a-z0-9]([a-z0-9._:/-]*[a-z0-9])?$"))]
    #[x_kube(validation = Rule::new("!self.matches(':[^/]*$')")
        .message("must not contain a tag; spec.version is the tag"))]
    pub repository: String,
    /// The image's digest, so that nobody can replace the image behind its tag. Change it together with the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 71), regex(pattern = r"^sha256:[0-9a-f]{64}$"))]
    pub digest: Option<String>,
    /// When the kubelet pulls the image.
    #[serde(default)]
    pub pull_policy: PullPolicy,
    /// Secrets with credentials for the registry, in the cluster's namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub pull_secrets: Vec<String>,
}

impl Default for Image {
    fn default() -> Self {
        Self {
            repository: default_repository(),
            digest: None,
            pull_policy: PullPolicy::default(),
            pull_secrets: Vec::new(),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
// Here and below, docs on variants would turn the schema's enum into oneOf.
pub enum PullPolicy {
    Always,
    #[default]
    IfNotPresent,
    Never,
}

impl PullPolicy {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Always => "Always",
            Self::IfNotPresent => "IfNotPresent",
            Self::Never => "Never",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Placement {
    /// How strictly pods are spread over nodes.
    #[serde(default)]
    pub spread: Spread,
    /// Labels that a node must have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "pod_schemas::labels")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints that the pods tolerate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "pod_schemas::tolerations")]
    pub tolerations: Vec<Toleration>,
    /// The affinity of the pods, as in a pod. Its anti-affinity applies in addition to `spread`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pod_schemas::affinity")]
    pub affinity: Option<Affinity>,
    /// How the pods are spread over zones or other domains, as in a pod. A constraint without `labelSelector` counts the
    /// pods of this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "pod_schemas::topology_spread_constraints")]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
}

/// `Preferred`: pods run on different nodes and in different zones if possible. `Required`: two pods never run on the
/// same node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Spread {
    #[default]
    Preferred,
    Required,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = memory_request_within_limit())]
pub struct Resources {
    /// What the scheduler reserves. A request must not exceed its limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "quantities")]
    pub requests: BTreeMap<String, Quantity>,
    /// The most that a pod may use. The kernel kills a process that exceeds the memory limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "quantities")]
    pub limits: BTreeMap<String, Quantity>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PodTemplate {
    /// Labels, in addition to the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "pod_schemas::labels")]
    #[x_kube(validation = foreign_keys())]
    pub labels: BTreeMap<String, String>,
    /// Annotations, in addition to the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "pod_schemas::annotations")]
    #[x_kube(validation = foreign_keys())]
    pub annotations: BTreeMap<String, String>,
    /// The priority class of the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
    /// The service account of the pods. Its token is never mounted. Absent: `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub service_account_name: Option<String>,
    /// Who chooses the user and group of the pods. Absent: `Fixed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<PodUser>,
    /// The generation of the pod template. Absent: the newest that the version supports. Set the current generation to
    /// keep the template while you upgrade the version. `tls`, `clients`, `ui`, `traces`, `backup` and `restore` need
    /// at least generation 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3))]
    pub generation: Option<i32>,
}

/// `Fixed`: user and group 65532. `Platform`: the platform, as OpenShift does for each namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PodUser {
    Fixed,
    Platform,
}

fn memory_request_within_limit() -> kube::core::Rule {
    let [request, limit] = ["requests", "limits"].map(|part| format!("self.{part}.memory"));
    kube::core::Rule::new(format!(
        "!has(self.requests) || !has(self.limits) || !has({request}) || !has({limit}) || {}.compareTo({}) <= 0",
        Quantity::in_rule(&request),
        Quantity::in_rule(&limit)
    ))
    .message("a request must not exceed its limit; lower the request, or raise the limit")
}

fn default_repository() -> String {
    "quorate/ratelimiter".to_owned()
}

pub(crate) fn default_resources() -> Resources {
    let requests = [("cpu", "100m"), ("memory", "256Mi")];
    Resources {
        requests: requests.map(|(name, quantity)| (name.to_owned(), Quantity::literal(quantity))).into(),
        limits: BTreeMap::new(),
    }
}

/// Not a map, whose values would all have one schema: `cpu: 0.5` needs a schema that rules cannot read.
fn quantities(generator: &mut SchemaGenerator) -> Schema {
    let bytes = Quantity::json_schema(generator);
    json_schema!({
        "type": "object",
        "maxProperties": 8,
        "x-kubernetes-preserve-unknown-fields": true,
        "properties": { "cpu": Quantity::schema_with_fractions(), "memory": bytes, "ephemeral-storage": bytes }
    })
}
