//! The bodies of error responses, as a node writes them. Each has a code. They cannot be parsed, because other releases
//! send no code or further codes: see [`ReceivedError`](crate::http::ReceivedError).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error_code::ErrorCode;

/// An error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Error")]
pub struct ErrorBody {
    /// What happened, to which object, and what to do. The text may change between releases.
    pub error: String,
    /// The cause, for programs.
    // Nodes before 0.5 do not send it.
    pub code: ErrorCode,
    /// The invalid fields of the body, for programs. Absent for any other error.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    /// A valid [nonce](../http.md#delayed-requests). Only with the code `stale_nonce`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<u64>,
}

impl ErrorBody {
    pub fn new(code: ErrorCode, error: impl Into<String>) -> Self {
        Self { error: error.into(), code, faults: Vec::new(), nonce: None }
    }
}

/// An invalid field of a request's body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Fault {
    /// Its path from the body's root, as in `policies[3].spec.limits[0].window`; empty for the body as a whole.
    pub path: String,
    /// What is wrong with it, and what to do.
    pub message: String,
}

/// An error of a route below `/rate`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct RateError {
    /// What happened, and what to do. The text may change between releases.
    error: String,
    /// Always `false`.
    #[schemars(extend("const" = false))]
    result: bool,
    /// The cause, for programs.
    // Nodes before 0.5 do not send it.
    code: ErrorCode,
}

impl RateError {
    pub fn new(code: ErrorCode, error: impl Into<String>) -> Self {
        Self { error: error.into(), result: false, code }
    }
}

/// The response with status 410: events after the cursor may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct MissedEvents {
    /// What happened, and what to do. The text may change between releases.
    pub error: String,
    /// The cursor before the oldest event that is kept.
    pub next: String,
    /// Always `missed_events`.
    // Nodes before 0.5 do not send it.
    pub code: ErrorCode,
}
