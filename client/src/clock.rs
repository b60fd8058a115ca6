//! A clock for the ends of locks, reservations and ids, which nodes count while this machine is suspended.

use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};

/// A timer that is later than this was held up by its own process.
const TIMER_LATENESS_MAX: Duration = Duration::from_millis(20);
/// The time for reading what has arrived meanwhile.
const CATCH_UP: Duration = Duration::from_millis(100);

/// A moment at which a lock ends.
///
/// On Linux, its clock continues while the machine is suspended. On other systems it may stop then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(Duration);

impl Deadline {
    pub(crate) fn now() -> Self {
        let time = since_boot();
        #[cfg(test)]
        let time = time + tests::SUSPENDED.get();
        Self(time)
    }

    pub(crate) fn after(self, span: Duration) -> Self {
        Self(self.0.saturating_add(span))
    }

    /// The time left, or zero.
    pub fn remaining(self) -> Duration {
        self.0.saturating_sub(Self::now().0)
    }

    /// Whether no time is left.
    pub fn has_passed(self) -> bool {
        self.remaining().is_zero()
    }
}

/// Waits for a response until `end`. If the process was paused or its runtime blocked, it first lets the connections
/// read, so that this is not taken for a silent node.
pub(crate) async fn response_by<F: Future + Unpin>(end: Instant, mut response: F) -> Option<F::Output> {
    match timeout_at(end, &mut response).await {
        Ok(output) => Some(output),
        Err(_) if end.elapsed() > TIMER_LATENESS_MAX => timeout(CATCH_UP, response).await.ok(),
        Err(_) => None,
    }
}

#[cfg(any(target_os = "linux", target_os = "macos"))]
fn since_boot() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = rustix::time::ClockId::Boottime;
    // There it continues while the machine sleeps, unlike the clock of `Instant`.
    #[cfg(target_os = "macos")]
    let clock = rustix::time::ClockId::Monotonic;
    let time = rustix::time::clock_gettime(clock);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
fn since_boot() -> Duration {
    static START: std::sync::LazyLock<std::time::Instant> = std::sync::LazyLock::new(std::time::Instant::now);
    START.elapsed()
}

#[cfg(test)]
pub(crate) mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local! {
        pub(super) static SUSPENDED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    }

    /// Advances this thread's deadlines but not its timers, as the suspension of a machine does.
    pub(crate) fn suspend(seconds: u64) {
        SUSPENDED.set(SUSPENDED.get() + Duration::from_secs(seconds));
    }

    #[test]
    fn remaining_time_shrinks_to_zero() {
        let minute = Duration::from_mins(1);
        let deadline = Deadline::now().after(minute);
        assert!(deadline.remaining() <= minute && deadline.remaining() > minute / 2 && !deadline.has_passed());
        assert!(Deadline::now().has_passed());
        assert!(Deadline::now().after(Duration::MAX) > deadline, "it does not overflow");
    }
}
