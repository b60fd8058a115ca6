//! `POST /v1/reset`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::checks::{DESCRIPTORS_MAX, Entry, LimitRef, descriptors};
use crate::spec::{DOMAIN_BYTES_MAX, ENTRIES_MAX, default_domain};

/// A client, and the policy whose counters and blocks to delete for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors` and `policy`")]
#[schemars(rename = "Reset")]
pub struct ResetBody {
    /// The domain of the policy.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = DOMAIN_BYTES_MAX))]
    pub domain: String,
    /// The client, as in a check.
    #[serde(deserialize_with = "descriptors")]
    #[schemars(length(min = 1, max = DESCRIPTORS_MAX), inner(length(min = 1, max = ENTRIES_MAX)))]
    pub descriptors: Vec<Vec<Entry>>,
    /// The policy, as `namespace/name`. If it is missing or does not match, the error names the policies that match.
    #[schemars(required)]
    pub policy: Option<String>,
}

/// What a reset did to each limit of its policy. Both lists are empty for an exempt client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResetAnswer {
    /// The limits whose hits and blocks were deleted, even if they had none. Open reservations stay charged.
    pub reset: Vec<LimitRef>,
    /// The limits that are unchanged: accounts, which need an [adjustment](../accounts.md#adjustments), and concurrency
    /// limits.
    pub skipped: Vec<LimitRef>,
}
