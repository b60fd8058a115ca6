//! Opens a period of an account for a change. The account is a copy: decisions store it through their `Writes`, and all other
//! code through a `Draft`.

use super::Account;
use crate::base::date::SpentAt;
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{AccountClock, PeriodEdit, PeriodId};

impl Account {
    /// Returns the result of `change`; `None` if the account has no such period.
    pub fn edit_period<T>(
        &mut self,
        period: PeriodId,
        clock: AccountClock<'_>,
        change: impl FnOnce(&mut PeriodEdit<'_>) -> T,
    ) -> Option<T> {
        if period == self.newest_id() {
            return Some(self.edit_newest(clock, change));
        }
        if period.account != self.head().serial {
            return None;
        }
        let open = clock.open.in_period(self.id, period);
        self.stored.try_change_history(|history| {
            let tally = history.older.iter_mut().find(|tally| tally.number() == period.number)?;
            Some(change(&mut PeriodEdit::begin(tally, open, clock)))
        })
    }

    pub fn edit_newest<T>(&mut self, clock: AccountClock<'_>, change: impl FnOnce(&mut PeriodEdit<'_>) -> T) -> T {
        let open = self.open_charges(self.newest(), clock);
        self.stored.edit_newest(open, clock, change)
    }

    /// Gives the newest period a plan.
    pub fn set_plan(&mut self, plan: PeriodPlan, clock: AccountClock<'_>) {
        self.set_plan_since(plan, None, clock);
    }

    /// The same for a change that may have happened earlier than now.
    pub fn set_plan_since(&mut self, plan: PeriodPlan, since: Option<SpentAt>, clock: AccountClock<'_>) {
        // The request that brings the new plan must not be covered by the old one.
        let last_second = |time: SpentAt| time.seconds().min(clock.today.seconds()).saturating_sub(1);
        self.replace_plan(plan, since.map(last_second), clock);
    }

    /// The same with the last second of the old plan, unless that is the present one.
    pub fn replace_plan(&mut self, plan: PeriodPlan, last_second: Option<u64>, clock: AccountClock<'_>) {
        let newest = self.newest();
        let has_limit = newest.plan().limit == plan.limit || newest.is_balance();
        if !clock.has_terms() {
            if !has_limit {
                self.stored.head_mut().newest.legacy_set_limit(plan.limit);
            }
        } else if !has_limit || newest.soft() != Some(plan.soft) {
            let open = self.open_charges(newest, clock);
            let replaced = newest.plan().limit;
            let newest = &mut self.stored.head_mut().newest;
            newest.set_plan(plan, open);
            // A period that has just begun has only copied the limit of the one before.
            if !has_limit && !self.has_new_period && clock.level.remembers_former_plans() {
                newest.add_former_plan(replaced, last_second.unwrap_or(clock.today.seconds()));
            }
        }
    }
}
