//! How much of a period's use its plans have covered. A period's limit never falls below that, so a downgrade turns no
//! included use into overage, and frees no quota.
//!
//! A *stint* is what was charged under one plan, until a charge came under another. Each stint covers its charges as far as its
//! plan has room after the stints before it. A reservation is settled in its own stint, so one that is cancelled leaves no
//! trace. A stint is reduced to a sum once another follows it and none of its reservations can be settled.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::open_charges::{ChargeSum, PeriodCharges};
use crate::log::accounts::TOTAL_MAX;
use crate::policy::Limit;

/// Beyond this many stints the two oldest are merged. Their open reservations then count under the higher plan.
const STINTS_MAX: usize = 8;

/// An amount as it is shown.
pub(crate) fn saturated(amount: u128) -> u64 {
    amount.try_into().map_or(TOTAL_MAX, |amount| TOTAL_MAX.min(amount))
}

/// What a policy, or one of its overrides, says about a limit with accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeriodPlan {
    pub limit: u64,
    pub soft: bool,
}

impl PeriodPlan {
    pub fn of(limit: &Limit) -> Self {
        Self { limit: limit.limit, soft: limit.soft }
    }
}

/// An amount, and the highest plan under which anything of it was charged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Covered {
    amount: u64,
    plan: u64,
}

impl Covered {
    fn with(self, stint: Stint) -> Self {
        if stint.total == 0 {
            return self;
        }
        let within_plan = stint.plan.min(self.amount.saturating_add(saturated(stint.total)));
        Self { amount: self.amount.max(within_plan), plan: self.plan.max(stint.plan) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Stint {
    /// Its reservations store it. The oldest stint also has those with lower numbers, which were merged into it.
    number: u32,
    plan: u64,
    /// What is settled or reserved.
    total: u128,
}

/// What a downward correction has taken away. A correction that undoes it must not change what is covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Cut {
    covered: Covered,
    uncovered: u64,
}

/// The methods take the period's `total`. The last stint has all of it that lies nowhere else, so a charge under an unchanged
/// plan changes nothing here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cover {
    /// By the stints that are no longer listed.
    covered: Covered,
    /// By the latest downward correction.
    cut: Cut,
    /// The oldest first.
    earlier: Vec<Stint>,
    last_number: u32,
    last_plan: u64,
    /// The part of the period's total that is not in the last stint.
    before_last: u128,
}

impl Cover {
    /// For a period in which everything was charged under this plan.
    pub fn of_plan(plan: u64) -> Self {
        Self { last_plan: plan, ..Self::default() }
    }

    /// For a final period, which only has to show this limit.
    pub fn of_limit(limit: u64) -> Self {
        Self { covered: Covered { amount: limit, plan: limit }, ..Self::default() }
    }

    /// The number of the stint that has the latest charge.
    pub fn last_number(&self) -> u32 {
        self.last_number
    }

    fn stints(&self, total: u128) -> impl Iterator<Item = Stint> {
        let total = total.saturating_sub(self.before_last);
        self.earlier.iter().copied().chain([Stint { number: self.last_number, plan: self.last_plan, total }])
    }

    /// Each stint with its open reservations, the oldest first.
    fn with_reservations(&self, total: u128, open: PeriodCharges<'_>) -> SmallVec<[(Stint, ChargeSum); 2]> {
        let mut stints: SmallVec<[_; 2]> = self.stints(total).map(|stint| (stint, open.all)).collect();
        if let Some(((_, of_oldest), later)) = stints.split_first_mut() {
            for (stint, own) in later {
                *own = open.in_stint(stint.number);
                *of_oldest = of_oldest.without(*own);
            }
        }
        stints
    }

    /// What is covered if all reservations are cancelled.
    fn settled(&self, total: u128, open: PeriodCharges<'_>) -> Covered {
        let stints = self.with_reservations(total, open).into_iter();
        let settled = stints.map(|(stint, own)| Stint { total: stint.total.saturating_sub(own.amount), ..stint });
        settled.fold(self.covered, Covered::with)
    }

    /// The period's limit under a plan of 0. With `cancelled`, as if these reservations had never been made.
    pub fn floor(&self, total: u128, granted: i64, cancelled: Option<PeriodCharges<'_>>) -> u64 {
        let covered = match cancelled {
            Some(open) => self.settled(total, open),
            None => self.stints(total).fold(self.covered, Covered::with),
        };
        // What the highest plan could bear of a negative grant must not become overage under a lower one.
        covered.plan.min(covered.amount.saturating_add(granted.min(0).unsigned_abs()))
    }

    /// Makes the last stint one of this plan. Must precede whatever adds to the total, except a settlement.
    pub fn continue_under(&mut self, plan: u64, total: u128, open: PeriodCharges<'_>) {
        if plan == self.last_plan {
            return;
        }
        let mut stints = self.with_reservations(total, open).into_iter().peekable();
        while let Some((stint, _)) = stints.next_if(|(_, own)| own.count == 0) {
            self.covered = self.covered.with(stint);
        }
        self.earlier.clear();
        if stints.len() >= STINTS_MAX
            && let (Some((oldest, of_oldest)), Some((next, of_next))) = (stints.next(), stints.next())
        {
            let reserved = self.reduce(oldest, of_oldest);
            let rest = if next.plan < oldest.plan { self.reduce(next, of_next) } else { next.total };
            self.earlier.push(Stint { plan: next.plan.max(oldest.plan), total: reserved.saturating_add(rest), ..next });
        }
        self.earlier.extend(stints.map(|(stint, _)| stint));
        self.last_number = self.earlier.last().map_or(0, |stint| stint.number.saturating_add(1));
        (self.last_plan, self.before_last) = (plan, total);
    }

    /// Covers what is settled of a stint under its own plan, for good. Returns the rest of its total.
    fn reduce(&mut self, stint: Stint, open: ChargeSum) -> u128 {
        let reserved = open.amount.min(stint.total);
        self.covered = self.covered.with(Stint { total: stint.total - reserved, ..stint });
        reserved
    }

    /// Follows a settlement in the stint with this number, which changes the period's total.
    pub fn settle(&mut self, number: u32, total_before: u128, total_after: u128) {
        if let Some(stint) = self.earlier.iter_mut().find(|stint| number <= stint.number) {
            let changed = |sum: u128| sum.saturating_add(total_after).saturating_sub(total_before);
            (stint.total, self.before_last) = (changed(stint.total), changed(self.before_last));
        }
    }

    /// Takes a settled amount out of the total, the latest charges first.
    pub fn lower(&mut self, amount: u128, total: u128, open: PeriodCharges<'_>) {
        let (mut stints, mut rest) = (self.with_reservations(total, open), amount);
        for (stint, own) in stints.iter_mut().rev() {
            let taken = rest.min(stint.total.saturating_sub(own.amount));
            (stint.total, rest) = (stint.total - taken, rest - taken);
        }
        let total = total.saturating_sub(amount);
        if rest > 0 {
            self.covered.amount = self.covered.amount.min(saturated(total.saturating_sub(open.all.amount)));
        }
        self.before_last = total.saturating_sub(stints.pop().map_or(0, |(last, _)| last.total));
        self.earlier = stints.into_iter().map(|(stint, _)| stint).collect();
    }

    /// The same for a correction, which may be a mistake.
    pub fn correct_downwards(&mut self, amount: u128, total: u128, open: PeriodCharges<'_>) {
        let before = self.settled(total, open);
        self.lower(amount, total, open);
        let after = self.settled(total.saturating_sub(amount), open);
        let covered = Covered { amount: before.amount.saturating_sub(after.amount), plan: before.plan };
        self.cut = Cut { covered, uncovered: saturated(amount).saturating_sub(covered.amount) };
    }

    /// Prepares for a correction that adds this amount to the total. What undoes no earlier one counts under this plan.
    pub fn correct_upwards(&mut self, amount: u128, plan: u64, total: u128, open: PeriodCharges<'_>) {
        let (amount, mut total) = (saturated(amount), total);
        let covered = self.cut.covered.amount.min(amount);
        let uncovered = self.cut.uncovered.min(amount - covered);
        self.cut.covered.amount -= covered;
        self.cut.uncovered -= uncovered;
        for (part, plan) in [(covered, self.cut.covered.plan), (uncovered, 0), (amount - covered - uncovered, plan)] {
            if part > 0 {
                self.continue_under(plan, total, open);
                total = total.saturating_add(part.into());
            }
        }
    }
}
