//! The responses to probes.

use schemars::JsonSchema;
use serde::Serialize;

use crate::error_code::ErrorCode;

/// The process responds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "Health")]
pub struct HealthAnswer {
    /// A fixed text.
    #[schemars(extend("const" = "ok"))]
    pub status: &'static str,
    /// Only if [disk space is low](../../guides/runbook.md#disk-space-is-low) or the data directory has disappeared, which a
    /// restart would not fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// Whether a node should receive requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "Readiness")]
pub struct ReadinessAnswer {
    /// Only if it is not ready: the [reason](../messages.md#readiness), as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Whether the node is ready.
    #[schemars(extend("enum" = ["ready", "not ready"]))]
    pub status: &'static str,
    /// Only if it is not ready: the reason, for programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<ErrorCode>,
}
