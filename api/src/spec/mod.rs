//! The specs of `QuotaPolicy`, `QuotaOverride` and `QuotaBinding`, and their schemas. Their rules exist twice: in these
//! schemas, as bounds, patterns and CEL for the API server, and in the conversion to the types of [`quorate_limits`].
//! `crds/tests/admission` checks both against one table, which lists each rule that only one of them has.
//!
//! Every string, list and map has a bound. Without it the API server could not estimate the cost of the rules and would
//! reject the definition. `maxLength` counts characters and the limiter counts bytes, so the rules use `bytes(…)`.

use quorate_limits::{AccountOptions, TemplateError};
pub use quorate_limits::{Algorithm, Consistency, Enforcement, OnExpiry, OnUnavailable, Overdraft, Period};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

pub use self::accounts::AccountsSpec;
use self::accounts::grace_within;
pub use self::binding_cost::{CostFrom, CostSpec, WeightsSpec};
pub use self::inline_overrides::{OverrideLimit, OverrideSpec};
use self::inline_overrides::{for_each_override, no_override_with};
pub use self::limits::LimitSpec;
pub(crate) use self::limits::algorithm;
pub(crate) use self::limits::{DEFAULT_LIMIT_NAME, SOFT_OVERFLOW, TWO_UNNAMED};
use self::lockouts::{BLOCK_OF_EVERYBODY, BLOCK_WITH_ACCOUNTS, BLOCK_WITH_LEASES, BLOCK_WITH_OVERDRAFT, no_block_with};
pub use self::matches::{AddressSpec, Match};
use self::matches::{distinct_matches, valid_networks};
pub use self::quota_binding::{
    BINDING_KIND, BindingDocument, KeyFrom, KeySpec, QuotaBindingSpec, ROUTE_GROUP, ROUTE_KIND, TargetRef,
};
pub(crate) use self::quota_binding::{
    NAMES_MISPLACED, NO_NAMESPACE, NO_SECTION, ONLY_WITH_MODEL_USAGE, TIMEOUT_BOUNDS, key_from,
};
pub(crate) use self::quota_override::{NO_WINDOW, ONLY_NEGATED};
pub use self::quota_override::{OVERRIDE_KIND, ObjectLimit, OverrideDocument, PolicyRef, QuotaOverrideSpec};
use self::templates::{
    TEMPLATE_KEY_COUNTED, TEMPLATE_WITH_ACCOUNTS, TEMPLATE_WITH_NOT, for_each_template, no_template_with,
};
use crate::duration::Duration;

mod accounts;
pub(crate) mod binding_cost;
mod inline_overrides;
mod limits;
pub(crate) mod lockouts;
mod matches;
mod quota_binding;
mod quota_override;
pub(crate) mod templates;

/// The group and version of the resource.
pub const API_VERSION: &str = "quorate.dev/v1alpha1";
pub const KIND: &str = "QuotaPolicy";
/// The namespace of an object in a file that sets none.
pub const DEFAULT_NAMESPACE: &str = "default";
/// Maximum number of entries in a descriptor, and so of keys in a binding.
pub const ENTRIES_MAX: usize = 16;
/// Maximum length of a domain.
pub const DOMAIN_BYTES_MAX: usize = 128;

/// A `QuotaPolicy` as the HTTP API shows it: the resource without what only Kubernetes knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "QuotaPolicy")]
pub struct PolicyDocument {
    /// The group and version of the resource.
    #[schemars(extend("const" = API_VERSION))]
    api_version: String,
    /// The kind of the resource.
    #[schemars(extend("const" = KIND))]
    kind: String,
    /// Its name and namespace.
    pub metadata: PolicyMetadata,
    /// The same fields as on Kubernetes.
    pub spec: QuotaPolicySpec,
}

impl PolicyDocument {
    pub fn new(metadata: PolicyMetadata, spec: QuotaPolicySpec) -> Self {
        Self { api_version: API_VERSION.to_owned(), kind: KIND.to_owned(), metadata, spec }
    }
}

/// The name and namespace of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Metadata")]
pub struct PolicyMetadata {
    /// The name of the object.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub name: Option<String>,
    /// Its namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = DEFAULT_NAMESPACE))]
    pub namespace: Option<String>,
}

const STARTS_ON_UNFIT: &str =
    "an override's startsOn does not fit the period; give 1 to 7 for Week, 1 to 31 for Month, and none for others";
pub(crate) const NO_ACCOUNT_LIMIT: &str =
    "needs a CalendarWindow or Balance limit; add one to limits, or remove accounts";
pub(crate) const SHARED_WITH_ACCOUNTS: &str = "countBy: [] cannot be combined with accounts, because an account belongs to \
    a client; name a key in countBy, or remove accounts";
pub(crate) const NO_ACCOUNTS: &str = "is required for a Balance; write accounts: {}";

/// How many requests a client may make, and what happens beyond that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `limits`")]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.clusterRef)", "message": "is missing; write clusterRef: {name: …}", "fieldPath": ".clusterRef"},
    {
        "rule": "!has(self.addresses) || self.addresses.all(a, a.key in self.countBy)",
        "message": "a key is not in countBy; add it there, or remove it from addresses",
        "fieldPath": ".addresses",
    },
    for_each_override(
        "true",
        "sets.contains(self.limits.map(b, b.name), o.limits.map(l, l.name))",
        "an override's limit is not a limit of this policy; name one of spec.limits",
    ),
    no_override_with(
        "has(l.burst)",
        "b.algorithm != 'TokenBucket'",
        "an override's burst is only valid for TokenBucket; leave it out of other limits",
    ),
    for_each_override(
        "b.algorithm == 'TokenBucket'",
        "o.limits.all(l, !has(l.burst) || l.burst > 0 || \
         (has(l.limit) ? l.limit == 0 : !self.limits.exists(b, b.name == l.name && b.limit > 0)))",
        "a burst of 0 would admit nothing; give at least 1, or set limit to 0 to deny everything",
    ),
    no_override_with(
        "has(l.window)",
        "b.algorithm == 'Concurrency'",
        "an override's window is not valid for Concurrency; only its limit can be changed",
    ),
    no_override_with(
        "has(l.window)",
        "has(b.period)",
        "an override's window is not valid for CalendarWindow; only its limit, timeZone, startsOn and soft can be changed",
    ),
    no_override_with(
        "has(l.timeZone) || has(l.startsOn)",
        "!has(b.period)",
        "an override's timeZone and startsOn are only valid for CalendarWindow; leave them out of other limits",
    ),
    no_override_with("has(l.startsOn)", "has(b.period) && b.period != 'Month' && b.period != 'Week'", STARTS_ON_UNFIT),
    no_override_with("has(l.startsOn) && l.startsOn > 7", "has(b.period) && b.period == 'Week'", STARTS_ON_UNFIT),
    no_override_with(
        "has(l.window)",
        "b.algorithm == 'Balance'",
        "an override's window is not valid for Balance; only its limit and soft can be changed",
    ),
    no_override_with(
        "has(l.soft) && l.soft",
        "!has(b.period) && b.algorithm != 'Balance'",
        "an override's soft is only valid for CalendarWindow and Balance; leave it out of other limits",
    ),
    no_override_with("has(l.soft) && l.soft", "has(b.overflowTo)", SOFT_OVERFLOW),
    {
        "rule": "self.limits.all(l, !has(l.overflowTo) || self.limits.exists(b, b.name == l.overflowTo && \
                 b.algorithm == 'Balance' && has(b.unit) == has(l.unit) && (!has(b.unit) || b.unit == l.unit)))",
        "message": "overflowTo names no Balance of this policy with the same unit; correct it, or add one",
        "fieldPath": ".limits",
    },
    {
        "rule": "self.limits.all(l, !has(l.overflowTo) || \
                 self.limits.exists_one(b, has(b.overflowTo) && b.overflowTo == l.overflowTo))",
        "message": "two limits have the same overflowTo; give each a Balance of its own",
        "fieldPath": ".limits",
    },
    grace_within("Minute", "1m"),
    grace_within("Hour", "1h"),
    grace_within("Day", "24h"),
    {
        "rule": "has(self.accounts) || !self.limits.exists(b, b.algorithm == 'Balance')",
        "message": NO_ACCOUNTS,
        "fieldPath": ".accounts",
    },
    {
        "rule": "!has(self.accounts) || self.limits.exists(b, b.algorithm == 'CalendarWindow' || b.algorithm == 'Balance')",
        "message": NO_ACCOUNT_LIMIT,
        "fieldPath": ".accounts",
    },
    {
        "rule": "!has(self.consistency) || self.consistency != 'Leased' || !(has(self.accounts) || \
                 self.limits.exists(b, has(b.unit) || (has(b.soft) && b.soft)) || (has(self.overrides) && \
                 self.overrides.exists(o, has(o.limits) && o.limits.exists(l, has(l.soft) && l.soft))))",
        "message": "Leased cannot be combined with unit, soft or accounts, because a lost lease counts as used; use Exact",
        "fieldPath": ".consistency",
    },
    {"rule": "!has(self.accounts) || size(self.countBy) > 0", "message": SHARED_WITH_ACCOUNTS, "fieldPath": ".countBy"},
    {"rule": "size(self.limits.filter(l, l.name == 'default')) < 2", "message": TWO_UNNAMED, "fieldPath": ".limits"},
    no_block_with("has(self.consistency) && self.consistency == 'Leased'", BLOCK_WITH_LEASES),
    no_block_with("has(self.overdraft) && self.overdraft == 'Allow'", BLOCK_WITH_OVERDRAFT),
    no_block_with("size(self.countBy) == 0", BLOCK_OF_EVERYBODY),
    no_block_with("has(self.accounts)", BLOCK_WITH_ACCOUNTS),
    for_each_template("!has(m.not) || !m.not", TEMPLATE_WITH_NOT),
    for_each_template("!(m.key in self.countBy)", TEMPLATE_KEY_COUNTED),
    for_each_template("!has(self.accounts)", TEMPLATE_WITH_ACCOUNTS),
    no_template_with(TemplateError::NotAbsolute),
    no_template_with(TemplateError::TooLong),
    no_template_with(TemplateError::Query),
    no_template_with(TemplateError::Percent),
    no_template_with(TemplateError::Colon),
    no_template_with(TemplateError::Wildcard),
]))]
pub struct QuotaPolicySpec {
    /// The cluster that enforces the policy. A cluster in another namespace must admit the policy's namespace. Required
    /// on Kubernetes, and ignored in files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<ClusterRef>,
    /// The domain whose requests the policy counts. At most 128 bytes.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = 128))]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "bytes(self).size() <= 128", "message": "has more than 128 bytes; give at most 128"},
    ]))]
    pub domain: String,
    /// Conditions that one descriptor must all meet. Duplicates are refused. Without conditions, the policy applies to
    /// every descriptor of the domain that has the `countBy` keys.
    #[serde(default, rename = "match", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[schemars(extend("x-kubernetes-validations" = [distinct_matches(), valid_networks()]))]
    pub matches: Vec<Match>,
    /// The keys that identify a client: each combination of their values has its own counter. A descriptor that lacks
    /// one of the keys does not match. An empty list makes one counter for all requests. Keys must be distinct, and
    /// have at most 256 bytes.
    #[serde(default = "default_count_by")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 256)))]
    // Server-side apply would merge a set with its default, and turn `[]` into `[client_id]`.
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "self.all(key, bytes(key).size() <= 256)", "message": "a key has more than 256 bytes"},
        {
            "rule": "self.all(key, self.exists_one(other, other == key))",
            "message": "a key is a duplicate; name each key once",
        },
    ]))]
    pub count_by: Vec<String>,
    /// The keys of `countBy` whose values are IP addresses, which are then counted by network.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["key"]))]
    pub addresses: Vec<AddressSpec>,
    /// The limits. A request is admitted only if all of them admit it.
    #[schemars(length(min = 1, max = 16))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub limits: Vec<LimitSpec>,
    /// Different limits for more specific matches. Of those with the highest priority, the most specific override
    /// applies; an exact value precedes the longest prefix. For more than a few clients, use `QuotaOverride` objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub overrides: Vec<OverrideSpec>,
    /// What happens to a request that exceeds the limits.
    #[serde(default)]
    #[schemars(schema_with = "enforcement")]
    pub enforcement: Enforcement,
    /// The answer when there is no decision in time.
    #[serde(default)]
    #[schemars(schema_with = "on_unavailable")]
    pub on_unavailable: OnUnavailable,
    /// What happens to a request that needs more quota than is left. `Allow` admits it if any quota is left, and
    /// charges it in full. Use that for costs that are known only afterwards.
    // Older nodes do not know it, so its default is left out, as in `onExpiry`.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(schema_with = "overdraft")]
    pub overdraft: Overdraft,
    /// What happens to the hits of a reservation that is never settled: they stay charged, or are given back.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(schema_with = "on_expiry")]
    pub on_expiry: OnExpiry,
    /// `Leased` lets each node admit requests by itself, from quota that it leases for up to a second. That is much
    /// faster than `Exact`, and still never exceeds the limit. A lost lease counts as used, so `Leased` cannot be
    /// combined with `unit`, `soft` or `accounts`.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(schema_with = "consistency")]
    pub consistency: Consistency,
    /// How long the cluster keeps the clients' usage after the policy is deleted: at most 8784h (366 days). If you
    /// create the policy again in that time, it continues with that usage. With 0s, deleting the policy resets all its
    /// clients. Defaults to 35d with `accounts`, and otherwise to 0s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": Duration::rule("self", "0s", "8784h"), "message": "is out of bounds; give at most 8784h (366 days)"},
    ]))]
    pub keep_use_for: Option<Duration>,
    /// Keeps an account for each client: its name, and its usage of each `CalendarWindow` and `Balance` limit by
    /// period. The policy needs at least one such limit, and a key in `countBy`. Required for a `Balance`;
    /// `accounts: {}` is enough.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accounts: Option<AccountsSpec>,
}

impl QuotaPolicySpec {
    /// `keepUseFor`, or its default with accounts. `None` if neither is set, so that a deletion keeps nothing.
    pub fn kept_use(&self) -> Option<Duration> {
        self.keep_use_for.or_else(|| self.accounts.as_ref().and(Duration::from_nanos(AccountOptions::KEEP_USE_NS)))
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `name`")]
pub struct ClusterRef {
    /// The cluster's name.
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// The cluster's namespace, which must admit the policy's own (`allowedNamespaces`). Defaults to the policy's
    /// namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

/// The domain of requests and policies that name none.
pub const DEFAULT_DOMAIN: &str = "default";

pub(crate) fn default_domain() -> String {
    DEFAULT_DOMAIN.to_owned()
}

fn default_count_by() -> Vec<String> {
    vec!["client_id".to_owned()]
}

fn enforcement(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["Enforce", "Shadow", "Disabled"] })
}

fn on_unavailable(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["Deny", "Allow"] })
}

fn overdraft(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["Deny", "Allow"] })
}

fn consistency(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["Exact", "Leased"], "default": "Exact" })
}

fn on_expiry(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["Keep", "Refund"] })
}
