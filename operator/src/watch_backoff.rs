//! The delays between the attempts of a watch that fails.
//!
//! kube's own backoff starts over with every event, and a watcher announces each list with one. So a list that always fails,
//! as for a missing CRD, would be repeated every second.

use std::time::Duration;

use kube::runtime::utils::Backoff;
use tokio::time::Instant;

const DELAY_MIN: Duration = Duration::from_millis(800);
const DELAY_MAX: Duration = Duration::from_secs(30);
/// A watch that has not failed for this long after its last delay has recovered.
const RECOVERED_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct WatchBackoff {
    /// The last delay, and when it began.
    last: Option<(Duration, Instant)>,
}

impl Iterator for WatchBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        let failing = self.last.filter(|(delay, since)| since.elapsed() < *delay + RECOVERED_AFTER);
        let delay = failing.map_or(DELAY_MIN, |(delay, _)| (2 * delay).min(DELAY_MAX));
        self.last = Some((delay, Instant::now()));
        Some(delay)
    }
}

impl Backoff for WatchBackoff {
    /// Only time ends a series of failures.
    fn reset(&mut self) {}
}
