//! Keeps the list of a period's stints short, however often its plan changes while reservations are open.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::Covered;
use crate::base::arithmetic::Minus;
use crate::tables::accounts::open_charges::ChargeSum;

/// How many stints are kept in the order of time. The charges after them get one stint for each plan, the lowest first.
const ORDERED_MAX: usize = 32;
/// How many such plans there may be. A charge under a further one joins the next higher one.
const PLANS_MAX: usize = 16;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PlanStint {
    /// Its reservations store it. Only the first stint of a list can have both reservations and the number 0.
    pub number: u32,
    pub plan: u64,
    /// What is settled or reserved.
    pub total: u128,
    /// What the latest downward correction has taken from it.
    pub cut: u128,
}

impl PlanStint {
    /// One that no reservation refers to.
    pub fn settled(plan: u64, total: u128) -> Self {
        Self { plan, total, ..Self::default() }
    }
}

/// A stint with its open reservations.
#[derive(Clone, Copy)]
pub(super) struct ListedStint {
    pub stint: PlanStint,
    pub reserved: ChargeSum,
}

impl ListedStint {
    fn unreserved(stint: PlanStint) -> Self {
        Self { stint, reserved: ChargeSum::default() }
    }

    /// The stint if its reservations are cancelled.
    pub fn settled_part(&self) -> PlanStint {
        PlanStint::settled(self.stint.plan, self.stint.total.minus(self.reserved.amount))
    }
}

/// In the order in which they count.
pub(super) type Stints = SmallVec<ListedStint, 2>;

/// The position of the stint that takes the next charge under a plan. Adds that stint if necessary. `covered` is the sum
/// before the first stint.
pub(super) fn place(stints: &mut Stints, plan: u64, covered: Covered) -> usize {
    if stints.last().is_some_and(|last| last.stint.plan == plan) {
        return stints.len() - 1;
    }
    if stints.len() >= ORDERED_MAX {
        shorten(stints, covered);
    }
    // A charge may pass those of higher plans, because that makes overage of nothing that a plan has included.
    let ordered = ORDERED_MAX.min(stints.len());
    let by_plan = &mut stints[ordered..];
    let lower = by_plan.partition_point(|listed| listed.stint.plan < plan);
    if by_plan.len() >= PLANS_MAX {
        let nearest = lower.min(by_plan.len() - 1);
        by_plan[nearest].stint.plan = by_plan[nearest].stint.plan.max(plan);
        return ordered + nearest;
    }
    let position = ordered + lower;
    if stints.get(position).is_none_or(|listed| listed.stint.plan != plan) {
        let is_free = |number: &u32| stints.iter().all(|listed| listed.stint.number != *number);
        let number = if stints.is_empty() { 0 } else { (1..u32::MAX).find(is_free).unwrap_or(u32::MAX) };
        stints.insert(position, ListedStint::unreserved(PlanStint { number, plan, ..PlanStint::default() }));
    }
    position
}

/// Replaces each run of stints without open reservations by a shorter one that covers the same. It leaves those that may get
/// further charges, or get back what a correction has taken.
fn shorten(stints: &mut Stints, mut covered: Covered) {
    let (ordered, rest) = stints.split_at(ORDERED_MAX.min(stints.len().saturating_sub(1)));
    let mut shorter = Stints::new();
    let is_fixed = |listed: &ListedStint| listed.reserved.count == 0 && listed.stint.cut == 0;
    for run in ordered.chunk_by(|one, next| is_fixed(one) && is_fixed(next)) {
        let composed = (run.len() > 1).then(|| compose(run.iter().map(|listed| listed.stint), covered.amount));
        covered = run.iter().map(ListedStint::settled_part).fold(covered, Covered::with);
        match composed.filter(|composed| composed.len() < run.len()) {
            Some(composed) => shorter.extend(composed.into_iter().map(ListedStint::unreserved)),
            None => shorter.extend(run),
        }
    }
    shorter.extend(rest);
    *stints = shorter;
}

/// Stints that cover as much as these, if at least `least_covered` was covered before them. Plans that are used up by
/// then drop out, so that the stints between them merge.
///
/// A stint adds the part of the range `plan - total..plan` that lies above what is covered already. Several stints do the same
/// with several ranges. An earlier stint inserts its range at its plan, and pushes down what lies below.
/// Stints of 30 and 20 under a plan of 100 become the range `50..100`, which is one stint of 50.
fn compose(run: impl DoubleEndedIterator<Item = PlanStint>, least_covered: u64) -> Vec<PlanStint> {
    let mut ranges = Vec::<Range<u64>>::new();
    let mut uncovered = 0_u128;
    for PlanStint { plan, total, .. } in run.rev() {
        let touching = ranges.iter().position(|range| range.start <= plan && plan <= range.end);
        let own = touching.map_or(plan..plan, |position| ranges.swap_remove(position));
        let pushed = |bound: u64| bound.saturating_sub(total.try_into().unwrap_or(u64::MAX)).max(least_covered);
        for range in ranges.iter_mut().filter(|range| range.end < plan) {
            *range = pushed(range.start)..pushed(range.end);
        }
        ranges.push(pushed(own.start)..own.end);
        ranges.retain(|range| !range.is_empty());
        uncovered = uncovered.saturating_add(total);
    }
    ranges.sort_unstable_by_key(|range| range.start);
    let of_range = |range: &Range<u64>| PlanStint::settled(range.end, (range.end - range.start).into());
    let mut stints: Vec<_> = ranges.iter().map(of_range).collect();
    uncovered = stints.iter().fold(uncovered, |rest, stint| rest.minus(stint.total));
    stints.extend((uncovered > 0).then(|| PlanStint::settled(0, uncovered)));
    stints
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    const OPEN: ChargeSum = ChargeSum { count: 1, amount: 0 };

    proptest! {
        #[test]
        fn composed_stints_cover_the_same(run in prop::collection::vec((0..6_u64, 0..25_u128), 0..12), least in 0..60_u64) {
            let run: Vec<_> = run.into_iter().map(|(plan, total)| PlanStint::settled(20 * plan, total)).collect();
            let composed = compose(run.iter().copied(), least);
            for amount in least..110 {
                let covered = |stints: &[PlanStint]| stints.iter().copied().fold(Covered { amount, highest_plan: amount }, Covered::with);
                prop_assert_eq!(covered(&composed), covered(&run));
            }
            let total = |stints: &[PlanStint]| stints.iter().map(|stint| stint.total).sum::<u128>();
            prop_assert_eq!(total(&composed), total(&run));
        }
    }

    #[test]
    fn changes_to_a_plan_that_is_used_up_keep_their_order() {
        let mut stints = Stints::from([ListedStint { stint: PlanStint::default(), reserved: OPEN }]);
        for plan in [100_000, 1000].repeat(200) {
            let position = place(&mut stints, plan, Covered { amount: 1000, highest_plan: 1000 });
            stints[position].stint.total += 1;
            assert!(position == stints.len() - 1 && position < ORDERED_MAX);
        }
    }

    #[test]
    fn open_reservations_keep_their_plans_and_the_list_is_bounded() {
        for plans in [2, 16, 100] {
            let mut stints = Stints::new();
            for plan in (0..300).map(|turn| turn * 7 % plans) {
                let position = place(&mut stints, plan, Covered::default());
                stints[position].reserved = OPEN;
                assert!(stints[position].stint.plan == plan || (plans > 16 && stints[position].stint.plan > plan));
            }
            let numbers: BTreeSet<_> = stints.iter().map(|listed| listed.stint.number).collect();
            assert!(numbers.len() == stints.len() && stints.len() <= ORDERED_MAX + PLANS_MAX);
        }
    }
}
