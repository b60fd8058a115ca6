//! Types of the HTTP API for accounts and their events.

use std::collections::BTreeMap;

use quorate_limits::{AccountChange, AccountPeriod, Adjustment, Event};
use serde::{Deserialize, Serialize};

/// The most periods or events in one page, and the largest `top`.
pub const PAGE_MAX: usize = 1000;
/// The `type` of an event.
pub const THRESHOLD_REACHED: &str = "dev.quorate.threshold.reached";

/// What one client has used of one limit in one period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeriodAnswer {
    /// The `countBy` keys with their values.
    pub client: BTreeMap<String, String>,
    /// The name of the limit.
    pub name: String,
    /// `null` for a limit on hits.
    pub unit: Option<String>,
    /// In RFC 3339. For a `Balance`, when it was created.
    pub start: String,
    /// `null` for a `Balance`.
    pub end: Option<String>,
    pub limit: u64,
    pub granted: i64,
    /// What is settled.
    pub used: u64,
    /// What reservations have that can still be settled.
    pub reserved: u64,
    /// What is used beyond `limit + granted`.
    pub overage: u64,
    /// Whether it has ended and nothing of it can be settled. It never changes then.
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

/// The answer of `GET /v1/accounts/{ns}/{policy}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeriodList {
    pub periods: Vec<PeriodAnswer>,
    /// The `after` of the next page; `null` in the last.
    pub next: Option<String>,
    /// Only if the request names one client: its latest adjustments, the newest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adjustments: Option<Vec<AdjustmentAnswer>>,
}

/// An adjustment that has taken effect. It has either `grant` or `used`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdjustmentAnswer {
    pub id: String,
    /// The name of the limit.
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    /// In RFC 3339.
    pub time: String,
    /// The name of its sender's token or certificate.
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

/// The body of `POST /v1/accounts/{ns}/{policy}:adjust`. It has either `grant` or `used`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `id`, `client` and `name`")]
pub struct AdjustBody {
    /// Identifies it among its repetitions, of which one counts.
    pub id: String,
    /// The `countBy` keys with their values, and any further keys that choose an override.
    pub client: BTreeMap<String, String>,
    /// The name of the limit.
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdjustAnswer {
    /// The open period now. Absent only for a repetition whose client was deleted since.
    #[serde(flatten)]
    pub period: Option<PeriodAnswer>,
    /// Whether the id had counted before, so that this request changed nothing.
    pub repeated: bool,
}

/// The answer of `DELETE /v1/accounts/{ns}/{policy}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeletedAnswer {
    /// Whether the client had an account.
    pub deleted: bool,
}

/// The answer of `GET /v1/events/{ns}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EventList {
    /// The oldest first.
    pub events: Vec<EventAnswer>,
    /// The `after` of the next request, also if there are no events yet.
    pub next: String,
}

/// The answer with status 410: events behind the cursor may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MissedEvents {
    pub error: String,
    /// The cursor before the oldest event that is kept.
    pub next: String,
}

/// An event in the JSON format of `CloudEvents` 1.0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventAnswer {
    pub specversion: String,
    pub id: String,
    /// The path of the policy's accounts.
    pub source: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// In RFC 3339.
    pub time: String,
    pub datacontenttype: String,
    pub data: ThresholdReached,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ThresholdReached {
    /// `namespace/name`.
    pub policy: String,
    /// As it was when the event was written.
    #[serde(flatten)]
    pub period: PeriodAnswer,
    /// A percentage.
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
