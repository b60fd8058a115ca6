//! Counts the decisions of a replay by policy, limit, client and time.

use std::collections::BTreeMap;

use foldhash::HashMap;
use quorate_limits::{Charge, CounterId, Decision, Policy, PolicyId, Rules};

use super::peaks::{Arrival, Peaks, window_ns};
use super::timeline::Timeline;
use super::traffic::Traffic;

pub(super) struct Tally<'a> {
    pub traffic: &'a Traffic,
    pub timeline: Timeline,
    pub denied: usize,
    pub unmatched: usize,
    /// The denials for the length of a path. No limit counts them.
    pub long_paths: usize,
    /// The most counters that the state machine had at one time.
    pub most_counters: usize,
    policies: BTreeMap<PolicyId, PolicyTally>,
}

pub(super) struct PolicyTally {
    pub policy: Policy,
    /// Exempt requests match too, but have no client.
    pub has_matched: bool,
    /// The number of each client, by its counter in the first limit. All limits of a policy have the same clients.
    numbers: HashMap<CounterId, u32>,
    /// The index of each client's first request, from which its name can be read.
    pub first_requests: Vec<u32>,
    pub peaks: Peaks,
    /// One for each limit.
    pub denials: Vec<Denials>,
}

#[derive(Clone)]
pub(super) struct Denials {
    /// Ends with the last client that was denied.
    pub by_client: Vec<u32>,
    pub by_bar: Vec<usize>,
}

impl<'a> Tally<'a> {
    pub fn new(rules: &Rules, traffic: &'a Traffic) -> Self {
        let timeline = Timeline::new(traffic.first_date(), traffic.last_date());
        let bars = timeline.bar_of(traffic.last_date()) + 1;
        let policies = rules.policies().map(|(id, .., policy)| (id, PolicyTally::new(policy, bars))).collect();
        Self { traffic, timeline, denied: 0, unmatched: 0, long_paths: 0, most_counters: 0, policies }
    }

    /// Counts the request with this index.
    pub fn add(&mut self, index: usize, charges: &[Charge], decision: &Decision) {
        self.denied += usize::from(!decision.admitted);
        self.unmatched += usize::from(charges.is_empty() && decision.admitted);
        self.long_paths += usize::from(charges.is_empty() && !decision.admitted);
        let mut states = decision.limits.iter();
        for charge in charges {
            let Some(tally) = self.policies.get_mut(&charge.policy) else { continue };
            tally.has_matched = true;
            let Some(counter) = charge.counters.first() else { continue };
            let arrival = tally.arrival(index, *counter);
            tally.peaks.add(arrival, |request| self.traffic.date(request as usize));
            for (denials, _) in tally.denials.iter_mut().zip(&mut states).filter(|(_, state)| state.exceeded) {
                denials.add(arrival.client as usize, self.timeline.bar_of(self.traffic.date(index)));
            }
        }
    }

    pub fn policies_by_name(&self) -> Vec<&PolicyTally> {
        let mut all: Vec<_> = self.policies.values().collect();
        all.sort_by_key(|tally| &tally.policy.name);
        all
    }
}

impl PolicyTally {
    fn new(policy: &Policy, bars: usize) -> Self {
        Self {
            policy: policy.clone(),
            has_matched: false,
            numbers: HashMap::default(),
            first_requests: Vec::new(),
            peaks: Peaks::new(policy.limits.iter().filter_map(window_ns).collect()),
            denials: vec![Denials { by_client: Vec::new(), by_bar: vec![0; bars] }; policy.limits.len()],
        }
    }

    #[expect(clippy::cast_possible_truncation, reason = "--requests-max has 32 bits")]
    fn arrival(&mut self, index: usize, counter: CounterId) -> Arrival {
        let request = index as u32;
        let client = *self.numbers.entry(counter).or_insert_with(|| {
            self.first_requests.push(request);
            self.first_requests.len() as u32 - 1
        });
        Arrival { request, client }
    }
}

impl Denials {
    fn add(&mut self, client: usize, bar: usize) {
        if self.by_client.len() <= client {
            self.by_client.resize(client + 1, 0);
        }
        self.by_client[client] += 1;
        self.by_bar[bar] += 1;
    }
}
