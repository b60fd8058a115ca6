//! The ids of the reports that accounts were charged for, so that a retry within 24 h and their grace counts once. An id takes about 30 bytes.
//!
//! Ids use the memory that counters leave free, and are not counted as such. So they refuse nothing, and give way to accounts.

mod queue;
mod times;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use self::queue::IdQueue;
use self::times::{ReportTimes, StoredReportTimes, is_ahead};
use crate::base::date::{Date, SpentAt};
use crate::base::domain_memory::domain_of;
use crate::base::time::ClusterTime;
use crate::log::command::RequestKey;
use crate::log::nonce::Nonce;
use crate::log::outcome::ReservationOutcome;

const SECOND_NS: u64 = 1_000_000_000;
const KEPT_SECONDS: u64 = 24 * 3600;
/// For this long no other report can have the same id, and the id stays even without free memory.
const YOUNG_SECONDS: u64 = 60;
/// With more ids than this, the largest domain loses young ones too.
const YOUNG_IDS_MAX: u64 = 4_000_000;
/// How many ids take the memory of one counter.
const IDS_PER_COUNTER: u64 = 2;
/// How many ids are dropped at most for each new one, and with each log entry.
const DROPPED_PER_ID: usize = 4;
const DROPPED_PER_ENTRY: usize = 4096;
/// Beyond this many different graces in a domain, the longest two count as the longest.
const GRACES_MAX: usize = 8;

/// What decides for how long the id of a report is kept.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timing {
    pub time: Option<SpentAt>,
    /// The longest of its policies.
    pub grace_seconds: u32,
    /// The date in seconds.
    pub today: u64,
}

/// What is known of a report's id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remembered {
    SameReport,
    /// Another report has had it within the last minute, or waits with it for its time.
    OtherReport,
}

/// The parts of a [`RequestKey`] that are kept, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ReportId {
    #[serde(with = "postcard::fixint::le")]
    id: u64,
    /// The cluster time, rounded up.
    second: u32,
    #[serde(with = "postcard::fixint::le")]
    fingerprint: u32,
}

impl ReportId {
    #[expect(clippy::cast_possible_truncation, reason = "both are hashes, and the upper half of the id is its domain")]
    fn of(key: RequestKey, now: ClusterTime) -> Self {
        let second = now.0.div_ceil(SECOND_NS).try_into().unwrap_or(u32::MAX);
        Self { id: key.id as u64, second, fingerprint: key.fingerprint as u32 }
    }

    fn digest(self) -> u64 {
        let mut hasher = SipHasher13::new();
        hasher.write_u64(self.id);
        hasher.write_u64(u64::from(self.second) << 32 | u64::from(self.fingerprint));
        hasher.finish()
    }
}

fn age_seconds(second: u32, now: ClusterTime) -> u64 {
    (now.0 / SECOND_NS).saturating_sub(second.into())
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct DomainIds {
    queue: IdQueue,
    /// The second of the newest id that went early.
    forgotten: Option<u32>,
    /// The wrapping sum of the digests of its ids.
    sum: u64,
    /// The graces of its reports, the longest first, each with the second of its latest id. All ids stay for the longest.
    graces: Vec<(u32, u32)>,
}

impl DomainIds {
    pub fn count(&self) -> u64 {
        self.queue.len() as u64
    }

    /// How far back it has all ids.
    pub fn horizon_seconds(&self, now: ClusterTime) -> u64 {
        self.forgotten.map_or(u64::MAX, |second| age_seconds(second, now)).min(self.kept_seconds())
    }

    fn grace_seconds(&self) -> u32 {
        self.graces.first().map_or(0, |(grace, _)| *grace)
    }

    fn kept_seconds(&self) -> u64 {
        KEPT_SECONDS + u64::from(self.grace_seconds())
    }

    /// The second from which the 24 h of its oldest id count. Without ids, it stays as long as its horizon is short.
    fn oldest(&self) -> Option<u32> {
        let second = self.queue.oldest().map(|report| report.second).or(self.forgotten)?;
        Some(second.saturating_add(self.grace_seconds()))
    }

    fn insert(&mut self, report: ReportId, grace_seconds: u32) {
        if grace_seconds > 0 {
            self.graces.retain(|(other, _)| *other > grace_seconds);
            self.graces.push((grace_seconds, report.second));
            if self.graces.len() > GRACES_MAX {
                self.graces[0].1 = self.graces.remove(1).1;
            }
        }
        self.queue.push(report);
        self.sum = self.sum.wrapping_add(report.digest());
    }

    /// Drops up to `most` ids that have expired, or for which there is no room. Returns their number, and the second of the last.
    fn trim(&mut self, room: Room, most: usize, now: ClusterTime) -> (usize, Option<u32>) {
        self.graces.retain(|(grace, second)| age_seconds(*second, now) < KEPT_SECONDS + u64::from(*grace));
        let kept_seconds = self.kept_seconds();
        let mut dropped = 0;
        let mut last = None;
        while let Some(oldest) = self.queue.oldest().filter(|_| dropped < most) {
            let age = age_seconds(oldest.second, now);
            if age < kept_seconds {
                if self.count() <= if age < YOUNG_SECONDS { room.with_young } else { room.usual } {
                    break;
                }
                self.forgotten = Some(oldest.second);
            }
            self.queue.drop_oldest();
            (self.sum, dropped, last) = (self.sum.wrapping_sub(oldest.digest()), dropped + 1, Some(oldest.second));
        }
        self.forgotten = self.forgotten.filter(|second| age_seconds(*second, now) < kept_seconds);
        (dropped, last)
    }
}

/// How many ids a domain may keep.
#[derive(Clone, Copy)]
struct Room {
    usual: u64,
    /// If all of them are young.
    with_young: u64,
}

/// Empty below [`INVOICES`](crate::base::level::INVOICES). Clones share the ids that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ReportIds<const YOUNG_MAX: u64 = YOUNG_IDS_MAX> {
    /// By the hash of the domain, which is also the second part of the next two.
    domains: BTreeMap<u64, DomainIds>,
    by_count: BTreeSet<(u64, u64)>,
    by_oldest: BTreeSet<(u32, u64)>,
    count: u64,
    times: ReportTimes,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredReportIds(BTreeMap<u64, StoredDomainIds>, StoredReportTimes);

#[derive(Serialize, Deserialize)]
struct StoredDomainIds {
    forgotten: Option<u32>,
    ids: IdQueue,
    graces: Vec<(u32, u32)>,
}

impl<const YOUNG_MAX: u64> ReportIds<YOUNG_MAX> {
    pub fn is_empty(&self) -> bool {
        self.domains.is_empty() && !self.times.has_waiting()
    }

    pub fn of_domain(&self, domain: u64) -> Option<&DomainIds> {
        self.domains.get(&domain)
    }

    /// `None` if the report is new. The id of one that `has_time` counts until it is dropped, because only that moves the horizon.
    pub fn find(&self, key: RequestKey, has_time: bool, now: ClusterTime) -> Option<Remembered> {
        #[cfg(feature = "testing")]
        if crate::bugs::FORGOTTEN_ANSWERS.get() {
            return None;
        }
        if self.times.is_waiting(key) {
            return Some(Remembered::SameReport);
        }
        let taken = (self.times.has_waiting() && self.times.is_taken(key.id)).then_some(Remembered::OtherReport);
        let Some(ids) = self.of_domain(domain_of(key.id)) else { return taken };
        let wanted = ReportId::of(key, now);
        let mut found = None;
        for earlier in ids.queue.with_id(wanted.id) {
            let age = age_seconds(earlier.second, now);
            if earlier.fingerprint == wanted.fingerprint && (has_time || age < ids.kept_seconds()) {
                return Some(Remembered::SameReport);
            }
            found = (age < YOUNG_SECONDS).then_some(Remembered::OtherReport);
        }
        found.or(taken)
    }

    /// Whether the domain of a key has had no room for an id that was stored at the time of this nonce, or later.
    pub fn has_forgotten_since(&self, key: RequestKey, nonce: Nonce) -> bool {
        let second = self.of_domain(domain_of(key.id)).and_then(|ids| ids.forgotten);
        second.is_some_and(|second| nonce <= Nonce::at(ClusterTime(u64::from(second) * SECOND_NS)))
    }

    /// The outcome of a new report whose time could let it count twice.
    pub fn refusal(&self, key: RequestKey, Timing { time, today, .. }: Timing) -> Option<ReservationOutcome> {
        let time = time?;
        let domain = domain_of(key.id);
        if let Some(horizon) = self.times.horizon(domain).filter(|horizon| time <= *horizon) {
            return Some(ReservationOutcome::TooOld { horizon: Date::from_seconds(horizon.seconds()) });
        }
        let (bytes, max) = self.times.full(domain).filter(|_| is_ahead(time, today))?;
        Some(ReservationOutcome::Full { bytes, max })
    }

    pub fn insert(&mut self, key: RequestKey, timing: Timing, now: ClusterTime, free_counters: u64) {
        let domain = domain_of(key.id);
        let report = ReportId::of(key, now);
        match timing.time {
            Some(time) if is_ahead(time, timing.today) => self.times.wait(key, time, timing.grace_seconds),
            Some(time) => self.times.note(domain, report.second, time),
            None => {}
        }
        let room = self.room(domain, free_counters);
        let (_, last) = self.change(domain, |ids| {
            ids.insert(report, timing.grace_seconds);
            ids.trim(room, DROPPED_PER_ID, now)
        });
        self.move_horizon(domain, last);
    }

    fn move_horizon(&mut self, domain: u64, last_dropped: Option<u32>) {
        if let Some(second) = last_dropped {
            self.times.forget_through(domain, second);
        }
    }

    /// Returns how many ids it has dropped.
    fn trim(&mut self, domain: u64, room: Room, most: usize, now: ClusterTime) -> usize {
        let (dropped, last) = self.change(domain, |ids| ids.trim(room, most, now));
        self.move_horizon(domain, last);
        dropped
    }

    /// Drops a bounded number of ids: first those that have expired, then what the largest domain has too many.
    /// An id that has waited for its time begins its 24 h. `today` is in seconds.
    pub fn sweep(&mut self, now: ClusterTime, today: u64, free_counters: u64) {
        let mut budget = DROPPED_PER_ENTRY;
        while budget > DROPPED_PER_ENTRY / 2
            && let Some((key, time, grace_seconds)) = self.times.take_due(today)
        {
            self.insert(key, Timing { time: Some(time), grace_seconds, today }, now, free_counters);
            budget -= DROPPED_PER_ID;
        }
        while let Some(&(second, domain)) = self.by_oldest.first()
            && age_seconds(second, now) >= KEPT_SECONDS
            && budget > 0
        {
            let room = Room { usual: u64::MAX, with_young: u64::MAX };
            budget -= self.trim(domain, room, budget, now).max(1);
        }
        if let Some(&(_, domain)) = self.by_count.last() {
            let room = self.room(domain, free_counters);
            self.trim(domain, room, budget, now);
        }
    }

    /// A domain may take half of the memory that counters and the ids of other domains leave free.
    fn room(&self, domain: u64, free_counters: u64) -> Room {
        let others = self.count - self.of_domain(domain).map_or(0, DomainIds::count);
        let usual = free_counters.saturating_sub(others / IDS_PER_COUNTER);
        let is_largest = self.by_count.last().is_some_and(|(_, largest)| *largest == domain);
        Room { usual, with_young: if is_largest { usual.max(YOUNG_MAX.saturating_sub(others)) } else { u64::MAX } }
    }

    /// Changes the ids of a domain, and the indexes with them.
    fn change<T>(&mut self, domain: u64, change: impl FnOnce(&mut DomainIds) -> T) -> T {
        let ids = self.domains.entry(domain).or_default();
        let count_before = ids.count();
        let oldest_before = ids.oldest();
        let result = change(ids);
        let count = ids.count();
        let oldest = ids.oldest();
        if count != count_before {
            self.count = self.count - count_before + count;
            self.by_count.remove(&(count_before, domain));
            self.by_count.extend((count > 0).then_some((count, domain)));
        }
        if oldest != oldest_before {
            self.by_oldest.remove(&(oldest_before.unwrap_or_default(), domain));
            self.by_oldest.extend(oldest.map(|second| (second, domain)));
        }
        if oldest.is_none() {
            self.domains.remove(&domain);
        }
        result
    }

    pub fn hash(&self, hasher: &mut impl Hasher) {
        for (domain, ids) in &self.domains {
            let forgotten = ids.forgotten.map_or(u64::MAX, u64::from);
            for word in [*domain, ids.count(), forgotten, ids.sum, ids.kept_seconds()] {
                hasher.write_u64(word);
            }
        }
        self.times.hash(hasher);
    }

    pub fn to_stored(&self) -> StoredReportIds {
        let stored = |ids: &DomainIds| StoredDomainIds {
            forgotten: ids.forgotten,
            ids: ids.queue.clone(),
            graces: ids.graces.clone(),
        };
        StoredReportIds(
            self.domains.iter().map(|(domain, ids)| (*domain, stored(ids))).collect(),
            self.times.to_stored(),
        )
    }

    pub fn from_stored(stored: StoredReportIds) -> Self {
        let mut all = Self { times: ReportTimes::from_stored(stored.1), ..Self::default() };
        for (domain, StoredDomainIds { forgotten, ids: queue, graces }) in stored.0 {
            let sum = queue.iter().map(ReportId::digest).fold(0, u64::wrapping_add);
            all.change(domain, |ids| *ids = DomainIds { queue, forgotten, sum, graces });
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(domain: u64, number: u64) -> RequestKey {
        RequestKey { id: u128::from(domain) << 64 | u128::from(number), fingerprint: 7 }
    }

    #[test]
    fn at_the_clusters_cap_the_largest_domain_loses_its_oldest_young_ids() {
        let mut ids = ReportIds::<10>::default();
        let at = |second: u64| ClusterTime(second * SECOND_NS);
        (0..3).for_each(|number| ids.insert(key(1, number), Timing::default(), at(1), 0));
        for number in 0..20 {
            ids.insert(key(2, number), Timing::default(), at(2 + number), 0);
            assert!(ids.count <= 10, "{} ids after number {number}", ids.count);
        }
        let known = |ids: &ReportIds<10>, domain| -> Vec<u64> {
            (0..20).filter(|number| ids.find(key(domain, *number), false, at(21)).is_some()).collect()
        };
        assert_eq!((known(&ids, 1), known(&ids, 2)), (vec![0, 1, 2], (13..20).collect()));
        assert_eq!([1, 2].map(|domain| ids.of_domain(domain).unwrap().horizon_seconds(at(21))), [KEPT_SECONDS, 7]);
        let is_stale = |(domain, nonce)| ids.has_forgotten_since(key(domain, 12), Nonce(nonce));
        assert_eq!([(2, 14_000), (2, 14_001), (1, 1)].map(is_stale), [true, false, false]);

        ids.insert(key(1, 3), Timing::default(), at(21), 0);
        ids.sweep(at(21), 0, 0);
        assert_eq!((known(&ids, 1), known(&ids, 2)), (vec![0, 1, 2, 3], (14..20).collect()));
        assert_eq!(ReportIds::from_stored(ids.to_stored()), ids);
    }
}
