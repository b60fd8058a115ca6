//! Repeats the commands that charge a response until the cluster answers, without billing anybody twice.

use std::time::Duration;

use quorate_limits::{Nonce, ReservationOutcome};
use quorate_node_replica::admission::Unavailable;
use tokio::time::{Instant, sleep};

/// It frees the place of a stream whose error is permanent.
const RETRY_TIME_MAX: Duration = Duration::from_hours(1);
/// The cluster remembers an idempotency key for at least a minute. The rest is for the last attempt.
const KEY_KEPT: Duration = Duration::from_secs(55);
/// The pause after a failure. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The attempts to send one command. Its errors say why it has given up.
pub(super) struct Retries {
    until: Instant,
    pause: Duration,
    /// Whether an attempt without an answer may have been applied.
    pub may_have_taken_effect: bool,
}

impl Retries {
    pub fn begin() -> Self {
        Self { until: Instant::now() + RETRY_TIME_MAX, pause: PAUSE_MIN, may_have_taken_effect: false }
    }

    /// For a command that a cluster of an older feature level would charge again once it has forgotten the key.
    pub fn while_key_is_kept() -> Self {
        Self { until: Instant::now() + KEY_KEPT, ..Self::begin() }
    }

    pub async fn until_answered<T, F>(&mut self, send: impl Fn() -> F) -> Result<T, String>
    where
        F: Future<Output = Result<T, Unavailable>>,
    {
        loop {
            match send().await {
                Ok(answer) => return Ok(answer),
                Err(Unavailable { reason, .. }) => {
                    self.may_have_taken_effect |= reason.may_have_taken_effect();
                    self.pause_or_give_up(&reason.to_string()).await?;
                }
            }
        }
    }

    /// Sends a report with an idempotency key until it is charged.
    ///
    /// A nonce that has expired is replaced. That cannot bill an account twice, because accounts remember the key for a day,
    /// unless memory is short. So `remembers_since` must say whether they have all keys since a nonce. It gets the cluster's
    /// current nonce too, and returns `None` until this node has caught up with that.
    pub async fn until_reported<T, F>(
        mut self,
        mut nonce: Option<Nonce>,
        send: impl Fn(Option<Nonce>) -> F,
        remembers_since: impl Fn(Nonce, Nonce) -> Option<bool>,
    ) -> Result<T, String>
    where
        F: Future<Output = Result<Result<T, ReservationOutcome>, Unavailable>>,
    {
        loop {
            let why = match self.until_answered(|| send(nonce)).await? {
                Ok(report) => return Ok(report),
                Err(ReservationOutcome::StaleNonce(current)) => {
                    if let Some(expired) = nonce.filter(|_| self.may_have_taken_effect)
                        && !self.until_caught_up(|| remembers_since(expired, current)).await?
                    {
                        return Err("the cluster may have charged the report, and has forgotten its id".to_owned());
                    }
                    nonce = Some(current);
                    self.may_have_taken_effect = false;
                    "the cluster has refused each nonce"
                }
                Err(_) => "reservations have used up their memory in this cluster",
            };
            self.pause_or_give_up(why).await?;
        }
    }

    async fn until_caught_up<T>(&mut self, read: impl Fn() -> Option<T>) -> Result<T, String> {
        loop {
            match read() {
                Some(value) => return Ok(value),
                None => self.pause_or_give_up("this node has not caught up with its cluster").await?,
            }
        }
    }

    async fn pause_or_give_up(&mut self, why: &str) -> Result<(), String> {
        if Instant::now() >= self.until {
            return Err(why.to_owned());
        }
        sleep(self.pause).await;
        self.pause = (2 * self.pause).min(PAUSE_MAX);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
