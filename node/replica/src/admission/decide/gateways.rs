//! Decides for gateways, whose denied requests are [refunded](super::refunds) if they are charged after their deadline.

use std::time::Duration;

use quorate_limits::{AttemptKind, Request, ReservationOutcome};
use quorate_node_platform::Platform;

use super::action::{Action, Operation};
use super::{AttemptOptions, AttemptResult, Reservation};
use crate::admission::{Limiter, Unavailable, Verdict};

impl<P: Platform> Limiter<P> {
    /// Like [`decide`](Self::decide), for a caller that turns away the request if there is no decision and its policies say
    /// so.
    ///
    /// # Errors
    /// When there is no decision within `deadline`. If that denies the request, and this node then learns that it was
    /// charged, its accounts are refunded.
    pub async fn decide_for_gateway(&self, request: &Request, deadline: Duration) -> Result<Verdict, Unavailable> {
        self.verdict(request, Action::for_gateway(Operation::Decide), deadline).await
    }

    /// The same for a reservation that does not wait.
    ///
    /// # Errors
    /// When there is no decision within `deadline`. If that denies the request, and this node then learns that it has
    /// reserved something of an account, the reservation is cancelled.
    pub async fn reserve_for_gateway(
        &self,
        request: &Request,
        reservation: Reservation,
        deadline: Duration,
    ) -> AttemptResult {
        let options = AttemptOptions { reservation: Some(reservation), ..AttemptOptions::default() };
        let Some(attempt) = self.new_attempt(request, options).await? else {
            return Ok(Err(ReservationOutcome::NotYet));
        };
        let answer = self
            .attempt_once(request, Action::for_gateway(Operation::Attempt(&attempt, AttemptKind::Immediate)), deadline)
            .await?;
        Ok(answer.inspect(|attempted| attempted.verdict.note(&self.usage, request)))
    }
}
