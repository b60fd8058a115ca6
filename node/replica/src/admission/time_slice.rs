//! Lets the other requests of a thread run during long work for one request.

use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_node_platform::{Instant, Platform};

/// Another request needs the thread several times, and may wait this long each time.
const SLICE: Duration = Duration::from_micros(200);

/// The time since a task last yielded.
pub struct TimeSlice<P: Platform>(Instant<P>);

impl<P: Platform> TimeSlice<P> {
    pub fn begin() -> Self {
        Self(P::now())
    }

    /// Yields if the slice is used up, and begins the next.
    pub async fn yield_if_over(&mut self) {
        if P::now().saturating_duration_since(self.0) >= SLICE {
            P::yield_now().await;
            self.0 = P::now();
        }
    }
}
