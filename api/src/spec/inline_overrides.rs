//! The overrides in the spec of a policy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::limits::{default_limit_name, optional_hits, time_zone, window_bounds};
use super::lockouts::BLOCK_IN_OVERRIDE;
use super::matches::{Match, distinct_matches};
use super::templates::no_templates;
use crate::duration::Duration;

/// Different limits for more specific matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `match` and `limits`")]
#[schemars(extend("x-kubernetes-validations" = [limits_or_exempt(), not_limits_and_exempt()]))]
pub struct OverrideSpec {
    /// Conditions that must all hold within the descriptor that matched the policy.
    #[serde(rename = "match")]
    #[schemars(length(min = 1, max = 16))]
    #[schemars(extend("x-kubernetes-validations" = [distinct_matches(), no_templates()]))]
    pub matches: Vec<Match>,
    /// The limits that differ from the policy. Give either `limits` or `exempt: true`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub limits: Vec<OverrideLimit>,
    /// `true` exempts these requests from the policy: it neither counts nor denies them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exempt: bool,
    /// If several overrides match a request, the highest priority wins, even over a more specific override. Defaults to
    /// 0, and may be negative.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[schemars(range(min = i32::MIN, max = i32::MAX))]
    pub priority: i32,
}

/// Values that replace those of the limit with the same name. At least one is required.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `name` and the figures that differ")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "has(self.limit) || has(self.window) || has(self.burst) || has(self.timeZone) || has(self.startsOn) || \
                 has(self.soft) || has(self.blockFor)",
        "message": "changes nothing; give limit, window, burst, timeZone, startsOn or soft",
    },
]))]
pub struct OverrideLimit {
    /// The name of one of the policy's limits.
    #[serde(default = "default_limit_name")]
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// Hits per window; 0 denies everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "optional_hits")]
    pub limit: Option<i64>,
    /// The window's length, from 1ms to 8784h (366 days). Not for `CalendarWindow`, `Concurrency` or `Balance`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [window_bounds()]))]
    pub window: Option<Duration>,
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
    /// Not allowed in an override. Set it in the policy's limit.
    // In the schema, so that the API server gives the reason instead of dropping an unknown field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "false", "message": BLOCK_IN_OVERRIDE}]))]
    pub block_for: Option<Duration>,
}

pub(super) fn limits_or_exempt() -> Value {
    json!({
        "rule": "has(self.limits) || (has(self.exempt) && self.exempt)",
        "message": "is missing; name the limits that differ, or write exempt: true",
        "fieldPath": ".limits",
    })
}

pub(super) fn not_limits_and_exempt() -> Value {
    json!({
        "rule": "!has(self.limits) || !(has(self.exempt) && self.exempt)",
        "message": "cannot be combined with limits; give only one of them",
        "fieldPath": ".exempt",
    })
}

/// A rule for the spec of a policy: no limit `l` of an inline override fulfils `of_override` while the policy's limit `b` of the
/// same name fulfils `of_policy`.
///
/// The API server evaluates all rules for each write, also of the status, and one step of a loop takes it about 20 µs. Sets of
/// names avoid a loop over overrides × limits × limits.
pub(super) fn no_override_with(of_override: &str, of_policy: &str, message: &str) -> Value {
    let names = format!("o.limits.map(l, {of_override}, l.name), self.limits.map(b, {of_policy}, b.name)");
    let condition = format!("!o.limits.exists(l, {of_override}) || !sets.intersects({names})");
    for_each_override(of_policy, &condition, message)
}

/// A rule for the spec of a policy: if one of its limits `b` fulfils `of_policy`, `condition` holds for each inline override `o`
/// that has limits.
pub(super) fn for_each_override(of_policy: &str, condition: &str, message: &str) -> Value {
    let all = format!("self.overrides.all(o, !has(o.limits) || {condition})");
    json!({
        "rule": format!("!has(self.overrides) || !self.limits.exists(b, {of_policy}) || {all}"),
        "message": message,
        "fieldPath": ".overrides",
    })
}
