//! Remembers roughly which requests were denied, so that only these are evaluated before they are sent.

use std::sync::atomic::{AtomicU32, Ordering};

use quorate_limits::Matched;

/// The maximum number of requests that are remembered. They take 1 MiB.
const REQUESTS: usize = 1 << 18;

/// Marks of denied requests, each at a place that follows from its counters. A mark may be that of another request, or of
/// one that would be admitted by now.
pub struct RecentDenials(Box<[AtomicU32]>);

impl Default for RecentDenials {
    fn default() -> Self {
        Self((0..REQUESTS).map(|_| AtomicU32::new(0)).collect())
    }
}

impl RecentDenials {
    pub fn note(&self, denied: &Matched) {
        let (place, mark) = self.place(denied);
        place.store(mark, Ordering::Relaxed);
    }

    pub fn may_contain(&self, matched: &Matched) -> bool {
        let (place, mark) = self.place(matched);
        place.load(Ordering::Relaxed) == mark
    }

    fn place(&self, matched: &Matched) -> (&AtomicU32, u32) {
        let counters = matched.charges.iter().flat_map(|charge| &charge.counters);
        // Their ids are hashes.
        let all = counters.fold(0, |all, counter| all ^ u128::from_le_bytes(counter.0));
        let place = usize::try_from(all % REQUESTS as u128).unwrap_or_default();
        // Zero marks an unused place.
        (&self.0[place], u32::try_from(all >> 96).unwrap_or_default().max(1))
    }
}
