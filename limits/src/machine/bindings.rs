//! Changes bindings. They share the revision of the policies, so a member's revision also says which bindings it has.

use std::sync::Arc;

use super::StateMachine;
use crate::log::bindings::{BindingChange, BindingOutcome, BindingRefusal};
use crate::tables::binding_table::BindingTable;

/// The bindings after a change, and the revision at which it takes effect.
pub(super) struct PlannedBindings {
    table: Option<BindingTable>,
    revision: u64,
}

impl StateMachine {
    pub(super) fn change_bindings(&mut self, change: &BindingChange) -> BindingOutcome {
        match self.plan_bindings(change) {
            Ok(planned) => BindingOutcome::Applied { revision: self.write_bindings(planned) },
            Err(refusal) => BindingOutcome::Refused(refusal),
        }
    }

    pub(super) fn plan_bindings(&self, change: &BindingChange) -> Result<PlannedBindings, BindingRefusal> {
        let level = self.state.level;
        if !level.has_bindings() || change.put.iter().any(|binding| level.0 < binding.encoding_level()) {
            return Err(BindingRefusal::NotYet);
        }
        let revision = self.revision() + 1;
        Ok(PlannedBindings { table: self.state.bindings.changed(change, revision, self.state.now)?, revision })
    }

    /// Returns the revision afterwards. A change of policies since the plan has the same one.
    pub(super) fn write_bindings(&mut self, PlannedBindings { table, revision }: PlannedBindings) -> u64 {
        if let Some(table) = table {
            self.state.bindings = table;
            Arc::make_mut(&mut self.state.table).raise_revision(revision);
        }
        self.revision()
    }
}
