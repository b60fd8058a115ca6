//! The true date, and the wall clocks that show it more or less. Dates are nanoseconds since 1970.

use std::sync::atomic::{AtomicI64, Ordering};

use openraft_rt::Instant as _;
use quorate_node_platform::testing::SimInstant;

use super::hold_clients::nanos;

pub const SECOND: u64 = 1_000_000_000;
/// A minute, a day and a month end here: 1 February 2027 begins in [`TIME_ZONE`]. Runs start shortly before.
pub const MIDNIGHT: u64 = 1_801_419_300 * SECOND;
/// 5:45 ahead of UTC, all year.
pub const TIME_ZONE: &str = "Asia/Kathmandu";

/// The wall clock of a host. It runs at the true rate, as with NTP, also while the host is down.
#[derive(Debug, Default)]
pub struct WallClock {
    /// The true date at the start of the run.
    first_date: u64,
    /// How far it is ahead of the true date, in nanoseconds.
    error: AtomicI64,
}

impl WallClock {
    pub fn new(first_date: u64) -> Self {
        Self { first_date, error: AtomicI64::new(0) }
    }

    pub fn set_error(&self, error: i64) {
        self.error.store(error, Ordering::Relaxed);
    }

    pub fn now(&self) -> u64 {
        true_date(self.first_date).saturating_add_signed(self.error.load(Ordering::Relaxed))
    }
}

/// The true date in a run that began at `first_date`.
pub fn true_date(first_date: u64) -> u64 {
    first_date + nanos(SimInstant::now().elapsed_since_start())
}
