//! Signals to the process, and the end of its standard input.

use std::io;

use futures::FutureExt as _;
use futures::future::Fuse;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::{JoinHandle, spawn_blocking};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SignalAction {
    /// Drain, and give endpoints time to catch up (SIGTERM).
    Drain,
    /// Drain without delay (SIGINT, the end of standard input).
    Stop,
    /// Read the policies again (SIGHUP).
    Reload,
}

/// The signals of this process. After [`listen`](Signals::listen) they no longer terminate it by default.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
    /// Reads standard input to its end. Never ready if the setting is off, or once the end was reported.
    stdin: Fuse<JoinHandle<()>>,
}

impl Signals {
    pub(super) fn listen(hang_up: Signal, stop_with_stdin: bool) -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up,
            stdin: if stop_with_stdin { spawn_blocking(read_stdin).fuse() } else { Fuse::terminated() },
        })
    }

    pub(super) async fn next(&mut self) -> SignalAction {
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => SignalAction::Stop,
            _ = self.terminate.recv() => SignalAction::Drain,
            _ = self.hang_up.recv() => SignalAction::Reload,
            _ = &mut self.stdin => SignalAction::Stop,
        }
    }

    /// Waits until a draining process receives another signal to stop.
    pub(super) async fn next_stop(&mut self) {
        while self.next().await == SignalAction::Reload {}
    }
}

/// Discards the input, and ignores how it ends.
fn read_stdin() {
    let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
}
