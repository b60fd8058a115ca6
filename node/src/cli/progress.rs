//! Reports on the standard error how far a long step is.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;

const INTERVAL: Duration = Duration::from_secs(2);

/// Prints a line every two seconds, until it is dropped.
pub(super) struct Progress {
    bytes: Arc<AtomicU64>,
    printing: JoinHandle<()>,
}

impl Progress {
    pub fn of(step: String) -> Self {
        let bytes = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&bytes);
        let printing = tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                match counted.load(Ordering::Relaxed) >> 20 {
                    0 => eprintln!("{step}…"),
                    mebibytes => eprintln!("{step}: {mebibytes} MiB…"),
                }
            }
        });
        Self { bytes, printing }
    }

    pub fn set(&self, bytes: u64) {
        self.bytes.store(bytes, Ordering::Relaxed);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.printing.abort();
    }
}
