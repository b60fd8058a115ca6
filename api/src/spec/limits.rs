//! A limit of a policy, and the schemas of the values that overrides may replace.

use quorate_limits::{Algorithm, Costs, Limit, Period};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::lockouts::{BLOCK_ALGORITHMS, BLOCK_WITH_UNIT, block_covers_window};
use crate::duration::Duration;

/// One named limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `limit` and `window`")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "has(self.window) || self.algorithm == 'Concurrency' || self.algorithm == 'CalendarWindow' || \
                 self.algorithm == 'Balance' || has(self.period) || has(self.holdTimeout)",
        "message": "window is missing; give the time within which the limit counts",
        "fieldPath": ".window",
    },
    {
        "rule": "!has(self.window) || self.algorithm != 'Concurrency'",
        "message": "window is not valid for Concurrency; give holdTimeout",
        "fieldPath": ".window",
    },
    {
        "rule": "has(self.holdTimeout) || self.algorithm != 'Concurrency'",
        "message": "holdTimeout is missing; give the longest time of a reservation that is not renewed",
        "fieldPath": ".holdTimeout",
    },
    {
        "rule": "!has(self.holdTimeout) || self.algorithm == 'Concurrency'",
        "message": "holdTimeout is only valid for Concurrency; write algorithm: Concurrency, or leave it out",
        "fieldPath": ".holdTimeout",
    },
    {
        "rule": "!has(self.burst) || self.algorithm == 'TokenBucket'",
        "message": "burst is only valid for TokenBucket; write algorithm: TokenBucket, or leave it out",
        "fieldPath": ".burst",
    },
    {
        "rule": "!has(self.burst) || self.burst > 0 || self.limit == 0",
        "message": "a burst of 0 would admit nothing; give at least 1, or set limit to 0 to deny everything",
        "fieldPath": ".burst",
    },
    {
        "rule": "!has(self.window) || self.algorithm != 'CalendarWindow'",
        "message": "window is not valid for CalendarWindow; give period",
        "fieldPath": ".window",
    },
    {
        "rule": "has(self.period) || self.algorithm != 'CalendarWindow'",
        "message": "period is missing; give Minute, Hour, Day, Week, Month or Year",
        "fieldPath": ".period",
    },
    {
        "rule": "self.algorithm == 'CalendarWindow' || !(has(self.period) || has(self.timeZone) || has(self.startsOn))",
        "message": "period, timeZone and startsOn are only valid for CalendarWindow; write algorithm: CalendarWindow, or \
                    leave them out",
    },
    {
        "rule": "!has(self.startsOn) || !has(self.period) || self.period == 'Month' || self.period == 'Week'",
        "message": "startsOn is only valid for the periods Week and Month; leave it out",
        "fieldPath": ".startsOn",
    },
    {
        "rule": "!has(self.startsOn) || !has(self.period) || self.period != 'Week' || self.startsOn <= 7",
        "message": "startsOn is out of bounds for a Week; give 1 (Monday) to 7 (Sunday)",
        "fieldPath": ".startsOn",
    },
    {
        "rule": "!has(self.window) || self.algorithm != 'Balance'",
        "message": "window is not valid for Balance, which never resets; leave it out",
        "fieldPath": ".window",
    },
    {
        "rule": "!has(self.unit) || self.algorithm != 'Concurrency'",
        "message": "unit is not valid for Concurrency, which counts slots; leave it out",
        "fieldPath": ".unit",
    },
    {
        "rule": "!has(self.soft) || !self.soft || self.algorithm == 'CalendarWindow' || self.algorithm == 'Balance'",
        "message": "soft is only valid for CalendarWindow and Balance; leave it out of other limits",
        "fieldPath": ".soft",
    },
    {
        "rule": "!has(self.overflowTo) || self.algorithm == 'CalendarWindow'",
        "message": "overflowTo is only valid for CalendarWindow; leave it out of other limits",
        "fieldPath": ".overflowTo",
    },
    {
        "rule": "!has(self.overflowTo) || !has(self.soft) || !self.soft",
        "message": SOFT_OVERFLOW,
        "fieldPath": ".soft",
    },
    {
        "rule": "!has(self.blockFor) || self.algorithm in ['FixedWindow', 'SlidingWindow', 'TokenBucket']",
        "message": BLOCK_ALGORITHMS,
        "fieldPath": ".blockFor",
    },
    {"rule": "!has(self.blockFor) || !has(self.unit)", "message": BLOCK_WITH_UNIT, "fieldPath": ".blockFor"},
    block_covers_window(),
]))]
pub struct LimitSpec {
    /// Unique within the policy; lower case letters, digits and dashes.
    #[serde(default = "default_limit_name")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// How it counts: `FixedWindow` (starts with its first hit), `SlidingWindow` (counts the hits of the last window at
    /// any time), `TokenBucket` (refills steadily), `CalendarWindow` (a day, a month or another period of the
    /// calendar), `Concurrency` (slots that reservations take), `Balance` (never resets; needs `accounts`).
    #[serde(default = "default_algorithm")]
    #[schemars(schema_with = "algorithm")]
    pub algorithm: Algorithm,
    /// Hits per window, or slots for `Concurrency`; 0 denies everything. For a `Balance`, the amount with which a new
    /// account starts.
    #[schemars(schema_with = "hits")]
    pub limit: i64,
    /// The window's length, from 1ms to 8784h (366 days). Required except for `CalendarWindow`, `Concurrency` and `Balance`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [window_bounds()]))]
    pub window: Option<Duration>,
    /// Required for `Concurrency`: how long a reservation can hold slots without a renewal, from 1s to 24h. If a client
    /// vanishes, its slots are free again after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [
        {
            "rule": Duration::rule("self", "1s", "24h"),
            "message": "is out of bounds; give 1s to 24h",
        },
    ]))]
    pub hold_timeout: Option<Duration>,
    /// The capacity of a `TokenBucket` in hits. Defaults to `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "optional_hits")]
    pub burst: Option<i64>,
    /// The period of a `CalendarWindow`, at whose end counting starts from zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "period")]
    pub period: Option<Period>,
    /// The case-sensitive IANA time zone of a `CalendarWindow`, such as `Europe/Berlin`. Defaults to `UTC`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time_zone")]
    pub time_zone: Option<String>,
    /// The day on which a period starts: for `Month` 1 to 31, where a shorter month uses its last day; for `Week` 1
    /// (Monday) to 7. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 31))]
    pub starts_on: Option<i64>,
    /// The limit counts a request's cost in this unit, such as `tokens`, instead of its hits. Letters, digits, `.`, `_`
    /// and `-`. Not for `Concurrency`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = Costs::UNIT_BYTES_MAX), regex(pattern = r"^[-._A-Za-z0-9]+$"))]
    pub unit: Option<String>,
    /// `true` makes a `CalendarWindow` or `Balance` count beyond its limit, and deny nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub soft: bool,
    /// The name of a `Balance` with the same unit that pays for what exceeds this `CalendarWindow`. A cost is then
    /// taken once: from what is left of the period, and the rest from the balance. Two limits cannot share a balance. A
    /// limit with `overflowTo` cannot be `soft`; make its balance soft instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub overflow_to: Option<String>,
    /// A client that this limit denies stays blocked for this long: at least `window`, and at most 8784h (366 days).
    /// Only for `FixedWindow`, `SlidingWindow` and `TokenBucket`.
    ///
    /// It cannot be combined with `unit`, `accounts`, `overdraft: Allow`, `consistency: Leased` (a lease would admit a
    /// blocked client) or `countBy: []` (one client would block everybody).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": Duration::rule("self", "0s", "8784h"), "message": "is too long; give at most 8784h (366 days)"},
    ]))]
    pub block_for: Option<Duration>,
}

/// The name of a limit that is written without one, in a policy or in an override.
pub(crate) const DEFAULT_LIMIT_NAME: &str = "default";
pub(crate) const TWO_UNNAMED: &str =
    "two limits have the name default, which a limit without a name gets; give each limit its own name";

pub(super) fn default_limit_name() -> String {
    DEFAULT_LIMIT_NAME.to_owned()
}

fn default_algorithm() -> Algorithm {
    Algorithm::SlidingWindow
}

pub(crate) const SOFT_OVERFLOW: &str =
    "a limit with overflowTo cannot be soft; make its Balance soft, so that what exceeds the credit is overage";

pub(super) fn window_bounds() -> Value {
    json!({
        "rule": Duration::rule("self", "1ms", "8784h"),
        "message": "is out of bounds; give 1ms to 8784h (366 days)",
    })
}

pub(crate) fn algorithm(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "enum": ["FixedWindow", "SlidingWindow", "TokenBucket", "Concurrency", "CalendarWindow", "Balance"],
    })
}

fn period(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["Minute", "Hour", "Day", "Week", "Month", "Year"], "nullable": true })
}

/// The rule fails to evaluate for a zone that the API server does not know. The pattern excludes offsets, which CEL
/// would accept. So would it accept `Local`, and other files of the API server's machine, which begin in lower case.
pub(super) fn time_zone(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "nullable": true,
        "maxLength": 64,
        "pattern": "^[A-Za-z][-+/_A-Za-z0-9]*$",
        "x-kubernetes-validations": [{
            "rule": "self != 'Local' && self < 'a' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0",
            "message": "is not a known time zone; give an IANA name in its exact case, such as Europe/Berlin or UTC",
        }],
    })
}

fn hits(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "integer", "format": "int64", "minimum": 0, "maximum": Limit::LIMIT_MAX })
}

pub(super) fn optional_hits(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = hits(generator);
    schema.insert("nullable".to_owned(), true.into());
    schema
}
