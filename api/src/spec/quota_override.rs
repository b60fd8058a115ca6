//! The spec of a `QuotaOverride`: an override that is an object of its own.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::inline_overrides::{limits_or_exempt, not_limits_and_exempt};
use super::limits::{default_limit_name, optional_hits, time_zone};
use super::lockouts::BLOCK_IN_OVERRIDE;
use super::matches::{Match, distinct_matches, valid_networks};
use super::templates::no_templates;
use super::{API_VERSION, PolicyMetadata};
use crate::duration::Duration;

pub const OVERRIDE_KIND: &str = "QuotaOverride";

pub(crate) const NO_WINDOW: &str = "cannot be changed by a QuotaOverride, because open reservations would be settled in \
    the wrong window; change limit instead, or use an inline override in the policy";
pub(crate) const ONLY_NEGATED: &str = "has only conditions with not: true; add one that selects the clients";

/// A `QuotaOverride` as the HTTP API shows it: the resource without what only Kubernetes knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "QuotaOverride")]
pub struct OverrideDocument {
    /// The group and version of the resource.
    #[schemars(extend("const" = API_VERSION))]
    api_version: String,
    /// The kind of the resource.
    #[schemars(extend("const" = OVERRIDE_KIND))]
    kind: String,
    /// Its name and namespace.
    pub metadata: PolicyMetadata,
    /// The same fields as on Kubernetes.
    pub spec: QuotaOverrideSpec,
}

impl OverrideDocument {
    pub fn new(metadata: PolicyMetadata, spec: QuotaOverrideSpec) -> Self {
        Self { api_version: API_VERSION.to_owned(), kind: OVERRIDE_KIND.to_owned(), metadata, spec }
    }
}

/// Other limits for some clients of a policy, or their exemption from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `policyRef`, `match` and `limits`")]
#[schemars(extend("x-kubernetes-validations" = [limits_or_exempt(), not_limits_and_exempt()]))]
pub struct QuotaOverrideSpec {
    /// The policy whose limits it changes, in the same namespace.
    pub policy_ref: PolicyRef,
    /// Conditions that must all hold within the descriptor that matched the policy. At least one must be without `not`.
    #[serde(rename = "match")]
    #[schemars(length(min = 1, max = 16))]
    #[schemars(extend("x-kubernetes-validations" = [
        distinct_matches(),
        valid_networks(),
        no_templates(),
        {"rule": "size(self) == 0 || self.exists(m, !has(m.not) || !m.not)", "message": ONLY_NEGATED},
    ]))]
    pub matches: Vec<Match>,
    /// The limits that differ from the policy. Give either `limits` or `exempt: true`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub limits: Vec<ObjectLimit>,
    /// `true` exempts these requests from the policy: it neither counts nor denies them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exempt: bool,
    /// If several overrides match a request, the highest priority wins, even over a more specific override. Defaults to
    /// 0, and may be negative.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[schemars(range(min = i32::MIN, max = i32::MAX))]
    pub priority: i32,
    /// The time from which it has no effect, in RFC 3339, such as `2027-01-31T00:00:00Z`. The object stays until it is
    /// deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), extend("format" = "date-time"))]
    pub expires_at: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `name`")]
pub struct PolicyRef {
    /// The policy's name.
    #[schemars(length(min = 1, max = 253))]
    #[schemars(regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$"))]
    pub name: String,
}

/// Values that replace those of the policy's limit with the same name. At least one is required.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `name` and the values that differ")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "has(self.limit) || has(self.burst) || has(self.timeZone) || has(self.startsOn) || has(self.soft) || \
                 has(self.window) || has(self.blockFor)",
        "message": "changes nothing; give limit, burst, timeZone, startsOn or soft",
    },
    {"rule": "!has(self.window)", "message": NO_WINDOW, "fieldPath": ".window"},
    {
        "rule": "!has(self.burst) || self.burst > 0 || (has(self.limit) && self.limit == 0)",
        "message": "a burst of 0 would admit nothing; give at least 1, or set limit to 0 to deny everything",
        "fieldPath": ".burst",
    },
]))]
pub struct ObjectLimit {
    /// The name of one of the policy's limits.
    #[serde(default = "default_limit_name")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// Hits per window, or slots; 0 denies everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "optional_hits")]
    pub limit: Option<i64>,
    /// The capacity of a `TokenBucket` in hits. If only `limit` is given, the capacity equals it. To deny everything,
    /// set `limit` to 0, not `burst`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "optional_hits")]
    pub burst: Option<i64>,
    /// The case-sensitive IANA time zone of a `CalendarWindow`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time_zone")]
    pub time_zone: Option<String>,
    /// The day on which the `Month` (1 to 31) or `Week` (1 to 7) of a `CalendarWindow` starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 31))]
    pub starts_on: Option<i64>,
    /// Whether a `CalendarWindow` or `Balance` only counts, and denies nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soft: Option<bool>,
    /// Not allowed: only an inline override can change a window.
    // In the schema, so that the API server gives the reason instead of dropping an unknown field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Duration>,
    /// Not allowed in an override. Set it in the policy's limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "false", "message": BLOCK_IN_OVERRIDE}]))]
    pub block_for: Option<Duration>,
}
