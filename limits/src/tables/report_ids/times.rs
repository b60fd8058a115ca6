//! Keeps a report with an id and a time from ever counting twice. Once its id is forgotten, its domain's *horizon* lies at its time or
//! later, and no unknown report at or before the horizon is accepted.
//!
//! The horizon follows the times of the reports, not the cluster's date, so a wrong date can neither open a gap nor block a domain.

use std::hash::Hasher;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::base::date::SpentAt;
use crate::base::domain_memory::domain_of;
use crate::base::indexes::change_sum;
use crate::log::command::RequestKey;

/// An id stays for twice as long, so one whose time is at most this far ahead leaves the horizon in the past.
const AHEAD_SECONDS: u64 = super::YOUNG_SECONDS / 2;
/// How many ids may wait for their time. A domain takes at most half of what the others leave.
const WAITING_MAX: u64 = 100_000;
/// The memory of one of them.
const WAITING_BYTES: u64 = 128;
/// Beyond this many domains, the earliest horizon is forgotten. That is four times as many as can have a policy.
const HORIZONS_MAX: usize = 65_536;

/// The id and the fingerprint of a [`RequestKey`].
type Key = (u128, u128);

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ReportTimes {
    /// By domain and by the second of an id: its time, if that is later than those of all earlier ids.
    latest: OrdMap<(u64, u32), SpentAt>,
    horizons: OrdMap<u64, SpentAt>,
    /// The ids whose time is ahead of the date, each with its grace. They would move the horizon into the future.
    waiting: OrdMap<(SpentAt, Key), u32>,
    waiting_keys: OrdSet<Key>,
    waiting_by_domain: OrdMap<u64, u64>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredReportTimes {
    latest: Vec<((u64, u32), SpentAt)>,
    horizons: Vec<(u64, SpentAt)>,
    waiting: Vec<((SpentAt, Key), u32)>,
}

/// `today` is in seconds.
pub(super) fn is_ahead(time: SpentAt, today: u64) -> bool {
    time.seconds() > today + AHEAD_SECONDS
}

impl ReportTimes {
    pub fn horizon(&self, domain: u64) -> Option<SpentAt> {
        self.horizons.get(&domain).copied()
    }

    /// Notes the time of an id that is kept from this second on.
    pub fn note(&mut self, domain: u64, second: u32, time: SpentAt) {
        let last = self.latest.range((domain, 0)..=(domain, u32::MAX)).next_back().map(|(_, last)| *last);
        if last.max(self.horizon(domain)) < Some(time) {
            self.latest.insert((domain, second), time);
        }
    }

    /// Must follow when a domain forgets an id of this second.
    pub fn forget_through(&mut self, domain: u64, second: u32) {
        while let Some((&key, &time)) = self.latest.range((domain, 0)..=(domain, second)).next() {
            self.latest.remove(&key);
            self.horizons.insert(domain, time);
        }
        if self.horizons.len() > HORIZONS_MAX
            && let Some((&earliest, _)) = self.horizons.iter().min_by_key(|(_, time)| **time)
        {
            self.horizons.remove(&earliest);
        }
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn is_waiting(&self, key: RequestKey) -> bool {
        self.waiting_keys.contains(&(key.id, key.fingerprint))
    }

    /// Whether any report with this id waits.
    pub fn is_taken(&self, id: u128) -> bool {
        self.waiting_keys.range((id, 0)..=(id, u128::MAX)).next().is_some()
    }

    /// The bytes that the waiting ids of a domain have and may have, if there is no room for another.
    pub fn full(&self, domain: u64) -> Option<(u64, u64)> {
        let own = self.waiting_by_domain.get(&domain).copied().unwrap_or(0);
        let most = WAITING_MAX.saturating_sub(self.waiting.len() as u64 - own) / 2;
        (own >= most).then_some((own * WAITING_BYTES, most * WAITING_BYTES))
    }

    pub fn wait(&mut self, key: RequestKey, time: SpentAt, grace_seconds: u32) {
        if self.waiting.insert((time, (key.id, key.fingerprint)), grace_seconds).is_none() {
            self.waiting_keys.insert((key.id, key.fingerprint));
            change_sum(&mut self.waiting_by_domain, domain_of(key.id), 1, true);
        }
    }

    /// Removes an id whose time the date has reached, and returns it with that time and its grace.
    pub fn take_due(&mut self, today: u64) -> Option<(RequestKey, SpentAt, u32)> {
        let &((time, (id, fingerprint)), grace) =
            self.waiting.get_min().filter(|((time, _), _)| time.seconds() <= today)?;
        self.waiting.remove(&(time, (id, fingerprint)));
        self.waiting_keys.remove(&(id, fingerprint));
        change_sum(&mut self.waiting_by_domain, domain_of(id), 1, false);
        Some((RequestKey { id, fingerprint }, time, grace))
    }

    pub fn hash(&self, hasher: &mut impl Hasher) {
        hasher.write_u64(self.latest.len() as u64);
        hasher.write_u64(self.waiting.len() as u64);
        for (domain, time) in &self.horizons {
            hasher.write_u64(*domain ^ time.seconds());
        }
    }

    pub fn to_stored(&self) -> StoredReportTimes {
        StoredReportTimes {
            latest: self.latest.clone().into_iter().collect(),
            horizons: self.horizons.clone().into_iter().collect(),
            waiting: self.waiting.clone().into_iter().collect(),
        }
    }

    pub fn from_stored(StoredReportTimes { latest, horizons, waiting }: StoredReportTimes) -> Self {
        let mut all = Self { latest: latest.into(), horizons: horizons.into(), ..Self::default() };
        for ((time, (id, fingerprint)), grace_seconds) in waiting {
            all.wait(RequestKey { id, fingerprint }, time, grace_seconds);
        }
        all
    }
}
