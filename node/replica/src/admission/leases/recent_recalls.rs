//! Remembers roughly of which counters leases were just recalled.
//!
//! A request waits until a counter has no lease. If many clients share it, none of them may take one meanwhile.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_limits::CounterId;
use quorate_node_platform::{Instant, Platform};

/// Longer than the pause after which a waiting request is decided again.
const REMEMBERED: Duration = Duration::from_millis(100);
/// They take 64 KiB. Counters that share a place only get their leases later.
const PLACES: usize = 4096;

/// For each place, until when its counters count as recalled.
pub struct RecentRecalls<P: Platform>(Mutex<Vec<Instant<P>>>);

impl<P: Platform> RecentRecalls<P> {
    pub fn new() -> Self {
        Self(Mutex::new(vec![P::now(); PLACES]))
    }

    pub fn note(&self, counter: CounterId) {
        self.0.lock()[place(counter)] = P::now() + REMEMBERED;
    }

    pub fn may_contain(&self, counter: CounterId) -> bool {
        P::now() < self.0.lock()[place(counter)]
    }
}

fn place(CounterId([first, second, ..]): CounterId) -> usize {
    // Ids are hashes.
    usize::from(u16::from_le_bytes([first, second])) % PLACES
}
