//! Types of the HTTP API for accounts and their events.

use std::collections::BTreeMap;

use quorate_limits::{AccountChange, AccountOptions, AccountPeriod, Adjustment, Event, Limit, TOTAL_MAX};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::spec::ENTRIES_MAX;

pub use crate::error_body::MissedEvents;

/// The most periods or events in one page, and the largest `top`.
pub const PAGE_MAX: usize = 1000;
/// The `type` of an event.
pub const THRESHOLD_REACHED: &str = "dev.quorate.threshold.reached";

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
    /// For a calendar limit, the one that applied at the client's last charge, or that an
    /// [adjustment](../accounts.md#adjustments) has set since.
    pub limit: u64,
    /// The sum of the period's grants.
    pub granted: i64,
    /// What was charged or settled.
    pub used: u64,
    /// What reservations hold that can still be settled. `limit + granted - used - reserved` is left.
    pub reserved: u64,
    /// What is used beyond `limit + granted`. Reports, settlements and a lower limit cause it on hard limits too.
    pub overage: u64,
    /// Whether the period has ended and nothing of it can be settled, so that it no longer changes.
    #[serde(rename = "final")]
    pub is_final: bool,
}

impl From<&AccountPeriod> for PeriodAnswer {
    fn from(period: &AccountPeriod) -> Self {
        Self {
            client: period.client.iter().cloned().collect(),
            name: period.name.to_string(),
            unit: period.unit.as_deref().map(ToOwned::to_owned),
            start: period.start.to_string(),
            end: period.end.map(|end| end.to_string()),
            limit: period.limit,
            granted: period.granted,
            used: period.used,
            reserved: period.reserved,
            overage: period.overage(),
            is_final: period.is_final,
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
}

/// An adjustment that has taken effect. It has either `grant` or `used`.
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
    /// The usage that it set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    /// When it took effect.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The name of the sender's token or certificate, or else `anyone`.
    pub by: String,
}

impl From<&Adjustment> for AdjustmentAnswer {
    fn from(Adjustment { id, name, change, at, by }: &Adjustment) -> Self {
        let (grant, used) = match *change {
            AccountChange::Grant(grant) => (Some(grant), None),
            AccountChange::Used(used) => (None, Some(used)),
        };
        Self { id: id.clone(), name: name.to_string(), grant, used, time: at.to_string(), by: by.clone() }
    }
}

/// A change of an account. It has either `grant` or `used`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `id`, `client` and `name`")]
#[schemars(rename = "Adjust", extend("oneOf" = [{"required": ["grant"]}, {"required": ["used"]}]))]
pub struct AdjustBody {
    /// An idempotency key, such as the id of a payment. Of a policy's adjustments with the same `id`, one counts in 35
    /// days.
    #[schemars(length(min = 1, max = 64))]
    pub id: String,
    /// The values of all `countBy` keys. Add the keys that select the client's override, such as `plan`.
    #[schemars(extend("maxProperties" = ENTRIES_MAX))]
    pub client: BTreeMap<String, String>,
    /// The name of a `CalendarWindow` or `Balance` limit.
    pub name: String,
    /// The amount to add to the limit; for a calendar limit, until the period ends. Give either this or `used`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -Limit::LIMIT_MAX.cast_signed(), max = Limit::LIMIT_MAX))]
    pub grant: Option<i64>,
    /// The new usage of the open period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = TOTAL_MAX))]
    pub used: Option<u64>,
}

/// The open period after an adjustment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Adjusted")]
pub struct AdjustAnswer {
    /// The open period now. Absent only for a repetition whose client was deleted since.
    #[serde(flatten)]
    pub period: Option<PeriodAnswer>,
    /// Whether the `id` had already counted, so that nothing was changed. If the client was deleted since, this is the
    /// only field.
    pub repeated: bool,
}

/// The result of deleting an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AccountDeleted")]
pub struct DeletedAnswer {
    /// Whether the client had an account.
    pub deleted: bool,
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
            data: ThresholdReached { policy, period: (&event.period).into(), threshold: event.threshold },
        }
    }
}
