//! The result of an attempt, whether it has waited or not.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{Attempted, Outcome, Request, ReservationId, ReservationOutcome};
use quorate_node_platform::Platform;

use super::round::Evaluated;
use crate::admission::{Limiter, Unavailable, Verdict};

/// The verdict of an attempt.
#[derive(Clone, Debug)]
pub struct AttemptVerdict {
    pub verdict: Verdict,
    /// The hits that were charged.
    pub hits: i64,
    /// The reservation, and its time from the moment at which the client sent the request.
    pub reservation: Option<(ReservationId, Duration)>,
    pub(super) is_queued: bool,
}

/// The inner error is an outcome that is no verdict.
pub type AttemptResult = Result<Result<AttemptVerdict, ReservationOutcome>, Unavailable>;

impl<P: Platform> Limiter<P> {
    pub(super) fn to_attempt_verdict(&self, request: &Request, evaluated: Evaluated<'_>) -> AttemptResult {
        let Evaluated { rules, matched, outcome, .. } = evaluated;
        let rules = Arc::clone(rules);
        let mut matched = mem::take(matched);
        let outcome = mem::replace(outcome, Outcome::Rematch);
        let (verdict, Attempted { hits, reservation, is_queued, .. }) = match outcome {
            Outcome::Reservation(ReservationOutcome::Repeated(first)) => {
                let attempted = first.attempted.clone();
                (Verdict::repeated(rules, &matched, *first), attempted)
            }
            // The repetition of a request from below feature level 3, whose policies have changed.
            Outcome::Reservation(ReservationOutcome::Attempted(first)) if first.revision != matched.revision => {
                (Verdict::repeated_without_limits(rules), first)
            }
            Outcome::Reservation(ReservationOutcome::Attempted(mut attempted)) => {
                if attempted.decision.admitted {
                    // The usage of clients counts what was granted.
                    matched.charges.iter_mut().for_each(|charge| charge.hits = charge.hits.min(attempted.hits));
                } else if attempted.decision.limits.iter().any(|limit| limit.blocked_seconds > 0) {
                    self.recent_denials.note(&matched);
                }
                (Verdict::new(rules, matched, mem::take(&mut attempted.decision)), attempted)
            }
            Outcome::Reservation(outcome) => return Ok(Err(outcome)),
            Outcome::Recalled(denial) => {
                let verdict = Verdict::new(rules, matched, denial);
                return Ok(Ok(AttemptVerdict { verdict, hits: 0, reservation: None, is_queued: false }));
            }
            other => return Err(self.courier.unexpected.note("for a decision", &other).into()),
        };
        // If no policy has matched, no limit has reduced them.
        let hits = if verdict.admitted && hits == 0 { request.hits } else { hits };
        let reservation = reservation.map(|(id, left_ns)| (id, Duration::from_nanos(left_ns)));
        Ok(Ok(AttemptVerdict { verdict, hits, reservation, is_queued }))
    }
}
