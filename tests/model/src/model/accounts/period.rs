//! One period of an account.

use std::collections::BTreeMap;

use quorate_limits::{AccountChange, AccountPeriod, Calendar};

use super::amounts::Amounts;
use super::figures::{Entry, Figures, Plan};
use super::former_plans::FormerPlans;
use super::marks::Marks;
use crate::SECOND;
use crate::model::Model;
use crate::model::precedence::{Keys, Offer};

/// Dates are in seconds.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Period {
    /// No other period of any account has the same.
    pub serial: u64,
    /// How many periods its account has had before it. One that may yet be created counts.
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
    /// Once it has ended: the date at which its grace is over. No edit changes that.
    pub end_of_grace: Option<u64>,
    /// Whether it has ended, and takes no more late usage.
    pub is_past_grace: bool,
    /// What its account remembered when it ended.
    pub last_keys: Option<Keys>,
    pub may_have_lacked_keys: bool,
    /// While it is open and lacks keys that overrides test: the plans that its client may have.
    pub offers: Option<Vec<Offer>>,
    /// Whether those have changed, or a request has relied on the keys that it lacks.
    pub may_have_wrong_plan: bool,
    pub amounts: Amounts,
    /// Whether it was charged under an overflow.
    pub has_overflow: bool,
    /// While it is open, the plan that follows each second in which an override expires.
    pub plans_after_expiries: BTreeMap<u64, Plan>,
    pub former_plans: FormerPlans,
    pub marks: Marks,
    /// Whether it has had overage under a soft plan.
    pub had_soft_overage: bool,
    /// Whether it has taken over a count from before there were accounts.
    pub is_inherited: bool,
    /// What that counter had used.
    pub inherited: u64,
    /// Whether a reservation of it ended when it was too old to be kept, and no period has begun since.
    pub is_late: bool,
    pub may_be_gone: bool,
    /// Whether it was open at a restore, or began under a date that was then set back. Its figures may be those of another time.
    pub is_doubtful: bool,
    /// Whether it was final before the present entry ended any reservation.
    pub was_final: bool,
    /// How it was first listed as final.
    pub first_final: Option<AccountPeriod>,
}

impl Period {
    pub fn is_final(&self) -> bool {
        self.is_past_grace && !self.amounts.can_be_settled
    }

    /// Sellers bill the overage of a soft plan, also if the client has left that plan since.
    pub fn is_shown_as_soft(&self) -> bool {
        let Figures { limit, granted, used, .. } = *self.amounts;
        let has_overage = used > limit.saturating_add_signed(granted);
        self.amounts.plan.soft || (self.has_ended && self.had_soft_overage && has_overage)
    }

    /// Once the date has reached its end it stays ended, with the plan of its last moment. A plan ends when its override expires,
    /// however late the cluster sees that.
    pub fn reach(&mut self, model: &Model) {
        let today = model.today();
        self.latest_date = self.latest_date.max(today);
        self.has_ended |= self.end > 0 && today >= self.end;
        for (second, plan) in std::mem::take(&mut self.plans_after_expiries) {
            let has_passed = if self.has_ended { second < self.end } else { second < today && model.date().is_some() };
            if has_passed {
                self.change_plan(plan, second);
            }
        }
    }

    /// Any request that is stored may confirm an estimated end, which then has the cluster time that the present date gives it.
    pub fn confirm_end(&mut self, model: &Model) {
        if self.calendar.is_none() {
            let at = time_of(self.end, model);
            self.ends_at = (self.ends_at.0.min(at), self.ends_at.1.max(at));
        }
    }

    pub fn contains(&self, date: u64) -> bool {
        (self.start..self.end).contains(&date)
    }

    pub fn change_plan(&mut self, plan: Plan, date: u64) {
        if self.amounts.under(plan).limit != self.amounts.plan.limit {
            self.former_plans.leave(self.amounts.plan.limit, self.start, date);
        }
        self.amounts.follow(plan);
    }

    pub fn drawn(&self) -> u64 {
        self.amounts.payments.sum()
    }

    pub fn adjust(&mut self, change: AccountChange) {
        let before = self.amounts.used;
        self.amounts.record(match change {
            AccountChange::Grant(amount) => Entry::Grant(amount),
            AccountChange::Used(used) => Entry::Correct(used),
            AccountChange::Refund(amount) => Entry::Refund(amount),
        });
        if self.amounts.used < before || matches!(change, AccountChange::Grant(1..)) {
            self.marks.arm(&self.amounts);
        }
        if matches!(change, AccountChange::Grant(1..)) {
            self.marks.skip_warnings(&self.amounts);
        }
    }
}

pub fn time_of(date: u64, model: &Model) -> u64 {
    model.now + (date * SECOND).saturating_sub(model.today_ns())
}
