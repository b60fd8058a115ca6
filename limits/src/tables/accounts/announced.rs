//! Which thresholds of a period have had their event.
//!
//! A threshold is announced once under the period's highest plan, and once under the lower ones. So a client whose requests
//! alternate between two plans gets two events, and one that is downgraded learns that it has reached the lower limit.

use serde::{Deserialize, Serialize};

/// The threshold at which nothing is left.
pub(crate) const USED_UP: u16 = 100;

/// What was announced under one plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// Events were written for the thresholds up to this percentage.
    pub percent: u16,
    /// Whether an event has reported a denial, or has said that the client is cut off.
    pub has_denial: bool,
}

impl Mark {
    /// Arms the thresholds again that lie above this percentage.
    fn arm(&mut self, percent: u16) {
        self.percent = self.percent.min(percent);
        self.has_denial &= percent >= USED_UP;
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AnnouncedThresholds {
    /// The limit of the highest plan so far.
    highest_plan: u64,
    /// That of the highest plan below it that has applied since.
    lower_plan: Option<u64>,
    under_highest: Mark,
    under_lower: Mark,
}

impl AnnouncedThresholds {
    /// For a period that has had one plan, and no denial.
    pub fn of_plan(plan: u64, percent: u16) -> Self {
        Self { highest_plan: plan, under_highest: Mark { percent, has_denial: false }, ..Self::default() }
    }

    pub fn percent_under_highest(&self) -> u16 {
        self.under_highest.percent
    }

    pub fn highest_plan(&self) -> u64 {
        self.highest_plan
    }

    pub fn under(&self, plan: u64) -> Mark {
        if plan < self.highest_plan { self.under_lower } else { self.under_highest }
    }

    pub fn under_mut(&mut self, plan: u64) -> &mut Mark {
        if plan < self.highest_plan { &mut self.under_lower } else { &mut self.under_highest }
    }

    /// Whether this plan is the highest so far, or the highest of the lower ones.
    pub fn is_new_plan(&self, plan: u64) -> bool {
        plan > self.highest_plan || (plan < self.highest_plan && Some(plan) > self.lower_plan)
    }

    /// Arms the thresholds that are not reached under a [new plan](Self::is_new_plan).
    pub fn follow_plan(&mut self, plan: u64, percent: u16) {
        if plan > self.highest_plan {
            let highest = self.under_highest;
            let lower = self.under_lower;
            let under_highest = Mark {
                percent: highest.percent.max(lower.percent),
                has_denial: highest.has_denial || lower.has_denial,
            };
            *self = Self { highest_plan: plan, under_highest, ..Self::default() };
        } else {
            self.lower_plan = Some(plan);
        }
        self.under_mut(plan).arm(percent);
    }

    /// Arms the thresholds above this percentage under all plans.
    pub fn arm(&mut self, percent: u16) {
        self.under_highest.arm(percent);
        self.under_lower.arm(percent);
    }
}
