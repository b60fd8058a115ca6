//! The part of a `RateLimitCluster`'s status that says how many counters fit, and what they need.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::quantity::Quantity;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CapacityStatus {
    /// The maximum number of counters that is in force.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counters_max: Option<i64>,
    /// The maximum that the operator has chosen for `memoryLimit`. Absent: the maximum comes from elsewhere, such as
    /// `spec.countersMax`, and does not follow the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_counters_max: Option<i64>,
    /// The smallest memory limit in the spec and the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit: Option<Quantity>,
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
