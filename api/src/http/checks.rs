//! Checks and reports, and the decisions about them.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use quorate_limits::{Descriptor, GivenLimit, Limit, Request, SpentAt};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::body::BoundedList;
use crate::costs::CostsBody;
use crate::duration::Duration;
use crate::error::quoted;
use crate::error_body::ErrorBody;
use crate::spec::{DOMAIN_BYTES_MAX, ENTRIES_MAX, default_domain};

/// Maximum number of checks in one request.
pub const CHECKS_MAX: usize = 1000;
/// Maximum number of descriptors in a check.
pub const DESCRIPTORS_MAX: usize = 16;
/// Maximum length of the key, and of the value, of an entry.
pub const ENTRY_BYTES_MAX: usize = 256;
/// The most hits that one request charges or refunds.
pub const HITS_MAX: i64 = 1_000_000_000;

/// One request to decide.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors`")]
#[schemars(rename = "Check")]
pub struct CheckBody {
    /// The domain whose policies apply.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = DOMAIN_BYTES_MAX))]
    pub domain: String,
    /// What to count: each descriptor is a list of entries. The hits are charged to each descriptor for each policy
    /// that matches it, [all or nothing](../policies.md#all-or-nothing).
    #[serde(deserialize_with = "descriptors")]
    #[schemars(length(min = 1, max = DESCRIPTORS_MAX), inner(length(min = 1, max = ENTRIES_MAX)))]
    pub descriptors: Vec<Vec<Entry>>,
    /// The hits to charge. 0 only reads the quota and is always admitted, unless the client is blocked or a policy with
    /// [`overdraft: Allow`](../policies.md#overdraft-and-expired-reservations) has no quota left. A negative number is a refund.
    #[serde(default = "one_hit")]
    #[schemars(range(min = -HITS_MAX, max = HITS_MAX))]
    pub hits: i64,
    /// The request's costs by unit, such as `{"tokens":4000}`. A limit with a `unit` counts the cost instead of the
    /// hits. See [Costs](../accounts.md#costs). Not with `partial` or negative hits.
    #[serde(default, skip_serializing_if = "CostsBody::is_empty")]
    pub costs: CostsBody,
    /// A limit for this request. `{"hits":100,"window":"1m"}` sets every matching limit with a window of `1m` to 100
    /// hits, except for token buckets. So any client that may send checks can raise a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<GivenLimitBody>,
    /// If `true`, charges only as many hits as remain, even with `overdraft: Allow`. The response has that number in
    /// `granted`. If it is 0 the request is denied, and `Retry-After` is the time until one hit is available. Not in a
    /// batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub partial: bool,
    /// An idempotency key: requests with the same `id` are charged once. The header `Idempotency-Key` sets it if the
    /// body does not. Not in a batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub id: Option<String>,
    /// How long to wait for quota instead of being denied, at most `1m`. A check never waits for slots. A waiting check
    /// does not trigger `blockFor`. Not in a batch or in combined checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Duration>,
}

impl CheckBody {
    /// A check of one hit, without any option.
    pub fn new(domain: String, descriptors: Vec<Vec<Entry>>) -> Self {
        Self {
            domain,
            descriptors,
            hits: one_hit(),
            costs: CostsBody::default(),
            limit: None,
            partial: false,
            id: None,
            wait: None,
        }
    }
}

/// Hits and costs that were already spent.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors` and `costs`")]
#[schemars(rename = "Report")]
pub struct ReportBody {
    /// The domain whose policies apply.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = DOMAIN_BYTES_MAX))]
    domain: String,
    /// What to count, as in a check.
    #[serde(deserialize_with = "descriptors")]
    #[schemars(length(min = 1, max = DESCRIPTORS_MAX), inner(length(min = 1, max = ENTRIES_MAX)))]
    descriptors: Vec<Vec<Entry>>,
    /// The hits that were spent.
    #[serde(default)]
    #[schemars(range(min = 0, max = HITS_MAX))]
    hits: i64,
    /// The [costs](../accounts.md#costs) that were spent, by unit.
    #[serde(default)]
    costs: CostsBody,
    /// A limit for this request, as in a check.
    limit: Option<GivenLimitBody>,
    /// An idempotency key: a report with the same `id` and body is charged once [within 24 hours](../accounts.md#reports)
    /// if it charges an account, and otherwise within 60 seconds. A report can reuse the `id` of the check before it.
    #[schemars(length(min = 1, max = 64))]
    id: Option<String>,
    /// When it was spent, in RFC 3339. Accounts charge [the period that contains it](../accounts.md#late-usage).
    /// Defaults to now. A future time counts as now.
    #[schemars(extend("format" = "date-time"))]
    pub time: Option<String>,
}

/// Parses the field `time` of a report or an adjustment.
///
/// # Errors
/// It is no time with an offset.
pub fn parse_time(text: &str) -> Result<SpentAt, String> {
    SpentAt::parse(text)
        .ok_or_else(|| format!("time: {} is not a time with an offset; write it as 2027-03-31T23:59:00Z", quoted(text)))
}

impl From<ReportBody> for CheckBody {
    fn from(ReportBody { domain, descriptors, hits, costs, limit, id, time: _ }: ReportBody) -> Self {
        Self { domain, descriptors, hits, costs, limit, partial: false, id, wait: None }
    }
}

/// A limit that a request brings with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `hits` and `window`")]
#[schemars(rename = "GivenLimit")]
pub struct GivenLimitBody {
    /// The hits per window.
    #[schemars(range(max = Limit::LIMIT_MAX))]
    pub hits: u64,
    /// The window of the limits that it replaces.
    pub window: Duration,
}

impl From<CheckBody> for Request {
    fn from(body: CheckBody) -> Self {
        let descriptors = body.descriptors.into_iter().map(|entries| Descriptor {
            entries: entries.into_iter().map(|entry| (entry.key.into(), entry.value.into())).collect(),
            limit: body.limit.as_ref().map(|limit| GivenLimit { hits: limit.hits, window_ns: limit.window.as_nanos() }),
            costs: body.costs.0.clone(),
            ..Descriptor::default()
        });
        Self { domain: body.domain.into(), descriptors: descriptors.collect(), hits: body.hits }
    }
}

/// An entry of a descriptor.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `key` and `value`")]
pub struct Entry {
    /// The key by which policies match and count, such as `client_id`.
    #[schemars(length(min = 1, max = ENTRY_BYTES_MAX))]
    pub key: String,
    /// Its value. It is not decoded.
    #[schemars(length(max = ENTRY_BYTES_MAX))]
    pub value: String,
}

pub(super) fn descriptors<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Vec<Entry>>, D::Error> {
    const EXPECTED: &str = r#"a list, because descriptors is a list of lists: [[{"key":"client_id","value":"alice"}]]"#;

    struct Entries(Vec<Entry>);

    impl<'de> Deserialize<'de> for Entries {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let too_long = |count| format!("has {count} entries; give 1 to {ENTRIES_MAX}");
            let list = BoundedList { max: ENTRIES_MAX, expected: EXPECTED, too_long, item: PhantomData };
            deserializer.deserialize_seq(list).map(Self)
        }
    }

    let too_long = |count| format!("has {count} entries; give 1 to {DESCRIPTORS_MAX}");
    let list = BoundedList::<Entries> { max: DESCRIPTORS_MAX, expected: EXPECTED, too_long, item: PhantomData };
    Ok(deserializer.deserialize_seq(list)?.into_iter().map(|entries| entries.0).collect())
}

/// A decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckAnswer {
    /// Whether the request is admitted.
    pub admitted: bool,
    /// Only for a `partial` request: the hits that were charged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub granted: Option<i64>,
    /// Only for a reservation that is admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<HoldAnswer>,
    /// The state of each limit after the request, once for each descriptor that it matched. `Shadow` policies are
    /// omitted.
    pub limits: Vec<LimitAnswer>,
    /// Only in a denial: the limit with the longest wait until a retry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied_by: Option<LimitRef>,
    /// Only in a denial after which a retry can succeed: `Retry-After` in milliseconds, rounded up.
    // Nodes before 0.6 do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// Present only if no policy matches, so that nothing limits the request. Check the spelling of its domain and
    /// keys.
    // Nodes before 0.6 do not send it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub unmatched: bool,
    /// Only if there are any: the units in `costs` that no matching limit has. They were not charged, so check their
    /// spelling.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_costs: Vec<String>,
    /// The policy revision used for the decision.
    pub revision: u64,
    /// Present only if no decision was made, and the policies [fail open](../policies.md#fail-open-or-fail-closed). The
    /// request may have been charged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub unavailable: bool,
}

/// The limits after a report, and whether any of them took it.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportAnswer {
    #[serde(flatten)]
    pub decision: CheckAnswer,
    /// Whether a limit has counted the report, now or when it was first sent.
    // Nodes before 0.5 do not send it.
    pub recorded: bool,
    /// Whether its `id` had already counted, so that nothing was charged.
    // Nodes before 0.5 do not send it.
    pub repeated: bool,
    /// Present only if the report was charged to the open period, because the period of its `time` was final. The
    /// response to a retry omits it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub late: bool,
    /// Only if it was not recorded: why. `no_policy`: no policy matches. `exempt`: all that match exempt the client.
    /// `no_limit`: no matching limit takes its hits or any of its costs, or it has neither. `exempt_without_keys`: like
    /// `exempt`, but there are `missingKeys`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "UnrecordedReason")]
    pub reason: Option<UnrecordedReason>,
    /// Up to 16 keys that the overrides of a policy with accounts match on, but that the report lacks. Present only if
    /// that policy exempted the report. With these keys, the report might have been billed, so always send them, even
    /// with empty values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_keys: Vec<String>,
}

/// Why no limit has counted a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum UnrecordedReason {
    NoPolicy,
    Exempt,
    NoLimit,
    ExemptWithoutKeys,
}

/// A reservation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Reservation")]
pub struct HoldAnswer {
    /// The id of the reservation, for the paths under `/v1/holds`.
    pub id: String,
    /// Seconds until it expires. They are measured from when the client sent the request, so they include any time
    /// spent waiting, and are reduced by 1 % to allow for clock drift.
    pub expires_in_seconds: f64,
}

/// The state of a limit after a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "LimitState")]
pub struct LimitAnswer {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// The name of the limit.
    pub name: String,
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
    /// Present only if negative `hits` or the request's `limit` had no effect, because this is an account.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub skipped: bool,
    /// Only for a limit that [overflows](../accounts.md#allowance-first-then-credit): the name of its balance. A request
    /// can take the `remaining` of both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflow_to: Option<String>,
    /// Seconds until the whole limit is available again, rounded up. For a calendar limit, until its window ends.
    pub reset_seconds: u64,
    /// Only for a calendar limit: when its window ends, in UTC, as in `2027-02-01T00:00:00Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub reset_at: Option<String>,
    /// Only while the limit's `blockFor` blocks the client: seconds until the block ends, rounded up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_seconds: Option<u64>,
}

/// Names a limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LimitRef {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// The name of the limit.
    pub name: String,
}

/// The response to a batch.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct BatchAnswer {
    /// For each check, in their order: its decision, or an error if there was none.
    pub results: Vec<CheckResult>,
}

/// The body of the response to one check.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum CheckResult {
    Decided(CheckAnswer),
    Failed(ErrorBody),
}

/// The response to combined checks.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct CombinedAnswer {
    /// One for each request, in their order. It has either `status`, `headers` and `body`, or `resend`.
    pub responses: Vec<CombinedResponse>,
}

/// The response to one of several combined checks.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum CombinedResponse {
    Answered {
        /// The status that the check would get alone.
        #[schemars(range(min = 200, max = 599))]
        status: u16,
        /// Its response headers, with names in lower case.
        headers: BTreeMap<String, String>,
        /// Its response body: a decision or an error.
        body: Box<CheckResult>,
    },
    Returned {
        /// Always `true`. Nothing was charged, so send this check in a request of its own.
        resend: bool,
    },
}

pub(super) fn one_hit() -> i64 {
    1
}
