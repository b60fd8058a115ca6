//! Splits a wait for quota into rounds, because a node waits for at most a minute. It sends nothing.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::Decision;

/// What is sent when a wait has run out. A request without a wait could start a block, and would pass those that wait.
pub(crate) const WAIT_MIN: Duration = Duration::from_millis(1);
const ROUND_MAX: Duration = Duration::from_mins(1);
/// Keeps a denial that comes immediately from causing a busy loop.
const ROUND_MIN: Duration = Duration::from_secs(1);
/// How long before its quota returns a call joins the queue of a node.
const QUEUE_EARLY: Duration = Duration::from_secs(30);

/// The wait of one check or reservation.
pub(crate) struct Wait {
    /// At the start of the current round.
    left: Duration,
    round_start: Instant,
}

impl Wait {
    pub fn begin(wait: Duration) -> Self {
        Self { left: wait, round_start: Instant::now() }
    }

    /// How long a node may wait in the current round.
    pub fn round(&self) -> Duration {
        self.left.min(ROUND_MAX)
    }

    /// Whether another round follows this decision. If so, it sleeps until that is due.
    pub async fn continues_after(&mut self, decision: &Decision) -> bool {
        let Some(retry) = decision.retry_after_ms.map(Duration::from_millis) else { return false };
        let elapsed = self.round_start.elapsed();
        if decision.admitted || self.left <= ROUND_MAX || retry > self.left.saturating_sub(elapsed) {
            return false;
        }
        sleep(retry.saturating_sub(QUEUE_EARLY).max(ROUND_MIN.saturating_sub(elapsed))).await;
        *self = Self::begin(self.left.saturating_sub(self.round_start.elapsed()).max(WAIT_MIN));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn denial(seconds: u64) -> Decision {
        Decision { retry_after_ms: Some(seconds * 1000), ..Decision::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn long_wait_sleeps_until_a_node_can_wait_for_the_rest() {
        let mut wait = Wait::begin(Duration::from_secs(100));
        assert_eq!(wait.round(), ROUND_MAX);
        assert!(!wait.continues_after(&denial(101)).await);
        assert!(!wait.continues_after(&Decision::default()).await, "it never fits");
        assert!(wait.continues_after(&denial(90)).await);
        assert_eq!(wait.round(), Duration::from_secs(40));
        assert!(!wait.continues_after(&denial(1)).await, "the node had all that was left");
    }

    #[tokio::test(start_paused = true)]
    async fn last_round_still_has_a_wait() {
        let mut wait = Wait::begin(Duration::from_secs(61));
        sleep(Duration::from_secs(62)).await;
        assert!(wait.continues_after(&denial(0)).await);
        assert_eq!(wait.round(), WAIT_MIN);
    }
}
