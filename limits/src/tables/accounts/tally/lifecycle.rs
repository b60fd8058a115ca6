//! How an account begins, places and ends a period, and gives it a plan. None of this changes what was used.

use super::Tally;
use crate::log::spending::AccountKeys;
use crate::policy::calendar::Bounds;
use crate::tables::accounts::PeriodCharges;
use crate::tables::accounts::announced::AnnouncedThresholds;
use crate::tables::accounts::cover::{Cover, PeriodPlan};

impl Tally {
    /// The first period of an account. It is a balance until it gets [bounds](Self::set_bounds).
    pub(in crate::tables::accounts) fn first(start: u64, limit: u64) -> Self {
        Self { start, limit, ..Self::default() }
    }

    /// This first period with the hits of the plain counter that its account replaces.
    pub(in crate::tables::accounts) fn with_inherited(&self, hits: u64) -> Self {
        Self { total: hits.into(), ..self.clone() }
    }

    /// The unused period after this one, with the same plan and without bounds.
    pub(in crate::tables::accounts) fn next(&self) -> Self {
        Self { number: self.number.wrapping_add(1), limit: self.limit, soft: self.soft, ..Self::default() }
    }

    /// The unused period before this one, for late usage.
    pub(in crate::tables::accounts) fn previous(
        &self,
        bounds: Bounds,
        plan: PeriodPlan,
        keys: Option<AccountKeys>,
        set_backs: u32,
    ) -> Self {
        Self {
            number: self.number.wrapping_sub(1),
            start: bounds.start,
            end: bounds.end,
            limit: plan.limit,
            soft: Some(plan.soft),
            keys_at_end: Some(Box::new(keys)),
            grace_set_backs: Some(set_backs),
            ..Self::default()
        }
    }

    /// Leaves its number to a [previous](Self::previous) period.
    pub(in crate::tables::accounts) fn skip_number(&mut self) {
        self.number = self.number.wrapping_add(1);
    }

    pub(in crate::tables::accounts) fn set_bounds(&mut self, bounds: Bounds) {
        self.start = bounds.start;
        self.end = bounds.end;
    }

    /// Gives an ended period its own copy of its account's keys. Returns false if it has one already.
    pub(in crate::tables::accounts) fn keep_keys(&mut self, keys: Option<&AccountKeys>) -> bool {
        let is_first = self.keys_at_end.is_none();
        self.keys_at_end.get_or_insert_with(|| Box::new(keys.cloned()));
        is_first
    }

    pub(in crate::tables::accounts) fn mark_unknown_keys(&mut self) {
        self.has_lacked_keys = true;
    }

    /// For an ended period, when a later one begins. `grace_set_backs` is `None` if its grace is over.
    pub(in crate::tables::accounts) fn age(&mut self, grace_set_backs: Option<u32>, can_be_settled: bool) {
        self.is_kept_longer = false;
        match grace_set_backs {
            Some(count) => _ = self.grace_set_backs.get_or_insert(count),
            None if can_be_settled => {}
            None => self.finalize(),
        }
    }

    pub(in crate::tables::accounts) fn set_plan(&mut self, plan: PeriodPlan, open: PeriodCharges<'_>) {
        self.soft = Some(plan.soft);
        if !self.is_balance() {
            if self.cover.is_none() && (self.total > 0 || open.all.count > 0) {
                self.cover = Some(Box::new(Cover::of_plan(self.limit)));
            }
            self.limit = plan.limit;
            self.drop_plain_cover();
        }
    }

    /// Remembers that the plan with this limit was replaced at this second.
    pub(in crate::tables::accounts) fn add_former_plan(&mut self, limit: u64, replaced_at: u64) {
        self.former_plans.get_or_insert_default().add(limit, self.start, replaced_at);
    }

    /// Keeps only what the row of a final period shows.
    fn finalize(&mut self) {
        let limit = self.covering_limit();
        self.cover = (limit != self.limit).then(|| Box::new(Cover::of_limit(limit)));
        self.announced = AnnouncedThresholds::of_plan(self.limit, self.announced.percent_under_highest());
        self.grace_set_backs = None;
        self.former_plans = None;
        if let Some(drawn) = &mut self.drawn {
            drawn.merge_oldest(1);
        }
    }

    /// A cover says nothing if all was charged under the present plan.
    pub(super) fn drop_plain_cover(&mut self) {
        self.cover.take_if(|cover| **cover == Cover::of_plan(self.limit));
    }
}
