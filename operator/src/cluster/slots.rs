//! Bounds how many reconciliations run concurrently. Clusters whose nodes do not respond take seconds each, so they have
//! slots of their own, and any number of them delays no other cluster.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

/// The number of slots of each kind.
pub const SLOTS: usize = 16;
/// A reconciliation that takes this long has most likely waited for a deadline.
const SLOW: Duration = Duration::from_secs(1);

pub struct Slots {
    fast: Semaphore,
    slow: Semaphore,
}

impl Default for Slots {
    fn default() -> Self {
        Self { fast: Semaphore::new(SLOTS), slow: Semaphore::new(SLOTS) }
    }
}

impl Slots {
    /// Waits for a slot for a cluster whose last reconciliation `took` this long. `None` once the operator stops.
    pub async fn acquire(&self, took: Duration) -> Option<SemaphorePermit<'_>> {
        let slots = if took < SLOW { &self.fast } else { &self.slow };
        slots.acquire().await.ok()
    }

    /// Lets no further reconciliation begin.
    pub fn close(&self) {
        self.fast.close();
        self.slow.close();
    }
}
