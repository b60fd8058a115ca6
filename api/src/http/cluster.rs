//! Members, settings, backups and Raft's statistics.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use quorate_limits::Settings;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::body::BoundedList;
use crate::hex_id::HexId;

/// Maximum number of nodes that bootstrap a cluster.
pub const INITIAL_MEMBERS_MAX: usize = 64;

/// The cluster, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Cluster")]
pub struct ClusterAnswer {
    /// The id of the cluster. Empty until the node has joined one.
    pub cluster_id: String,
    /// The id of the node that answers. It has one before it joins a cluster.
    pub node: HexId,
    /// The id of the leader. `null` if there is none, if this node has not heard from it for 900 ms, or if this node is
    /// the leader but has not reached a majority for 900 ms.
    pub leader: Option<HexId>,
    /// The Raft term.
    pub term: u64,
    /// The policy revision that this node has applied.
    pub revision: u64,
    /// The cluster's [feature level](../../internals/formats.md#feature-levels): the highest that all members support.
    /// It rises only while all of them answer, and never falls. Absent until the node has joined a cluster.
    // Nodes before 0.4 do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<u32>,
    /// The members of the committed configuration.
    pub members: Vec<MemberAnswer>,
    /// Membership requests that are not complete yet.
    pub intents: Vec<IntentAnswer>,
    /// The id of a member that was decommissioned with `replace=true`, while fewer than three other members stay.
    /// Otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vacancy: Option<HexId>,
    /// The state of the leader's automatic membership management. `null` if the leader did not answer.
    pub autopilot: Option<AutopilotAnswer>,
    /// How many [leases](../policies.md#consistency) the nodes have not returned yet.
    // Older nodes do not report them.
    #[serde(default)]
    pub leases: usize,
    /// Hashes of the certificates and keys that this node has loaded. After a rotation, compare them to see which nodes
    /// have loaded the new files.
    // Nodes before 0.2 do not report them.
    #[serde(default)]
    pub keys: KeysAnswer,
    /// The cluster's wall-clock time, used for calendar limits and `expiresAt`. It follows the clocks of a majority of
    /// the voters. Absent until a new leader has read those clocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub date: Option<String>,
    /// Whether the clocks of a majority of the voters are within one second of each other. While it is `false`, `date`
    /// keeps advancing but is not synchronized with the wall clocks.
    // Nodes before 0.3 do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clocks_agree: Option<bool>,
    /// Present only if this node's last reload of its policy files has failed. Its log says why.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub policy_reload_failed: bool,
}

/// A hash for each kind of files that a node has loaded; `null` for what it does not use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "LoadedKeys")]
pub struct KeysAnswer {
    /// The hash of `PEER_TLS_DIR`, or `null` if it is not set.
    pub peers: Option<String>,
    /// The hash of `ADMIN_TLS_DIR`, or `null` if it is not set.
    pub admin: Option<String>,
    /// The hash of `GOSSIP_KEYS_FILE`, or `null` if it is not set.
    pub gossip: Option<String>,
}

/// A membership request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Intent")]
pub struct IntentAnswer {
    /// What was requested.
    pub action: IntentAction,
    /// The id of the member that it concerns.
    pub member: HexId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IntentAction {
    Decommission,
}

/// The state of the leader's membership management.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Autopilot")]
pub struct AutopilotAnswer {
    /// The change in progress, as text. `null` if there is none.
    pub operation: Option<String>,
    /// Why other changes are waiting.
    pub waits: Vec<WaitAnswer>,
}

/// Why a change of the membership waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AutopilotWait")]
pub struct WaitAnswer {
    /// The [reason](../messages.md#autopilot) as one word.
    #[schemars(extend("enum" = [
        "Quorum", "Silence", "Interval", "Draining", "CatchingUp", "NameTwice", "NobodyLeft", "SecondVoter",
    ]))]
    pub reason: String,
    /// What it waits for and what can be done, as text.
    pub message: String,
}

/// The state of the removal of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Decommission")]
pub struct DecommissionAnswer {
    /// The id of the member.
    pub member: HexId,
    /// How far the removal is.
    pub state: DecommissionState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DecommissionState {
    /// The request is stored, and the leader removes the member when that is safe.
    Leaving,
    /// The member has left the cluster.
    Left,
}

/// The members with which a cluster starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `members`")]
pub struct BootstrapBody {
    /// All initial members of the cluster, including the node that receives the request.
    #[serde(deserialize_with = "initial_members")]
    #[schemars(length(min = 1, max = INITIAL_MEMBERS_MAX))]
    pub members: Vec<InitialMember>,
}

fn initial_members<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<InitialMember>, D::Error> {
    let too_long = |count| format!("has {count} entries; give 1 to {INITIAL_MEMBERS_MAX}");
    deserializer.deserialize_seq(BoundedList {
        max: INITIAL_MEMBERS_MAX,
        expected: "a list",
        too_long,
        item: PhantomData,
    })
}

/// A node that bootstraps a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `id` and `name`")]
pub struct InitialMember {
    /// The id of the node. Its `GET /v1/cluster` returns it as `node`.
    pub id: HexId,
    /// The name of the node. On Kubernetes it is the pod's name.
    pub name: String,
}

/// The cluster that was bootstrapped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapAnswer {
    /// The id of the new cluster.
    #[schemars(with = "HexId")]
    pub cluster_id: String,
}

/// A request to transfer leadership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransferBody {
    /// The id of the voter that should lead. By default the leader chooses one that has caught up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<HexId>,
}

/// The result of a transfer of leadership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransferAnswer {
    /// The id of the new leader. It can be another voter if the requested one fails during the transfer.
    pub leader: HexId,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Member")]
pub struct MemberAnswer {
    /// The name of the member. On Kubernetes it is the pod's name.
    pub name: String,
    /// Its id.
    pub id: HexId,
    /// Whether it votes.
    pub role: Role,
    /// The replication lag: log entries behind the most advanced member. `null` if the member did not answer.
    pub lag: Option<u64>,
    /// The policy revision that it has applied. `null` if it did not answer.
    pub applied_revision: Option<u64>,
    /// Its version of Quorate. `null` if unknown.
    pub version: Option<String>,
    /// The highest feature level of its version. Absent if it did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supported_feature_level: Option<u32>,
    /// Whether it answered.
    pub reachable: bool,
    /// Its wall clock minus `date`, in whole seconds. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_skew_seconds: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Role {
    Voter,
    Learner,
}

/// The settings of the cluster that can change while it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "Settings")]
pub struct SettingsBody {
    /// The [maximum number of counters](../../guides/capacity.md). Lowering it evicts none.
    #[schemars(range(min = *Settings::COUNTERS_MAX_RANGE.start(), max = *Settings::COUNTERS_MAX_RANGE.end()))]
    pub counters_max: u64,
}

/// The header of a backup.
// The node sends the header of the file itself, whose type is a stored format in `node/replica`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupHeader {
    /// The id of the cluster.
    pub cluster: HexId,
    /// The name of the node whose state this is.
    pub node: String,
    /// The Raft term of the last log entry that the state reflects.
    pub term: u64,
    /// The index of that entry.
    pub index: u64,
    /// When the backup was made, by the clock of the node.
    #[schemars(extend("format" = "date-time"))]
    pub created_at: String,
    /// The cluster's date at the last entry, or the start of 1970 if it had none.
    #[schemars(extend("format" = "date-time"))]
    pub as_of: String,
    /// `true` if the backup may lack acknowledged changes, because no leader has confirmed it.
    pub stale: bool,
    /// The release that wrote the backup.
    pub version: String,
    /// The feature level of the state. 0 if the cluster has never raised it.
    pub feature_level: u32,
    /// Only for a cluster that was restored: the id of the backup from which it started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<String>,
}

/// The state of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreAnswer {
    /// The id of the new cluster. Absent while chunks are missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<HexId>")]
    pub cluster_id: Option<String>,
    /// For how long no lock or slot is granted. Absent unless this request has completed the restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_pause_seconds: Option<u64>,
}

/// Raft's statistics of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct RaftStats {
    /// Always `true`.
    #[schemars(extend("const" = true))]
    pub result: bool,
    /// The statistics, under the names that hashicorp/raft uses. All values are strings. `state` is `Leader`, `Follower`,
    /// `Candidate` or `Learner`. `last_contact` is `0` on the leader, `never` on a node that knows no leader, and `unknown`
    /// otherwise. `num_peers` counts the other voters. In `latest_configuration`, `Address` is the member's name.
    #[schemars(extend("required" = [
        "applied_index", "commit_index", "fsm_pending", "last_contact", "last_log_index", "last_log_term",
        "last_snapshot_index", "last_snapshot_term", "latest_configuration", "latest_configuration_index", "num_peers",
        "protocol_version", "snapshot_version_max", "snapshot_version_min", "state", "term",
    ]))]
    pub stats: BTreeMap<&'static str, String>,
}
