//! What nodes report to each other about requests, apart from the [usage](super::usage) of policies.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_node_network::transport::Lane;
use quorate_node_platform::Platform;
use serde::{Deserialize, Serialize};

use super::codec::decode;
use super::envelope::Kind;
use super::link::Link;

/// A request without its values, which may be secrets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestShape {
    pub domain: String,
    /// The keys of all its descriptors, sorted and each once.
    pub keys: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrafficAnswer {
    /// At least so many recent requests matched no policy.
    pub unmatched: BTreeMap<RequestShape, u64>,
    /// How many decisions since the start took at most this time. [`Duration::MAX`] has all.
    pub decision_times: BTreeMap<Duration, u64>,
}

impl TrafficAnswer {
    /// Adds what another node reports.
    pub fn add(&mut self, other: Self) {
        add_counts(&mut self.unmatched, other.unmatched);
        add_counts(&mut self.decision_times, other.decision_times);
    }
}

fn add_counts<K: Ord>(sums: &mut BTreeMap<K, u64>, counts: BTreeMap<K, u64>) {
    for (key, count) in counts {
        let sum = sums.entry(key).or_default();
        *sum = sum.saturating_add(count);
    }
}

impl<P: Platform> Link<P> {
    /// What another node reports, if it answers within `limit`. Heartbeats do not wait for it.
    pub async fn traffic_of(&self, node: u64, limit: Duration) -> Option<TrafficAnswer> {
        decode(&self.call(node, Kind::Traffic, Lane::Snapshot, &[], limit).await.ok()?).ok()
    }
}
