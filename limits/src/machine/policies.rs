//! Changes the policies and their overrides.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::StateMachine;
use crate::log::command::PolicyChange;
use crate::log::outcome::PolicyOutcome;
use crate::log::overrides::{OverrideChange, OverrideOutcome, OverrideRefusal};

impl StateMachine {
    pub(super) fn change_policies(&mut self, change: &PolicyChange, touched: &mut BTreeSet<String>) -> PolicyOutcome {
        let (bytes_max, before) = (self.state.table_bytes_max(), Arc::clone(&self.state.table));
        let table = Arc::make_mut(&mut self.state.table);
        let outcome = table.change(change, bytes_max, touched);
        if self.state.level.has_variants() {
            table.record_edits(&before, self.state.now);
        }
        if self.state.level.has_accounts() {
            table.record_books(&before, self.state.now);
        }
        if self.state.level.keeps_use_of_deleted_policies() {
            table.keep_deleted(&before, self.state.now);
        }
        self.state.index_domains();
        if self.revision() != before.revision() {
            self.state.overrides.follow_policies(&self.state.table, self.state.now);
        }
        outcome
    }

    pub(super) fn change_overrides(&mut self, change: &OverrideChange) -> OverrideOutcome {
        if !self.state.level.has_override_objects() {
            return OverrideOutcome::Refused(OverrideRefusal::NotYet);
        }
        let (overrides, moment) = self.state.overrides_now();
        overrides.change(change, moment)
    }

    /// Changes no revision, because no request matches these policies.
    #[cold]
    pub(super) fn end_kept_use(&mut self) {
        Arc::make_mut(&mut self.state.table).end_kept_use(self.state.now);
        self.state.index_domains();
    }
}
