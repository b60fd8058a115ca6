//! The [`QuotaOverride`]s in the replicated state. Writing one costs its own size, however many there are.
//!
//! They name their policy and do not depend on it: one that does not [fit](QuotaOverride::limits_in) is skipped when it is read.

mod by_id;
mod calendars;
mod change;
mod entry;
mod facts;
mod hashes;
mod history;
mod horizons;
mod index;
mod listing;
mod moment;
mod past;
mod plans;
mod reindex;
mod stored;

use std::borrow::Cow;

use imbl::{OrdMap, OrdSet};

use self::by_id::EntriesById;
use self::calendars::Calendars;
use self::entry::{EntryByName, PreparedEntry};
use self::facts::Facts;
use self::history::History;
pub(crate) use self::history::StoredHistory;
use self::index::MatchIndex;
pub use self::listing::{Digest, OverrideFilter, StoredOverride};
pub(crate) use self::moment::Moment;
pub(crate) use self::past::Viewpoint;
use self::plans::PlanCache;
pub(crate) use self::plans::PlanRef;
pub(crate) use self::stored::StoredOverrides;
use crate::base::date::Date;
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::log::spending::AccountKeys;
use crate::policy::conditions::{KeyValue, Specificity};
use crate::policy::quota_override::{Overridden, OverrideId, QuotaOverride};
use crate::policy::{Algorithm, Limit, Owner, PolicyId, PolicyKey};
use crate::tables::policy_table::PolicyRow;

/// With fewer overrides, the entries stay in the processor's cache.
const WARMED_MIN: usize = 4096;

/// Clones share all entries that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OverrideTable {
    revision: u64,
    last_id: u64,
    entries: EntriesById,
    names: OrdSet<EntryByName>,
    policies: OrdMap<PolicyKey, PolicyOverrides>,
    /// When the terms by which a client of each policy counts may have last changed because of these overrides.
    terms_changed: OrdMap<PolicyId, ClusterTime>,
    /// While many entries are marked as expired, a few with each log entry: the date by which all of them are.
    expiring_until: Option<Date>,
    /// These four have only entries that are not marked as expired.
    expiries: OrdSet<(Date, OverrideId)>,
    index: MatchIndex,
    facts: Facts,
    calendars: Calendars,
    history: History,
    namespaces: OrdMap<String, OverridesSize>,
    digests: OrdMap<(Owner, String), Digest>,
    size: OverridesSize,
    /// The sum of the hashes of all entries.
    sum: u64,
    plans: PlanCache,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct PolicyOverrides {
    /// The table's revision at which one of its overrides last changed.
    revision: u64,
    count: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct OverridesSize {
    count: u64,
    bytes: u64,
}

/// An override that has an effect on its policy.
pub(crate) struct InForce<'a> {
    pub plan: PlanRef<'a>,
    pub expires_at: Option<Date>,
}

impl OverrideTable {
    /// Rises with each change, and is independent of the revision of the policies.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Includes expired overrides, like [`bytes`](Self::bytes).
    pub fn len(&self) -> usize {
        self.names.len()
    }

    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// About their memory, as it counts against [`QuotaOverride::TABLE_BYTES_MAX`].
    pub fn bytes(&self) -> u64 {
        self.size.bytes
    }

    /// The revision that a charge of this policy must have been matched against; 0 if it has no overrides.
    pub(crate) fn revision_of(&self, row: &PolicyRow) -> u64 {
        if self.is_empty() { 0 } else { self.policies.get(&row.key).map_or(0, |of_policy| of_policy.revision) }
    }

    /// The most specific override of a policy that matches and lasts beyond `after`, the first by name among equals.
    pub(crate) fn best(
        &self,
        row: &PolicyRow,
        entries: &[KeyValue],
        after: Option<Date>,
        level: Level,
    ) -> Option<(Specificity, OverrideId, InForce<'_>)> {
        let mut best: Option<(Specificity, OverrideId, &PreparedEntry, InForce<'_>)> = None;
        self.index.candidates(row.key, entries).for_each(|id| {
            if let Some(it) = self.entries.prepared(id)
                && let Some(rank) = it.specificity(entries, level)
                && best.as_ref().is_none_or(|(other, _, first, _)| {
                    rank > *other || (rank == *other && it.entry.name() < first.entry.name())
                })
                && let Some(in_force) = self.in_force_with(row, it)
                && (in_force.expires_at.is_none() || in_force.expires_at > after)
            {
                best = Some((rank, id, it, in_force));
            }
        });
        best.map(|(rank, id, _, in_force)| (rank, id, in_force))
    }

    /// The overrides of a policy that match and have not expired, whether they fit it or not. Some may repeat.
    pub(crate) fn matching(
        &self,
        row: &PolicyRow,
        entries: &[KeyValue],
        level: Level,
    ) -> impl Iterator<Item = QuotaOverride> {
        let candidates = self.index.candidates(row.key, entries).filter_map(|id| self.entries.prepared(id));
        candidates
            .filter(move |it| !self.is_expiring(it.expires_at()) && it.specificity(entries, level).is_some())
            .filter(|it| it.is_of(&row.policy.name))
            .filter_map(|it| it.entry.definition())
    }

    /// The keys by which the overrides of a policy select requests, and whether each is read as an address. Some repeat.
    pub(crate) fn keys(&self, row: &PolicyRow) -> impl Iterator<Item = (&str, bool)> {
        self.index.keys(row.key)
    }

    /// Whether an override of a policy has a condition on this key, even a negated one.
    pub(crate) fn tests(&self, row: &PolicyRow, key: &str) -> bool {
        self.revision_of(row) > 0 && self.facts.tests(row.key, key)
    }

    /// Whether an override of a policy may apply to only some requests of a counter.
    pub(crate) fn splits_counters(&self, row: &PolicyRow) -> bool {
        self.revision_of(row) > 0 && self.facts.splits_counters(row.key, &row.policy)
    }

    /// Whether an override of a policy has a condition on a key that it does not count by, and that is none of these.
    pub(crate) fn tests_more_than(&self, row: &PolicyRow, keys: &AccountKeys) -> bool {
        let others = keys.iter().map(|(key, _)| key).filter(|key| !row.policy.counts_each_value(key));
        self.facts.tests_more_than(row.key, &row.policy, others)
    }

    /// The precedence of an override for a descriptor; `None` unless it matches.
    pub(crate) fn specificity(&self, id: OverrideId, entries: &[KeyValue], level: Level) -> Option<Specificity> {
        self.entries.prepared(id)?.specificity(entries, level)
    }

    pub(crate) fn reads_addresses(&self) -> bool {
        self.index.reads_addresses()
    }

    /// Loads overrides that are about to be used into the processor's cache, like [`Counters::warm`](super::counters::Counters::warm).
    pub(crate) fn warm(&self, overridden: impl Iterator<Item = Overridden>) {
        if self.len() < WARMED_MIN {
            return;
        }
        let entries =
            overridden.filter_map(|it| if let Overridden::Object(id) = it { self.entries.prepared(id) } else { None });
        let entries: Vec<_> = entries.collect();
        std::hint::black_box(entries.iter().filter_map(|entry| entry.limits().last()).max());
    }

    pub(crate) fn definition(&self, id: OverrideId) -> Option<QuotaOverride> {
        self.entries.get(id)?.definition()
    }

    /// `None` unless the override has an effect on this policy.
    pub(crate) fn in_force_for(&self, row: &PolicyRow, id: OverrideId) -> Option<InForce<'_>> {
        self.in_force_with(row, self.entries.prepared(id)?)
    }

    fn in_force_with(&self, row: &PolicyRow, entry: &PreparedEntry) -> Option<InForce<'_>> {
        let plan = entry.is_of(&row.policy.name).then(|| self.plan_with(row, entry))??;
        Some(InForce { plan, expires_at: entry.expires_at() })
    }

    /// The plan of a policy with any kind of override; `None` if it has no such override, or that has no effect. An object must
    /// have been matched for this policy. It never moves to another, so its names are not compared again.
    pub(crate) fn plan<'a>(&'a self, row: &'a PolicyRow, overridden: Overridden) -> Option<PlanRef<'a>> {
        match overridden {
            Overridden::Object(id) => self.plan_with(row, self.entries.prepared(id)?),
            _ => row.plan(overridden.inline()).map(PlanRef::Shared),
        }
    }

    #[inline]
    fn plan_with(&self, row: &PolicyRow, entry: &PreparedEntry) -> Option<PlanRef<'_>> {
        if self.has_ended(entry) { None } else { self.plans.get(row, entry) }
    }

    fn has_ended(&self, entry: &PreparedEntry) -> bool {
        entry.is_expired || (self.expiring_until.is_some() && self.is_expiring(entry.expires_at()))
    }

    /// The [stated](crate::policy::plan::Plan::stated) limits of that plan.
    pub(crate) fn stated_limits<'a>(&'a self, row: &'a PolicyRow, overridden: Overridden) -> Option<Cow<'a, [Limit]>> {
        Some(match self.plan(row, overridden)? {
            PlanRef::Shared(plan) => Cow::Borrowed(plan.stated()),
            PlanRef::Uncached(plan) => Cow::Owned(plan.stated().to_vec()),
        })
    }

    fn is_expiring(&self, expires_at: Option<Date>) -> bool {
        expires_at.is_some() && expires_at <= self.expiring_until
    }

    /// Whether, with these overrides, a limit may have other [terms](Limit::terms) for some requests than for others.
    fn varies(&self, row: &PolicyRow, limit: &Limit) -> bool {
        !row.inline_views(limit).is_empty()
            || (limit.algorithm == Algorithm::TokenBucket && self.facts.changes(row.key, limit))
    }

    /// Whether requests with different terms may share a counter of this limit, in a policy that has such overrides.
    pub(crate) fn shares_counters(&self, row: &PolicyRow, limit: &Limit) -> bool {
        self.revision_of(row) > 0
            && self.varies(row, limit)
            && (row.splits_counters || self.facts.splits_counters(row.key, &row.policy))
    }

    /// Whether a client of this policy may have come under other terms at or after this time.
    pub(crate) fn has_changed_terms(&self, policy: PolicyId, since: ClusterTime) -> bool {
        self.terms_changed.get(&policy).is_some_and(|changed| *changed >= since)
    }

    /// See [`PolicyRow::life_ns`]; for the buckets of a policy with any of its overrides, even in debt.
    pub(crate) fn bucket_life_ns(&self, row: &PolicyRow) -> u64 {
        let buckets = row.policy.limits.iter().filter(|limit| limit.algorithm == Algorithm::TokenBucket);
        buckets.map(|bucket| self.facts.life_ns(row.key, bucket)).max().unwrap_or(0).saturating_mul(2)
    }

    /// The longest life of a policy's counters by the rules without variants; `None` if all its requests have the same terms.
    pub(crate) fn varying_life_ns(&self, row: &PolicyRow) -> Option<u64> {
        let varying = row.policy.limits.iter().filter(|limit| limit.has_variants() && self.varies(row, limit));
        // A bucket in debt lives twice as long.
        let longest = varying.map(|limit| row.life_ns(limit.algorithm)).max()?.saturating_mul(2);
        Some(longest.max(self.bucket_life_ns(row)))
    }

    /// Whether an override of either kind gives a limit of the policy another time zone or first day.
    pub(crate) fn varies_calendar(&self, row: &PolicyRow, limit: &Limit) -> bool {
        let mut inline = row.policy.overrides.iter().flat_map(|inline| &inline.limits);
        self.calendars.vary(row.key, limit) || inline.any(|it| it.name == limit.name && it.calendar != limit.calendar)
    }

    pub(crate) fn next_expiry(&self) -> Option<Date> {
        self.expiries.get_min().map(|(date, _)| *date)
    }
}

#[cfg(test)]
mod tests;
