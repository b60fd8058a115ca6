//! Pauses of the leader's queue. Several may overlap: a leadership transfer pauses it, and so does a disk without
//! space.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

/// The number of current pauses. Clones share it.
#[derive(Clone, Debug)]
pub struct Pauses {
    count: Arc<AtomicUsize>,
    changed: Arc<Notify>,
}

/// A pause, until it is dropped.
#[derive(Debug)]
#[must_use = "the pause ends when this is dropped"]
pub struct Paused(Pauses);

impl Pauses {
    /// Creates it without a pause. `changed` is notified whenever one begins or ends.
    pub fn new(changed: Arc<Notify>) -> Self {
        Self { count: Arc::default(), changed }
    }

    pub fn begin(&self) -> Paused {
        self.count.fetch_add(1, Ordering::SeqCst);
        self.changed.notify_one();
        Paused(self.clone())
    }

    pub fn is_any(&self) -> bool {
        self.count.load(Ordering::SeqCst) > 0
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::SeqCst);
        self.0.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_of_two_overlapping_pauses_ends_the_other_continues() {
        let pauses = Pauses::new(Arc::default());
        assert!(!pauses.is_any());
        let transfer = pauses.begin();
        let disk = pauses.clone().begin();
        drop(disk);
        assert!(pauses.is_any(), "the pause of the leadership transfer continues");
        drop(transfer);
        assert!(!pauses.is_any());
    }
}
