//! The numbers of one period, and the thresholds that they reach.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{AccountChange, AccountPeriod, Calendar, CounterId, ReservationId};

/// Dates are in seconds.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Period {
    /// No other period of any account has the same.
    pub serial: u64,
    /// How many periods its account has had before it.
    pub earlier: usize,
    pub start: u64,
    /// 0 for a `Balance`.
    pub end: u64,
    /// The calendar of which it is a whole period, if there is one.
    pub calendar: Option<Calendar>,
    /// The cluster time that its end had when it began, or when it was confirmed: the earliest, and the latest.
    pub ends_at: (u64, u64),
    /// For each time that it has moved back with the date: the date before, and how it was.
    pub before_moves: Vec<(u64, Self)>,
    /// The latest date since it began.
    pub latest_date: u64,
    pub has_ended: bool,
    pub limit: u64,
    pub granted: i64,
    pub used: u64,
    /// The reservations that can still be settled, with what each has.
    pub reserved: BTreeMap<ReservationId, u64>,
    /// Whether it has taken over a count from before there were accounts.
    pub is_inherited: bool,
    /// Whether a reservation of it ended when it was too old to be kept, and no period has begun since.
    pub is_late: bool,
    pub may_be_gone: bool,
    /// How it was first listed as final.
    pub first_final: Option<AccountPeriod>,
    pub thresholds: Thresholds,
}

#[derive(Clone, Debug, Default)]
pub struct Thresholds {
    /// For a `Balance`, what was used at its latest grant above 0.
    used_at_grant: u64,
    /// Those that have had their event, and are not armed again.
    announced: BTreeSet<u16>,
    /// Those up to this percentage were passed while the policy did not have them, or in an order that is not defined. They
    /// may get an event, and need not.
    passed: u64,
    /// Whether it is open which are armed.
    pub are_unsure: bool,
}

/// An event that a log entry causes.
#[derive(Debug)]
pub struct Due {
    pub counter: CounterId,
    pub serial: u64,
    pub threshold: u16,
    pub is_optional: bool,
}

impl Period {
    pub fn allowance(&self) -> i64 {
        self.limit.cast_signed() + self.granted
    }

    pub fn reserved(&self) -> u64 {
        self.reserved.values().sum()
    }

    /// What counts against the limit.
    pub fn total(&self) -> u64 {
        self.used + self.reserved()
    }

    pub fn is_final(&self) -> bool {
        self.has_ended && self.reserved.is_empty()
    }

    /// Once the date has reached its end it stays ended.
    pub fn reach(&mut self, today: u64) {
        self.latest_date = self.latest_date.max(today);
        self.has_ended |= self.end > 0 && today >= self.end;
    }

    /// `None` while nothing is allowed.
    fn percent(&self) -> Option<u64> {
        let base = self.allowance() - self.thresholds.used_at_grant.cast_signed();
        (base > 0).then(|| (self.used - self.thresholds.used_at_grant) * 100 / base.unsigned_abs())
    }

    /// Arms the thresholds again that lie above what is used.
    pub fn rearm(&mut self) {
        if let Some(percent) = self.percent() {
            self.thresholds.announced.retain(|threshold| u64::from(*threshold) <= percent);
            self.thresholds.passed = self.thresholds.passed.min(percent);
        }
    }

    pub fn adjust(&mut self, change: AccountChange) {
        match change {
            AccountChange::Grant(amount) => {
                self.granted += amount;
                if self.end == 0 && amount > 0 {
                    self.thresholds = Thresholds { used_at_grant: self.used, ..Thresholds::default() };
                }
            }
            AccountChange::Used(used) => {
                self.used = used;
                // 100 % still means that nothing is left.
                self.thresholds.used_at_grant = self.thresholds.used_at_grant.min(used);
            }
        }
        self.rearm();
    }

    /// The events that are due after a charge, a settlement or an adjustment.
    pub fn announce(&mut self, counter: CounterId, thresholds: &[u16]) -> Vec<Due> {
        let Some(percent) = self.percent() else { return Vec::new() };
        let Thresholds { announced, passed, are_unsure, .. } = &self.thresholds;
        let reached = thresholds.iter().copied().filter(|threshold| u64::from(*threshold) <= percent);
        let due = reached.filter(|threshold| *are_unsure || !announced.contains(threshold)).map(|threshold| Due {
            counter,
            serial: self.serial,
            threshold,
            is_optional: *are_unsure || u64::from(threshold) <= *passed,
        });
        let due = due.collect();
        self.thresholds.passed = self.thresholds.passed.max(percent);
        due
    }

    pub fn note_event(&mut self, threshold: u16) {
        self.thresholds.announced.insert(threshold);
    }
}
