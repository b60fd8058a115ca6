//! Compares the responses that clients received with the ledger and with earlier responses.

use std::collections::BTreeMap;

use quorate_limits::CounterId;

use super::super::workload::{Key, Kind};
use super::accounts::ObservedAccounts;
use super::calendar::ObservedWindows;
use super::increments::Increments;
use super::leases::ObservedLeases;
use super::ledger::Ledger;
use super::locks::ObservedLocks;
use super::names::ObservedNames;
use super::overrides::ObservedOverrides;
use super::slots::ObservedSlots;

/// What all clients know together from their responses.
#[derive(Default)]
pub struct Witness {
    counters: BTreeMap<CounterId, ObservedCounter>,
    /// The highest revision of an acknowledged policy change.
    revision: u64,
    pub names: ObservedNames,
    pub locks: ObservedLocks,
    pub slots: ObservedSlots,
    pub leases: ObservedLeases,
    pub windows: ObservedWindows,
    pub overrides: ObservedOverrides,
    pub increments: Increments,
    pub accounts: ObservedAccounts,
}

#[derive(Default)]
struct ObservedCounter {
    key: Option<Key>,
    /// The hits of admitted requests.
    admitted: u64,
    /// The number of denied requests.
    denied: u64,
    /// The hits and the number of requests without a known result.
    unknown: (u64, u64),
    /// The lowest remaining quota in any response.
    lowest_remaining: Option<u64>,
}

/// What was known when an operation began. Its response must not contradict it.
#[derive(Clone, Debug, Default)]
pub struct Baseline {
    lowest_remaining: Vec<Option<u64>>,
    revision: u64,
}

/// The status of one counter in a response.
#[derive(Clone, Copy, Debug)]
pub struct CounterStatus {
    pub key: Key,
    pub counter: CounterId,
    /// The remaining hits, according to the response.
    pub remaining: u64,
}

impl Witness {
    /// Begins an operation on these counters.
    pub fn begin(&self, counters: &[CounterId]) -> Baseline {
        let lowest_remaining =
            counters.iter().map(|id| self.counters.get(id).and_then(|observed| observed.lowest_remaining)).collect();
        Baseline { lowest_remaining, revision: self.revision }
    }

    /// Records a request for `hits` hits whose result is unknown.
    pub fn record_unknown(&mut self, counters: &[CounterId], hits: i64) {
        for id in counters {
            let observed = self.counters.entry(*id).or_default();
            observed.unknown.0 += u64::try_from(hits).unwrap_or(0);
            observed.unknown.1 += 1;
        }
    }

    /// Checks the response to a request that was decided.
    ///
    /// # Errors
    /// If the response contradicts the ledger or an earlier response.
    pub fn decided(
        &mut self,
        ledger: &Ledger,
        baseline: &Baseline,
        statuses: &[CounterStatus],
        (hits, admitted, revision): (i64, bool, u64),
    ) -> Result<(), String> {
        baseline.is_current(revision)?;
        // Not every denial is in the log, where the ledger checks it.
        let is_left = |status: &CounterStatus| u64::try_from(hits).is_ok_and(|hits| status.remaining >= hits);
        if !admitted && statuses.iter().all(is_left) {
            return Err(format!("{hits} hits were denied, although enough were left: {statuses:?}"));
        }
        for (status, lowest_remaining) in statuses.iter().zip(&baseline.lowest_remaining) {
            let observed = self.counters.entry(status.counter).or_default();
            observed.key = Some(status.key);
            let charged = if admitted { u64::try_from(hits).unwrap_or(0) } else { 0 };
            observed.admitted += charged;
            observed.denied += u64::from(!admitted);
            let tally = ledger.tally(status.counter);
            if tally.admitted < observed.admitted {
                return Err(format!(
                    "a response for {} with {} remaining hits was acknowledged, but is not in the log",
                    status.key, status.remaining
                ));
            }
            observed.check_remaining(status, *lowest_remaining, charged)?;
        }
        Ok(())
    }

    /// Checks the response to a read.
    ///
    /// # Errors
    /// If the response contradicts the ledger or an earlier response.
    pub fn checked(
        &mut self,
        ledger: &Ledger,
        baseline: &Baseline,
        statuses: &[CounterStatus],
        limit: u64,
        revision: u64,
    ) -> Result<(), String> {
        baseline.is_current(revision)?;
        for (at, status) in statuses.iter().enumerate() {
            // Without a floor it is a local read, which may be stale.
            if let Some(lowest_remaining) = baseline.lowest_remaining.get(at) {
                self.counters.entry(status.counter).or_default().check_remaining(status, *lowest_remaining, 0)?;
            }
            let tally = ledger.tally(status.counter);
            if status.key.kind == Kind::Long && status.remaining + tally.admitted < limit {
                let CounterStatus { key, remaining, .. } = status;
                return Err(format!("{key}: {remaining} remaining of {limit} with {} admitted", tally.admitted));
            }
        }
        Ok(())
    }

    /// Records an acknowledged policy change.
    pub fn changed(&mut self, revision: u64) {
        self.revision = self.revision.max(revision);
    }

    /// Checks the final state. The log must contain exactly the acknowledged charges, and possibly those with an
    /// unknown result.
    ///
    /// # Errors
    /// If a counter was charged differently.
    pub fn check_final_state(&self, ledger: &Ledger) -> Result<(), String> {
        ledger.check_leases()?;
        for (id, tally) in ledger.tallies() {
            let nothing = ObservedCounter::default();
            let observed = self.counters.get(&id).unwrap_or(&nothing);
            let name = observed.key.map_or_else(|| format!("{id:?}"), |key| key.to_string());
            let within = |what: &str, value: u64, least: u64, most: u64| {
                if (least..=most).contains(&value) {
                    return Ok(());
                }
                Err(format!("{name}: {value} {what} in the log, but clients know of {least} to {most}"))
            };
            let (hits, requests) = observed.unknown;
            within("hits admitted", tally.admitted, observed.admitted, observed.admitted + hits)?;
            // Not every denial is in the log.
            within("requests denied", tally.denied, 0, observed.denied + requests)?;
        }
        Ok(())
    }
}

impl Baseline {
    /// For an operation in a domain whose policies never change. Its response may be from any revision of the policies.
    pub fn of_unchanged_domain(self) -> Self {
        Self { revision: 0, ..self }
    }

    fn is_current(&self, revision: u64) -> Result<(), String> {
        let known = self.revision;
        if revision < known {
            return Err(format!("decided by revision {revision} after the change to {known} was acknowledged"));
        }
        Ok(())
    }
}

impl ObservedCounter {
    /// Checks a counter that is only ever charged. Its remaining quota must never grow from one operation to a later
    /// one, and each admission must reduce it by its own hits.
    fn check_remaining(
        &mut self,
        status: &CounterStatus,
        lowest_remaining: Option<u64>,
        charged: u64,
    ) -> Result<(), String> {
        if status.key.kind != Kind::Long {
            return Ok(());
        }
        if let Some(lowest_remaining) = lowest_remaining
            && status.remaining + charged > lowest_remaining
        {
            let CounterStatus { key, remaining, .. } = status;
            return Err(format!(
                "{key}: {remaining} remaining after {charged} more hits, although an earlier response reported {lowest_remaining}"
            ));
        }
        self.lowest_remaining =
            Some(self.lowest_remaining.map_or(status.remaining, |known| known.min(status.remaining)));
        Ok(())
    }
}
