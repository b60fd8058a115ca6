//! Since when the leader has left this node without an answer.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use quorate_node_platform::{Instant, Platform, wait_until};
use tokio::sync::Notify;

pub struct Silence<P: Platform> {
    /// Whether `since` is set, so that a working node takes no lock.
    is_silent: AtomicBool,
    since: Mutex<Option<Instant<P>>>,
    begun: Notify,
    /// Whether the leader still answers reads, as it does while its followers only refuse to store entries.
    spares_reads: AtomicBool,
}

impl<P: Platform> Default for Silence<P> {
    fn default() -> Self {
        Self {
            is_silent: AtomicBool::new(false),
            since: Mutex::new(None),
            begun: Notify::new(),
            spares_reads: AtomicBool::new(false),
        }
    }
}

impl<P: Platform> Silence<P> {
    #[inline]
    pub fn since(&self) -> Option<Instant<P>> {
        if self.is_silent.load(Ordering::Relaxed) { *self.since.lock() } else { None }
    }

    /// Notes that there is no leader, or that it has not answered.
    pub(super) fn begin(&self) {
        let mut since = self.since.lock();
        if since.is_none() {
            *since = Some(P::now());
            self.is_silent.store(true, Ordering::Relaxed);
            self.begun.notify_waiters();
        }
    }

    /// Notes that the leader has answered a write. A read proves less: it needs no disk.
    pub(super) fn end(&self) {
        if self.is_silent.load(Ordering::Relaxed) {
            let mut since = self.since.lock();
            *since = None;
            self.is_silent.store(false, Ordering::Relaxed);
        }
    }

    pub fn spares_reads(&self) -> bool {
        self.spares_reads.load(Ordering::Relaxed)
    }

    pub fn note_read(&self, is_answered: bool) {
        self.spares_reads.store(is_answered, Ordering::Relaxed);
    }

    pub async fn begun(&self) {
        wait_until(&self.begun, || self.since()).await;
    }
}
