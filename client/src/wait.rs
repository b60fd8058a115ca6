//! Splits a wait for quota into rounds, because a node waits for at most a minute. It sends nothing.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::Decision;
use crate::activity::Activity;
use crate::answer::Answer;
use crate::request::{Call, WAIT_MIN};

/// Leaves time to ask a second node while the nonce is valid. It must exceed [`QUEUE_EARLY`].
pub(crate) const ROUND_MAX: Duration = Duration::from_secs(40);
/// Keeps a denial that comes immediately from causing a busy loop.
const ROUND_MIN: Duration = Duration::from_secs(1);
/// How long before its quota returns a call joins the queue of a node.
const QUEUE_EARLY: Duration = Duration::from_secs(30);
/// Below feature level 6, an attempt without a response may be charged after a denial. After this pause, the next round finds its id.
const UNCERTAIN_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The wait of one check or reservation.
pub(crate) struct Wait {
    /// At the start of the current round.
    left: Duration,
    round_start: Instant,
    has_unanswered_attempt: bool,
    was_denial_unconfirmed: bool,
}

impl Wait {
    pub fn begin(wait: Duration) -> Self {
        Self { left: wait, round_start: Instant::now(), has_unanswered_attempt: false, was_denial_unconfirmed: false }
    }

    /// The call for the current round.
    pub fn call(&self, call: Call) -> Call {
        Call { was_denial_unconfirmed: self.was_denial_unconfirmed, ..call.waits(self.round()) }
    }

    /// Learns how the current round got its answer.
    pub fn note(&mut self, answer: &Answer) {
        self.has_unanswered_attempt |= answer.is_repeated;
        self.was_denial_unconfirmed |= answer.was_denial_unconfirmed;
    }

    /// How long a node may wait in the current round.
    pub fn round(&self) -> Duration {
        self.left.min(ROUND_MAX)
    }

    /// Whether another round follows this decision. If so, it sleeps until that is due, or until the client is closed,
    /// which then refuses the round.
    pub async fn continues_after(&mut self, decision: &Decision, activity: &Activity) -> bool {
        let Some(retry) = decision.retry_after_ms.map(Duration::from_millis) else { return false };
        let elapsed = self.round_start.elapsed();
        if decision.admitted || self.left <= ROUND_MAX || retry > self.left.saturating_sub(elapsed) {
            return false;
        }
        let pause = retry.saturating_sub(QUEUE_EARLY).max(ROUND_MIN.saturating_sub(elapsed));
        let pause = if self.has_unanswered_attempt { pause.min(UNCERTAIN_PAUSE_MAX) } else { pause };
        tokio::select! {
            () = sleep(pause) => {}
            () = activity.closed() => {}
        }
        self.left = self.left.saturating_sub(self.round_start.elapsed()).max(WAIT_MIN);
        self.round_start = Instant::now();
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
        let activity = Activity::default();
        let mut wait = Wait::begin(Duration::from_secs(100));
        assert_eq!(wait.round(), ROUND_MAX);
        assert!(!wait.continues_after(&denial(101), &activity).await);
        assert!(!wait.continues_after(&Decision::default(), &activity).await, "it never fits");
        assert!(wait.continues_after(&denial(90), &activity).await);
        assert_eq!(wait.round(), Duration::from_secs(40));
        assert!(!wait.continues_after(&denial(1), &activity).await, "the node had all that was left");
    }

    #[tokio::test(start_paused = true)]
    async fn last_round_still_has_a_wait() {
        let activity = Activity::default();
        let mut wait = Wait::begin(Duration::from_secs(61));
        sleep(Duration::from_secs(62)).await;
        assert!(wait.continues_after(&denial(0), &activity).await);
        assert_eq!(wait.round(), WAIT_MIN);
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_are_short_after_an_attempt_without_a_response() {
        let activity = Activity::default();
        let start = Instant::now();
        let mut wait = Wait { has_unanswered_attempt: true, ..Wait::begin(Duration::from_mins(10)) };
        for _ in 0..2 {
            assert!(wait.continues_after(&denial(300), &activity).await);
        }
        assert_eq!(start.elapsed(), 2 * UNCERTAIN_PAUSE_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn wait_below_a_minute_can_have_two_rounds() {
        let activity = Activity::default();
        let mut wait = Wait::begin(Duration::from_secs(55));
        assert_eq!(wait.round(), Duration::from_secs(40));
        assert!(wait.continues_after(&denial(50), &activity).await);
        assert_eq!(wait.round(), Duration::from_secs(35));
    }

    #[tokio::test(start_paused = true)]
    async fn closing_ends_the_sleep() {
        let activity = Activity::default();
        let decision = denial(90);
        let start = Instant::now();
        let mut wait = Wait::begin(Duration::from_secs(100));
        let close = async {
            sleep(ROUND_MIN).await;
            activity.close();
        };
        let (continues, ()) = tokio::join!(wait.continues_after(&decision, &activity), close);
        assert!(continues);
        assert_eq!(start.elapsed(), ROUND_MIN);
    }
}
