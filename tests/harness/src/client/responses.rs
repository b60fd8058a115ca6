//! The node's responses. These types are independent of the product's.

use serde::Deserialize;
use serde_json::Value;

/// The response of `/rate/check`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RateCheckResponse {
    /// The smallest remaining quota of all limits that apply.
    pub remaining_quota: Option<u64>,
    /// Whether one more request would be admitted.
    pub result: bool,
}

/// The response of `/v1/check`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct CheckResponse {
    pub admitted: bool,
    /// The status of each limit that applies.
    pub limits: Vec<LimitStatus>,
    /// The revision of the policies that decided.
    pub revision: u64,
}

impl CheckResponse {
    pub fn limit(&self, policy: &str, name: &str) -> &LimitStatus {
        let found = self.limits.iter().find(|limit| limit.policy == policy && limit.name == name);
        found.unwrap_or_else(|| panic!("no limit {policy} {name} in {self:?}"))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LimitStatus {
    /// `namespace/name`.
    pub policy: String,
    pub name: String,
    /// Hits per window.
    pub limit: u64,
    /// Hits left.
    pub remaining: u64,
    /// Seconds until all is available again.
    pub reset_seconds: u64,
    /// When the window of a calendar limit ends.
    pub reset_at: Option<String>,
}

/// The response to a change of policies.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct PolicyChanged {
    pub(super) revision: u64,
}

/// The response of `/v1/cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The id of the cluster, in hexadecimal.
    pub cluster_id: String,
    /// The Raft id of the leader, in hexadecimal.
    pub leader: Option<String>,
    pub term: u64,
    /// The revision of the policies.
    pub revision: u64,
    /// The committed members.
    pub members: Vec<Member>,
    /// Requested changes of members that are not complete yet.
    pub intents: Vec<Value>,
    /// The status of autopilot, if the leader reports it.
    pub autopilot: Option<Autopilot>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Autopilot {
    /// The operation in progress.
    pub operation: Option<String>,
    /// What prevents further operations.
    pub waits: Vec<AutopilotWait>,
}

/// A reason why autopilot waits.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct AutopilotWait {
    /// The reason as one word.
    pub reason: String,
    /// The reason as a human-readable sentence.
    pub message: String,
}

impl ClusterStatus {
    /// How many members have a role.
    pub fn count(&self, role: &str) -> usize {
        self.members.iter().filter(|member| member.role == role).count()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Member {
    pub name: String,
    /// The Raft id, in hexadecimal.
    pub id: String,
    /// `Voter` or `Learner`.
    pub role: String,
    /// Whether the node that responded can reach it.
    pub reachable: bool,
}
