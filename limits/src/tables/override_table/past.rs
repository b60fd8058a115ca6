//! Writes the [`History`], and finds the limits that a request would have had at an earlier time. All dates are in seconds.

use std::cmp::Reverse;
use std::sync::Arc;

use super::entry::{Metadata, OverrideEntry};
use super::history::{History, Version};
use super::{Moment, OverrideTable};
use crate::base::date::Date;
use crate::base::level::Level;
use crate::policy::conditions::{KeyValue, Specificity};
use crate::policy::quota_override::QuotaOverride;
use crate::policy::{Limit, Policy, PolicyKey, PolicyName};
use crate::tables::policy_table::{PolicyRow, PolicyTable};

/// A policy and its overrides as they were at a time.
pub(crate) struct PastRules<'a> {
    pub policy: &'a Policy,
    overrides: &'a OverrideTable,
    key: PolicyKey,
    time: u64,
    reached: u64,
}

/// The policy with this name, if the time of a report matters to it.
fn with_periods<'a>(policies: &'a PolicyTable, name: &PolicyName) -> Option<&'a Arc<Policy>> {
    let (_, row) = policies.find(name)?;
    (row.calendars > 0 && row.policy.options.accounts.is_some()).then_some(&row.policy)
}

impl Metadata {
    /// 0 if that is unknown, because it was written at a lower feature level or at a wrong date in the future.
    fn in_force_since(self, reached: u64) -> u64 {
        if self.written_at <= reached { self.written_at } else { 0 }
    }
}

impl OverrideTable {
    pub(crate) fn history(&self) -> &History {
        &self.history
    }

    /// Keeps an override that expires, is replaced or is deleted.
    pub(super) fn keep_ended(&mut self, entry: &OverrideEntry, definition: &QuotaOverride, moment: Moment<'_>) {
        let since = entry.metadata().map_or(0, |metadata| metadata.in_force_since(moment.reached));
        let end = definition.expires_at.map_or(u64::MAX, Date::seconds).min(moment.reached);
        // Its policy may have been deleted first, and may come back.
        let is_needed = || {
            with_periods(moment.policies, &definition.policy_name()).is_some()
                || self.history.has_policy(PolicyKey::of(&definition.name.namespace, &definition.policy))
        };
        if moment.level.remembers_former_plans() && since < end && is_needed() {
            self.history.add(Version::Override { entry: entry.clone(), since }, end);
        }
    }

    /// Keeps the policies that a change has replaced or deleted, and notes which it has created.
    pub(crate) fn keep_replaced_policies(&mut self, before: &PolicyTable, moment: Moment<'_>) {
        if !moment.level.remembers_former_plans() || moment.reached == 0 {
            return;
        }
        let after = moment.policies;
        let written = after.rows().filter(|(_, row)| row.revision > before.revision());
        let deleted = before.rows().filter(|(_, row)| row.calendars > 0 && after.find(&row.policy.name).is_none());
        for (_, row) in written.chain(deleted) {
            let name = &row.policy.name;
            let old = with_periods(before, name);
            if old != with_periods(after, name) {
                self.history.add(Version::Policy(Arc::new(name.clone()), old.cloned()), moment.reached);
            }
        }
    }

    /// Whether a report with this time needs a key that the present overrides may not test.
    pub(crate) fn has_tested(&self, row: &PolicyRow, key: &str, time: u64) -> bool {
        let earlier = self.history.policy_at(row.key, &row.policy, time);
        let mut inline = earlier.iter().flat_map(|policy| &policy.overrides).flat_map(|inline| &inline.matches);
        self.history.has_tested(row.key, key, time) || inline.any(|condition| condition.key == key)
    }

    /// `None` if the policy had no accounts then. Before the [horizon](History::horizon), the rules are incomplete.
    pub(crate) fn rules_at<'a>(&'a self, row: &'a PolicyRow, time: u64, reached: u64) -> Option<PastRules<'a>> {
        let policy = self.history.policy_at(row.key, &row.policy, time)?;
        (time <= reached).then_some(PastRules { policy, overrides: self, key: row.key, time, reached })
    }
}

impl PastRules<'_> {
    /// Like [`OverrideTable::best`]. Returns the precedence and the limits.
    pub fn best_object(&self, entries: &[KeyValue], level: Level) -> Option<(Specificity, Vec<Limit>)> {
        let Self { policy, overrides, key, time, reached } = *self;
        let present = overrides.index.candidates(key, entries).filter_map(|id| overrides.entries.prepared(id));
        let in_force = present
            .filter(|prepared| prepared.expires_at().is_none_or(|expiry| time < expiry.seconds()))
            .map(|prepared| &prepared.entry)
            .filter(|entry| entry.metadata().is_some_and(|metadata| metadata.in_force_since(reached) <= time))
            .chain(overrides.history.candidates_at(key, entries, time));
        let mut matching: Vec<_> = in_force.filter_map(|it| Some((it.specificity(entries, level)?, it))).collect();
        matching.sort_by_key(|(rank, entry)| (Reverse(*rank), entry.name()));
        matching.into_iter().find_map(|(rank, entry)| {
            let definition = entry.definition().filter(|definition| definition.policy_name() == policy.name)?;
            Some((rank, definition.limits_in(policy).ok()?))
        })
    }
}
