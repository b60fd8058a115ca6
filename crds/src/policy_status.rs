//! The status of a `QuotaPolicy`, written by the operator.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::conditions;
use crate::warnings::{StatusWarning, WARNINGS_MAX};

/// The state of a policy. Text fields are for `kubectl get`; programs should read `conditions`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
// Without it, tools such as `helm install --wait` call an object ready that no operator has seen (kstatus).
#[schemars(extend("default" = { "observedGeneration": -1 }))]
pub struct QuotaPolicyStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The revision of the cluster's policies at which this policy took effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub revision: Option<i64>,
    /// Live members that enforce the policy, and all live members: `3/3`. When a member goes down, the value stays
    /// until you edit the policy. The cluster's status shows the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub enforced_on: Option<String>,
    /// A summary of its limits: `100/1m, 10000/24h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub limits: Option<String>,
    /// How many requests the policy has denied since the nodes started, rounded down, as text: `0`, `20+`, `5k+`. It
    /// decreases when a pod restarts, unlike `deniedRequests`, and is updated at most every 30 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub denied: Option<String>,
    /// A lower bound of the requests that the policy has denied, rounded down to 1, 2 or 5 times a power of ten. It
    /// never decreases, and is updated at most every 30 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub denied_requests: Option<i64>,
    /// When the cluster stopped admitting the policy and disabled it. A day later, the cluster deletes the policy and
    /// its counters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "optional_time")]
    pub disabled_since: Option<Time>,
    /// `Accepted` and `Enforced`; `Reconciling` or `Stalled` while it is not enforced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions::schema")]
    pub conditions: Vec<Condition>,
    /// The warnings in the messages of the conditions, for programs. Absent if there are none, or if the policy is
    /// rejected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = WARNINGS_MAX))]
    pub warnings: Vec<StatusWarning>,
}

fn optional_time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "format": "date-time", "nullable": true })
}
