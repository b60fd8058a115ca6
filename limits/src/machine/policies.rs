//! Changes the policies and their overrides.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{StateMachine, statements};
use crate::accounts::note_overrides;
use crate::log::command::PolicyChange;
use crate::log::outcome::PolicyOutcome;
use crate::log::overrides::{OverrideChange, OverrideOutcome, OverrideRefusal};
use crate::tables::accounts::EditTime;
use crate::tables::counters::Label;

impl StateMachine {
    pub(super) fn change_policies(&mut self, change: &PolicyChange, touched: &mut BTreeSet<String>) -> PolicyOutcome {
        let bytes_max = self.state.table_bytes_max();
        let before = Arc::clone(&self.state.table);
        let time = EditTime::of(self.state.account_clock());
        let table = Arc::make_mut(&mut self.state.table);
        let outcome = table.change(change, bytes_max, touched);
        if self.state.level.has_variants() {
            table.record_edits(&before, self.state.now);
        }
        if self.state.level.has_accounts() {
            table.record_books(&before, &self.state.statements.accounts_removed, &time);
        }
        if self.state.level.keeps_use_of_deleted_policies() {
            table.keep_deleted(&before, &time);
        }
        self.state.index_domains();
        if self.revision() != before.revision() {
            let (overrides, moment) = self.state.overrides_now();
            overrides.follow_policies(moment.policies, moment.now);
            overrides.keep_replaced_policies(&before, moment);
            statements::follow_policies(&mut self.state, &before);
        }
        outcome
    }

    pub(super) fn change_overrides(&mut self, change: &OverrideChange) -> OverrideOutcome {
        if !self.state.level.has_override_objects() {
            return OverrideOutcome::Refused(OverrideRefusal::NotYet);
        }
        if self.state.level.remembers_terms() {
            note_overrides(&mut self.state, change);
        }
        let (overrides, moment) = self.state.overrides_now();
        let outcome = overrides.change(change, moment);
        if self.state.level.has_statements() && matches!(outcome, OverrideOutcome::Applied { .. }) {
            statements::follow_overrides(&mut self.state, change);
        }
        outcome
    }

    /// Changes no revision, because no request matches these policies.
    #[cold]
    pub(super) fn end_kept_use(&mut self) {
        let before = Arc::clone(&self.state.table);
        Arc::make_mut(&mut self.state.table).end_kept_use(self.state.now);
        self.state.index_domains();
        statements::follow_policies(&mut self.state, &before);
    }

    /// Forgets the retired `Balance` limits whose last account has gone. Visits all policies.
    pub(super) fn drop_empty_books(&mut self) {
        let now = self.state.now;
        let weights = &self.state.counters.weights;
        let books =
            self.state.table.rows_with_books().flat_map(|(id, row)| row.books.all().map(move |book| (id, book)));
        let empty: Vec<_> = books
            .filter(|(id, book)| {
                book.has_faded(now) && weights.count(*id, Label::of(&book.name, book.algorithm())) == 0
            })
            .map(|(id, book)| (id, book.number))
            .collect();
        if !empty.is_empty() {
            Arc::make_mut(&mut self.state.table).drop_books(&empty, now);
        }
    }
}
