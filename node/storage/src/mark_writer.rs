//! Keeps the flushed mark up to date, and makes it durable on a thread for which no request waits.
//!
//! The kernel may keep a write in its cache for half a minute or more. After a power failure, damage to all that the log has
//! acknowledged in that time would pass for a torn end.

use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::flushed_mark::FlushedMark;

pub(super) struct MarkWriter {
    shared: Arc<Shared>,
    written: Option<u64>,
    flusher: Option<JoinHandle<()>>,
}

struct Shared {
    mark: FlushedMark,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    is_dirty: bool,
    is_closed: bool,
}

impl MarkWriter {
    /// The mark is flushed `delay` after a change, together with all changes in that time.
    pub fn start(mark: FlushedMark, delay: Duration) -> io::Result<Self> {
        let shared = Arc::new(Shared { mark, state: Mutex::default(), changed: Condvar::new() });
        let of_flusher = Arc::clone(&shared);
        let flusher = Builder::new().name("log-mark".to_owned()).spawn(move || of_flusher.run(delay))?;
        Ok(Self { shared, written: None, flusher: Some(flusher) })
    }

    /// The log is durable up to `end`.
    pub fn advance(&mut self, end: u64) {
        if self.written == Some(end) {
            return;
        }
        if let Err(error) = self.shared.mark.write(end) {
            tracing::debug!(%error, "cannot record how far the log is flushed");
            return;
        }
        self.written = Some(end);
        if !std::mem::replace(&mut self.shared.state.lock().is_dirty, true) {
            self.shared.changed.notify_one();
        }
    }

    /// Flushes the last change without a delay.
    pub fn close(&mut self) {
        self.shared.state.lock().is_closed = true;
        self.shared.changed.notify_one();
        // A panic has been reported already.
        drop(self.flusher.take().map(JoinHandle::join));
    }
}

impl Drop for MarkWriter {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    fn run(&self, delay: Duration) {
        loop {
            let mut state = self.state.lock();
            self.changed.wait_while(&mut state, |state| !state.is_dirty && !state.is_closed);
            self.changed.wait_while_for(&mut state, |state| !state.is_closed, delay);
            if !std::mem::take(&mut state.is_dirty) {
                return;
            }
            drop(state);
            // A mark that lags is still true, and the next change writes all of it again.
            if let Err(error) = self.mark.flush() {
                tracing::debug!(%error, "cannot flush the record of how far the log is flushed");
            }
        }
    }
}
