//! Counts the requests that match no policy, by domain and keys. Clients choose both, so the list is bounded.
//!
//! A new entry always gets a place, and starts at zero. Every count is therefore a lower bound, and contains no request of
//! another domain.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_api::http::{ENTRIES_MAX as KEYS_MAX, ENTRY_BYTES_MAX};
use quorate_limits::{Request, SmallVec};
use quorate_node_platform::{Instant, Platform};

use super::PERIOD;
use crate::peers::traffic::RequestShape;

const SHAPES_MAX: usize = 32;
/// A domain with more entries is the first to lose one.
const DOMAIN_SHARE: usize = 8;
const LOG_INTERVAL: Duration = Duration::from_mins(1);

struct CountedShape {
    shape: RequestShape,
    /// In this period and the one before.
    requests: u64,
    in_this_period: u64,
}

pub struct UnmatchedShapes<P: Platform> {
    /// Sorted by shape, so that the entries of a domain are adjacent.
    entries: Vec<CountedShape>,
    period_began: Instant<P>,
    logged: Option<Instant<P>>,
}

impl<P: Platform> Default for UnmatchedShapes<P> {
    fn default() -> Self {
        Self { entries: Vec::new(), period_began: P::now(), logged: None }
    }
}

impl<P: Platform> UnmatchedShapes<P> {
    pub fn note(&mut self, request: &Request) {
        self.expire();
        let domain = bounded(&request.domain);
        let keys = keys_of(request);
        if P::is_due(&mut self.logged, LOG_INTERVAL) {
            // `Debug` escapes control characters.
            tracing::warn!(
                ?domain,
                ?keys,
                "a request matched no policy, so nothing limits it; `ratelimiter explain` says why, and `ratelimiter \
                 top` lists all unmatched requests. This is logged at most once a minute"
            );
        }
        let is_same = |shape: &RequestShape| shape.domain == domain && shape.keys.iter().eq(&keys);
        if let Some(known) = self.entries.iter_mut().find(|entry| is_same(&entry.shape)) {
            known.requests += 1;
            known.in_this_period += 1;
            return;
        }
        if self.entries.len() == SHAPES_MAX {
            self.evict();
        }
        let shape = RequestShape { domain: domain.to_owned(), keys: keys.into_iter().map(str::to_owned).collect() };
        let place = self.entries.partition_point(|entry| entry.shape < shape);
        self.entries.insert(place, CountedShape { shape, requests: 1, in_this_period: 1 });
    }

    /// The requests of the last one to two periods.
    pub fn counts(&mut self) -> BTreeMap<RequestShape, u64> {
        self.expire();
        self.entries.iter().map(|entry| (entry.shape.clone(), entry.requests)).collect()
    }

    /// Removes a random entry of the less frequent half. Always removing the least frequent one would let a flood remove
    /// each new entry before its second request.
    fn evict(&mut self) {
        let domains = self.entries.chunk_by(|one, other| one.shape.domain == other.shape.domain);
        let largest = domains.max_by_key(|entries| entries.len()).filter(|entries| entries.len() > DOMAIN_SHARE);
        let mut candidates: Vec<_> = largest.unwrap_or(&self.entries).iter().collect();
        candidates.sort_by_key(|entry| entry.requests);
        let [random, ..] = P::random().to_le_bytes();
        let chosen = candidates[usize::from(random) % (candidates.len() / 2)];
        let place = self.entries.partition_point(|entry| entry.shape < chosen.shape);
        self.entries.remove(place);
    }

    fn expire(&mut self) {
        let elapsed = P::now().saturating_duration_since(self.period_began);
        if elapsed >= 2 * PERIOD {
            self.entries.clear();
            self.period_began = P::now();
        } else if elapsed >= PERIOD {
            self.entries.retain_mut(|entry| {
                entry.requests = std::mem::take(&mut entry.in_this_period);
                entry.requests > 0
            });
            self.period_began += PERIOD;
        }
    }
}

fn keys_of(request: &Request) -> SmallVec<&str, 8> {
    let entries = request.descriptors.iter().flat_map(|descriptor| &descriptor.entries);
    let mut keys: SmallVec<&str, 8> = entries.map(|(key, _)| bounded(key)).collect();
    keys.sort_unstable();
    keys.dedup();
    keys.truncate(KEYS_MAX);
    keys
}

fn bounded(name: &str) -> &str {
    &name[..name.floor_char_boundary(ENTRY_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use quorate_limits::Descriptor;
    use quorate_node_platform::Tokio;

    use super::*;

    fn note(list: &mut UnmatchedShapes<Tokio>, domain: &str, key: &str, times: u64) {
        let request = Request::of(domain, Descriptor::of([(key, "secret")]));
        (0..times).for_each(|_| list.note(&request));
    }

    fn counts_in(list: &mut UnmatchedShapes<Tokio>, domain: &str) -> Vec<u64> {
        list.counts().into_iter().filter(|(shape, _)| shape.domain == domain).map(|(_, count)| count).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn requests_are_remembered_for_one_to_two_periods() {
        let mut list = UnmatchedShapes::default();
        note(&mut list, "shop", "old", 1);
        note(&mut list, "shop", "usr", 3);
        tokio::time::advance(PERIOD * 3 / 2).await;
        note(&mut list, "shop", "usr", 2);
        assert_eq!(counts_in(&mut list, "shop"), [1, 5]);
        tokio::time::advance(PERIOD / 2).await;
        assert_eq!(counts_in(&mut list, "shop"), [2]);
        note(&mut list, "shop", "usr", 1);
        tokio::time::advance(2 * PERIOD).await;
        assert_eq!(list.counts().len(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn flood_of_keys_displaces_only_entries_of_its_own_domain() {
        let mut list = UnmatchedShapes::default();
        for number in 0..1000 {
            note(&mut list, "flood", &number.to_string(), 5);
            note(&mut list, "shop", &number.to_string(), u64::from(number % 125 == 0));
        }
        assert_eq!(counts_in(&mut list, "shop"), [1; DOMAIN_SHARE]);
        assert_eq!(list.counts().len(), SHAPES_MAX);
    }

    /// The late entry stays once it has three requests. Each of its first 400 has a chance of a quarter to get there.
    #[tokio::test(start_paused = true)]
    async fn flood_of_domains_hides_neither_an_earlier_nor_a_later_frequent_entry() {
        let mut list = UnmatchedShapes::default();
        note(&mut list, "early", "a", 3);
        note(&mut list, "early", "b", 4);
        for number in 0..6000 {
            note(&mut list, &number.to_string(), "key", 2);
            note(&mut list, "late", "usr", u64::from(number >= 1000 && number % 10 == 0));
        }
        assert_eq!(counts_in(&mut list, "early"), [3, 4]);
        assert!(matches!(counts_in(&mut list, "late")[..], [100..=500]));
        assert_eq!(list.counts().len(), SHAPES_MAX);
    }

    #[tokio::test]
    async fn entry_of_an_oversized_request_is_bounded() {
        let mut list = UnmatchedShapes::<Tokio>::default();
        let names: Vec<_> = (10..99).map(|number| format!("{number}{}", "€".repeat(200))).collect();
        list.note(&Request::of(&names[0], Descriptor::of(names.iter().map(|key| (key.as_str(), "")))));
        let shape = list.counts().into_keys().next().unwrap();
        assert_eq!([shape.domain.len(), shape.keys.concat().len()], [254, 16 * 254]);
    }
}
