//! The response to a gateway whose request may not pass.

use schemars::JsonSchema;
use serde::Serialize;

use crate::error_code::ErrorCode;

/// Why a request may not pass, as in RFC 9457.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Problem {
    /// Only without a decision: the cause, for programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<ErrorCode>,
    /// Only without a decision: the cause, as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The kind of problem, as text.
    pub title: &'static str,
    /// The kind of problem, as the URI that draft-ietf-httpapi-ratelimit-headers-10 registers for it.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// Only in a denial: the limits that deny the request, named as in the header `RateLimit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub violated_policies: Option<Vec<String>>,
}
