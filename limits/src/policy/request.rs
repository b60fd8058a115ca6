//! A request to the limiter: a domain, descriptors and hits (the model of Envoy's rate limit service).

use std::sync::Arc;

use compact_str::CompactString;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::date::SpentAt;
use crate::policy::conditions::{KeyValue, value_of};
use crate::policy::costs::Costs;
use crate::policy::path_template::{PATH_BYTES_MAX, PathMatch, PathTemplate, without_query};
use crate::policy::{Algorithm, Limit};

/// An ordered list of key-value entries that describes one aspect of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Descriptor {
    pub entries: SmallVec<KeyValue, 1>,
    /// Hits of this descriptor alone; `None` uses those of the request.
    pub hits: Option<i64>,
    pub limit: Option<GivenLimit>,
    /// What limits with a unit take instead of the hits.
    pub costs: Costs,
    /// Whether `costs` belong to this descriptor alone, as Envoy's do. Otherwise they are the request's, and reach an account
    /// once however many descriptors name it.
    pub has_own_costs: bool,
    /// Whether its hits and costs were spent already. No limit denies it, and each counts all of it. Like any other, it is not
    /// charged if another descriptor is denied. Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).
    pub is_report: bool,
    /// Only for a report. Needs [`INVOICES`](crate::base::level::INVOICES).
    pub time: Option<SpentAt>,
    pub whole_paths: WholePaths,
}

/// What templates read instead of those entries that a gateway's protocol has shortened or changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WholePaths(Option<Arc<Vec<WholePath>>>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct WholePath {
    key: CompactString,
    path: Box<[u8]>,
}

impl WholePaths {
    /// Keeps the original value of the first entry with this key. Of a path that is too long, it keeps just enough to know that.
    pub fn add(&mut self, key: &str, value: &[u8]) {
        let path = without_query(&value[..value.len().min(PATH_BYTES_MAX + 1)]);
        Arc::make_mut(self.0.get_or_insert_default()).push(WholePath { key: key.into(), path: path.into() });
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.0.iter().flat_map(|all| all.iter()).map(|it| (it.key.as_str(), &*it.path))
    }
}

/// A limit that the request itself sets. It replaces the number of hits in those matching limits that have the same
/// window. Their counters stay the same, as with any other change of that number. It never adds a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenLimit {
    /// Hits per window, at most [`Limit::LIMIT_MAX`].
    pub hits: u64,
    pub window_ns: u64,
}

impl GivenLimit {
    /// Whether it replaces this limit's number of hits. It never does for a token bucket, which has two numbers (limit
    /// and burst), because one says nothing about the other, nor for a limit on slots, which has no window,
    /// nor for a limit with a unit.
    pub fn replaces(self, limit: &Limit) -> bool {
        self.window_ns == limit.window_ns
            && limit.unit.is_none()
            && matches!(limit.algorithm, Algorithm::FixedWindow | Algorithm::SlidingWindow | Algorithm::CalendarWindow)
    }
}

impl Descriptor {
    /// A descriptor of these entries, without hits or a limit of its own.
    pub fn of<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let entries = entries.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        Self { entries, ..Self::default() }
    }

    /// The value of the first entry with this key.
    pub fn value(&self, key: &str) -> Option<&str> {
        value_of(&self.entries, key)
    }

    /// The same value as templates read it.
    pub(crate) fn path(&self, key: &str) -> Option<&[u8]> {
        let value = self.value(key)?.as_bytes();
        Some(self.whole_paths.iter().find(|(other, _)| *other == key).map_or(value, |(_, path)| path))
    }

    pub(crate) fn matching(&self, key: &str, template: &PathTemplate) -> PathMatch {
        self.path(key).map_or(PathMatch::Never, |path| template.matching(path))
    }
}

/// One with a single short entry needs no allocation. So the usual checks of a batch follow each other in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub domain: CompactString,
    /// Either all descriptors are charged or none.
    pub descriptors: SmallVec<Descriptor, 1>,
    /// How much to charge. Defaults to 1; 0 only reads, a negative number is a refund.
    pub hits: i64,
}

impl Request {
    /// Whether it has costs or is a report, which needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).
    pub fn spends(&self) -> bool {
        self.descriptors.iter().any(|descriptor| descriptor.is_report || !descriptor.costs.is_empty())
    }

    /// The request of the simple API: one hit on the descriptor `[("client_id", id)]` of domain `default`.
    pub fn of_client(client_id: &str) -> Self {
        Self::of("default", Descriptor::of([("client_id", client_id)]))
    }

    /// One hit on one descriptor.
    pub fn of(domain: &str, descriptor: Descriptor) -> Self {
        Self { domain: domain.into(), descriptors: [descriptor].into(), hits: 1 }
    }
}
