//! How much of a period's use its plans have included, or *covered*. A period's limit never falls below that. So a downgrade turns
//! no included use into overage, and frees no quota. Only a correction or a refund lowers what is covered.
//!
//! A *stint* is a run of charges under one plan. It covers its charges as far as its plan has room after the stints before it.
//! With the plans free (100) and pro (1,000):
//!
//! | stint | charged | used so far | covered so far | the period's limit | overage |
//! |---|--:|--:|--:|--:|--:|
//! | free | 60 | 60 | 60 | 100 | 0 |
//! | pro | 300 | 360 | 360 | 1,000 | 0 |
//! | free again | 50 | 410 | 360 | 360 | 50 |
//!
//! A running sum would be enough without reservations. But if the 300 are only reserved, and are then cancelled, free has room for
//! 40 of the last 50. So stints stay *listed* from the oldest open reservation on, and a reservation is settled in its own stint.
//! The stints before that are *folded* into one sum.
//!
//! A plan is represented by its limit. [`stints`] bounds the list, and [`corrections`] has the corrections of `used`.

mod corrections;
mod stints;

use serde::{Deserialize, Serialize};

use self::corrections::{DownwardCorrection, UpwardCorrection};
use self::stints::{ListedStint, PlanStint, Stints};
use super::open_charges::PeriodCharges;
use crate::base::arithmetic::Minus;
use crate::log::accounts::TOTAL_MAX;
use crate::policy::Limit;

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

/// What some stints cover together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Covered {
    amount: u64,
    /// The highest plan under which anything was charged.
    highest_plan: u64,
}

impl Covered {
    /// Adds the next stint. With 60 covered, a stint of 50 under a plan of 100 makes 100. With 360 covered, it adds nothing.
    fn with(self, stint: PlanStint) -> Self {
        if stint.total == 0 {
            return self;
        }
        let within_plan = stint.plan.min(self.amount.saturating_add(saturated(stint.total)));
        Self { amount: self.amount.max(within_plan), highest_plan: self.highest_plan.max(stint.plan) }
    }
}

/// The stints of a period. Only the period's `Tally` calls the methods, with its `total` before the change and its `open` charges.
///
/// The *current* stint has the latest charge. Its amount is not stored: it is `total - outside_current`. So a charge under an
/// unchanged plan changes nothing here. The order of the fields is the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cover {
    /// What the folded stints cover.
    folded: Covered,
    last_downward: DownwardCorrection,
    /// Only if it is the latest correction, and has covered something again.
    last_upward: Option<UpwardCorrection>,
    /// All listed stints but the current one, in the order in which they count.
    others: Vec<PlanStint>,
    /// How many of the `others` precede the current stint. All do, unless the list is so long that [`stints`] groups it by plan.
    current_position: usize,
    /// With the next two, the fields of the current [`PlanStint`].
    current_number: u32,
    current_plan: u64,
    current_cut: u128,
    /// What was charged in the `others` and in the folded stints.
    outside_current: u128,
}

/// Reading.
impl Cover {
    /// For a period in which everything was charged under this plan.
    pub fn of_plan(plan: u64) -> Self {
        Self { current_plan: plan, ..Self::default() }
    }

    /// For a final period, which only has to show this limit.
    pub fn of_limit(limit: u64) -> Self {
        Self { folded: Covered { amount: limit, highest_plan: limit }, ..Self::default() }
    }

    pub fn current_number(&self) -> u32 {
        self.current_number
    }

    /// Whether a listed stint other than the current one has this number.
    pub fn has_other_stint(&self, number: u32) -> bool {
        self.others.iter().any(|stint| stint.number == number)
    }

    /// Whether a charge under this plan must start a stint, or can drop the cover because it records only this plan.
    pub fn changes_with_charge(&self, plan: u64) -> bool {
        !self.ends_with(plan) || *self == Self::of_plan(plan)
    }

    /// Whether the current stint is the last one, and has this plan.
    fn ends_with(&self, plan: u64) -> bool {
        plan == self.current_plan && self.current_position == self.others.len()
    }

    /// The listed stints, including the current one.
    fn stints(&self, total: u128) -> impl Iterator<Item = PlanStint> {
        let (before, after) = self.others.split_at(self.current_position.min(self.others.len()));
        let total = total.minus(self.outside_current);
        let current = PlanStint { number: self.current_number, plan: self.current_plan, total, cut: self.current_cut };
        before.iter().copied().chain([current]).chain(after.iter().copied())
    }

    /// A copy of the listed stints, each with its reservations. The first has all that belong to no later one.
    fn list(&self, total: u128, open: PeriodCharges<'_>) -> Stints {
        let mut stints: Stints = self.stints(total).map(|stint| ListedStint { stint, reserved: open.all }).collect();
        if let Some((first, later)) = stints.split_first_mut() {
            for listed in later {
                listed.reserved = open.in_stint(listed.stint.number);
                first.reserved = first.reserved.without(listed.reserved);
            }
        }
        stints
    }

    fn covered_without_reservations(&self, total: u128, open: PeriodCharges<'_>) -> Covered {
        self.list(total, open).iter().map(ListedStint::settled_part).fold(self.folded, Covered::with)
    }

    /// The amount that is covered if all reservations are cancelled.
    pub fn settled_amount(&self, total: u128, open: PeriodCharges<'_>) -> u64 {
        self.covered_without_reservations(total, open).amount
    }

    /// The limit that the period keeps under any plan. It ignores the reservations in `without`.
    ///
    /// It is what is covered, plus as much of a negative grant as the highest plan could bear. With 300 used under a plan of 1,000
    /// and a grant of -200 it is 500, so that `limit + granted` still includes the 300 after a downgrade.
    pub fn lowest_limit(&self, total: u128, granted: i64, without: Option<PeriodCharges<'_>>) -> u64 {
        let covered = match without {
            Some(open) => self.covered_without_reservations(total, open),
            None => self.stints(total).fold(self.folded, Covered::with),
        };
        let taken_away = granted.min(0).unsigned_abs();
        covered.amount.saturating_add(taken_away).min(covered.highest_plan)
    }

    pub fn debug_assert_invariants(&self, total: u128) {
        let in_others = || self.others.iter().map(|stint| stint.total).sum::<u128>();
        debug_assert!(self.outside_current <= total, "stints exceed the total {total}: {self:?}");
        debug_assert!(in_others() <= self.outside_current, "listed stints exceed their sum: {self:?}");
        debug_assert!(self.current_position <= self.others.len(), "the current stint is not listed: {self:?}");
        debug_assert!(self.folded.amount <= self.folded.highest_plan, "more is covered than any plan has: {self:?}");
    }
}

/// Changing.
impl Cover {
    /// Stores a changed [list](Self::list), whose stint at `position` becomes the current one. `total` includes the change.
    fn set_list(&mut self, stints: &Stints, position: usize, total: u128) {
        debug_assert!(position < stints.len());
        let Some(ListedStint { stint: current, .. }) = stints.get(position) else { return };
        self.current_position = position;
        self.current_number = current.number;
        self.current_plan = current.plan;
        self.current_cut = current.cut;
        self.outside_current = total.minus(current.total);
        self.others = stints[..position].iter().chain(&stints[position + 1..]).map(|listed| listed.stint).collect();
    }

    /// Makes a stint of this plan the current one, which takes the next charge.
    pub fn continue_under(&mut self, plan: u64, total: u128, open: PeriodCharges<'_>) {
        if self.ends_with(plan) {
            return;
        }
        let mut stints = self.list(total, open);
        self.fold_first(&mut stints, usize::MAX);
        let position = stints::place(&mut stints, plan, self.folded);
        self.set_list(&stints, position, total);
    }

    /// Frees the stints that no reservation needs any more, except the last. It changes no figure.
    pub fn fold_settled_stints(&mut self, total: u128, open: PeriodCharges<'_>) {
        let mut stints = self.list(total, open);
        let folded = self.fold_first(&mut stints, self.others.len());
        // If the current stint was folded, the last one takes over.
        let position = self.current_position.checked_sub(folded).unwrap_or(self.others.len() - folded);
        self.set_list(&stints, position, total);
    }

    /// Folds the stints before the first open reservation, at most `most` of them. Returns how many.
    fn fold_first(&mut self, stints: &mut Stints, most: usize) -> usize {
        let count = stints.iter().take(most).take_while(|listed| listed.reserved.count == 0).count();
        for ListedStint { stint, .. } in stints.drain(..count) {
            self.folded = self.folded.with(stint);
            self.last_downward.absorb_cut(stint, self.folded);
        }
        count
    }

    /// Gives the stint with this number the difference that a settlement makes to the total. The current stint gets it by itself.
    pub fn settle(&mut self, number: u32, total_before: u128, total_after: u128) {
        if let Some(stint) = self.others.iter_mut().find(|stint| stint.number == number) {
            stint.total = stint.total.saturating_add(total_after).minus(total_before);
            self.outside_current = self.outside_current.saturating_add(total_after).minus(total_before);
        }
    }

    /// Takes back a settled amount, the latest charges first. Returns how much of it came from the folded stints. Those have no
    /// order, and lose their uncovered use first.
    pub fn take_latest(&mut self, amount: u128, total: u128, open: PeriodCharges<'_>) -> u128 {
        let mut stints = self.list(total, open);
        let mut rest = amount;
        for listed in stints.iter_mut().rev() {
            let taken = rest.min(listed.settled_part().total);
            listed.stint.total -= taken;
            rest -= taken;
        }
        let total_after = total.minus(amount);
        if rest > 0 {
            let used_after = saturated(total_after.minus(open.all.amount));
            self.folded.amount = self.folded.amount.min(used_after);
        }
        self.set_list(&stints, self.current_position, total_after);
        rest
    }

    /// Takes out a settled amount that credit has paid. It takes use that no plan has covered, so the period's limit stays.
    pub fn take_uncovered(&mut self, amount: u128, total: u128, open: PeriodCharges<'_>) {
        let mut stints = self.list(total, open);
        let in_listed = stints.iter().fold(0_u128, |sum, listed| sum.saturating_add(listed.stint.total));
        let mut covered = self.folded;
        let mut rest = amount;
        for listed in &mut stints {
            let settled = listed.settled_part();
            let covered_before = covered.amount;
            covered = covered.with(settled);
            let uncovered = settled.total.minus(covered.amount.minus(covered_before).into());
            let taken = rest.min(uncovered);
            listed.stint.total -= taken;
            rest -= taken;
        }
        let uncovered_in_folded = total.minus(in_listed).minus(self.folded.amount.into());
        rest -= rest.min(uncovered_in_folded);
        let total_after = total.minus(amount - rest);
        self.set_list(&stints, self.current_position, total_after);
        // After a negative grant, credit also pays for use that was covered.
        if rest > 0 {
            self.take_latest(rest, total_after, open);
        }
    }
}
