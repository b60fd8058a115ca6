//! Remembers since when the nodes of a cluster have not responded.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::state::ClusterState;

/// Since when each pod has had no node that responds, by its number.
#[derive(Debug, Default)]
pub(super) struct SilentPods(BTreeMap<usize, Instant>);

impl SilentPods {
    /// Returns the pods that have been silent for `patience`. A pod that is stopping is not expected to respond.
    pub fn update(&mut self, state: &ClusterState, patience: Duration, now: Instant) -> Vec<usize> {
        let is_silent =
            |ordinal: &usize| state.pods.get(ordinal).is_none_or(|pod| pod.node.is_none() && !pod.terminating);
        let silent = (0..state.replicas.unwrap_or(0)).filter(is_silent);
        self.0 = silent.map(|ordinal| (ordinal, self.0.get(&ordinal).copied().unwrap_or(now))).collect();
        self.0
            .iter()
            .filter(|(_, since)| now.duration_since(**since) >= patience)
            .map(|(ordinal, _)| *ordinal)
            .collect()
    }

    #[cfg(test)]
    pub fn age(&mut self, by: Duration) {
        for since in self.0.values_mut() {
            *since = since.checked_sub(by).unwrap();
        }
    }
}
