//! Types of the HTTP API for accounts and their events.

use std::collections::BTreeMap;

use quorate_limits::{AccountChange, AccountOptions, AccountPeriod, Adjustment, Event, Figures, Limit, TOTAL_MAX};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::spec::ENTRIES_MAX;

pub use crate::error_body::MissedEvents;

/// The most periods or events in one page, and the largest `top`.
pub const PAGE_MAX: usize = 1000;
/// The `type` of an event.
pub const THRESHOLD_REACHED: &str = "dev.quorate.threshold.reached";
/// The maximum length of an adjustment's `id`, and of its `note`.
pub const ADJUSTMENT_ID_BYTES_MAX: usize = 255;
pub const NOTE_BYTES_MAX: usize = 256;
/// The headers of a list of ended periods: `true` or `false`, and the reasons for `false`, separated by commas.
pub const COMPLETE_HEADER: &str = "quorate-complete";
pub const PENDING_HEADER: &str = "quorate-pending";
pub const LOST_HEADER: &str = "quorate-lost";
/// The header of a CSV whose default columns leave out a part of what was spent: the missing columns, separated by commas.
pub const OMITTED_HEADER: &str = "quorate-omitted";

/// What one client has used of one limit in one period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Period")]
pub struct PeriodAnswer {
    /// The `countBy` keys, with their values.
    pub client: BTreeMap<String, String>,
    /// The name of the limit.
    pub name: String,
    /// What the numbers count. `null` for hits.
    pub unit: Option<String>,
    /// When the period starts, in UTC. A balance starts when it is created.
    #[schemars(extend("format" = "date-time"))]
    pub start: String,
    /// When it ends. `null` for a balance.
    #[schemars(extend("format" = "date-time"))]
    pub end: Option<String>,
    /// What the period includes, without grants. It equals `planLimit`, except after a downgrade: usage that the higher
    /// plan has already covered stays included.
    pub limit: u64,
    /// The limit of the client's plan: the present one in an open period, and the last one in an ended period. For a
    /// balance, the amount with which it started.
    // Nodes before 0.5 do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan_limit: Option<u64>,
    /// The sum of the period's grants.
    pub granted: i64,
    /// What was charged or settled, without `drawn`.
    pub used: u64,
    /// Only for a period that [overflows](../accounts.md#allowance-first-then-credit): what its balance has paid.
    /// `used + drawn` was spent in the period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drawn: Option<u64>,
    /// The part of `drawn` that no credit covers, for you to [invoice](../accounts.md#use-beyond-the-credit). Absent
    /// without `drawn`, or if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdrawn: Option<u64>,
    /// The amount in reservations that can still be settled. The remaining quota is
    /// `limit + granted - used - reserved`. With `overflowTo`, any amount reserved beyond the allowance appears on the
    /// balance.
    pub reserved: u64,
    /// What is used beyond `limit + granted`. Reports, settlements and negative grants cause it on hard limits too.
    pub overage: u64,
    /// Whether the period can no longer change: it has ended, its grace time is over, none of its reservations can be
    /// settled, and the cluster is not updating its plan.
    #[serde(rename = "final")]
    pub is_final: bool,
    /// The keys that select the client's override, such as `plan`, with the values that the account
    /// [remembers](../accounts.md#plans). An ended period keeps its last values. Absent if they are not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<BTreeMap<String, String>>,
    /// Whether the plan's limit is [soft](../accounts.md#soft-limits). Absent whenever `keys` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soft: Option<bool>,
    /// Present only if the account is [retired](../accounts.md#retired-accounts): its limit was renamed, removed or
    /// replaced, or its policy was deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub retired: bool,
    /// Only for an open period in a list: the override that sets its plan. It is the name of a `QuotaOverride`, or
    /// `overrides[N]` for one in the policy.
    #[serde(rename = "override", default, skip_serializing_if = "Option::is_none")]
    pub overridden: Option<String>,
}

impl From<&AccountPeriod> for PeriodAnswer {
    fn from(period: &AccountPeriod) -> Self {
        let keys = period.terms.as_ref().and_then(|terms| terms.keys.as_ref());
        Self {
            client: period.client.iter().cloned().collect(),
            name: period.name.to_string(),
            unit: period.unit.as_deref().map(ToOwned::to_owned),
            start: period.start.to_string(),
            end: period.end.map(|end| end.to_string()),
            limit: period.limit,
            plan_limit: Some(period.plan_limit()),
            granted: period.granted,
            used: period.used,
            drawn: period.drawn(),
            overdrawn: period.overdrawn(),
            reserved: period.reserved,
            overage: period.overage(),
            is_final: period.is_final,
            keys: keys.map(|keys| keys.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()),
            soft: keys.and(period.terms.as_ref()).map(|terms| terms.soft),
            retired: period.is_retired,
            overridden: period.overridden.clone(),
        }
    }
}

/// A page of periods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeriodList {
    /// The periods, in no particular order unless the request has `top`.
    pub periods: Vec<PeriodAnswer>,
    /// The parameter `after` for the next page. `null` on the last.
    pub next: Option<String>,
    /// Only if the request names all `countBy` keys: the latest adjustments of that client, the newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100))]
    pub adjustments: Option<Vec<AdjustmentAnswer>>,
    /// Only in a list of ended periods: whether no period of the requested time span is missing, all are final, and
    /// their plans are known. A list is complete only if each of its pages says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete: Option<bool>,
    /// Why the list is not complete yet. Each sentence begins with `not_ended:` or `not_final:`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<String>,
    /// Why the list may never be complete. Each sentence begins with `dropped:`, `deleted:`, `restored:`,
    /// `date_set_back:`, `unnamed:`, `plan_forgotten:` or `keys_unknown:`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
}

/// A page of the adjustments of a policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdjustmentList {
    /// The adjustments, in no particular order.
    pub adjustments: Vec<AdjustmentAnswer>,
    /// The parameter `after` for the next page. `null` on the last.
    pub next: Option<String>,
}

/// The numbers of a period at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Figures")]
pub struct FiguresAnswer {
    /// What the period included, without grants.
    pub limit: u64,
    /// The limit of the client's plan.
    pub plan_limit: u64,
    /// The sum of the period's grants.
    pub granted: i64,
    /// What was charged or settled.
    pub used: u64,
    /// Only for a period that overflows: what its balance had paid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drawn: Option<u64>,
    /// What reservations held.
    pub reserved: u64,
}

impl From<Figures> for FiguresAnswer {
    fn from(Figures { limit, plan_limit, granted, used, reserved, drawn }: Figures) -> Self {
        Self { limit, plan_limit, granted, used, drawn, reserved }
    }
}

/// An adjustment that has taken effect. It has `grant` or `used`, and a refund has `refund` as well. One from before feature
/// level 5 has no `before`, `start` or `end`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Adjustment")]
pub struct AdjustmentAnswer {
    /// Its idempotency key.
    pub id: String,
    /// The name of the limit.
    pub name: String,
    /// The amount that it added to the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<i64>,
    /// The amount by which it lowered what was spent.
    // The Rust library takes the first of these three fields that it knows, so this one must precede `used`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refund: Option<u64>,
    /// The usage that it set, or that a refund left.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    /// When it took effect.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The name of the sender's token or certificate, or else `anyone`.
    pub by: String,
    /// The sender's note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The period just before the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<FiguresAnswer>,
    /// The `countBy` keys, with their values. Absent once the account is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<BTreeMap<String, String>>,
    /// The start of the period that it changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub start: Option<String>,
    /// The end of the adjusted period. Absent for a balance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub end: Option<String>,
}

impl From<&Adjustment> for AdjustmentAnswer {
    fn from(Adjustment { id, name, change, at, by, trace, client }: &Adjustment) -> Self {
        let trace = trace.as_ref();
        let (grant, used, refund) = match *change {
            AccountChange::Grant(grant) => (Some(grant), None, None),
            AccountChange::Used(used) => (None, Some(used), None),
            AccountChange::Refund(refund) => (None, trace.map(|it| used_after(it.before, refund)), Some(refund)),
        };
        Self {
            id: id.clone(),
            name: name.to_string(),
            grant,
            used,
            refund,
            time: at.to_string(),
            by: by.clone(),
            note: trace.and_then(|trace| trace.note.clone()),
            before: trace.map(|trace| trace.before.into()),
            client: client.as_ref().map(|client| client.iter().cloned().collect()),
            start: trace.map(|trace| trace.start.to_string()),
            end: trace.and_then(|trace| trace.end).map(|end| end.to_string()),
        }
    }
}

/// Programs that were written against 0.4 expect `grant` or `used` in every adjustment.
fn used_after(before: Figures, refund: u64) -> u64 {
    before.used.saturating_sub(refund.saturating_sub(before.drawn.unwrap_or(0)))
}

/// A change of an account. It has one of `grant`, `used` and `refund`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `id`, `client` and `name`")]
#[schemars(rename = "Adjust", extend("oneOf" = [{"required": ["grant"]}, {"required": ["used"]}, {"required": ["refund"]}]))]
pub struct AdjustBody {
    /// An idempotency key, such as the id of a payment. A retry with the same `id` in the same policy changes nothing
    /// while the adjustment is kept, which is at least 35 days.
    #[schemars(length(min = 1, max = ADJUSTMENT_ID_BYTES_MAX))]
    pub id: String,
    /// The values of all `countBy` keys. Further keys, such as `plan`, select the client's override. The account
    /// remembers them, and supplies those that are left out.
    #[schemars(extend("maxProperties" = ENTRIES_MAX))]
    pub client: BTreeMap<String, String>,
    /// The name of a `CalendarWindow` or `Balance` limit.
    pub name: String,
    /// The amount to add to the limit; for a calendar limit, until the period ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -Limit::LIMIT_MAX.cast_signed(), max = Limit::LIMIT_MAX))]
    pub grant: Option<i64>,
    /// The new usage of the period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = TOTAL_MAX))]
    pub used: Option<u64>,
    /// The amount to subtract from the period's usage. Credit that the period has used is returned first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = TOTAL_MAX))]
    pub refund: Option<u64>,
    /// A time in the period to change, in RFC 3339. That period must not be final. Defaults to now. A future time
    /// counts as now. A balance ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub time: Option<String>,
    /// The reason for the adjustment, such as the number of a support case. A retry may have another note; the first
    /// one stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = NOTE_BYTES_MAX))]
    pub note: Option<String>,
}

/// The period after an adjustment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Adjusted")]
pub struct AdjustAnswer {
    /// The period that contains `time`, or else the open one, as it is now. Absent only for a repetition whose client was deleted since.
    #[serde(flatten)]
    pub period: Option<PeriodAnswer>,
    /// Whether the `id` had already counted, so that nothing was changed. If the client was deleted since, the only
    /// other field is `before`.
    pub repeated: bool,
    /// The period just before the change. A retry returns the figures from before the original request, if they were
    /// recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<FiguresAnswer>,
    /// Only for a retry without `time`, if the adjusted period has ended since the original request: that period.
    /// Absent if the adjustment is not among the client's latest 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_period: Option<PeriodAnswer>,
}

/// The result of deleting an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AccountDeleted")]
pub struct DeletedAnswer {
    /// Whether any account was deleted.
    pub deleted: bool,
    /// The number of deleted retired accounts that had more keys than the query names. Absent if 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retired: Option<u64>,
}

/// The events after a cursor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventList {
    /// The events, the oldest first. There may be none.
    pub events: Vec<EventAnswer>,
    /// The parameter `after` for the next request. It is present even without events.
    pub next: String,
}

/// An event in the JSON format of `CloudEvents` 1.0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Event")]
pub struct EventAnswer {
    /// The version of `CloudEvents`.
    #[schemars(extend("const" = "1.0"))]
    pub specversion: String,
    /// Identifies the event.
    pub id: String,
    /// The path of the policy's accounts.
    pub source: String,
    /// The kind of event.
    #[serde(rename = "type")]
    #[schemars(extend("const" = THRESHOLD_REACHED))]
    pub kind: String,
    /// When it was written.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The format of `data`.
    #[schemars(extend("const" = "application/json"))]
    pub datacontenttype: String,
    /// The threshold, and the period as it was when the event was written.
    pub data: ThresholdReached,
}

/// A period that has reached a threshold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ThresholdReached {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// As it was when the event was written.
    #[serde(flatten)]
    pub period: PeriodAnswer,
    /// The percentage of the limit that was reached.
    #[schemars(range(min = 1, max = AccountOptions::THRESHOLD_MAX))]
    pub threshold: u16,
    /// Present only if the event was written because the limit denied a request. `used` may be below the limit then, and
    /// another event follows if it reaches 100 %.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("const" = true))]
    pub denied: bool,
    /// Whether the client is [cut off](../accounts.md#events) by this limit, together with its credit. Absent if
    /// unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut_off: Option<bool>,
}

impl EventAnswer {
    pub fn new(namespace: &str, event: &Event) -> Self {
        let policy = format!("{namespace}/{}", event.policy);
        Self {
            specversion: "1.0".to_owned(),
            id: format!("{:016x}-{}", event.id.stream, event.id.number),
            source: format!("/v1/accounts/{policy}"),
            kind: THRESHOLD_REACHED.to_owned(),
            time: event.at.to_string(),
            datacontenttype: "application/json".to_owned(),
            data: ThresholdReached {
                policy,
                period: (&event.period).into(),
                threshold: event.threshold,
                denied: event.is_denied,
                cut_off: event.is_cut_off,
            },
        }
    }
}
