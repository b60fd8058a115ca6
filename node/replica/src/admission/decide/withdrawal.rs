//! Makes the denial of a retry final. An earlier copy of its request may still be on its way, and must not be charged.

use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::{Nonce, Outcome, Request, RequestKey, ReservationCommand, ReservationOutcome};
use quorate_node_platform::{Instant, Platform};

use super::attempt_verdict::{AttemptResult, AttemptVerdict};
use super::round::Evaluated;
use crate::admission::{Limiter, UnavailableReason};

/// A request whose earlier copy got no response.
pub(super) struct Retry<P: Platform> {
    pub key: RequestKey,
    pub nonce: Nonce,
    pub began: Instant<P>,
    /// Its wait and its deadline together.
    pub time: Duration,
}

impl<P: Platform> Limiter<P> {
    /// Returns a denial once no copy can be charged, or else the admission of a copy that came in between. Its error never
    /// fails open, because the request has just been denied.
    pub(super) async fn withdraw_if_denied(
        &self,
        request: &Request,
        retry: Retry<P>,
        answer: Result<AttemptVerdict, ReservationOutcome>,
    ) -> AttemptResult {
        if !answer.as_ref().is_ok_and(|answer| !answer.verdict.admitted) {
            return Ok(answer);
        }
        let Retry { key, nonce, began, time } = retry;
        let command = ReservationCommand::Withdraw(key, nonce).into();
        let waited = P::now().saturating_duration_since(began);
        let outcome = self.one(&self.commits, "for a withdrawal", command, began + time).await;
        let outcome = outcome.map_err(|_| UnavailableReason::DenialUnconfirmed)?;
        if outcome == ReservationOutcome::Withdrawn {
            return Ok(answer);
        }
        let rules = &self.consensus.state().rules();
        let matched = &mut self.matched(rules, request);
        let outcome = &mut Outcome::Reservation(outcome);
        let mut answer = self.to_attempt_verdict(request, Evaluated { rules, matched, outcome, is_local: false })?;
        if let Ok(AttemptVerdict { reservation: Some((_, ttl)), .. }) = &mut answer {
            // The client counts from the moment at which it sent the request.
            *ttl += waited;
        }
        Ok(answer)
    }
}
