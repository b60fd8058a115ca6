//! The earlier versions of policies with accounts and of their overrides, for reports that arrive after a change.
//!
//! A period knows only the plans that it has had since its first request. All dates are in seconds.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::entry::OverrideEntry;
use super::horizons::{Horizons, StoredHorizons};
use super::index::{MatchIndex, only_hash};
use crate::base::codec;
use crate::base::indexes::set_member;
use crate::policy::conditions::KeyValue;
use crate::policy::quota_override::{OverrideId, digest};
use crate::policy::{Policy, PolicyKey, PolicyName};

/// Longer than a month with the longest grace.
const KEPT_SECONDS: u64 = 40 * 86_400;
/// Beyond this memory, the namespace with the most loses its oldest version.
const BYTES_MAX: u64 = 32 << 20;
/// How many versions are dropped for their age while one log entry is applied.
const DROPPED_MAX: usize = 128;
/// How many versions are examined to find one that was in force at a time.
pub(super) const EXAMINED_MAX: usize = 16;
/// The memory of a version in addition to its content, and that of its place in a list.
const VERSION_BYTES: u64 = 128;
const PLACE_BYTES: u64 = 32;
/// The memory of a decoded policy for each byte of its encoding.
const DECODED_FACTOR: u64 = 5;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Version {
    Override {
        entry: OverrideEntry,
        since: u64,
        /// Whether it had a condition on a key that its policy did not count by.
        tests_other_keys: bool,
    },
    /// `None` while the policy did not exist, or had no calendar limit with accounts.
    Policy(Arc<PolicyName>, Option<Arc<Policy>>),
}

impl Version {
    /// The scope of the horizon that its loss advances.
    fn scope(&self, loss: Loss) -> Option<u64> {
        let definition = match self {
            Self::Policy(name, _) => return Some(PolicyKey::of(&name.namespace, &name.name).0),
            Self::Override { entry, .. } => entry.definition()?,
        };
        let policy = PolicyKey::of(&definition.name.namespace, &definition.policy);
        Some(match loss {
            Loss::OfPolicy => policy.0,
            Loss::OfValues => only_hash(&definition).unwrap_or(policy.0),
        })
    }
}

/// Whose history is incomplete without a version.
#[derive(Clone, Copy)]
enum Loss {
    OfPolicy,
    /// Only for a version that later ones with the same values push out. They keep its shape in the index, and its keys in reports.
    OfValues,
}

/// The date at which a version ended, followed by a serial number. So versions are ordered by their ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct VersionId(u64);

impl VersionId {
    const PER_SECOND: u64 = 1 << 29;

    fn first_at(end: u64) -> Self {
        Self(end.saturating_mul(Self::PER_SECOND))
    }

    fn last_at(end: u64) -> Self {
        Self(Self::first_at(end).0.saturating_add(Self::PER_SECOND - 1))
    }

    fn end(self) -> u64 {
        self.0 / Self::PER_SECOND
    }
}

/// A list of versions.
#[derive(Serialize)]
enum List<'a> {
    Namespace(&'a str),
    /// The versions of the policy itself.
    Policy(PolicyKey),
    /// The overrides of a policy with a condition on this key.
    Testing(PolicyKey, &'a str),
    /// Those with a condition on any key that the policy does not count by.
    TestingOtherKeys(PolicyKey),
}

impl List<'_> {
    fn hash(&self) -> u64 {
        digest(&codec::encode(self))
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredHistory(Vec<(VersionId, Version)>, StoredHorizons);

/// The other fields follow from `versions` and `horizons`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct History {
    versions: OrdMap<VersionId, Version>,
    horizons: Horizons,
    /// By the hash of a [`List`].
    lists: OrdSet<(u64, VersionId)>,
    index: MatchIndex,
    /// The bytes of each namespace by the hash of its list, and the same pairs by bytes.
    sizes: OrdMap<u64, u64>,
    by_size: OrdSet<(u64, u64)>,
    bytes: u64,
    sum: u64,
}

impl History {
    /// A hash of all versions and horizons.
    pub fn sum(&self) -> u64 {
        self.sum ^ self.horizons.sum()
    }

    pub fn to_stored(&self) -> StoredHistory {
        let versions = self.versions.iter().map(|(id, version)| (*id, version.clone()));
        StoredHistory(versions.collect(), self.horizons.to_stored())
    }

    pub(super) fn from_stored(stored: StoredHistory) -> Result<Self, &'static str> {
        let mut history = Self { horizons: Horizons::from_stored(stored.1), ..Self::default() };
        for (id, version) in stored.0 {
            history.index(id, &version, true).ok_or("an earlier override cannot be read")?;
            if history.versions.insert(id, version).is_some() {
                return Err("two earlier versions with the same id");
            }
        }
        Ok(history)
    }

    /// Adds a version that has ended at this date.
    pub(super) fn add(&mut self, version: Version, end: u64) {
        let first = VersionId::first_at(end);
        let last = self.versions.get_prev(&VersionId::last_at(end));
        let id = last.map_or(first, |(last, _)| first.max(VersionId(last.0.saturating_add(1))));
        let Some(surplus) = self.index(id, &version, true) else { return };
        self.versions.insert(id, version);
        for other in surplus.into_iter().map(|other| VersionId(other.0)) {
            self.remove(other, if other == id { Loss::OfPolicy } else { Loss::OfValues });
        }
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.by_size.get_max().and_then(|(_, list)| self.first_in(*list, VersionId(0)))
        {
            self.remove(oldest, Loss::OfPolicy);
        }
    }

    /// Drops versions that are too old, and those that ended at a wrong date in the future.
    pub(super) fn drop_outdated(&mut self, reached: u64) {
        let kept = reached.saturating_sub(KEPT_SECONDS)..=reached;
        for _ in 0..DROPPED_MAX.min(self.versions.len()) {
            let outer = [self.versions.get_min(), self.versions.get_max()].map(|it| it.map(|(id, _)| *id));
            let Some(id) = outer.into_iter().flatten().find(|id| !kept.contains(&id.end())) else { break };
            self.remove(id, Loss::OfPolicy);
        }
        self.horizons.rewind_to(reached);
    }

    fn remove(&mut self, id: VersionId, loss: Loss) {
        let Some(version) = self.versions.remove(&id) else { return };
        self.index(id, &version, false);
        if let Some(scope) = version.scope(loss) {
            self.horizons.advance(scope, id.end());
        }
    }

    /// The date since which no version is lost that may have applied to these entries.
    pub fn horizon(&self, policy: PolicyKey, entries: &[KeyValue], reached: u64) -> u64 {
        self.horizons.latest(self.index.hashes_of(policy, entries).chain([policy.0]), reached)
    }

    /// The same by the lowest date since each loss. It ignores what was lost under a wrong date in the future, even once that date has
    /// come.
    pub fn earliest_horizon(&self, policy: PolicyKey, entries: &[KeyValue]) -> u64 {
        self.horizon(policy, entries, 0)
    }

    /// Adds a version to all indexes, or removes it. Returns the versions that must go to keep lookups bounded.
    fn index(&mut self, id: VersionId, version: &Version, is_added: bool) -> Option<Vec<OverrideId>> {
        let encoded = codec::encode(&(id, version));
        let indexed_before = self.index.bytes();
        let mut content_bytes = encoded.len() as u64;
        let mut surplus = Vec::new();
        let mut lists = Vec::new();
        let namespace = match version {
            Version::Policy(name, _) => {
                content_bytes *= DECODED_FACTOR;
                lists.push(List::Policy(PolicyKey::of(&name.namespace, &name.name)).hash());
                List::Namespace(&name.namespace).hash()
            }
            Version::Override { entry, tests_other_keys, .. } => {
                let definition = entry.definition()?;
                let policy = PolicyKey::of(&definition.name.namespace, &definition.policy);
                let place = (policy, OverrideId(id.0), entry.metadata()?.lead);
                if self.index.index(place, &definition, is_added).is_err() {
                    surplus = self.index.surplus(place, &definition);
                }
                lists.extend(definition.matches.iter().map(|condition| List::Testing(policy, &condition.key).hash()));
                lists.extend(tests_other_keys.then(|| List::TestingOtherKeys(policy).hash()));
                List::Namespace(&definition.name.namespace).hash()
            }
        };
        lists.push(namespace);
        for list in &lists {
            set_member(&mut self.lists, (*list, id), is_added);
        }
        let index_bytes = indexed_before.abs_diff(self.index.bytes()) + PLACE_BYTES * lists.len() as u64;
        self.count_bytes(namespace, VERSION_BYTES + content_bytes + index_bytes, is_added);
        self.sum ^= digest(&encoded);
        Some(surplus)
    }

    fn count_bytes(&mut self, namespace: u64, bytes: u64, is_added: bool) {
        let before = self.sizes.remove(&namespace).unwrap_or(0);
        let after = if is_added { before + bytes } else { before.saturating_sub(bytes) };
        self.bytes = self.bytes + after - before;
        self.by_size.remove(&(before, namespace));
        if after > 0 {
            self.sizes.insert(namespace, after);
            self.by_size.insert((after, namespace));
        }
    }

    fn first_in(&self, list: u64, from: VersionId) -> Option<VersionId> {
        self.lists.get_next(&(list, from)).filter(|(other, _)| *other == list).map(|(_, id)| *id)
    }

    fn first_after(&self, list: &List<'_>, time: u64) -> Option<&Version> {
        self.versions.get(&self.first_in(list.hash(), VersionId::first_at(time.saturating_add(1)))?)
    }

    pub(super) fn has_policy(&self, policy: PolicyKey) -> bool {
        self.first_after(&List::Policy(policy), 0).is_some()
    }

    /// The dates from `since` on at which a policy was changed, in order.
    pub fn policy_changes(&self, policy: PolicyKey, since: u64) -> impl DoubleEndedIterator<Item = u64> {
        self.ended_in(&List::Policy(policy), since..=u64::MAX).map(VersionId::end)
    }

    fn ended_in(
        &self,
        list: &List<'_>,
        span: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = VersionId> + use<'_> {
        let list = list.hash();
        let ids = (list, VersionId::first_at(*span.start()))..=(list, VersionId::last_at(*span.end()));
        self.lists.range(ids).map(|(_, id)| *id)
    }

    /// The latest date in a span at which an override has ended that tested a key which its policy does not count by.
    pub(super) fn last_end_of_other_keys(&self, policy: PolicyKey, span: RangeInclusive<u64>) -> Option<u64> {
        self.ended_in(&List::TestingOtherKeys(policy), span).next_back().map(VersionId::end)
    }

    /// Whether such an override was in force at this time. Also true if too many have come and gone since then. The overrides
    /// up to the revision [had begun in any case](super::Viewpoint::earlier_revision).
    pub(super) fn may_have_tested_other_keys(&self, policy: PolicyKey, time: u64, earlier_revision: u64) -> bool {
        let had_begun = |id| match self.versions.get(&id) {
            Some(Version::Override { entry, since, .. }) => *since <= time || entry.is_written_by(earlier_revision),
            _ => false,
        };
        let later = self.ended_in(&List::TestingOtherKeys(policy), time.saturating_add(1)..=u64::MAX);
        later.enumerate().any(|(examined, id)| examined == EXAMINED_MAX || had_begun(id))
    }

    /// `None` if the policy had no accounts then.
    pub(super) fn policy_at<'a>(&'a self, key: PolicyKey, present: &'a Policy, time: u64) -> Option<&'a Policy> {
        match self.first_after(&List::Policy(key), time) {
            Some(Version::Policy(_, policy)) => policy.as_deref(),
            _ => Some(present),
        }
    }

    /// Whether an override that has ended after this time had a condition on a key.
    pub(super) fn has_tested(&self, policy: PolicyKey, key: &str, time: u64) -> bool {
        self.first_after(&List::Testing(policy, key), time).is_some()
    }

    /// The overrides that have ended after this time and may match, each with the seconds in which it was in force. Some repeat.
    pub(super) fn candidates_after(
        &self,
        policy: PolicyKey,
        entries: &[KeyValue],
        time: u64,
    ) -> impl Iterator<Item = (&OverrideEntry, Range<u64>)> {
        let ids = self.index.candidates(policy, entries).map(|id| VersionId(id.0));
        ids.filter(move |id| time < id.end()).filter_map(move |id| match self.versions.get(&id)? {
            Version::Override { entry, since, .. } => Some((entry, *since..id.end())),
            Version::Policy(..) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::Metadata;
    use super::*;
    use crate::log::overrides::{ALIKE_MAX, SHAPES_MAX};
    use crate::policy::{Owner, ValueMatch};
    use crate::testing::quota_override;

    fn version(namespace: &str, value: ValueMatch) -> Version {
        let mut definition = quota_override("a", "p", 1);
        definition.name.namespace = namespace.to_owned();
        definition.matches[0].value = value;
        let metadata = Metadata {
            id: OverrideId(1),
            revision: 1,
            owner: Owner::Api,
            is_expired: false,
            lead: None,
            written_at: 0,
        };
        Version::Override {
            entry: OverrideEntry::new(&codec::encode(&definition), metadata),
            since: 0,
            tests_other_keys: false,
        }
    }

    #[test]
    fn other_keys_count_as_tested_while_their_override_lasted_and_before_too_many_others() {
        let Version::Override { entry, .. } = version("test", ValueMatch::Any) else { unreachable!() };
        let lasting_from = |since| Version::Override { entry: entry.clone(), since, tests_other_keys: true };
        let tested = |history: &History| {
            [9, 10, 19, 20].map(|time| history.may_have_tested_other_keys(PolicyKey::of("test", "p"), time, 0))
        };
        let mut history = History::default();
        history.add(version("test", ValueMatch::Any), 30);
        history.add(lasting_from(10), 20);
        for since in (100..).take(EXAMINED_MAX - 1) {
            history.add(lasting_from(since), since + 1);
        }
        assert_eq!(tested(&history), [false, true, true, false]);
        assert!(history.may_have_tested_other_keys(PolicyKey::of("test", "p"), 9, u64::MAX));
        history.add(lasting_from(200), 201);
        assert_eq!(tested(&history), [true, true, true, false]);
    }

    fn ends(history: &History) -> Vec<u64> {
        assert_eq!(History::from_stored(history.to_stored()).as_ref(), Ok(history));
        history.versions.keys().map(|id| id.end()).collect()
    }

    fn horizon(history: &History, namespace: &str, client: &str) -> u64 {
        let key = &quota_override("a", "p", 1).matches[0].key;
        history.horizon(PolicyKey::of(namespace, "p"), &[(key.as_str().into(), client.into())], KEPT_SECONDS + 2)
    }

    #[test]
    fn full_history_drops_the_oldest_versions_of_the_largest_namespace() {
        let mut history = History::default();
        history.add(version("small", ValueMatch::Any), 1);
        for end in 2..=5 {
            history.add(version("large", ValueMatch::Exact("a".repeat(9 << 20))), end);
        }
        assert_eq!(ends(&history), [1, 3, 4, 5]);
        assert_eq!(["small", "large"].map(|namespace| horizon(&history, namespace, "a")), [0, 2]);
    }

    #[test]
    fn many_edits_for_one_client_drop_only_its_own_versions() {
        let mut history = History::default();
        history.add(version("shop", ValueMatch::Prefix("quiet".to_owned())), 1);
        for end in (2..).take(ALIKE_MAX + 1) {
            history.add(version("shop", ValueMatch::Prefix("noisy".to_owned())), end);
        }
        assert_eq!(ends(&history)[..2], [1, 3]);
        assert_eq!(["quiet-1", "noisy-1"].map(|client| horizon(&history, "shop", client)), [0, 2]);
    }

    #[test]
    fn shapes_are_bounded() {
        let mut history = History::default();
        for length in 0..=SHAPES_MAX {
            history.add(version("shop", ValueMatch::Prefix("a".repeat(length))), 1);
        }
        assert_eq!(ends(&history).len(), SHAPES_MAX);
        assert_eq!(horizon(&history, "shop", &"a".repeat(SHAPES_MAX)), 1);
    }

    #[test]
    fn old_and_future_versions_leave_only_a_horizon() {
        let mut history = History::default();
        for end in [1, 2, KEPT_SECONDS + 2, KEPT_SECONDS + 3] {
            history.add(version("shop", ValueMatch::Any), end);
        }
        history.drop_outdated(KEPT_SECONDS + 2);
        assert_eq!(ends(&history), [2, KEPT_SECONDS + 2]);
        assert_eq!(horizon(&history, "shop", "a"), KEPT_SECONDS + 2);
        history.drop_outdated(3 * KEPT_SECONDS);
        assert_eq!(History { horizons: Horizons::default(), ..history }, History::default());
    }
}
