//! The ids of requests whose delayed copies must be refused although their nonce is valid.

use std::collections::BTreeMap;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::base::domain_memory::domain_of;
use crate::base::time::ClusterTime;
use crate::log::nonce::Nonce;

/// How many ids all domains share. Each domain may take half of what the others leave.
const IDS_MAX: usize = 1 << 18;
/// A domain may have this many, whatever the others have taken. Only domains with a policy withdraw ids.
const DOMAIN_IDS_MIN: usize = 64;
/// How many expired ids are dropped at most with each log entry.
const DROPPED_PER_ENTRY: usize = 4096;

/// Empty below [`EVERYDAY`](crate::base::level::EVERYDAY). Clones share the ids that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Withdrawals<const MAX: usize = IDS_MAX> {
    /// By [`domain_of`] their ids.
    domains: BTreeMap<u64, DomainWithdrawals>,
    count: usize,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct DomainWithdrawals {
    /// The latest nonce that is refused, by the lower half of the id.
    by_id: OrdMap<u64, Nonce>,
    by_nonce: OrdSet<(Nonce, u64)>,
    /// The latest nonce of an id that had no room. It is refused with every id, and so are earlier ones.
    floor: Option<Nonce>,
}

/// The floor and the ids of each domain.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredWithdrawals(BTreeMap<u64, (Option<Nonce>, BTreeMap<u64, Nonce>)>);

#[expect(clippy::cast_possible_truncation, reason = "the upper half of an id is its domain")]
fn within_domain(id: u128) -> u64 {
    id as u64
}

impl DomainWithdrawals {
    fn insert(&mut self, id: u64, nonce: Nonce) {
        let earlier = self.by_id.get(&id).copied();
        if earlier < Some(nonce) {
            earlier.and_then(|earlier| self.by_nonce.remove(&(earlier, id)));
            self.by_id.insert(id, nonce);
            self.by_nonce.insert((nonce, id));
        }
    }

    fn drop_oldest(&mut self) -> Option<Nonce> {
        let (nonce, id) = self.by_nonce.remove_min()?;
        self.by_id.remove(&id);
        Some(nonce)
    }
}

impl<const MAX: usize> Withdrawals<MAX> {
    pub fn refuses(&self, id: u128, nonce: Nonce) -> bool {
        let Some(domain) = self.domains.get(&domain_of(id)) else { return false };
        Some(nonce) <= domain.floor.max(domain.by_id.get(&within_domain(id)).copied())
    }

    /// Refuses this id with this nonce and earlier ones, until they have expired.
    pub fn insert(&mut self, id: u128, nonce: Nonce) {
        let domain = self.domains.entry(domain_of(id)).or_default();
        let of_others = self.count - domain.by_id.len();
        domain.insert(within_domain(id), nonce);
        if domain.by_id.len() > (MAX.saturating_sub(of_others) / 2).max(DOMAIN_IDS_MIN) {
            domain.floor = domain.drop_oldest().max(domain.floor);
        }
        self.count = of_others + domain.by_id.len();
    }

    /// Drops a bounded number of ids whose nonces have expired.
    pub fn sweep(&mut self, now: ClusterTime) {
        let mut dropped = 0;
        self.domains.retain(|_, domain| {
            while dropped < DROPPED_PER_ENTRY && domain.by_nonce.get_min().is_some_and(|(it, _)| it.has_expired(now)) {
                domain.drop_oldest();
                dropped += 1;
            }
            domain.floor.take_if(|floor| floor.has_expired(now));
            domain.floor.is_some() || !domain.by_id.is_empty()
        });
        self.count -= dropped;
    }

    pub fn to_stored(&self) -> StoredWithdrawals {
        let stored = |it: &DomainWithdrawals| (it.floor, it.by_id.iter().map(|(id, nonce)| (*id, *nonce)).collect());
        StoredWithdrawals(self.domains.iter().map(|(hash, domain)| (*hash, stored(domain))).collect())
    }

    pub fn from_stored(stored: StoredWithdrawals) -> Self {
        let mut all = Self::default();
        for (hash, (floor, ids)) in stored.0 {
            all.count += ids.len();
            let by_nonce = ids.iter().map(|(id, nonce)| (*nonce, *id)).collect();
            all.domains.insert(hash, DomainWithdrawals { by_id: ids.into_iter().collect(), by_nonce, floor });
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(domain: u64, number: u64) -> u128 {
        u128::from(domain) << 64 | u128::from(number)
    }

    fn at_ms(milliseconds: u64) -> ClusterTime {
        ClusterTime(milliseconds * 1_000_000)
    }

    #[test]
    fn id_is_refused_up_to_its_latest_nonce_and_dropped_when_that_expires() {
        let mut ids = Withdrawals::<IDS_MAX>::default();
        for nonce in [10, 30, 20] {
            ids.insert(id(1, 1), Nonce(nonce));
        }
        ids.sweep(at_ms(60_029));
        let asked = [(id(1, 1), 30), (id(1, 1), 31), (id(1, 2), 30), (id(2, 1), 30)];
        assert_eq!(asked.map(|(id, nonce)| ids.refuses(id, Nonce(nonce))), [true, false, false, false]);
        ids.sweep(at_ms(60_030));
        assert_eq!(ids, Withdrawals::default());
    }

    #[test]
    fn flood_loses_no_withdrawal_and_makes_only_the_oldest_nonces_of_its_own_domain_stale() {
        let mut ids = Withdrawals::<400>::default();
        (1..=1000).for_each(|number| ids.insert(id(1, number), Nonce(number)));
        assert!((1..=1000).all(|number| ids.refuses(id(1, number), Nonce(number))));
        let asked = [(id(1, 0), 800), (id(1, 0), 801), (id(2, 0), 1)];
        assert_eq!(asked.map(|(id, nonce)| ids.refuses(id, Nonce(nonce))), [true, false, false]);

        for domain in 2..=4 {
            (1..=1000).for_each(|number| ids.insert(id(domain, number), Nonce(number)));
        }
        assert_eq!(ids.count, 200 + 100 + 2 * DOMAIN_IDS_MIN);
        assert_eq!(Withdrawals::from_stored(ids.to_stored()), ids);
        ids.sweep(at_ms(61_000));
        assert_eq!(ids, Withdrawals::default());
    }
}
