//! Whether a client is closed, and how much of its work has not ended.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Activity {
    is_closed: AtomicBool,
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
