//! The `RateLimitCluster` resource: the state that users want. All validation rules are in the schema, so there is no
//! admission webhook that could block a change.

#![allow(clippy::duplicated_attributes, reason = "each printer column has a `type_` of its own")]

use k8s_openapi::api::core::v1::EnvVar;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster_backup::{Backup, Restore};
use crate::cluster_metadata::InheritedMetadata;
use crate::cluster_pods::{Image, Placement, PodTemplate, Resources, default_resources};
use crate::cluster_security::{Clients, Network, Tenant, Tls};
use crate::cluster_service::ClientService;
use crate::cluster_settings::{Authorize, Log, env_schema};
use crate::cluster_status::RateLimitClusterStatus;
use crate::quantity::Quantity;
use quorate_api::Duration;

pub const CLUSTER_KIND: &str = "RateLimitCluster";
pub const REPLICAS_MAX: i32 = 9;
/// Maximum length of a cluster's name. Pods, claims and Services include it in their names, and a `StatefulSet` adds a
/// hash and writes the result into a label of at most 63 bytes.
pub const CLUSTER_NAME_BYTES_MAX: usize = 40;
/// The suffix of the Service through which a cluster's nodes find each other. A cluster's name must not end with it.
pub const PEERS_SUFFIX: &str = "-peers";
/// The suffix of the headless Service of ready pods. Any other Service of any cluster has another name: no cluster's name
/// ends with [`PEERS_SUFFIX`], and none ends with `-`.
pub const READY_SUFFIX: &str = "-ready--peers";
/// The label of pods and claims with the name of their cluster.
pub const CLUSTER_LABEL: &str = "app.kubernetes.io/instance";
/// Selects the objects of all clusters.
pub const ANY_CLUSTER: &str = "app.kubernetes.io/name=quorate,app.kubernetes.io/component=limiter";
/// The container in each pod.
pub const CONTAINER: &str = "limiter";
/// In `allowedNamespaces`: every namespace.
pub const ALL_NAMESPACES: &str = "*";

/// A cluster of limiter nodes.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "RateLimitCluster",
    plural = "ratelimitclusters",
    shortname = "rlc",
    category = "quorate",
    namespaced,
    status = "RateLimitClusterStatus",
    derive = "PartialEq",
    doc = "A cluster of limiter nodes that hold quotas together.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    validation = Rule::new(
        "self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
    )
        .message("metadata.name: use at most 40 lower case letters, digits and '-', starting with a letter; the names \
                  of pods and Services contain it"),
    validation = Rule::new("!self.metadata.name.endsWith('-peers')")
        .message("metadata.name: must not end in -peers, the suffix of the Service through which nodes find each \
                  other; use another name"),
    validation = Rule::new(
        "!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || \
         self.spec.podTemplate.generation == 1 || !self.spec.version.matches('^0*0[.]0*[01][.]')"
    )
        .message("spec.podTemplate.generation: 2 requires version 0.2 or later; remove the field"),
    validation = Rule::new(
        "(!has(self.spec.clients) && (!has(self.spec.tls) || self.spec.tls.mode == 'Plain') && \
         (!has(self.spec.ui) || !self.spec.ui) && !has(self.spec.traces)) || \
         (!self.spec.version.matches('^0*0[.]0*[01][.]') && (!has(self.spec.podTemplate) || \
         !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation != 1))"
    )
        .message("spec.tls, spec.clients, spec.ui and spec.traces require version 0.2 or later, and generation 2 of the pod \
                  template"),
    validation = Rule::new("!has(self.spec.clientThreads) || !self.spec.version.matches('^0*0[.]0*[012][.]')")
        .message("spec.clientThreads requires version 0.3 or later"),
    validation = Rule::new("!has(self.spec.countersMax) || !self.spec.version.matches('^0*0[.]0*[012][.]')")
        .message("spec.countersMax requires version 0.3 or later"),
    validation = Rule::new(
        "!has(self.spec.redisProtocol) || !self.spec.redisProtocol || !self.spec.version.matches('^0*0[.]0*[012][.]')"
    )
        .message("spec.redisProtocol requires version 0.3 or later"),
    validation = Rule::new(
        "!has(self.spec.restore) || !has(self.spec.restore.optional) || !self.spec.version.matches('^0*0[.]0*[0123][.]')"
    )
        .message("spec.restore.optional requires version 0.4 or later"),
    validation = Rule::new(
        "(!has(self.spec.streamDrainTimeout) && (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || \
         self.spec.podTemplate.generation < 3)) || !self.spec.version.matches('^0*0[.]0*[0-5][.]')"
    )
        .message("spec.streamDrainTimeout and spec.podTemplate.generation: 3 require version 0.6 or later"),
    validation = size_does_not_shrink(),
    validation = reserve_fits_the_volume(),
    validation = Rule::new(
        "(!has(self.spec.backup) && !has(self.spec.restore)) || (!self.spec.version.matches('^0*0[.]0*[012][.]') && \
         (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation != 1))"
    )
        .message("spec.backup and spec.restore require version 0.3 or later, and generation 2 of the pod template"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.ready"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version.running"),
    printcolumn(name = "Policies", type_ = "string", json_path = ".status.policies.enforced"),
    printcolumn(name = "Health", type_ = "string", json_path = ".status.conditions[?(@.type=='Degraded')].reason"),
    printcolumn(name = "Operation", type_ = "string", json_path = ".status.operation.kind"),
    printcolumn(name = "Retained", type_ = "integer", json_path = ".status.policies.retainedCount"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Term", type_ = "integer", json_path = ".status.term", priority = 1),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextSteps[0]", priority = 1)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimitClusterSpec {
    /// The number of pods. One, three or five of them vote, because an even number of voters is no safer. The other
    /// pods are learners.
    #[serde(default = "default_replicas")]
    #[schemars(range(min = 1, max = 9))]
    pub replicas: i32,
    /// The limiter's version, which is the image's tag. Upgrading the operator does not change it and restarts no pods.
    #[schemars(length(min = 5, max = 64), regex(pattern = r"^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$"))]
    pub version: String,
    /// The limiter's image.
    #[serde(default)]
    pub image: Image,
    /// The volume of each pod.
    #[serde(default)]
    pub storage: Storage,
    /// How pods are replaced after a change.
    #[serde(default)]
    pub rollout: Rollout,
    /// How long a pod that stops or leaves keeps serving, from 0s to 5m. In that time, the Service and connected
    /// clients move to other pods. Requests can fail if it is too short. Absent: 10s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new(Duration::rule("self", "0s", "5m")).message("is out of bounds; give 0s to 5m"))]
    pub drain_delay: Option<Duration>,
    /// How long a stopping pod waits after `drainDelay` for responses to end. This matters for bindings that read costs
    /// from responses, or whose requests have a concurrency limit. Give 0s to 1h. Absent: 2m, or 12s if
    /// `podTemplate.generation` is below 3. With one replica, the exact value 2m is shortened to 12s, because Envoy may
    /// have no pod to call during the wait. The pods' grace period is `drainDelay + streamDrainTimeout + 20s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new(Duration::rule("self", "0s", "1h")).message("is out of bounds; give 0s to 1h"))]
    pub stream_drain_timeout: Option<Duration>,
    /// How the operator recovers from losses.
    #[serde(default)]
    pub recovery: Recovery,
    /// Members to replace, one at a time. Each leaves the cluster, its volume is deleted, and its pod joins again with a
    /// new one. `kubectl quorate replace` adds an entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["pod".to_owned()]))]
    pub replace_members: Vec<MemberReplacement>,
    /// The Kubernetes nodes on which the pods run.
    #[serde(default)]
    pub placement: Placement,
    /// CPU and memory of each pod.
    #[serde(default = "default_resources")]
    pub resources: Resources,
    /// Additional settings of the pods.
    #[serde(default)]
    pub pod_template: PodTemplate,
    /// Labels and annotations for every object of this cluster, including its pods and claims. A change replaces the pods.
    #[serde(default, skip_serializing_if = "InheritedMetadata::is_empty")]
    pub inherited_metadata: InheritedMetadata,
    /// The limit for requests that no policy matches: `HITS/WINDOW` for each `client_id`, or `none`. Give 0 to
    /// 1000000000000000 hits, and a window from 1ms to 8784h (366 days). The field is read only when the cluster is
    /// created, and cannot change. Use a `QuotaPolicy` afterwards.
    #[serde(default = "default_limit")]
    #[schemars(length(max = 45), regex(pattern = r"^(none|[0-9]{1,16}/([0-9]+[dw]|([0-9]+(h|m|s|ms))+))$"))]
    #[x_kube(
        validation = Rule::new("self == 'none' || int(self.split('/')[0]) <= 1000000000000000")
            .message("is out of bounds; give 0 to 1000000000000000 hits"),
        validation = Rule::new(format!("self == 'none' || ({})", Duration::rule("self.split('/')[1]", "1ms", "8784h")))
            .message("is out of bounds; give a window from 1ms to 8784h (366 days)"),
        validation = Rule::new("self == oldSelf")
            .message("is used only when the cluster is created, so it cannot change; use a QuotaPolicy instead")
    )]
    pub default_limit: String,
    /// Namespaces whose policies may use this cluster, in addition to its own; `*` means every namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(min = 1, max = 63), regex(pattern = r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?|\*)$"))
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub allowed_namespaces: Vec<String>,
    /// In which domains other namespaces may set quotas. If there are any tenants, `allowedNamespaces` gives each
    /// namespace only the domain of the same name: the namespace `shop` gets the domain `shop`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub tenants: Vec<Tenant>,
    /// How nodes encrypt what they send to each other. Absent: a new cluster encrypts, and an existing one keeps its mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// TLS and authentication for clients. Give `tlsSecretName`, `tokensSecretName` or both. Absent: neither is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<Clients>,
    /// Who may connect to the clients' ports. Absent: anyone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<Network>,
    /// Whether each node serves the web UI at `/ui` on its data port. Everybody who reaches the port can then see the
    /// names of clients and how much they use, unless `clients` asks for tokens.
    #[serde(default)]
    pub ui: bool,
    /// Where the nodes send traces of requests. Absent: there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traces: Option<Traces>,
    /// What `/v1/authorize` counts requests by. Absent: `client_id`, from the header `X-Client-Id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorize: Option<Authorize>,
    /// The number of threads that serve clients in each pod. Absent: the CPU limit minus one, and at most 4 without a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1024))]
    pub client_threads: Option<u32>,
    /// The maximum number of connections to the data port of each pod. Absent: 20000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub connections_max: Option<u32>,
    /// The maximum number of counters in the cluster. A change restarts no pod, and lowering it evicts no counter.
    /// Absent: as many as fit into the memory limit, up to 4000000. If a maximum was set explicitly before, the cluster
    /// keeps it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1000, max = 1_000_000_000))]
    pub counters_max: Option<u32>,
    /// Disk space that stays free on each volume, at most half of `storage.size`. A node with less does not lead.
    /// Absent: 64Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_reserve: Option<Quantity>,
    /// What the nodes log, and in which format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Log>,
    /// Whether `POST /rate/reset` is enabled. Every client can then reset its own quota, unless `clients` asks for tokens.
    /// Absent: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_reset: Option<bool>,
    /// Whether the pods and the Services for clients serve the Redis protocol, on the port `redis` (6379). Every client can
    /// then change all keys, unless `clients` asks for tokens. A change replaces the pods. Absent: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis_protocol: Option<bool>,
    /// More environment variables of the limiter, as in a pod. Settings that have a field, or on which the operator depends,
    /// are refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "env_schema")]
    pub env: Vec<EnvVar>,
    /// The Services for clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ClientService>,
    /// Scheduled backups, to either `s3` or `claimName`. Absent: there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<Backup>,
    /// The backup from which a new cluster starts. Ignored if the cluster or its claims have data. Absent: the cluster
    /// starts empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// Whether the operator stops changing this cluster. It still updates the status.
    #[serde(default)]
    pub paused: bool,
}

impl RateLimitClusterSpec {
    pub fn serves_redis_protocol(&self) -> bool {
        self.redis_protocol == Some(true)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Storage {
    /// The size of the volume, at least 256Mi. It can grow if the storage class allows volume expansion, but cannot
    /// shrink below `status.capacity.storage`.
    #[serde(default = "default_size")]
    #[x_kube(validation = Rule::new(format!("{}.compareTo(quantity('256Mi')) >= 0", Quantity::in_rule("self")))
        .message("is too small; give at least 256Mi"))]
    pub size: Quantity,
    /// The storage class. Defaults to the default class of the Kubernetes cluster. A change replaces the members whose
    /// volumes have another class, one at a time. Removing the field keeps the volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
    /// Whether volumes are kept when they are no longer used.
    #[serde(default)]
    pub retention: Retention,
}

impl Default for Storage {
    fn default() -> Self {
        Self { size: default_size(), storage_class_name: None, retention: Retention::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Retention {
    /// What happens to the volumes when the cluster is deleted.
    #[serde(default = "retain")]
    pub on_delete: RetentionPolicy,
    /// What happens to a volume after its member was removed by scaling down.
    #[serde(default = "delete")]
    pub on_scale_down: RetentionPolicy,
}

impl Default for Retention {
    fn default() -> Self {
        Self { on_delete: retain(), on_scale_down: delete() }
    }
}

/// `Retain` keeps a volume's claim; `Delete` deletes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
// Here and below, docs on variants would turn the schema's enum into oneOf.
pub enum RetentionPolicy {
    Retain,
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Rollout {
    /// Who replaces the pods.
    #[serde(default)]
    pub strategy: RolloutStrategy,
    /// The time after which an operation is reported as stalled, from 30s to 24h. The operation still continues. The
    /// deadline is extended by twice `drainDelay`, if that is set, and by the time that a pod has waited for running
    /// responses.
    #[serde(default = "ten_minutes")]
    #[x_kube(validation = Rule::new(Duration::rule("self", "30s", "24h"))
        .message("is out of bounds; give 30s to 24h"))]
    pub progress_deadline: Duration,
}

impl Default for Rollout {
    fn default() -> Self {
        Self { strategy: RolloutStrategy::default(), progress_deadline: ten_minutes() }
    }
}

/// `Automatic`: the operator replaces pods, one at a time. `Manual`: you delete the pods, in the order of
/// `status.nextSteps`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RolloutStrategy {
    #[default]
    Automatic,
    Manual,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Recovery {
    /// When a pod returns with an empty disk, its old member is replaced after being unreachable for this long: 10s to
    /// 24h.
    #[serde(default = "two_minutes")]
    #[x_kube(validation = Rule::new(Duration::rule("self", "10s", "24h"))
        .message("is out of bounds; give 10s to 24h"))]
    pub replace_lost_disk_after: Duration,
    /// The minimum time between two replacements of lost disks, from 10s to 24h. It protects the data from a failure
    /// that wipes one disk after another. It does not apply to a disk whose claim was deleted. Absent: 1h.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new(Duration::rule("self", "10s", "24h"))
        .message("is out of bounds; give 10s to 24h"))]
    pub replace_lost_disk_interval: Option<Duration>,
}

impl Default for Recovery {
    fn default() -> Self {
        Self { replace_lost_disk_after: two_minutes(), replace_lost_disk_interval: None }
    }
}

/// A request to replace one member and its volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MemberReplacement {
    /// The name of the member's pod, such as `edge-1`.
    #[schemars(length(max = 63), regex(pattern = r"^[a-z][-a-z0-9]*-[0-9]+$"))]
    pub pod: String,
    /// The `metadata.uid` of the pod's claim. The entry has no effect once the pod has another claim, so it can stay.
    #[serde(rename = "claimUID")]
    #[schemars(length(max = 36), regex(pattern = r"^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"))]
    pub claim_uid: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Traces {
    /// A collector that accepts OTLP over HTTP, such as `http://otel-collector.monitoring:4318`.
    #[schemars(
        length(max = 256),
        regex(pattern = r"^http://(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+)(:[0-9]{1,5})?(/[A-Za-z0-9._~/%-]*)?$")
    )]
    pub endpoint: String,
    /// The sampling rate: nodes trace 1 in this many requests, and also those that the caller has sampled.
    #[serde(default = "default_one_in")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub one_in: u32,
}

fn default_one_in() -> u32 {
    100
}

/// Whether the operator has found a bound claim.
const HAS_VOLUMES: &str =
    "(has(oldSelf.status) && has(oldSelf.status.capacity) && has(oldSelf.status.capacity.storage))";

/// A size that the volumes have not reached can be taken back, because their class may be unable to expand them.
fn size_does_not_shrink() -> kube::core::Rule {
    let [size, before, actual] =
        ["self.spec.storage.size", "oldSelf.spec.storage.size", "oldSelf.status.capacity.storage"]
            .map(Quantity::in_rule);
    kube::core::Rule::new(format!(
        "!{HAS_VOLUMES} || {size}.compareTo({before}) >= 0 || {size}.compareTo({actual}) >= 0"
    ))
    .message("spec.storage.size: volumes cannot shrink; give at least status.capacity.storage")
}

/// With a reserve that is never free, no node would lead.
fn reserve_fits_the_volume() -> kube::core::Rule {
    let [reserve, size] = ["self.spec.diskReserve", "self.spec.storage.size"].map(Quantity::in_rule);
    kube::core::Rule::new(format!("!has(self.spec.diskReserve) || {reserve}.add({reserve}).compareTo({size}) <= 0"))
        .message("spec.diskReserve: is too large; give at most half of spec.storage.size")
}

fn default_replicas() -> i32 {
    3
}

fn default_limit() -> String {
    "10/60s".to_owned()
}

fn default_size() -> Quantity {
    Quantity::literal("1Gi")
}

fn retain() -> RetentionPolicy {
    RetentionPolicy::Retain
}

fn delete() -> RetentionPolicy {
    RetentionPolicy::Delete
}

fn ten_minutes() -> Duration {
    Duration::from_seconds(600)
}

fn two_minutes() -> Duration {
    Duration::from_seconds(120)
}
