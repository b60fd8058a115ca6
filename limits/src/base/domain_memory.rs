//! The memory that the records of each domain take. One domain may take half of what the others leave free, so that none
//! ever takes everything.

use imbl::OrdMap;

/// The part of an id that shows its domain; see [`Rules::id_in`](crate::Rules::id_in).
pub fn domain_of(id: u128) -> u64 {
    u64::try_from(id >> 64).unwrap_or_default()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DomainMemory<D: Ord> {
    of_each: OrdMap<D, u64>,
    total: u64,
}

impl<D: Ord> Default for DomainMemory<D> {
    fn default() -> Self {
        Self { of_each: OrdMap::new(), total: 0 }
    }
}

impl<D: Ord + Clone> DomainMemory<D> {
    #[cfg(any(test, feature = "testing"))]
    pub fn total(&self) -> u64 {
        self.total
    }

    pub fn of(&self, domain: &D) -> u64 {
        self.of_each.get(domain).copied().unwrap_or(0)
    }

    /// Notes that something of a domain takes `after` bytes instead of `before`. A domain without records takes no entry.
    pub fn resize(&mut self, domain: D, before: u64, after: u64) {
        let known = self.of(&domain);
        let used = known.saturating_sub(before).saturating_add(after);
        self.total = self.total.saturating_sub(known).saturating_add(used);
        if used == 0 {
            self.of_each.remove(&domain);
        } else {
            self.of_each.insert(domain, used);
        }
    }

    /// If a domain may take no more: the bytes that it uses, and its maximum.
    pub fn full(&self, domain: &D, max: u64) -> Option<(u64, u64)> {
        let own = self.of(domain);
        let max = max.saturating_sub(self.total - own) / 2;
        (own >= max).then_some((own, max))
    }
}
