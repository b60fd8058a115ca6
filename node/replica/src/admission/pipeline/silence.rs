//! Since when this node has waited for something that decisions need, such as an answer from the leader.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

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
    pub fn since(&self) -> Option<Instant<P>> {
        if self.is_silent.load(Ordering::Relaxed) { *self.since.lock() } else { None }
    }

    /// Whether it has lasted for at least `duration`.
    pub fn has_lasted(&self, duration: Duration) -> bool {
        self.since().is_some_and(|since| since + duration <= P::now())
    }

    /// Does nothing during a silence.
    pub fn begin(&self) {
        let mut since = self.since.lock();
        if since.is_none() {
            *since = Some(P::now());
            self.is_silent.store(true, Ordering::Relaxed);
            self.begun.notify_waiters();
        }
    }

    /// Only an answered write ends the leader's silence. A read proves less: it needs no disk.
    pub fn end(&self) {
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
