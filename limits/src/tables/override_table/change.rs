//! Writes, deletes and expires overrides.

use std::collections::{BTreeMap, BTreeSet};

use super::entry::{EntryByName, Metadata, OverrideEntry, PreparedEntry};
use super::{Moment, OverrideTable, OverridesSize};
use crate::base::codec;
use crate::base::date::Date;
use crate::base::indexes::set_member;
use crate::base::step_count;
use crate::base::time::ClusterTime;
use crate::log::overrides::{OverrideChange, OverrideOutcome, OverrideRefusal};
use crate::policy::quota_override::{OverrideId, QuotaOverride, digest};
use crate::policy::{Owner, PolicyKey, PolicyName};
use crate::tables::policy_table::{PolicyRow, PolicyTable};

/// How many overrides are marked as expired while one log entry is applied. The others have no effect either.
const EXPIRED_MAX: usize = 128;
/// The memory of an entry in addition to its encoding, and that of its expiry.
const ENTRY_BYTES: u64 = 88;
const EXPIRY_BYTES: u64 = 32;

impl OverrideTable {
    /// Applies a change as a whole, or refuses it as a whole.
    pub(crate) fn change(&mut self, change: &OverrideChange, moment: Moment<'_>) -> OverrideOutcome {
        let mut changed = self.clone();
        changed.revision += 1;
        match changed.write(change, moment) {
            Ok(true) => *self = changed,
            Ok(false) => {}
            Err(refusal) => return OverrideOutcome::Refused(refusal),
        }
        OverrideOutcome::Applied { revision: self.revision }
    }

    /// Returns whether anything has changed. After an error the table must be dropped.
    fn write(&mut self, change: &OverrideChange, moment: Moment<'_>) -> Result<bool, OverrideRefusal> {
        let OverrideChange { owner, put, delete } = change;
        let mut sizes_before = BTreeMap::new();
        let deletions = delete.iter().map(|name| (name, None));
        for (name, definition) in deletions.chain(put.iter().map(|it| (&it.name, Some(it)))) {
            step_count::add();
            let before =
                self.names.get(&EntryByName::key(name)).and_then(|named| Some((named.0.clone(), named.0.metadata()?)));
            if let Some(other) = before.as_ref().map(|(_, metadata)| metadata.owner).filter(|other| other != owner) {
                return Err(OverrideRefusal::OwnedBy(name.clone(), other));
            }
            let encoded = definition.map(codec::encode);
            if encoded.as_deref() == before.as_ref().map(|(entry, _)| entry.encoded()) {
                continue;
            }
            sizes_before.entry(&name.namespace).or_insert_with(|| self.size_of(&name.namespace));
            let before =
                before.and_then(|(entry, metadata)| Some((metadata, self.remove((&entry, metadata), moment)?)));
            if let Some((definition, encoded)) = definition.zip(encoded) {
                // The date may be unknown now, or have gone back, but it has been this late.
                let expired =
                    before.as_ref().filter(|(it, _)| it.is_expired && moment.level.has_one_rule_without_date());
                let moment = Moment { date: moment.date.max(expired.and_then(|(_, it)| it.expires_at)), ..moment };
                let same = before.filter(|(_, it)| it.policy == definition.policy && it.matches == definition.matches);
                self.put((definition, encoded), same.map(|(it, _)| it.id), *owner, moment)?;
            }
        }
        sizes_before.iter().try_for_each(|(namespace, before)| self.check_share(namespace, *before))?;
        Ok(!sizes_before.is_empty())
    }

    fn put(
        &mut self,
        (definition, encoded): (&QuotaOverride, Vec<u8>),
        id: Option<OverrideId>,
        owner: Owner,
        moment: Moment<'_>,
    ) -> Result<(), OverrideRefusal> {
        self.last_id += u64::from(id.is_none());
        let id = id.unwrap_or(OverrideId(self.last_id));
        let revision = self.revision;
        let is_expired = definition.expires_at.is_some_and(|at| Some(at) <= moment.date);
        let written_at = if moment.level.remembers_former_plans() { moment.reached } else { 0 };
        let metadata = Metadata { id, revision, owner, is_expired, lead: self.index.lead_list(definition), written_at };
        let result = self.index((&OverrideEntry::new(&encoded, metadata), metadata), definition, true);
        self.note_terms(definition, moment);
        result
    }

    fn remove(&mut self, (entry, metadata): (&OverrideEntry, Metadata), moment: Moment<'_>) -> Option<QuotaOverride> {
        let definition = entry.definition()?;
        if !metadata.is_expired {
            self.note_terms(&definition, moment);
            self.plans.note_removal();
            self.keep_ended(entry, &definition, moment);
        }
        self.index((entry, metadata), &definition, false).ok()?;
        Some(definition)
    }

    fn size_of(&self, namespace: &str) -> OverridesSize {
        self.namespaces.get(namespace).copied().unwrap_or_default()
    }

    /// A namespace that is beyond its share, because others have grown since, may still shrink.
    fn check_share(&self, namespace: &str, before: OverridesSize) -> Result<(), OverrideRefusal> {
        let OverridesSize { count, bytes } = self.size_of(namespace);
        let count_max = QuotaOverride::COUNT_MAX.saturating_sub(self.size.count.saturating_sub(count)) / 2;
        let bytes_max = QuotaOverride::TABLE_BYTES_MAX.saturating_sub(self.size.bytes.saturating_sub(bytes)) / 2;
        if count > count_max.max(before.count) || bytes > bytes_max.max(before.bytes) {
            let namespace = namespace.to_owned();
            return Err(OverrideRefusal::NamespaceFull { namespace, count, count_max, bytes, bytes_max });
        }
        Ok(())
    }

    /// Adds an entry to the table and all of its indexes, or removes it. See [`MatchIndex::index`](super::MatchIndex::index).
    pub(super) fn index(
        &mut self,
        (entry, metadata): (&OverrideEntry, Metadata),
        definition: &QuotaOverride,
        is_added: bool,
    ) -> Result<(), OverrideRefusal> {
        let PolicyName { namespace, .. } = &definition.name;
        let id = metadata.id;
        let policy = PolicyKey::of(namespace, &definition.policy);
        let change = |sum: &mut u64, by: u64| *sum = if is_added { sum.wrapping_add(by) } else { sum.wrapping_sub(by) };
        self.entries.set(id, is_added.then(|| PreparedEntry::new((entry, metadata), definition)).as_ref());
        set_member(&mut self.names, EntryByName(entry.clone()), is_added);

        let mut result = Ok(());
        let indexed_before = self.index.bytes() + self.facts.bytes();
        if !metadata.is_expired {
            result = self.index.index((policy, id, metadata.lead), definition, is_added);
            self.facts.index(policy, definition, is_added);
            self.calendars.index(policy, definition, is_added);
            definition.expires_at.into_iter().for_each(|at| set_member(&mut self.expiries, (at, id), is_added));
        }
        let bytes = indexed_before.abs_diff(self.index.bytes() + self.facts.bytes())
            + ENTRY_BYTES
            + entry.encoded().len() as u64
            + definition.expires_at.map_or(0, |_| EXPIRY_BYTES);
        let own = digest(entry.encoded());
        let revision = self.revision;
        change(&mut self.sum, digest(&codec::encode(&(metadata, own))) ^ metadata.lead.map_or(0, |at| !(at as u64)));
        change(&mut self.sum, metadata.written_at);
        change(&mut self.size.count, 1);
        change(&mut self.size.bytes, bytes);
        update(&mut self.namespaces, namespace.clone(), |size| {
            change(&mut size.count, 1);
            change(&mut size.bytes, bytes);
            size.count
        });
        update(&mut self.digests, (metadata.owner, namespace.clone()), |digest| {
            change(&mut digest.count, 1);
            change(&mut digest.expired, metadata.is_expired.into());
            change(&mut digest.sum, own);
            digest.count
        });
        update(&mut self.policies, policy, |of_policy| {
            change(&mut of_policy.count, 1);
            of_policy.revision = revision;
            of_policy.count
        });
        result
    }

    /// Notes a change of an override, while the table has it.
    fn note_terms(&mut self, definition: &QuotaOverride, moment: Moment<'_>) {
        if let Some((id, _)) = moment.policies.find(&definition.policy_name()).filter(|(_, row)| self.any_varies(row)) {
            self.terms_changed.insert(id, moment.now);
        }
    }

    fn any_varies(&self, row: &PolicyRow) -> bool {
        self.revision_of(row) > 0 && row.policy.limits.iter().any(|limit| self.varies(row, limit))
    }

    /// Must follow every change of the policies: it can give an override an effect, or another one.
    pub(crate) fn follow_policies(&mut self, policies: &PolicyTable, now: ClusterTime) {
        self.plans.clear();
        let deleted: BTreeSet<_> =
            self.terms_changed.keys().copied().filter(|id| policies.row(*id).is_none()).collect();
        for id in deleted {
            self.terms_changed.remove(&id);
        }
        for (id, row) in policies.rows().filter(|(_, row)| row.revision == policies.revision()) {
            if self.revision_of(row) > 0 {
                self.terms_changed.insert(id, now);
            }
        }
    }

    /// The overrides that [`Self::expire`] has yet to mark at this date, the earliest first.
    pub(crate) fn due(&self, date: Option<Date>) -> impl Iterator<Item = QuotaOverride> {
        let until = self.expiring_until.max(date);
        self.expiries.iter().take_while(move |(at, _)| Some(*at) <= until).filter_map(|(_, id)| self.definition(*id))
    }

    /// Whether more have expired than [`Self::expire`] has marked so far.
    pub(crate) fn has_unmarked_expiries(&self) -> bool {
        self.expiring_until.is_some()
    }

    /// Ends the effect of all overrides whose expiry the date has reached, for good.
    pub(crate) fn expire(&mut self, moment: Moment<'_>) {
        self.history.drop_outdated(moment.reached);
        let until = self.expiring_until.max(moment.date);
        let is_due = |table: &Self| table.next_expiry().is_some_and(|at| Some(at) <= until);
        if !is_due(self) && self.expiring_until.is_none() {
            return;
        }
        self.revision += 1;
        for _ in 0..EXPIRED_MAX {
            let next = self.expiries.get_min().filter(|_| is_due(self));
            let Some(entry) = next.and_then(|(_, id)| self.entries.get(*id)).cloned() else { break };
            let Some(metadata) = entry.metadata() else { break };
            let Some(definition) = self.remove((&entry, metadata), moment) else { break };
            let expired = Metadata { is_expired: true, ..metadata };
            // An expired entry is in no index that has a bound.
            _ = self.index((&OverrideEntry::new(entry.encoded(), expired), expired), &definition, true);
        }
        self.expiring_until = until.filter(|_| is_due(self));
    }
}

/// Changes a value, which `change` removes by returning a count of 0.
fn update<K: Ord + Clone, V: Copy + Default>(map: &mut imbl::OrdMap<K, V>, key: K, change: impl FnOnce(&mut V) -> u64) {
    let mut value = map.get(&key).copied().unwrap_or_default();
    _ = if change(&mut value) == 0 { map.remove(&key) } else { map.insert(key, value) };
}
