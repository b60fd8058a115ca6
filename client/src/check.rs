//! What to ask the limiter, and what it decides.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use chrono::{DateTime, Utc};
use http::header::RETRY_AFTER;
use http::{HeaderMap, HeaderName, StatusCode};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::connection::Answer;

pub(crate) const CHECK_PATH: &str = "/v1/check";

/// The headers that report the state of a quota.
pub(crate) const QUOTA_HEADERS: [HeaderName; 3] =
    [HeaderName::from_static("ratelimit-policy"), HeaderName::from_static("ratelimit"), RETRY_AFTER];

/// Hits to count, and by what. `"alice".into()` is one hit of the client `alice`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    domain: String,
    descriptors: Vec<Vec<Entry>>,
    hits: i64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    costs: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    partial: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<GivenLimit>,
    #[serde(skip)]
    is_exactly_once: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Entry {
    key: String,
    value: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct GivenLimit {
    hits: u64,
    window: String,
}

impl Check {
    /// One hit of a client in the domain `default`, counted by `client_id`.
    pub fn client(id: impl Into<String>) -> Self {
        Self::by([("client_id", id)])
    }

    /// One hit in the domain `default`, counted by these keys and values: 1 to 16 of at most 256 bytes each.
    pub fn by<K: Into<String>, V: Into<String>>(entries: impl IntoIterator<Item = (K, V)>) -> Self {
        Self {
            domain: "default".to_owned(),
            descriptors: vec![],
            hits: 1,
            costs: BTreeMap::new(),
            partial: false,
            id: None,
            limit: None,
            is_exactly_once: false,
        }
        .and_by(entries)
    }

    /// Counts the same hits by something else too, at most 16 in total. Either all limits admit the request, or nothing
    /// is charged.
    pub fn and_by<K: Into<String>, V: Into<String>>(mut self, entries: impl IntoIterator<Item = (K, V)>) -> Self {
        let entries = entries.into_iter().map(|(key, value)| Entry { key: key.into(), value: value.into() });
        self.descriptors.push(entries.collect());
        self
    }

    /// The domain of the policies that apply.
    pub fn domain(mut self, domain: impl Into<String>) -> Self {
        self.domain = domain.into();
        self
    }

    /// How many hits to charge, at most 1,000,000,000. 0 without a [cost](Self::cost) only reads the quota, and a
    /// negative number gives back what was used.
    pub fn hits(mut self, hits: i64) -> Self {
        self.hits = hits;
        self
    }

    /// What limits with this unit charge instead of the hits: at most 10^15, in at most 8 units. A limit whose unit the
    /// check does not name charges nothing, and denies it when nothing is left.
    ///
    /// Nodes refuse costs together with [`partial`](Self::partial) or negative hits.
    pub fn cost(mut self, unit: impl Into<String>, cost: u64) -> Self {
        self.costs.insert(unit.into(), cost);
        self
    }

    /// Charges as many hits as are left, if not all are. [`Decision::granted`] is their number.
    pub fn partial(mut self) -> Self {
        self.partial = true;
        self
    }

    /// Names this request, in at most 64 bytes. Of all requests with the same id within a minute, one is charged, and
    /// all get its answer. Use another id for each thing that you count.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.id = Some(id.into());
        self
    }

    /// Lets the client repeat the request until a node answers, without charging it twice: each call gets an id. Nodes
    /// remember it for a minute, so use it where a lost or repeated hit matters, and not for every request.
    pub fn exactly_once(mut self) -> Self {
        self.is_exactly_once = true;
        self
    }

    /// Replaces the number of hits in the matching limits that have this window, except for token buckets.
    pub fn limit(mut self, hits: u64, window: Duration) -> Self {
        self.limit = Some(GivenLimit { hits, window: duration(window) });
        self
    }

    /// Gives the request an id, if it needs one.
    pub(crate) fn with_id(mut self, is_required: bool) -> Self {
        if self.is_exactly_once || is_required {
            self.id.get_or_insert_with(random_id);
        }
        self
    }

    pub(crate) fn is_repeatable(&self) -> bool {
        self.id.is_some() || (self.hits == 0 && self.costs.values().all(|cost| *cost == 0))
    }

    pub(crate) fn units(&self) -> impl Iterator<Item = &str> {
        self.costs.keys().map(String::as_str)
    }
}

impl From<&str> for Check {
    fn from(client: &str) -> Self {
        Self::client(client)
    }
}

impl From<String> for Check {
    fn from(client: String) -> Self {
        Self::client(client)
    }
}

pub(crate) fn random_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// A duration as nodes read it, such as `1h30m` or `500ms`, rounded up to a millisecond.
pub(crate) fn duration(span: Duration) -> String {
    let millis = span.as_nanos().div_ceil(1_000_000);
    let parts =
        [(millis / 3_600_000, "h"), (millis / 60_000 % 60, "m"), (millis / 1000 % 60, "s"), (millis % 1000, "ms")];
    let parts = parts.iter().filter(|(number, _)| *number > 0);
    let text = parts.fold(String::new(), |text, (number, unit)| format!("{text}{number}{unit}"));
    if text.is_empty() { "0s".to_owned() } else { text }
}

/// What the limiter decided.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Decision {
    /// Whether the request may proceed.
    pub admitted: bool,
    /// The hits that were charged: fewer than requested only if the check was [partial](Check::partial).
    pub granted: u64,
    /// The state of each limit that applies, after this decision.
    pub limits: Vec<LimitState>,
    /// The limit that denies the request for the longest time, as `namespace/policy/limit`.
    pub denied_by: Option<String>,
    /// When the same request would be admitted. `None` in a denial means that no wait is long enough.
    pub retry_after: Option<Duration>,
    /// Whether nobody decided in time, so that [`OnUnavailable`](crate::OnUnavailable) or the policies decided. The
    /// request may have been charged.
    pub is_unavailable: bool,
    /// `RateLimit-Policy`, `RateLimit` and `Retry-After`, for your own clients.
    pub headers: HeaderMap,
    /// The units of the request that no matching limit has, such as misspelled ones. Their costs were not charged.
    pub unused_costs: Vec<String>,
}

/// What is left of a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LimitState {
    /// The policy, as `namespace/name`.
    pub policy: String,
    /// The name of the limit in its policy.
    pub name: String,
    /// Hits in a window, or costs if it has a `unit`. For an account it includes the grants.
    pub limit: u64,
    /// What is left of it.
    pub remaining: u64,
    /// When the whole limit is available again, rounded up to a second.
    pub reset: Duration,
    /// When the window of a calendar limit ends, by the date of the cluster. `None` for other limits.
    pub reset_at: Option<SystemTime>,
    /// What is used or reserved, also beyond the limit. Only a `CalendarWindow` and a `Balance` have it.
    pub used: Option<u64>,
    /// What its numbers count. `None` for hits.
    pub unit: Option<String>,
    /// Whether it only counts, and denies nothing.
    pub is_soft: bool,
    /// Whether the check's negative hits or own limit had no effect here, because only
    /// [`adjust`](crate::Accounts::adjust) corrects an account.
    pub is_skipped: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DecisionBody {
    admitted: bool,
    granted: Option<u64>,
    limits: Vec<LimitBody>,
    denied_by: Option<DeniedBy>,
    #[serde(default)]
    unavailable: bool,
    #[serde(default)]
    unused_costs: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LimitBody {
    policy: String,
    name: String,
    limit: u64,
    remaining: u64,
    reset_seconds: u64,
    reset_at: Option<DateTime<Utc>>,
    used: Option<u64>,
    unit: Option<String>,
    #[serde(default)]
    soft: bool,
    #[serde(default)]
    skipped: bool,
}

#[derive(Deserialize)]
struct DeniedBy {
    policy: String,
    name: String,
}

/// Those of `all` that are [`QUOTA_HEADERS`].
fn quota_headers(mut all: HeaderMap) -> HeaderMap {
    // The answer to a combined check has no others, and needs no second map.
    if all.keys().all(|name| QUOTA_HEADERS.contains(name)) {
        return all;
    }
    QUOTA_HEADERS.into_iter().filter_map(|name| all.remove(&name).map(|value| (name, value))).collect()
}

impl Decision {
    /// The decision of a client that got none.
    pub(crate) fn unavailable(admitted: bool) -> Self {
        Self { admitted, is_unavailable: true, ..Self::default() }
    }

    /// Reads the answer to a check, and takes its headers.
    pub(crate) fn read(answer: &mut Answer, check: &Check) -> Result<Self, Error> {
        if !matches!(answer.status, StatusCode::OK | StatusCode::TOO_MANY_REQUESTS) {
            return Err(answer.refused());
        }
        let body: DecisionBody = answer.parse()?;
        let requested = if body.admitted { check.hits.max(0).unsigned_abs() } else { 0 };
        let headers = quota_headers(std::mem::take(&mut answer.headers));
        let seconds = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let limits = body.limits.into_iter().map(|limit| LimitState {
            policy: limit.policy,
            name: limit.name,
            limit: limit.limit,
            remaining: limit.remaining,
            reset: Duration::from_secs(limit.reset_seconds),
            reset_at: limit.reset_at.map(SystemTime::from),
            used: limit.used,
            unit: limit.unit,
            is_soft: limit.soft,
            is_skipped: limit.skipped,
        });
        let decision = Self {
            admitted: body.admitted,
            granted: body.granted.unwrap_or(requested),
            limits: limits.collect(),
            denied_by: body.denied_by.map(|limit| format!("{}/{}", limit.policy, limit.name)),
            retry_after: seconds.map(Duration::from_secs),
            is_unavailable: body.unavailable,
            headers,
            unused_costs: body.unused_costs,
        };
        crate::mistakes::warn_of_unused_costs(&decision.unused_costs);
        // One hit is the default, and stands for the request itself.
        if check.hits > 1 {
            crate::mistakes::warn_of_unused_hits(&decision);
        }
        Ok(decision)
    }

    /// The fewest hits that are left under any limit that is not soft and has no unit. `None` if no such limit applies,
    /// as for an exempt client.
    pub fn remaining(&self) -> Option<u64> {
        self.least_remaining(None)
    }

    /// Like [`remaining`](Self::remaining), for the limits with this unit.
    pub fn remaining_in(&self, unit: &str) -> Option<u64> {
        self.least_remaining(Some(unit))
    }

    fn least_remaining(&self, unit: Option<&str>) -> Option<u64> {
        let limits = self.limits.iter().filter(|limit| !limit.is_soft && limit.unit.as_deref() == unit);
        limits.map(|limit| limit.remaining).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_has_the_form_that_nodes_read() {
        let text = |millis| duration(Duration::from_millis(millis));
        assert_eq!([text(0), text(90_000), text(5_400_500)], ["0s", "1m30s", "1h30m500ms"]);
        assert_eq!(duration(Duration::from_micros(1)), "1ms");
    }

    #[test]
    fn check_is_sent_with_the_fields_that_it_sets() {
        let json = |check: &Check| serde_json::to_string(check).unwrap();
        assert_eq!(
            json(&"alice".into()),
            r#"{"domain":"default","descriptors":[[{"key":"client_id","value":"alice"}]],"hits":1}"#
        );
        let full = Check::by([("team", "a")]).and_by([("model", "b")]).domain("llm").hits(7).partial().id("x");
        assert_eq!(
            json(&full.limit(5, Duration::from_mins(1))),
            r#"{"domain":"llm","descriptors":[[{"key":"team","value":"a"}],[{"key":"model","value":"b"}]],"hits":7,"partial":true,"id":"x","limit":{"hits":5,"window":"1m"}}"#
        );
    }

    #[test]
    fn only_a_read_and_a_check_with_an_id_can_be_repeated() {
        let is_repeatable = |check: Check| check.with_id(false).is_repeatable();
        assert!(!is_repeatable("a".into()) && !is_repeatable(Check::client("a").partial().hits(-1)));
        assert!(is_repeatable(Check::client("a").hits(0)) && is_repeatable(Check::client("a").id("x")));
        assert!(!is_repeatable(Check::client("a").hits(0).cost("tokens", 1)));
        let once = Check::client("a").exactly_once();
        assert_ne!(once.clone().with_id(false), once.with_id(false), "each call has its own id");
    }
}
