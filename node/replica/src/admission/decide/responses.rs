//! Charges the responses that gateways have served, exactly once, also across an outage.
//!
//! The cluster forgets a reservation or an idempotency key after a minute, but it keeps the results of this node's session. So a
//! command that is sent once, with a deadline that outlasts the outage, gets the outcome of its first copy.

use std::time::Duration;

use quorate_limits::feature_level::ACCOUNTS;
use quorate_limits::{AttemptKind, Costs, PolicyName, Request, ReservationCommand, ReservationId, ReservationOutcome};
use quorate_node_platform::Platform;

use super::action::{Action, Operation};
use super::{AttemptOptions, AttemptResult, Reservation};
use crate::admission::{Limiter, Unavailable, UnavailableReason, Verdict};

impl<P: Platform> Limiter<P> {
    /// Settles the reservation of a response. Its hits stay charged, even if its expiry has refunded them.
    /// [`ReservationOutcome::Unknown`] means that the cluster had forgotten it before any copy of this command arrived.
    ///
    /// # Errors
    /// When it was refused, or it is not known within `deadline` whether it was settled.
    pub async fn settle_response(
        &self,
        reservation: ReservationId,
        costs: Costs,
        deadline: Duration,
    ) -> Result<ReservationOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(ACCOUNTS).await {
            return Err(UnavailableReason::OlderMembers.into());
        }
        let command = ReservationCommand::SettleCosts { reservation, hits: None, costs }.into();
        Ok(self.one(&self.served, "to settle a response", command, P::now() + deadline).await?)
    }

    /// Reserves again for a running response whose reservation has expired, from all policies that match or `only` from these.
    ///
    /// # Errors
    /// When it was refused, or there is no decision within `deadline`.
    pub async fn reserve_for_response(
        &self,
        request: &Request,
        only: Option<&[PolicyName]>,
        reservation: Reservation,
        deadline: Duration,
    ) -> AttemptResult {
        let options = AttemptOptions { reservation: Some(reservation), ..AttemptOptions::default() };
        let Some(attempt) = self.new_attempt(request, options).await? else {
            return Ok(Err(ReservationOutcome::NotYet));
        };
        let action = Action::for_response(Operation::Attempt(&attempt, AttemptKind::Immediate), only);
        self.attempt_once(request, action, deadline).await
    }

    /// Charges a response that has no reservation, to all policies that match or `only` to these. The request's descriptors are reports.
    ///
    /// # Errors
    /// When it was refused, or it is not known within `deadline` whether it was charged.
    pub async fn report_response(
        &self,
        request: &Request,
        only: Option<&[PolicyName]>,
        deadline: Duration,
    ) -> Result<Verdict, Unavailable> {
        let verdict = self.verdict(request, Action::for_response(Operation::Report, only), deadline).await?;
        if !verdict.is_unmatched() {
            verdict.note(&self.usage, request);
        }
        Ok(verdict)
    }
}
