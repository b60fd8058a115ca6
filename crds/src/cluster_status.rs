//! The status of a `RateLimitCluster`, written by the operator.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::capacity_status::CapacityStatus;
use crate::cluster_backup::{BackupStatus, RestoreStatus};
use crate::conditions;
use quorate_api::http::{HexId, Role};

/// Maximum number of members in a status. A cluster has at most [`crate::cluster::REPLICAS_MAX`] pods, but the old
/// member of a lost disk stays for a while after its replacement has joined.
pub const MEMBERS_MAX: usize = 32;
pub const NEXT_STEPS_MAX: usize = 5;
/// Maximum number of uids in each list of [`Observed`].
pub const OUTDATED_MAX: usize = 32;
/// Maximum length of a text in [`Observed`], in characters.
pub const OBSERVED_CHARS_MAX: usize = 253;
pub const RETAINED_LISTED_MAX: usize = 64;

/// The state of a cluster. Text fields are for `kubectl get`; programs should read `conditions`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
// Without it, tools such as `helm install --wait` call an object ready that no operator has seen (kstatus).
#[schemars(extend("default" = { "observedGeneration": -1 }))]
pub struct RateLimitClusterStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The cluster's id, chosen once when it is created. Its nodes report the same id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub cluster_id: Option<String>,
    /// Healthy voters and the desired number of voters: `3/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub ready: Option<String>,
    /// The number of pods.
    #[serde(default)]
    pub replicas: i32,
    /// The number of pods that are ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The selector of the pods, for `kubectl scale` and autoscalers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub selector: Option<String>,
    /// The number of voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<Voters>,
    /// The leader's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub leader: Option<String>,
    /// The leader's term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
    /// The nodes that belong to the cluster, according to the committed Raft configuration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["id".to_owned()]))]
    pub members: Vec<MemberStatus>,
    /// The versions of the members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<VersionStatus>,
    /// A number for the set of features that the cluster offers: the highest level that all members support.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<i64>,
    /// When the nodes' peer certificate expires. It is renewed after two thirds of its lifetime, unless no operator
    /// manages the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub certificate_expires_at: Option<Time>,
    /// The policies of this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policies: Option<PoliciesStatus>,
    /// The maximum number of counters, the memory and disk space that they need, and the size of the volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<CapacityStatus>,
    /// The results of `spec.backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// The restore that is pending, or from which the cluster started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreStatus>,
    /// The storage class and the restart that the operator has seen last, and what remains to be replaced for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed: Option<Observed>,
    /// The operation in progress. It is recorded before its first step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Operation>,
    /// What the operator will do next, in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 5), inner(length(max = 256)))]
    pub next_steps: Vec<String>,
    /// `Ready`, `Progressing`, `Degraded`, `QuorumHealthy`, `Upgradeable`, `Encrypted` and `ClocksSynchronized`;
    /// `BackedUp` with `spec.backup`;
    /// `Reconciling` or `Stalled` while the cluster does not match its spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions::schema")]
    pub conditions: Vec<Condition>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Voters {
    /// The desired number: the largest odd number of at most five that the pods allow.
    pub desired: i32,
    /// The current number.
    pub current: i32,
    /// The number of voters that are reachable and caught up.
    pub healthy: i32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Observed {
    /// The last value of `spec.storage.storageClassName` that has taken effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class_name: Option<String>,
    /// The uids of the claims to replace, because the storage class has changed.
    #[serde(default)]
    #[schemars(length(max = 32), inner(length(max = 253)))]
    pub outdated_claims: Vec<String>,
    /// The time of the last `kubectl rollout restart`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub restarted_at: Option<String>,
    /// The uids of the pods that the operator has yet to restart.
    #[serde(default)]
    #[schemars(length(max = 32), inner(length(max = 253)))]
    pub outdated_pods: Vec<String>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Its Raft id, which identifies its disk.
    #[schemars(schema_with = "hex_id")]
    pub id: HexId,
    /// The name of its pod.
    #[schemars(length(max = 63))]
    pub pod: String,
    /// Its role in Raft.
    #[schemars(schema_with = "role")]
    pub role: Role,
    /// Whether the leader receives messages from it.
    pub reachable: bool,
    /// The approximate number of log entries by which it lags behind the leader: 0 (up to 1000, which counts as caught
    /// up), 1000, 10000 and so on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// The version of Quorate that it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionStatus {
    /// The lowest version that a member runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub running: Option<String>,
    /// The desired version.
    #[schemars(length(max = 64))]
    pub target: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoliciesStatus {
    /// Policies that every live member enforces, and all policies: `14/14`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub enforced: Option<String>,
    /// The revision of the cluster's policies.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub revision: i64,
    /// The id of the cluster whose policies the operator manages. Another id means an adoption or a restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub cluster_id: Option<String>,
    /// Policies from before an adoption or a restore, as `namespace/name`. They stay in force although their resources
    /// have not been applied yet. At most 64 are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 507)))]
    pub retained: Vec<String>,
    /// The number of retained policies; absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained_count: Option<i64>,
    /// The overrides of these policies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<OverridesStatus>,
    /// The bindings that the cluster has from the operator. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bindings: Option<OverridesStatus>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverridesStatus {
    /// The id of the cluster in which the operator manages them.
    #[serde(default)]
    #[schemars(length(max = 32))]
    pub cluster_id: String,
    /// The number of objects of this kind that the cluster has from the operator.
    #[serde(default)]
    pub count: i64,
    /// The number of objects from before an adoption or a restore. They stay in force although their resources have not
    /// been applied yet.
    #[serde(default)]
    pub retained_count: i64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    /// The kind of operation.
    pub kind: OperationKind,
    /// The pod that it changes; absent if it changes the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub pod: Option<String>,
    /// The number of pods after the operation; only for scaling.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// When it started, or when it continued after `spec.paused`.
    #[schemars(schema_with = "time")]
    pub started_at: Time,
    /// What it waits for; absent while it makes progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub waits_for: Option<String>,
}

/// The kind of operation: `Found` (bootstrap the cluster), `ScaleUp`, `ScaleDown`, `ReplacePod`, `ReclaimClaim`
/// (delete the claim of a removed member), or `ReplaceMember` (replace a member and its volume).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
// Docs on variants would turn the schema's enum into oneOf.
pub enum OperationKind {
    Found,
    ScaleUp,
    ScaleDown,
    ReplacePod,
    ReclaimClaim,
    ReplaceMember,
}

fn hex_id(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "maxLength": 16 })
}

fn role(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["Voter", "Learner"] })
}

fn time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "format": "date-time" })
}
