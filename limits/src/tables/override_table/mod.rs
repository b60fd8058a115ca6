//! The [`QuotaOverride`]s in the replicated state. Writing one costs its own size, however many there are.
//!
//! They name their policy and do not depend on it: one that does not [fit](quota_override::check) is skipped when it is read.

mod by_id;
mod calendars;
mod change;
mod entry;
mod facts;
mod index;
mod listing;
mod prefilter;
mod reindex;
mod stored;

use std::borrow::Cow;

use imbl::{OrdMap, OrdSet};

use self::by_id::EntriesById;
use self::calendars::Calendars;
pub(crate) use self::change::Moment;
use self::entry::{EntryByName, OverrideHead};
use self::facts::Facts;
use self::index::MatchIndex;
pub use self::listing::{Digest, OverrideFilter, StoredOverride};
pub(crate) use self::stored::StoredOverrides;
use crate::base::date::Date;
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::policy::conditions::Specificity;
use crate::policy::quota_override::{self, Overridden, OverrideId, QuotaOverride};
use crate::policy::{Algorithm, Limit, Owner, PolicyId, PolicyKey};
use crate::tables::policy_table::PolicyRow;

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
    namespaces: OrdMap<String, OverridesSize>,
    digests: OrdMap<(Owner, String), Digest>,
    size: OverridesSize,
    /// The sum of the hashes of all entries.
    sum: u64,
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
        entries: &[(String, String)],
        after: Option<Date>,
        level: Level,
    ) -> Option<(Specificity, OverrideId, QuotaOverride)> {
        let lasting =
            self.matching(row, entries, level).filter(|(.., it)| it.expires_at.is_none() || it.expires_at > after);
        let fitting = lasting.filter(|(.., it)| quota_override::check(&it.limits, &row.policy).is_ok());
        fitting.max_by(|one, other| one.0.cmp(&other.0).then_with(|| other.2.name.cmp(&one.2.name)))
    }

    /// The overrides of a policy that match and have not expired, whether they fit it or not. Some may repeat.
    pub(crate) fn matching(
        &self,
        row: &PolicyRow,
        entries: &[(String, String)],
        level: Level,
    ) -> impl Iterator<Item = (Specificity, OverrideId, QuotaOverride)> {
        self.index.candidates(row.key, entries).filter_map(move |id| {
            let entry = self.entries.get(id).filter(|entry| prefilter::may_match(entry.encoded(), entries, level))?;
            let definition = entry.definition().filter(|it| !self.is_expiring(it.expires_at))?;
            let (rank, policy) =
                (Specificity::of(&definition.matches, definition.priority, entries, level)?, &row.policy.name);
            (definition.name.namespace == policy.namespace && definition.policy == policy.name)
                .then_some((rank, id, definition))
        })
    }

    /// The keys by which the overrides of a policy select requests, and whether each is read as an address. Some repeat.
    pub(crate) fn keys(&self, row: &PolicyRow) -> impl Iterator<Item = (&str, bool)> {
        self.index.keys(row.key)
    }

    /// Loads overrides that are about to be used into the processor's cache, like [`Counters::warm`](super::counters::Counters::warm).
    pub(crate) fn warm(&self, overridden: impl Iterator<Item = Overridden>) {
        let entries =
            overridden.filter_map(|it| if let Overridden::Object(id) = it { self.entries.get(id) } else { None });
        let entries: Vec<_> = entries.collect();
        std::hint::black_box(entries.iter().filter_map(|entry| entry.bytes().last()).max());
    }

    pub(crate) fn definition(&self, id: OverrideId) -> Option<QuotaOverride> {
        self.entries.get(id)?.definition()
    }

    /// An override that has an effect on this policy.
    pub(crate) fn in_force_for(&self, row: &PolicyRow, id: OverrideId) -> Option<OverrideHead<'_>> {
        let (head, policy) = (
            self.entries.get(id).filter(|entry| entry.metadata().is_some_and(|it| !it.is_expired))?.head(),
            &row.policy,
        );
        let is_own = head.namespace == policy.name.namespace && head.policy == policy.name.name;
        (is_own && !self.is_expiring(head.expires_at) && quota_override::check(&head.limits, policy).is_ok())
            .then_some(head)
    }

    /// The limits of a policy as an object states them; `None` for any other override, and for one that has no effect.
    pub(crate) fn limits(&self, row: &PolicyRow, overridden: Overridden) -> Option<Vec<Limit>> {
        let Overridden::Object(id) = overridden else { return None };
        quota_override::applied(&self.in_force_for(row, id)?.limits, &row.policy).ok()
    }

    /// The limits of a policy with any kind of override, as they are stated; `None` if it has no such override.
    pub(crate) fn stated_limits<'a>(&self, row: &'a PolicyRow, overridden: Overridden) -> Option<Cow<'a, [Limit]>> {
        match overridden {
            Overridden::Object(_) => self.limits(row, overridden).map(Cow::Owned),
            _ => row.stated_limits(overridden.inline()).map(Cow::Borrowed),
        }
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
