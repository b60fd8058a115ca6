//! Writes the [`History`], and finds the limits that a request would have had at an earlier time. All dates are in seconds.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use super::entry::{Metadata, OverrideEntry};
use super::history::{EXAMINED_MAX, History, Version};
use super::{Moment, OverrideTable};
use crate::base::date::Date;
use crate::base::level::Level;
use crate::policy::conditions::{KeyValue, Specificity};
use crate::policy::quota_override::QuotaOverride;
use crate::policy::{Limit, Policy, PolicyKey, PolicyName};
use crate::tables::policy_table::{PolicyRow, PolicyTable};
use crate::tables::views;

/// A policy and its overrides as they were at a time.
pub(crate) struct PastRules<'a> {
    pub policy: &'a Policy,
    overrides: &'a OverrideTable,
    key: PolicyKey,
    time: u64,
    viewpoint: Viewpoint,
}

/// What the reader of the history knows.
#[derive(Clone, Copy)]
pub(crate) struct Viewpoint {
    /// As [`AccountClock::reached`](crate::tables::accounts::AccountClock::reached).
    pub reached: u64,
    /// The overrides up to this revision were written before any time that it asks for, even if the date was wrong then.
    pub earlier_revision: u64,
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
        if !moment.level.remembers_former_plans() || since >= end {
            return;
        }
        let policy = with_periods(moment.policies, &definition.policy_name());
        // Its policy may have been deleted first, and may come back.
        if policy.is_some() || self.history.has_policy(PolicyKey::of(&definition.name.namespace, &definition.policy)) {
            let is_other = |key| policy.is_some_and(|policy| !policy.counts_each_value(key));
            let tests_other_keys = definition.matches.iter().any(|condition| is_other(&condition.key));
            self.history.add(Version::Override { entry: entry.clone(), since, tests_other_keys }, end);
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

    /// From when until the end of a span no override has tested a key that the policy does not count by. 0 if none has in the span,
    /// and `None` if one may have at its end. After too many edits of the policy, the earlier versions count as testing.
    pub(crate) fn other_keys_untested_since(
        &self,
        row: &PolicyRow,
        span: RangeInclusive<u64>,
        viewpoint: Viewpoint,
    ) -> Option<u64> {
        let splits = |policy| views::splits_counters(policy) || self.facts.splits_counters(row.key, policy);
        let split_at = |time| self.history.policy_at(row.key, &row.policy, time).is_some_and(splits);
        if split_at(*span.end())
            || self.history.may_have_tested_other_keys(row.key, *span.end(), viewpoint.earlier_revision)
        {
            return None;
        }
        let edits = self.history.policy_changes(row.key, *span.start()).rev().filter(|date| span.contains(date));
        let by_edit =
            edits.enumerate().find(|(count, date)| *count == EXAMINED_MAX || split_at(date.saturating_sub(1)));
        Some(by_edit.map(|(_, date)| date).max(self.history.last_end_of_other_keys(row.key, span)).unwrap_or(0))
    }

    /// The present overrides that may match, and those that have ended after this time. Each has the seconds in which it is in force.
    fn versions_after(
        &self,
        policy: PolicyKey,
        entries: &[KeyValue],
        time: u64,
        Viewpoint { reached, earlier_revision }: Viewpoint,
    ) -> impl Iterator<Item = (&OverrideEntry, Range<u64>)> {
        let present = self.index.candidates(policy, entries).filter_map(move |id| {
            let prepared = self.entries.prepared(id)?;
            let since = prepared.entry.metadata()?.in_force_since(reached);
            Some((&prepared.entry, since..prepared.expires_at().map_or(u64::MAX, Date::seconds)))
        });
        present
            .chain(self.history.candidates_after(policy, entries, time))
            .map(move |(entry, span)| (entry, if entry.is_written_by(earlier_revision) { 0..span.end } else { span }))
    }

    /// The dates within a span at which the policy has changed, or a matching override has begun or ended.
    pub(crate) fn changes(
        &self,
        policy: PolicyKey,
        entries: &[KeyValue],
        span: RangeInclusive<u64>,
        viewpoint: Viewpoint,
        level: Level,
    ) -> BTreeSet<u64> {
        let versions = self.versions_after(policy, entries, span.start().saturating_sub(1), viewpoint);
        let matching = versions.filter(|(entry, _)| entry.specificity(entries, level).is_some());
        let of_overrides = matching.flat_map(|(_, in_force)| [in_force.start, in_force.end]);
        let all = of_overrides.chain(self.history.policy_changes(policy, *span.start()));
        all.filter(|date| span.contains(date)).collect()
    }

    /// `None` if the policy had no accounts then. Before the [horizon](History::horizon), the rules are incomplete.
    pub(crate) fn rules_at<'a>(&'a self, row: &'a PolicyRow, time: u64, viewpoint: Viewpoint) -> Option<PastRules<'a>> {
        let policy = self.history.policy_at(row.key, &row.policy, time)?;
        (time <= viewpoint.reached).then_some(PastRules { policy, overrides: self, key: row.key, time, viewpoint })
    }
}

impl PastRules<'_> {
    /// Like [`OverrideTable::best`]. Returns the precedence and the limits.
    pub fn best_object(&self, entries: &[KeyValue], level: Level) -> Option<(Specificity, Vec<Limit>)> {
        let Self { policy, overrides, key, time, viewpoint } = *self;
        let in_force = overrides.versions_after(key, entries, time, viewpoint).filter(|(_, span)| span.contains(&time));
        let mut matching: Vec<_> = in_force.filter_map(|(it, _)| Some((it.specificity(entries, level)?, it))).collect();
        matching.sort_by_key(|(rank, entry)| (Reverse(*rank), entry.name()));
        matching.into_iter().find_map(|(rank, entry)| {
            let definition = entry.definition().filter(|definition| definition.policy_name() == policy.name)?;
            Some((rank, definition.limits_in(policy).ok()?))
        })
    }
}
