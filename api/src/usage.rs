//! The types of the HTTP API that show how quotas are used: `/v1/explain`, `/v1/usage`, `/v1/denied`, and the list of
//! reservations.

use std::collections::BTreeMap;

use quorate_limits::{Algorithm, Enforcement};
use serde::{Deserialize, Serialize};

use crate::bindings::ExplainedBinding;

/// The answer of `GET /v1/denied`: what one node has counted since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeniedAnswer {
    /// By `namespace/name`: how often a limit of the policy denied a request, or would have denied it if the policy
    /// were not a shadow policy. Policies without denials are omitted, and so are those beyond the number that a node
    /// counts separately.
    pub policies: BTreeMap<String, u64>,
    /// The same for admitted requests after which less than a fifth of a limit was left. Older nodes do not report them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub near_limit: BTreeMap<String, u64>,
    /// Whether every policy that decided a request is counted separately.
    pub is_complete: bool,
}

/// The answer of `/v1/explain`: what would be decided about a request, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExplainAnswer {
    pub admitted: bool,
    /// The result and its cause, as human-readable text.
    pub summary: String,
    /// The policies that apply. A policy occurs once for each descriptor that it matches.
    pub policies: Vec<AppliedPolicy>,
    /// Policies of the same domain that do not apply, at most [`OTHER_POLICIES_MAX`].
    pub others: Vec<OtherPolicy>,
    /// How many more there are.
    pub others_omitted: usize,
    pub revision: u64,
    /// The domain of the request. Empty from nodes before 0.3.
    #[serde(default)]
    pub domain: String,
    /// Other domains in which a policy would apply to the same descriptors, at most [`OTHER_DOMAINS_MAX`].
    #[serde(default)]
    pub other_domains: Vec<String>,
    /// Only if the caller has named a binding or a route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<ExplainedBinding>,
}

/// Maximum number of policies that `/v1/explain` lists although they do not apply.
pub const OTHER_POLICIES_MAX: usize = 50;
/// Maximum number of other domains that it names.
pub const OTHER_DOMAINS_MAX: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AppliedPolicy {
    /// `namespace/name`.
    pub policy: String,
    /// The entries by which it counts: whoever has the same ones shares the limits.
    pub client: BTreeMap<String, String>,
    pub enforcement: Enforcement,
    /// The conditions of the override that replaces some of its limits, as human-readable text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overridden_for: Option<String>,
    /// `namespace/name` of that override if it is a `QuotaOverride`; absent for an inline override.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_override: Option<String>,
    /// Whether the override exempts the request from the policy. `limits` is then empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exempt: bool,
    pub limits: Vec<ExplainedLimit>,
    /// Its limits that this client cannot reach because of another policy, as human-readable text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The keys that decide which of its overrides applies, without those that it counts by.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub override_keys: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedLimit {
    pub name: String,
    pub algorithm: Algorithm,
    pub limit: u64,
    /// What is left after the request, if it is admitted.
    pub remaining: u64,
    /// These three as in [`LimitAnswer`](crate::http::LimitAnswer).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub soft: bool,
    /// Whether it denies the request, or would if it were enforced.
    pub exceeded: bool,
    /// Seconds until all of the limit is available again, rounded up.
    pub reset_seconds: u64,
    /// The end of the window of a `CalendarWindow`, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_at: Option<String>,
    /// Seconds until it would admit the request; `null` if it admits it now, or never will.
    pub retry_seconds: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OtherPolicy {
    /// `namespace/name`.
    pub policy: String,
    /// Why it does not apply, as human-readable text.
    pub reason: String,
}

/// The answer of `GET /v1/holds`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HoldList {
    /// Reservations in force, from the next one that ends.
    pub holds: Vec<LiveHold>,
}

/// A reservation without its id, with which others could settle it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LiveHold {
    pub owner: Option<String>,
    pub expires_in_seconds: f64,
    /// The first ten.
    pub charges: Vec<HeldCharge>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldCharge {
    /// `namespace/name`.
    pub policy: String,
    /// The name of the limit.
    pub limit: String,
    /// Hits, or slots.
    pub hits: u64,
}

/// The answer of `GET /v1/usage`: what clients have asked for in the last 10 to 20 minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UsageAnswer {
    /// The time that it covers.
    pub seconds: u64,
    /// The number of members, and of those that reported what they have counted.
    pub members: usize,
    pub reporting: usize,
    /// Of those, the number that have counted for less than half of the time, because they have started since.
    pub restarted: usize,
    /// Those with the most hits first.
    pub policies: Vec<PolicyUsage>,
    /// How many more were used. None of them has more hits than the last of `policies`.
    pub policies_omitted: usize,
    /// The sums of `hits` and `denied` over all enforced policies, including omitted ones. 0 from nodes before 0.3.
    #[serde(default)]
    pub hits: u64,
    #[serde(default)]
    pub denied: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyUsage {
    /// `namespace/name`.
    pub policy: String,
    /// Hits of all clients, without those that another policy has denied.
    pub hits: u64,
    /// How many of them this policy has denied, or would have in shadow mode.
    pub denied: u64,
    /// The hits of a client may differ from the real ones by this number.
    pub error: u64,
    /// Those with the most hits first.
    pub clients: Vec<ClientUsage>,
    /// The domain of the policy. Empty from nodes before 0.3.
    #[serde(default)]
    pub domain: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientUsage {
    /// The entries by which the policy counts. Ids of the bucket API are masked.
    pub client: BTreeMap<String, String>,
    pub hits: u64,
    /// At least so many of them were denied.
    pub denied: u64,
    /// At least so many were admitted while less than a fifth of a limit was left.
    pub near_limit: u64,
}

impl ClientUsage {
    /// At least so many of its hits were admitted. `error` is that of its policy: so many of `hits` may be those of others.
    pub fn admitted_min(&self, error: u64) -> u64 {
        self.hits.saturating_sub(error).saturating_sub(self.denied).max(self.near_limit)
    }
}
