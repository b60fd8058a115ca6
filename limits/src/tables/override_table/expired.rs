//! Finds the expired overrides of a client, because they still cover its usage from before their expiry.
//!
//! The [`MatchIndex`](super::MatchIndex) cannot have them, because any number of expired overrides may be alike.

use imbl::OrdSet;

use super::OverrideTable;
use crate::base::codec;
use crate::base::date::Date;
use crate::base::indexes::set_member;
use crate::base::level::Level;
use crate::policy::conditions::{KeyValue, Specificity};
use crate::policy::quota_override::{OverrideId, QuotaOverride, digest};
use crate::policy::{PolicyKey, ValueMatch};
use crate::tables::override_table::PlanRef;
use crate::tables::policy_table::PolicyRow;

/// How many overrides a lookup reads under one hash, the latest expiry first.
const READ_MAX: usize = 64;
/// Longer lists are not indexed, because the memory of an expired override's index counts against no bound.
const LIST_MAX: usize = 16;

/// An override is listed under each exact value of its conditions, or else under its policy alone.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ExpiredIndex(OrdSet<(u64, Date, OverrideId)>);

pub(crate) struct ExpiredOverride<'a> {
    pub id: OverrideId,
    pub rank: Specificity,
    pub expiry: Date,
    pub plan: PlanRef<'a>,
}

fn hash_of(policy: PolicyKey, condition: Option<(&str, &str)>) -> u64 {
    digest(&codec::encode(&(policy, condition)))
}

impl ExpiredIndex {
    /// Adds an override, or removes it.
    pub fn index(&mut self, policy: PolicyKey, id: OverrideId, definition: &QuotaOverride, is_added: bool) {
        let Some(expiry) = definition.expires_at else { return };
        let exact = definition.matches.iter().flat_map(|condition| {
            let values = match &condition.value {
                ValueMatch::Exact(value) => std::slice::from_ref(value),
                ValueMatch::In(values) if values.len() <= LIST_MAX => values,
                _ => &[],
            };
            values.iter().map(|value| hash_of(policy, Some((&condition.key, value))))
        });
        let mut hashes: Vec<_> = exact.collect();
        if hashes.is_empty() {
            hashes.push(hash_of(policy, None));
        }
        for hash in hashes {
            set_member(&mut self.0, (hash, expiry, id), is_added);
        }
    }

    /// The overrides that may match, and that expired after this date. Some repeat.
    fn candidates(&self, policy: PolicyKey, entries: &[KeyValue], after: Date) -> impl Iterator<Item = OverrideId> {
        let conditions = entries.iter().map(|(key, value)| Some((&**key, &**value))).chain([None]);
        conditions.flat_map(move |condition| {
            let hash = hash_of(policy, condition);
            let later =
                (hash, Date(after.0.saturating_add(1)), OverrideId(0))..=(hash, Date(u64::MAX), OverrideId(u64::MAX));
            self.0.range(later).rev().take(READ_MAX).map(|(.., id)| *id)
        })
    }
}

impl OverrideTable {
    #[inline]
    pub(crate) fn has_expired_ones(&self) -> bool {
        !self.expired.0.is_empty()
    }

    /// The overrides that match, fit the policy, and have expired after this date. Some repeat.
    pub(crate) fn expired_after<'a>(
        &'a self,
        row: &'a PolicyRow,
        entries: &'a [KeyValue],
        after: Date,
        level: Level,
    ) -> impl Iterator<Item = ExpiredOverride<'a>> {
        let not_yet_marked = self.expiring_until.iter().flat_map(|_| self.index.candidates(row.key, entries));
        self.expired.candidates(row.key, entries, after).chain(not_yet_marked).filter_map(move |id| {
            let entry = self.entries.prepared(id).filter(|it| self.has_ended(it) && it.is_of(&row.policy.name))?;
            let expiry = entry.expires_at().filter(|expiry| *expiry > after)?;
            let rank = entry.specificity(entries, level)?;
            Some(ExpiredOverride { id, rank, expiry, plan: self.plans.get(row, entry)? })
        })
    }
}
