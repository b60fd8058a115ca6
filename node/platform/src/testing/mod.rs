//! Virtual time for tests: a platform that has it, and a wall clock for [`Tokio`](crate::Tokio) with paused time.
#![allow(clippy::expect_used, reason = "only tests run it, and a panic fails them")]

mod executor;
mod runtime;
mod time;
mod watch;

use std::cell::Cell;
use std::time::Duration;

use openraft_rt::AsyncRuntime as _;
use tokio::time::Instant;

pub use self::runtime::SimRuntime;
pub use self::time::SimInstant;
use crate::Platform;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Virtual;

impl Platform for Virtual {
    type Rt = SimRuntime;

    fn wall_clock() -> u64 {
        0
    }
}

pub fn in_virtual_time(test: impl Future<Output = ()>) {
    SimRuntime::with_seed(0).block_on(test);
}

thread_local! {
    /// A date in nanoseconds since 1970, and when it was set.
    static WALL_CLOCK: Cell<Option<(u64, Instant)>> = const { Cell::new(None) };
}

/// Sets the wall clock of `Tokio` in this thread, in nanoseconds since 1970. It then advances with the current runtime's clock.
pub fn set_wall_clock(date: u64) {
    WALL_CLOCK.set(Some((date, Instant::now())));
}

/// Moves a wall clock that [was set](set_wall_clock) forward.
pub fn skip_wall_clock(span: Duration) {
    WALL_CLOCK.set(WALL_CLOCK.get().map(|(date, set_at)| (after(date, span), set_at)));
}

/// `None` unless it was set in this thread.
pub(crate) fn wall_clock() -> Option<u64> {
    WALL_CLOCK.get().map(|(date, set_at)| after(date, set_at.elapsed()))
}

fn after(date: u64, span: Duration) -> u64 {
    date.saturating_add(span.as_nanos().try_into().unwrap_or(u64::MAX))
}
