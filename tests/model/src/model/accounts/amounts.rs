//! The history of one period, and what decisions and events read from its [figures](super::figures).

use std::ops::Deref;

use super::figures::{Entry, Figures, Plan, Usage, figures};

#[derive(Clone, Debug, Default)]
pub struct Amounts {
    history: Vec<Entry>,
    /// Always `figures(&history)`.
    figures: Figures,
}

/// What is left if all reservations are released, and the largest request that could ever fit.
#[derive(Clone, Copy, Default)]
pub struct Room {
    pub left: u64,
    largest: u64,
}

impl Room {
    pub fn with(self, other: Self) -> Self {
        Self { left: self.left + other.left, largest: self.largest + other.largest }
    }

    /// Whether a request for this much does not fit, and is not simply too large.
    pub fn cuts_off(self, needed: u64) -> bool {
        needed > self.left && (self.left == 0 || needed <= self.largest)
    }
}

impl Deref for Amounts {
    type Target = Figures;

    fn deref(&self) -> &Figures {
        &self.figures
    }
}

impl Amounts {
    /// `inherited` is the count of a plain counter that the period takes over.
    pub fn new(plan: Plan, is_balance: bool, inherited: u64) -> Self {
        let mut amounts = Self::default();
        amounts.history.extend(is_balance.then_some(Entry::Balance));
        amounts.record(Entry::Plan(plan));
        amounts.charge(inherited);
        amounts
    }

    /// The only way to change the figures.
    pub fn record(&mut self, entry: Entry) {
        self.history.push(entry);
        self.figures = figures(&self.history);
    }

    pub fn after(&self, entry: Entry) -> Self {
        let mut after = self.clone();
        after.record(entry);
        after
    }

    /// This plan as far as it applies: a `Balance` keeps the limit that it started with.
    pub fn under(&self, plan: Plan) -> Plan {
        Plan { limit: if self.is_balance { self.plan.limit } else { plan.limit }, ..plan }
    }

    pub fn follow(&mut self, plan: Plan) {
        if self.under(plan) != self.plan {
            self.record(Entry::Plan(self.under(plan)));
        }
    }

    /// A charge that no balance pays for.
    pub fn charge(&mut self, amount: u64) {
        if amount > 0 {
            self.record(Entry::Spend(Usage::Charge(amount), None));
        }
    }

    /// What counts against the limit.
    pub fn total(&self) -> u64 {
        self.used + self.reserved
    }

    /// Whether the use with this amount can end beyond the plan, or beyond a higher one. A settlement can have any amount.
    pub fn may_exceed(&self, higher: Option<u64>, amount: u64) -> bool {
        self.can_be_settled || self.used + amount > higher.unwrap_or(self.plan.limit)
    }

    /// Negative if it is overdrawn.
    pub fn left(&self) -> i64 {
        self.limit.cast_signed() + self.granted - self.total().cast_signed()
    }

    /// What thresholds are percentages of. Reservations do not change it.
    fn base(&self) -> i64 {
        self.settled_limit.cast_signed() + self.granted - self.used_at_grant.cast_signed()
    }

    /// What a calendar period includes if all reservations are cancelled.
    pub fn allowance(&self) -> u64 {
        self.base().max(0).unsigned_abs()
    }

    /// The part of its reservations that does not fit behind what is used.
    pub fn reserved_beyond(&self) -> u64 {
        let free = self.limit.saturating_add_signed(self.granted).saturating_sub(self.used);
        self.reserved.saturating_sub(free)
    }

    /// Debt, or use without any allowance, is 100 %.
    pub fn percent(&self) -> u64 {
        match self.base() {
            base @ 1.. => (self.used - self.used_at_grant) * 100 / base.unsigned_abs(),
            0 if self.used == 0 => 0,
            _ => 100,
        }
    }

    pub fn room(&self) -> Room {
        let largest = if self.is_balance { self.base() } else { self.plan.limit.cast_signed() + self.granted.max(0) };
        let left = self.allowance().saturating_sub(self.used - self.used_at_grant);
        Room { left, largest: largest.max(0).unsigned_abs() }
    }
}
