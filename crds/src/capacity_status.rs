//! The part of a `RateLimitCluster`'s status that says how many counters fit, and what they need.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::quantity::Quantity;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CapacityStatus {
    /// The maximum number of counters that is in force. Nodes report it from version 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counters_max: Option<i64>,
    /// The memory that a pod needs at its peak when all counters are in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_needed: Option<Quantity>,
    /// The volume that a pod needs when all counters are in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_needed: Option<Quantity>,
    /// The actual size of the smallest volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<Quantity>,
}
