//! The result of a replay. Its serialized form is the output of `-o json`.

use std::cmp::Reverse;

use quorate_api::http::policy_ref;
use quorate_limits::feature_level::LATEST;
use quorate_limits::{Level, Limit};
use quorate_node_server::http::counted_entries;
use serde::Serialize;

use super::peaks::{ClientLoad, window_ns};
use super::tally::{Denials, PolicyTally, Tally};
use super::traffic::Traffic;
use crate::cli::client_name;

const MOST_DENIED: usize = 5;

#[derive(Serialize)]
pub(super) struct Report<'a> {
    pub requests: usize,
    pub admitted: usize,
    pub denied: usize,
    pub unmatched: usize,
    pub unreadable: u64,
    pub limits: Vec<LimitSummary<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LimitSummary<'a> {
    pub policy: String,
    pub name: &'a str,
    pub denied: usize,
    pub clients: usize,
    pub clients_denied: usize,
    pub peak: Option<Percentiles>,
    #[serde(skip)]
    pub limit: &'a Limit,
    #[serde(skip)]
    pub tally: &'a PolicyTally,
    #[serde(skip)]
    pub denials: &'a Denials,
    /// Empty without a window.
    #[serde(skip)]
    loads: &'a [ClientLoad],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Percentiles {
    pub p99: u32,
    pub p999: u32,
    pub max: u32,
}

/// The most denied come first. Names break ties, so the order of a log's lines does not matter.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DeniedClient {
    pub denied: Reverse<u32>,
    pub name: String,
    pub peak: Option<u32>,
}

impl<'a> Report<'a> {
    pub fn of(tally: &'a Tally<'_>) -> Self {
        let limits = tally.policies_by_name().into_iter().flat_map(|tally| {
            let limits = tally.policy.limits.iter().zip(&tally.denials);
            limits.map(move |(limit, denials)| LimitSummary::of(tally, limit, denials))
        });
        Self {
            requests: tally.traffic.len(),
            admitted: tally.traffic.len() - tally.denied,
            denied: tally.denied,
            unmatched: tally.unmatched,
            unreadable: tally.traffic.log.unreadable(),
            limits: limits.collect(),
        }
    }
}

impl<'a> LimitSummary<'a> {
    fn of(tally: &'a PolicyTally, limit: &'a Limit, denials: &'a Denials) -> Self {
        let loads = window_ns(limit).map(|ns| tally.peaks.within(ns));
        Self {
            policy: policy_ref(&tally.policy.name),
            name: &limit.name,
            denied: denials.by_bar.iter().sum(),
            clients: tally.first_requests.len(),
            clients_denied: denials.by_client.iter().filter(|denied| **denied > 0).count(),
            peak: loads.map(|loads| Percentiles::of(loads.iter().map(|load| load.peak).collect())),
            limit,
            tally,
            denials,
            loads: loads.unwrap_or_default(),
        }
    }

    pub fn clients_above(&self, peak: u32) -> usize {
        self.loads.iter().filter(|load| load.peak > peak).count()
    }

    pub fn most_denied(&self, traffic: &Traffic) -> Vec<DeniedClient> {
        let mut most: Vec<DeniedClient> = Vec::new();
        for (client, (denied, request)) in self.denials.by_client.iter().zip(&self.tally.first_requests).enumerate() {
            if *denied < most.get(MOST_DENIED - 1).map_or(1, |last| last.denied.0) {
                continue;
            }
            let entries = counted_entries(&self.tally.policy, &traffic.descriptor(*request as usize), Level(LATEST));
            let peak = self.loads.get(client).map(|load| load.peak);
            most.push(DeniedClient { denied: Reverse(*denied), name: client_name(&entries), peak });
            most.sort();
            most.truncate(MOST_DENIED);
        }
        most
    }
}

impl Percentiles {
    /// By the nearest rank. All are 0 without values.
    fn of(mut values: Vec<u32>) -> Self {
        values.sort_unstable();
        let at = |per_mille: usize| (values.len() * per_mille).div_ceil(1000).checked_sub(1).map_or(0, |at| values[at]);
        Self { p99: at(990), p999: at(999), max: at(1000) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_the_nearest_rank() {
        for (max, p99, p999) in [(0, 0, 0), (1, 1, 1), (99, 99, 99), (100, 99, 100), (1001, 991, 1000)] {
            assert_eq!(Percentiles::of((1..=max).rev().collect()), Percentiles { p99, p999, max });
        }
    }
}
