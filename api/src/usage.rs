//! The types of the HTTP API that show how quotas are used: `/v1/explain`, `/v1/usage`, `/v1/denied`, and the list of
//! reservations.

use std::collections::BTreeMap;

use quorate_limits::{Algorithm, Enforcement};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::bindings::ExplainedBinding;
use crate::spec::algorithm;

/// What one node has counted since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Denied")]
pub struct DeniedAnswer {
    /// By `namespace/name`, how many requests each policy has denied. A `Shadow` policy counts those that it would have
    /// denied. Policies without denials are omitted.
    pub policies: BTreeMap<String, u64>,
    /// By policy, how many admitted requests left less than 20 % of a limit. Absent if there are none.
    // Older nodes do not report them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub near_limit: BTreeMap<String, u64>,
    /// `false` if some policies are missing, because a node tracks only [up to 1000](../metrics.md#cardinality).
    pub is_complete: bool,
}

/// How a request would be decided, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Explanation")]
pub struct ExplainAnswer {
    /// Whether the request would be admitted.
    pub admitted: bool,
    /// The result and the deciding limit, as text. With `consistency: Leased` it also says what prevents leases, and by
    /// how much leases reduce a token bucket. It warns about a value that [should be an IP
    /// address](../policies.md#ip-addresses).
    pub summary: String,
    /// The policies that apply, once for each descriptor that they match.
    pub policies: Vec<AppliedPolicy>,
    /// Policies of the domain that do not apply.
    #[schemars(length(max = OTHER_POLICIES_MAX))]
    pub others: Vec<OtherPolicy>,
    /// The number of further policies that do not apply.
    pub others_omitted: usize,
    /// The policy revision used for the decision.
    pub revision: u64,
    /// The domain of the request.
    // Empty from nodes before 0.3.
    #[serde(default)]
    pub domain: String,
    /// Other domains in which a policy would match the same entries. If the request is admitted, `summary` names them
    /// too.
    #[serde(default)]
    #[schemars(length(max = OTHER_DOMAINS_MAX))]
    pub other_domains: Vec<String>,
    /// Only with the parameter `binding` or `route`: the binding that made the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<ExplainedBinding>,
}

/// Maximum number of policies that `/v1/explain` lists although they do not apply.
pub const OTHER_POLICIES_MAX: usize = 50;
/// Maximum number of other domains that it names.
pub const OTHER_DOMAINS_MAX: usize = 10;

/// A policy that applies to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppliedPolicy {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// The entries that it counts by. An IP address is shown as the network that it is counted by.
    pub client: BTreeMap<String, String>,
    /// A `Shadow` policy denies nothing.
    #[schemars(with = "String", extend("enum" = [Enforcement::Enforce, Enforcement::Shadow]))]
    pub enforcement: Enforcement,
    /// The conditions of the override that applies, as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overridden_for: Option<String>,
    /// The override that applies, as `namespace/name`, unless it is an inline override.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_override: Option<String>,
    /// Present only if an override exempts the client. `limits` is then empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exempt: bool,
    /// Its limits. If the request is admitted, they show the state after the charge.
    pub limits: Vec<ExplainedLimit>,
    /// Likely mistakes, as text. A warning appears if a stricter policy keeps the client from reaching a limit, or if
    /// several descriptors charge the same account. For an exceeded limit, warnings name the `overrideKeys` that the
    /// request lacks, and explain a denial of a request that has no cost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Up to 16 keys that decide which override applies, without those in `client`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub override_keys: Vec<String>,
}

/// A limit that applies to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedLimit {
    /// The name of the limit.
    pub name: String,
    /// How it counts.
    #[schemars(schema_with = "algorithm")]
    pub algorithm: Algorithm,
    /// The hits per window. For a token bucket it is the capacity, and for an [account](../accounts.md#accounts) it
    /// includes the grants.
    pub limit: u64,
    /// What is left of the limit.
    pub remaining: u64,
    /// Only for a calendar limit or a balance: what is used or reserved. It can exceed `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    /// What the numbers count. Absent for hits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// Present only if the limit counts, but [denies nothing](../accounts.md#soft-limits).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub soft: bool,
    /// Only for a limit that [overflows](../accounts.md#allowance-first-then-credit): the name of its balance. A request
    /// can take the `remaining` of both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflow_to: Option<String>,
    /// Whether this limit denies the request, or would if it were enforced.
    pub exceeded: bool,
    /// Seconds until the whole limit is available again, rounded up. For a calendar limit, until its window ends.
    pub reset_seconds: u64,
    /// Only for a calendar limit: when its window ends, in UTC, as in `2027-02-01T00:00:00Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub reset_at: Option<String>,
    /// Seconds until this limit would admit the request. `null` if it does now, or never will. For a concurrency limit
    /// it is only a retry interval, because slots can be released at any time.
    pub retry_seconds: Option<u64>,
    /// Only while its `blockFor` blocks the client: the seconds until that ends, rounded up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_seconds: Option<u64>,
}

/// A policy that does not apply to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OtherPolicy {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// Why it does not apply, as text.
    pub reason: String,
}

/// Active reservations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Holds")]
pub struct HoldList {
    /// Up to 100 active reservations, the earliest expiry first.
    pub holds: Vec<LiveHold>,
}

/// A reservation without its id, with which others could settle it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ListedReservation")]
pub struct LiveHold {
    /// Its owner, or `null`.
    pub owner: Option<String>,
    /// Seconds until it expires.
    pub expires_in_seconds: f64,
    /// Up to 10 limits that it has charged.
    pub charges: Vec<HeldCharge>,
}

/// What a reservation has charged to one limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeldCharge {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// The name of the limit.
    pub limit: String,
    /// The reserved hits. For a `Concurrency` limit, the number of slots.
    pub hits: u64,
}

/// What clients have requested in the last 10 to 20 minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Usage")]
pub struct UsageAnswer {
    /// The time that it covers.
    pub seconds: u64,
    /// The number of members.
    pub members: usize,
    /// How many of them are included. Each member counts the requests that it received.
    pub reporting: usize,
    /// How many members have lost their earlier counts in a restart, and cover less than half of the time.
    pub restarted: usize,
    /// The policies, those with the most hits first.
    pub policies: Vec<PolicyUsage>,
    /// The number of other policies that were used. None of them has more hits than the last one in the list.
    pub policies_omitted: usize,
    /// The total over all enforced policies, including omitted ones. A request counts once for each policy that counts
    /// it.
    // 0 from nodes before 0.3, like `denied`.
    #[serde(default)]
    pub hits: u64,
    /// How many of those hits were denied.
    #[serde(default)]
    pub denied: u64,
    /// Requests that matched no policy, the most frequent first. Each member keeps 32 entries. Empty in the usage of
    /// one policy.
    #[serde(default)]
    pub unmatched: Vec<UnmatchedRequests>,
    /// A histogram of how long the members' decisions took since each member started. Subtract two responses to get the
    /// histogram of the time between them. Absent in the usage of one policy, and for a token that is limited to some
    /// domains.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub latency: Vec<LatencyBucket>,
}

/// Requests with the same domain and keys that matched no policy. Their values are not kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnmatchedRequests {
    /// Their domain, as the client sent it.
    pub domain: String,
    /// The keys of all their descriptors, sorted. At most 16.
    pub keys: Vec<String>,
    /// How many there were. It is a lower bound if a member has seen more than 32 kinds.
    pub requests: u64,
}

/// A cumulative bucket of a histogram, as in Prometheus.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LatencyBucket {
    /// Its upper bound. `null` in the last bucket, which has all decisions.
    pub microseconds: Option<u64>,
    /// How many decisions took at most that long.
    pub decisions: u64,
}

/// What the clients of one policy have requested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyUsage {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// The requested hits, including the `denied` ones. Requests that another policy denied, or that got no decision,
    /// are not counted.
    pub hits: u64,
    /// How many of them this policy denied. A `Shadow` policy counts those that it would have denied.
    pub denied: u64,
    /// The maximum error of a client's `hits`: at least `hits - error - denied` were admitted. It is 0 if, on every
    /// node, the policy has at most 50 clients and is one of the 200 busiest policies.
    pub error: u64,
    /// Its clients, those with the most hits first.
    pub clients: Vec<ClientUsage>,
    /// The domain of the policy.
    // Empty from nodes before 0.3.
    #[serde(default)]
    pub domain: String,
    /// Present only for a `Shadow` policy. Its denials and blocks are only reported.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shadow: bool,
}

/// What one client has requested of a policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientUsage {
    /// The entries by which the policy counts: none with `countBy: []`. Ids of the bucket API are masked.
    pub client: BTreeMap<String, String>,
    /// The requested hits, including the `denied` ones.
    pub hits: u64,
    /// At least this many of them were denied.
    pub denied: u64,
    /// At least this many were admitted while less than 20 % of a limit remained.
    pub near_limit: u64,
    /// Only while a limit with `blockFor` blocks the client: the seconds until that ends, rounded up. Absent for a
    /// shortened name. An exemption by keys other than those in `client` is not considered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_seconds: Option<u64>,
}

impl ClientUsage {
    /// At least so many of its hits were admitted. `error` is that of its policy: so many of `hits` may be those of others.
    pub fn admitted_min(&self, error: u64) -> u64 {
        self.hits.saturating_sub(error).saturating_sub(self.denied).max(self.near_limit)
    }
}
