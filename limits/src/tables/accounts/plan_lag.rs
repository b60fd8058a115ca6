//! Since when the plans that accounts store may be behind the policies and overrides.
//!
//! The date can jump over an expiry, and the [pass](super::terms_pass) needs many log entries. A period may end meanwhile.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::closing::EndedPeriods;
use super::{AccountClock, EndRange};
use crate::policy::PolicyId;

/// The earliest change that some accounts may not have stored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Lag {
    /// That of the overrides before it.
    pub revision: u64,
    /// These keep their plans, because somebody may have invoiced them.
    pub(super) ended: EndedPeriods,
    /// Those that it or a later change has concerned, itself or through an override.
    policies: BTreeSet<PolicyId>,
}

impl Lag {
    /// For a change at the date of the `clock`.
    pub fn new(revision: u64, policies: BTreeSet<PolicyId>, clock: AccountClock<'_>) -> Self {
        Self { revision, ended: EndedPeriods::at(clock), policies }
    }

    pub fn has_changed(&self, policy: PolicyId) -> bool {
        self.policies.contains(&policy)
    }

    /// Its date in seconds. Like the dates of the history, it ignores that the date has been set back by less than a day.
    pub fn since(&self) -> u64 {
        self.ended.reached
    }

    /// The ends of the periods that may have ended with an outdated plan.
    pub fn ends(&self, clock: AccountClock<'_>) -> EndRange {
        EndRange::between(self.since(), clock.reached())
    }

    fn merged(mut self, other: Self) -> Self {
        self.revision = self.revision.min(other.revision);
        if other.since() < self.since() {
            self.ended = other.ended;
        }
        self.policies.extend(other.policies);
        self
    }
}

/// A pass that is restarted all the time never ends. But each of its laps over the counters stores the changes of the lap before.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct PlanLag {
    all: Option<Lag>,
    of_present_lap: Option<Lag>,
}

impl PlanLag {
    pub fn get(&self) -> Option<&Lag> {
        self.all.as_ref()
    }

    pub fn note(&mut self, change: &Lag) {
        for lag in [&mut self.all, &mut self.of_present_lap] {
            *lag = lag.take().into_iter().chain([change.clone()]).reduce(Lag::merged);
        }
    }

    pub fn begin_lap(&mut self) {
        self.all = self.of_present_lap.take();
    }
}
