//! Lets a command remove what is unfinished when it is asked to stop.

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::cli::Failure;

pub(super) const STOPPED: &str = "stopped by a signal; nothing was written";

/// Once this exists, SIGINT and SIGTERM never end the process, so everything that waits must go through it.
pub(super) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    pub fn listen() -> Result<Self, Failure> {
        let listen = |kind| signal(kind).map_err(|error| failure!("cannot listen for signals: {error}"));
        Ok(Self { interrupt: listen(SignalKind::interrupt())?, terminate: listen(SignalKind::terminate())? })
    }

    /// `None` if a signal arrives first, or has arrived since the previous call.
    pub async fn unless_stopped<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            result = work => Some(result),
            _ = self.interrupt.recv() => None,
            _ = self.terminate.recv() => None,
        }
    }
}
