//! Remembers since when the nodes of a cluster have not responded, or have not been ready.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::state::{ClusterState, PodState};

/// Since when each pod has had no node that responds and is ready, by its number.
#[derive(Debug, Default)]
pub(super) struct SilentPods(BTreeMap<usize, Instant>);

impl SilentPods {
    /// Returns the pods that have been silent for `patience`. A pod that is stopping is not expected to respond.
    pub fn update(&mut self, state: &ClusterState, patience: Duration, now: Instant) -> Vec<usize> {
        // No pod is ready before its cluster has a leader.
        let is_unready = |pod: &PodState| !pod.ready && state.membership.is_some();
        let is_silent = |ordinal: &usize| {
            state.pods.get(ordinal).is_none_or(|pod| (pod.node.is_none() || is_unready(pod)) && !pod.terminating)
        };
        // A pod with a new claim gets the full time to start.
        let keeps_claim = |ordinal: &usize| state.claims.get(ordinal).is_none_or(|claim| !claim.terminating);
        let silent = (0..state.replicas.unwrap_or(0)).filter(is_silent).filter(keeps_claim);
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
