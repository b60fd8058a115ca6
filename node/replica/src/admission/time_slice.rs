//! Lets the other requests of a thread run during long work for one request.

use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_node_platform::{Instant, Platform};

/// Another request needs the thread several times, and may wait this long each time.
const SLICE: Duration = Duration::from_micros(200);
/// Reading the clock takes a tenth of the time of a step, so it is read only after this many.
const STEPS_UNTIMED: usize = 32;

/// The time since a task last yielded.
pub struct TimeSlice<P: Platform> {
    began: Instant<P>,
    /// The steps since the clock was read.
    steps: usize,
}

impl<P: Platform> TimeSlice<P> {
    pub fn begin() -> Self {
        Self { began: P::now(), steps: 0 }
    }

    /// Counts steps of about a microsecond, such as the work for one limit. Returns whether to call
    /// [`yield_if_over`](Self::yield_if_over).
    pub fn is_due_after(&mut self, steps: usize) -> bool {
        self.steps += steps.max(1);
        self.steps >= STEPS_UNTIMED
    }

    /// Yields if the slice is used up, and begins the next.
    pub async fn yield_if_over(&mut self) {
        self.steps = 0;
        if P::now().saturating_duration_since(self.began) >= SLICE {
            P::yield_now().await;
            self.began = P::now();
        }
    }
}
