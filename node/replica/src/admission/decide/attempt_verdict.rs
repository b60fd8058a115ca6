//! The result of an attempt, whether it has waited or not.

use std::time::Duration;

use quorate_limits::{ReservationId, ReservationOutcome};

use crate::admission::{Unavailable, Verdict};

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
