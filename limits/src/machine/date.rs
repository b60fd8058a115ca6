//! The date, and the overrides that expire by it.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::StateMachine;
use crate::accounts::note_expiries;
use crate::base::date::Date;
use crate::tables::accounts::Rewind;

impl StateMachine {
    /// The date of the last batch. `None` until the present leader has heard the clocks of a majority, and they have agreed once.
    pub fn date(&self) -> Option<Date> {
        self.state.date.at(self.state.now)
    }

    /// Applies the first entry of a new leader. Cluster time may have stood still before it, and the date with it.
    pub fn begin_term(&mut self) {
        #[cfg(feature = "testing")]
        if crate::bugs::DATE_OF_EARLIER_LEADER.get() {
            return;
        }
        self.state.date.is_confirmed = false;
        self.update_rules(&BTreeSet::new());
    }

    pub(super) fn set_date(&mut self, offset_ns: Option<i64>) {
        if self.state.level.has_date() {
            let now = self.state.now;
            self.check_restored_holders(offset_ns.map(|offset_ns| Date(now.0.saturating_add_signed(offset_ns))));
            let before = self.state.date.estimate(now);
            let reached = self.state.account_clock().reached();
            self.state.date.set(offset_ns, self.state.now, self.state.level);
            let after = self.state.date.estimate(now);
            if let Some((before, after)) = before.zip(after) {
                self.note_date_change(before, after);
                self.correct_restore_date(reached, after);
            }
            self.date_restore(offset_ns.is_some());
            self.expire_overrides(before);
        }
    }

    fn date_restore(&mut self, clocks_agree: bool) {
        let Some(ends) = self.state.statements.undated_restore() else { return };
        let clock = self.state.account_clock();
        // A range that ends long before it begins would count as part of an earlier restore.
        let not_before_backup = clock.reached().max(ends.first.saturating_sub(1));
        let date = if clock.level.marks_all_running_periods() { not_before_backup } else { clock.today.seconds() };
        Arc::make_mut(&mut self.state.statements).date_restore(clocks_agree.then_some(date));
    }

    fn correct_restore_date(&mut self, reached: u64, after: Date) {
        if self.state.level.marks_all_running_periods()
            && let Some(date) = self.state.statements.corrected_restore_date(reached, after.seconds())
        {
            Arc::make_mut(&mut self.state.statements).correct_restore_date(date);
        }
    }

    /// Without accounts or books nobody has read a statement, so a wrong first date spoils none.
    fn may_have_statements(&self) -> bool {
        self.state.register.opened > 0 || self.state.table.rows_with_books().next().is_some()
    }

    fn note_date_change(&mut self, before: Date, after: Date) {
        let may_have_statements = self.may_have_statements();
        let state = &mut self.state;
        let has_had_accounts = state.register.opened > 0;
        let count = state.register.peaks.count;
        if has_had_accounts {
            let moving = state.register.peaks.moving_leaps();
            state.register.peaks.note(before, after, state.now);
            if state.level.has_statements() && state.register.peaks.moving_leaps() != moving {
                Arc::make_mut(&mut state.statements).note_date_jump(&state.register.peaks, state.now);
            }
        }
        // Plain counters follow the date back, so periods that end earlier can get use without an account.
        if state.statements.accounts_removed.values().any(|removed| after.seconds() < *removed) {
            let removals = Arc::make_mut(&mut state.statements).accounts_removed.values_mut();
            removals.for_each(|removed| *removed = after.seconds().min(*removed));
        }
        if let Some(ends) = state.register.peaks.keep_reached(before, after)
            && may_have_statements
        {
            Arc::make_mut(&mut state.statements).note_rewind(ends);
            Arc::make_mut(&mut state.table).rewind_books(Rewind { count, to: after.seconds() });
            // The closings of books go by the count, even if no account has seen the step.
            state.register.peaks.count = state.register.peaks.count.saturating_add((!has_had_accounts).into());
        }
    }

    /// Must follow every change of the date, which was `before`.
    pub(super) fn expire_overrides(&mut self, before: Option<Date>) {
        let state = &mut self.state;
        if state.register.opened > 0 && state.level.remembers_terms() && state.overrides.next_expiry().is_some() {
            note_expiries(state, before);
        }
        let (overrides, moment) = state.overrides_now();
        overrides.expire(moment);
    }
}
