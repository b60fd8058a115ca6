//! The overrides in a snapshot and in the state's hash.

use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher13;

use super::OverrideTable;
use super::entry::OverrideEntry;
use super::history::{History, StoredHistory};
use crate::base::codec;
use crate::base::date::Date;
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::policy::{PolicyId, PolicyKey};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredOverrides {
    rest: StoredTableState,
    entries: Vec<OverrideEntry>,
}

/// Everything that does not follow from the entries.
#[derive(Default, Serialize, Deserialize)]
struct StoredTableState {
    revision: u64,
    last_id: u64,
    revisions: Vec<(PolicyKey, u64)>,
    terms_changed: Vec<(PolicyId, ClusterTime)>,
    expiring_until: Option<Date>,
}

impl OverrideTable {
    fn rest(&self) -> StoredTableState {
        StoredTableState {
            revision: self.revision,
            last_id: self.last_id,
            revisions: self.policies.iter().map(|(policy, of_policy)| (*policy, of_policy.revision)).collect(),
            terms_changed: self.terms_changed.iter().map(|(policy, at)| (*policy, *at)).collect(),
            expiring_until: self.expiring_until,
        }
    }

    /// Linear in the number of policies, not of overrides.
    pub(crate) fn hash(&self, hasher: &mut SipHasher13) {
        hasher.write(&codec::encode(&(self.rest(), self.sum ^ self.history.sum())));
    }

    pub(crate) fn to_stored(&self) -> StoredOverrides {
        StoredOverrides { rest: self.rest(), entries: self.entries.iter().cloned().collect() }
    }

    /// The error says what is inconsistent.
    pub(crate) fn from_stored(
        StoredOverrides { rest, entries }: StoredOverrides,
        history: StoredHistory,
        level: Level,
    ) -> Result<Self, &'static str> {
        let StoredTableState { revision, last_id, revisions, terms_changed, expiring_until } = rest;
        let terms_changed = terms_changed.into_iter().collect();
        let history = History::from_stored(history)?;
        let mut table = Self { revision, last_id, terms_changed, expiring_until, history, ..Self::default() };
        table.index.chooses_lists = level.indexes_overrides_in_any_order();
        for (before, entry) in entries.iter().enumerate() {
            let (definition, metadata) =
                entry.definition().zip(entry.metadata()).ok_or("an override cannot be read")?;
            let is_new = metadata.id.0 <= last_id && table.entries.get(metadata.id).is_none();
            table.index((entry, metadata), &definition, true).map_err(|_| "too many similar overrides")?;
            if !is_new || table.names.len() == before {
                return Err("two overrides with the same id or name");
            }
        }
        for (policy, revision) in revisions {
            table.policies.get_mut(&policy).ok_or("a revision without overrides")?.revision = revision;
        }
        Ok(table)
    }
}
