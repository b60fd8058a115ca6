//! Reports what a slow command is waiting for.

use std::cell::Cell;
use std::panic::resume_unwind;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// The longest time without output.
pub const INTERVAL: Duration = Duration::from_secs(2);

/// One for the whole command, because many short calls of `kubectl` also take long.
pub struct Progress {
    started: Instant,
    reported: Cell<Instant>,
    interval: Duration,
}

impl Progress {
    pub fn new(interval: Duration) -> Self {
        let started = Instant::now();
        Self { started, reported: Cell::new(started), interval }
    }

    /// Runs `work`. Meanwhile calls `report` after each interval, with the time since the command started.
    pub fn during<T: Send>(&self, work: impl FnOnce() -> T + Send, mut report: impl FnMut(Duration)) -> T {
        let (running, finished) = mpsc::channel::<()>();
        thread::scope(|scope| {
            let worker = scope.spawn(move || {
                let _running = running;
                work()
            });
            let left = || self.interval.saturating_sub(self.reported.get().elapsed());
            while finished.recv_timeout(left()) == Err(RecvTimeoutError::Timeout) {
                report(self.started.elapsed());
                self.reported.set(Instant::now());
            }
            worker.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_work_is_reported_repeatedly_and_fast_work_is_not() {
        let (report, reports) = mpsc::channel();
        let until_two_reports = move || reports.iter().take(2).count();
        let progress = Progress::new(Duration::from_millis(1));
        assert_eq!(progress.during(until_two_reports, |elapsed| report.send(elapsed).unwrap_or_default()), 2);
        assert_eq!(Progress::new(Duration::from_hours(1)).during(|| 7, |_| panic!("it is not slow")), 7);
    }
}
