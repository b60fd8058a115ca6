//! Sends the commands that charge a response until the cluster answers, without billing anybody twice.

use std::time::Duration;

use quorate_node_replica::admission::{Unavailable, UnavailableReason};
use tokio::time::{Instant, sleep};

/// It frees the place of a stream whose error is permanent.
const RETRY_TIME_MAX: Duration = Duration::from_hours(1);
/// The pause after a refusal. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// `send` gets all the time that is left as its deadline. It is called again only if its command has had no effect, so the answer
/// is that of the only copy that counts.
pub(super) async fn until_answered<T, F>(send: impl Fn(Duration) -> F) -> Result<T, UnavailableReason>
where
    F: Future<Output = Result<T, Unavailable>>,
{
    let until = Instant::now() + RETRY_TIME_MAX;
    let mut pause = PAUSE_MIN;
    loop {
        let reason = match Box::pin(send(until.saturating_duration_since(Instant::now()))).await {
            Ok(answer) => return Ok(answer),
            Err(unavailable) => unavailable.reason,
        };
        let is_final = reason.may_have_taken_effect() || matches!(reason, UnavailableReason::PlanForgotten(_));
        if is_final || Instant::now() + pause >= until {
            return Err(reason);
        }
        sleep(pause).await;
        pause = (2 * pause).min(PAUSE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use quorate_node_replica::admission::UnavailableReason::{Deadline, DiskFull, OutcomeLost};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn refused_command_is_repeated_for_an_hour_with_the_time_that_is_left() {
        for (seconds, expected) in [(3598, Ok(1)), (3602, Err(DiskFull))] {
            let end = Instant::now() + Duration::from_secs(seconds);
            let send =
                |left: Duration| ready(if Instant::now() < end { Err(DiskFull.into()) } else { Ok(left.as_secs()) });
            assert_eq!(until_answered(send).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn command_that_may_have_taken_effect_is_not_repeated() {
        for reason in [Deadline, OutcomeLost] {
            let copies = Cell::new(0);
            let send = |_| ready(if copies.replace(copies.get() + 1) == 0 { Err(reason.into()) } else { Ok(()) });
            assert_eq!((until_answered(send).await, copies.get()), (Err(reason), 1));
        }
    }
}
