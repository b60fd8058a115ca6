//! What to ask the limiter.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use crate::encoding::{duration, rfc_3339};

pub(crate) const CHECK_PATH: &str = "/v1/check";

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
    /// Only in a report.
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
    #[serde(skip)]
    is_exactly_once: bool,
    /// Each attempt sends what is left of it.
    #[serde(skip)]
    wait: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Entry {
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
            time: None,
            is_exactly_once: false,
            wait: Duration::ZERO,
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

    /// Charges as many hits as are left, if not all are. [`granted`](crate::Decision::granted) is their number.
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

    /// Waits up to this long for its turn instead of being denied. The client's deadline comes in addition. It is denied
    /// early if the wait cannot be long enough, starts no block, and is charged [exactly once](Self::exactly_once).
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// Replaces the number of hits in the matching limits that have this window, except for token buckets.
    pub fn limit(mut self, hits: u64, window: Duration) -> Self {
        self.limit = Some(GivenLimit { hits, window: duration(window) });
        self
    }

    pub(crate) fn spent_at(mut self, time: SystemTime) -> Self {
        self.time = Some(rfc_3339(time));
        self
    }

    /// Gives the request an id, if it needs one.
    pub(crate) fn with_id(mut self, is_required: bool) -> Self {
        if self.is_exactly_once || is_required || !self.wait.is_zero() {
            self.id.get_or_insert_with(random_id);
        }
        self
    }

    pub(crate) fn has_id(&self) -> bool {
        self.id.is_some()
    }

    pub(crate) fn is_repeatable(&self) -> bool {
        self.has_id() || (self.hits == 0 && self.costs.values().all(|cost| *cost == 0))
    }

    pub(crate) fn domain_name(&self) -> &str {
        &self.domain
    }

    pub(crate) fn descriptors(&self) -> &[Vec<Entry>] {
        &self.descriptors
    }

    pub(crate) fn longest_wait(&self) -> Duration {
        self.wait
    }

    pub(crate) fn requested_hits(&self) -> i64 {
        self.hits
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

#[cfg(test)]
mod tests {
    use super::*;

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
