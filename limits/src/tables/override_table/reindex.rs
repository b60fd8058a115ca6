//! Chooses the indexed lists of overrides that were written before the feature level did so.

use super::OverrideTable;
use super::entry::{Metadata, OverrideEntry};
use crate::base::level::Level;
use crate::policy::quota_override::QuotaOverride;

impl OverrideTable {
    /// Must follow every rise of the feature level. An override stays where it is if moving it would exceed a bound, so the
    /// table stays legal. No revision changes, because every request matches as before.
    pub(crate) fn raise(&mut self, level: Level) {
        if self.index.chooses_lists || !level.indexes_overrides_in_any_order() {
            return;
        }
        self.index.chooses_lists = true;
        let entries = self.entries.clone();
        let policies = self.policies.clone();
        for entry in entries.iter() {
            if let Some(moved) = self.with_lead_list(entry) {
                *self = moved;
            }
        }
        self.policies = policies;
    }

    fn with_lead_list(&self, entry: &OverrideEntry) -> Option<Self> {
        let metadata = entry.metadata().filter(|it| !it.is_expired)?;
        let definition = entry.definition()?;
        // Most overrides have nothing to choose.
        self.index.lead_list(&definition)?;
        let mut table = self.clone();
        table.index((entry, metadata), &definition, false).ok()?;
        let moved = Metadata { lead: table.index.lead_list(&definition), ..metadata };
        table.index((&OverrideEntry::new(entry.encoded(), moved), moved), &definition, true).ok()?;
        (table.bytes() <= QuotaOverride::TABLE_BYTES_MAX).then_some(table)
    }
}
