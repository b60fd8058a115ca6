//! Reports on the standard error how far a long step is.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;

const INTERVAL: Duration = Duration::from_secs(2);

/// Prints a line every two seconds, until it is dropped.
pub(super) struct Progress {
    done: Arc<AtomicU64>,
    printing: JoinHandle<()>,
}

impl Progress {
    /// Counts bytes.
    pub fn of(step: String) -> Self {
        Self::in_units(step, 1 << 20, "MiB")
    }

    /// Counts things, which `noun` names in the plural.
    pub fn counting(step: String, noun: &'static str) -> Self {
        Self::in_units(step, 1, noun)
    }

    fn in_units(step: String, size: u64, unit: &'static str) -> Self {
        let done = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&done);
        let printing = tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                match counted.load(Ordering::Relaxed) / size {
                    0 => eprintln!("{step}…"),
                    units => eprintln!("{step}: {units} {unit}…"),
                }
            }
        });
        Self { done, printing }
    }

    pub fn set(&self, done: u64) {
        self.done.store(done, Ordering::Relaxed);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.printing.abort();
    }
}
