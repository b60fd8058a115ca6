//! Whether a client is closed, how much of its work has not ended, and whether that is a flood.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::Instant;

/// More calls than 500 a second leave waiting before an outage is known.
const FLOOD_ABOVE: usize = 2500;
/// With more calls than these, the tasks that wait for a thread count too: they may be the rest of the flood.
const BACKLOG_COUNTS_ABOVE: usize = 100;
/// How long the nodes may still work on calls whose callers have left.
const FLOOD_LINGERS: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Activity {
    is_closed: AtomicBool,
    closing: Notify,
    /// The number of [`Work`]s.
    unfinished: AtomicUsize,
    /// Set by the first wait, so that calls do not contend for `idle` while nobody waits.
    is_awaited: AtomicBool,
    idle: Notify,
}

/// A call, or a task that settles or releases something. It ends when this is dropped.
pub(crate) struct Work(Arc<Activity>);

impl Activity {
    pub fn begin(self: &Arc<Self>) -> Work {
        self.unfinished.fetch_add(1, SeqCst);
        Work(Arc::clone(self))
    }

    /// Runs `task`, which counts as work from now on, and not only from its first poll.
    pub fn track<F: Future>(self: &Arc<Self>, task: F) -> impl Future<Output = F::Output> + use<F> {
        let work = self.begin();
        async move {
            let _work = work;
            task.await
        }
    }

    pub fn close(&self) {
        self.is_closed.store(true, SeqCst);
        self.closing.notify_waiters();
    }

    /// Waits until the client is closed.
    pub async fn closed(&self) {
        let closing = self.closing.notified();
        if !self.is_closed() {
            closing.await;
        }
    }

    pub fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// Waits for a moment without work.
    pub async fn idle(&self) {
        self.is_awaited.store(true, SeqCst);
        let idle = self.idle.notified();
        if self.unfinished.load(SeqCst) > 0 {
            idle.await;
        }
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        if self.0.unfinished.fetch_sub(1, SeqCst) == 1 && self.0.is_awaited.load(SeqCst) {
            self.0.idle.notify_waiters();
        }
    }
}

/// Notices when so many calls are in flight that they can make a healthy cluster look unavailable.
#[derive(Default)]
pub(crate) struct Flood {
    /// The number of [`InFlight`]s.
    in_flight: AtomicUsize,
    seen: Mutex<Option<Instant>>,
}

/// A check, reservation or report. It ends when this is dropped.
pub(crate) struct InFlight<'a>(&'a Flood);

impl Flood {
    pub fn begin(&self) -> InFlight<'_> {
        self.note(self.in_flight.fetch_add(1, SeqCst) + 1);
        InFlight(self)
    }

    /// Whether there was a flood during a call that began at `start`, or just before it.
    pub fn has_affected(&self, start: Instant) -> bool {
        self.seen.lock().is_some_and(|seen| start < seen + FLOOD_LINGERS)
    }

    fn note(&self, in_flight: usize) {
        let backlog = || Handle::try_current().map_or(0, |runtime| runtime.metrics().global_queue_depth());
        if in_flight > BACKLOG_COUNTS_ABOVE && in_flight + backlog() > FLOOD_ABOVE {
            *self.seen.lock() = Some(Instant::now());
        }
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.note(self.0.in_flight.load(SeqCst));
        self.0.in_flight.fetch_sub(1, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn flood_affects_calls_until_shortly_after_its_end() {
        let flood = Flood::default();
        let _ordinary: Vec<_> = (0..FLOOD_ABOVE).map(|_| flood.begin()).collect();
        assert!(!flood.has_affected(Instant::now()));
        let one_more = flood.begin();
        assert!(flood.has_affected(Instant::now()));
        tokio::time::advance(FLOOD_LINGERS * 2).await;
        drop(one_more);
        assert!(flood.has_affected(Instant::now() + FLOOD_LINGERS / 2));
        assert!(!flood.has_affected(Instant::now() + FLOOD_LINGERS));
    }

    #[test]
    fn tasks_that_have_not_run_yet_count_unless_calls_are_few() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let _context = runtime.enter();
        let flood = Flood::default();
        let start = Instant::now();
        for _ in 0..FLOOD_ABOVE {
            runtime.spawn(async {});
        }
        let _few: Vec<_> = (0..BACKLOG_COUNTS_ABOVE).map(|_| flood.begin()).collect();
        assert!(!flood.has_affected(start));
        let _one_more = flood.begin();
        assert!(flood.has_affected(start));
    }
}
