//! Corrections of `used`. A correction may be a typing mistake, so the opposite correction restores what was covered.
//!
//! A client has used 300 under pro (1,000), and then 50 under free (100):
//!
//! | step | used | covered | remembered as *cut* |
//! |---|--:|--:|---|
//! | at first | 350 | 300 | |
//! | corrected to 35 | 35 | 35 | 265 covered, 50 uncovered |
//! | corrected to 350 | 350 | 300 | |
//!
//! As a charge under free, the last step would leave only 100 covered. Only the latest downward correction is remembered.

use serde::{Deserialize, Serialize};

use super::stints::{self, ListedStint, PlanStint, Stints};
use super::{Cover, Covered, saturated};
use crate::base::arithmetic::Minus;
use crate::tables::accounts::PeriodCharges;

/// What a correction has cut from the folded stints, and no later one has restored. Listed stints have their own [`PlanStint::cut`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DownwardCorrection {
    covered: Covered,
    uncovered: u64,
    /// The period's total before the correction.
    total_before: u128,
    /// The period's plan at the correction.
    plan: u64,
}

impl DownwardCorrection {
    /// Takes over the cut of a stint, split into what its plan would cover and the rest. `covered` includes that stint.
    pub fn absorb_cut(&mut self, stint: PlanStint, covered: Covered) {
        let without_cut = Covered { amount: covered.amount.saturating_add(self.covered.amount), ..self.covered };
        let with_cut = without_cut.with(PlanStint::settled(stint.plan, stint.cut));
        let covered_part = with_cut.amount.minus(without_cut.amount);
        self.covered = Covered { amount: self.covered.amount.saturating_add(covered_part), ..with_cut };
        self.uncovered = self.uncovered.saturating_add(saturated(stint.cut).minus(covered_part));
    }

    /// By how much the period's total has grown since the correction, apart from what was restored.
    fn growth_since(self, stints: &Stints, total: u128) -> u64 {
        let cut_from_folded = u128::from(self.covered.amount) + u128::from(self.uncovered);
        let cut = stints.iter().fold(cut_from_folded, |sum, listed| sum.saturating_add(listed.stint.cut));
        saturated(total.saturating_add(cut).saturating_sub(self.total_before))
    }
}

/// A correction that has restored covered use. One that undoes it exactly takes that back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UpwardCorrection {
    covered_before: u64,
    total_before: u128,
    total_after: u128,
}

impl Cover {
    /// [Takes back the latest charges](Self::take_latest), and remembers what each stint has lost. `plan` is the present one.
    pub fn correct_downwards(&mut self, amount: u128, plan: u64, total: u128, open: PeriodCharges<'_>) {
        let mut stints = self.list(total, open);
        let folded_before = self.folded;
        let cut_from_folded = self.take_latest(amount, total, open);
        let total_after = total.minus(amount);
        if let Some(upward) = self.last_upward.take()
            && upward.total_after == total
            && upward.total_before == total_after
        {
            self.folded.amount = self.folded.amount.min(upward.covered_before);
        }
        for (listed, lowered) in stints.iter_mut().zip(self.stints(total_after)) {
            listed.stint = PlanStint { cut: listed.stint.total.minus(lowered.total), ..lowered };
        }
        self.set_list(&stints, self.current_position, total_after);
        let covered = Covered { amount: folded_before.amount.minus(self.folded.amount), ..folded_before };
        let uncovered = saturated(cut_from_folded).saturating_sub(covered.amount);
        self.last_downward = DownwardCorrection { covered, uncovered, total_before: total, plan };
    }

    /// Adds an amount. It first restores what was cut: covered use, then overage, then the cuts of listed stints. The rest counts
    /// like a charge under `plan`, the present one.
    pub fn correct_upwards(&mut self, amount: u128, plan: u64, total: u128, open: PeriodCharges<'_>) {
        let mut stints = self.list(total, open);
        self.fold_first(&mut stints, usize::MAX);
        let growth = self.last_downward.growth_since(&stints, total);
        let is_upgraded = plan > self.last_downward.plan;
        // After a charge or an upgrade, restored use counts last. Otherwise it would take the room of those later charges, and make
        // overage of what a plan has included.
        let can_restore_in_place = growth == 0 && !is_upgraded;
        if !can_restore_in_place {
            self.absorb_listed_cuts(&mut stints);
        }

        let restored_cover = self.last_downward.covered.amount.min(saturated(amount));
        let covered_before = stints.iter().map(|listed| listed.stint).fold(self.folded, Covered::with).amount;
        let upward =
            UpwardCorrection { covered_before, total_before: total, total_after: total.saturating_add(amount) };
        self.last_upward = (restored_cover > 0).then_some(upward);
        self.last_downward.covered.amount -= restored_cover;
        let former_plan = self.last_downward.covered.highest_plan;
        if can_restore_in_place {
            self.folded = self.folded.with(PlanStint::settled(former_plan, restored_cover.into()));
        } else if restored_cover > 0 {
            let position = stints::place(&mut stints, plan.max(former_plan), self.folded);
            let stint = &mut stints[position].stint;
            stint.total = stint.total.saturating_add(restored_cover.into());
        }

        // Overage joins the folded stints, where it is only a part of the total. A higher plan may cover it, so none returns then.
        let former_overage = if is_upgraded { 0 } else { self.last_downward.uncovered.saturating_sub(growth) };
        let overage = former_overage.min(saturated(amount).minus(restored_cover));
        self.last_downward.uncovered -= overage;

        let mut rest = amount.minus((restored_cover + overage).into());
        for ListedStint { stint, .. } in &mut stints {
            let restored = stint.cut.min(rest);
            stint.total = stint.total.saturating_add(restored);
            stint.cut -= restored;
            rest -= restored;
        }

        // The current stint gets `rest` when the period's total grows.
        let position = stints::place(&mut stints, plan, self.folded);
        self.set_list(&stints, position, total.saturating_add(amount - rest));
    }

    /// Treats the cuts of the listed stints like those of folded ones, so that none returns to its stint.
    fn absorb_listed_cuts(&mut self, stints: &mut Stints) {
        let mut covered = self.folded;
        for ListedStint { stint, .. } in stints {
            covered = covered.with(*stint);
            self.last_downward.absorb_cut(*stint, covered);
            stint.cut = 0;
        }
    }
}
