//! Requests that are charged once however often they are sent, partly if necessary, or only for a while.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::feature_level::{ACCOUNTS, EVERYDAY, RESERVATIONS};
use quorate_limits::{
    Attempt, AttemptKind, Command, LiveReservation, Nonce, Request, RequestKey, ReservationCommand, ReservationId,
    ReservationOutcome, Reserve, SentNonce, SmallVec,
};
use quorate_node_platform::Platform;

use super::action::{Action, Operation, Patience, UnmatchedAttempt};
use super::attempt_verdict::{AttemptResult, AttemptVerdict};
use super::round::Evaluated;
use super::waiting::Waiter;
use super::withdrawal::Retry;
use crate::admission::{Limiter, Unavailable, UnavailableReason, nanos};

/// What an attempt asks for, in addition to the request itself.
#[derive(Clone, Debug, Default)]
pub struct AttemptOptions {
    /// Charge fewer hits if not all of them are left.
    pub is_partial: bool,
    pub key: Option<RequestKey>,
    pub nonce: Option<SentNonce>,
    pub reservation: Option<Reservation>,
    /// Wait the whole deadline even in an outage. A caller that repeats the request elsewhere when it times out may get a
    /// decision there, while it would accept an admission without one.
    pub is_patient: bool,
}

#[derive(Clone, Debug)]
pub struct Reservation {
    pub ttl: Duration,
    /// How many slots it takes of each limit on slots.
    pub slots: u64,
    /// How long to wait if it would be denied.
    pub wait: Duration,
    /// Who can renew it together with others, and with locks.
    pub owner: Option<Arc<str>>,
}

impl<P: Platform> Limiter<P> {
    /// Up to `max` reservations that are in force as far as this node knows, from the next one that ends.
    pub fn live_reservations(&self, max: usize) -> Vec<LiveReservation> {
        let now = self.consensus.clock().now();
        self.consensus.state().read(|state| state.live_reservations(now, max))
    }

    /// Decides a request with options.
    ///
    /// # Errors
    /// When there is no decision within `deadline`, after waiting. With a key, the same request again is charged only
    /// once.
    pub async fn attempt(&self, request: &Request, options: AttemptOptions, deadline: Duration) -> AttemptResult {
        let wait = options.reservation.as_ref().map_or(Duration::ZERO, |reservation| reservation.wait);
        self.attempt_within(request, options, wait, deadline).await
    }

    /// Decides a check that may `wait` for its turn, in the same queues as reservations. It never waits for slots.
    ///
    /// # Errors
    /// As for [`attempt`](Self::attempt), and when a member runs an older release.
    pub async fn check_and_wait(
        &self,
        request: &Request,
        options: AttemptOptions,
        wait: Duration,
        deadline: Duration,
    ) -> AttemptResult {
        self.check_joined(&self.consensus.state().rules())?;
        if !wait.is_zero() && !self.reaches(EVERYDAY).await {
            return Err(UnavailableReason::OlderMembers.into());
        }
        self.attempt_within(request, options, wait, deadline).await
    }

    async fn attempt_within(
        &self,
        request: &Request,
        options: AttemptOptions,
        wait: Duration,
        deadline: Duration,
    ) -> AttemptResult {
        let reserves = options.reservation.is_some();
        let patience = if options.is_patient || reserves { Patience::WholeDeadline } else { Patience::UntilOutage };
        let Some(attempt) = self.new_attempt(request, options).await? else {
            return Ok(Err(ReservationOutcome::NotYet));
        };
        let retry = attempt.attempt.key.zip(attempt.nonce).filter(|(_, sent)| sent.is_retry);
        let retry = retry.map(|(key, sent)| Retry { key, nonce: sent.nonce, began: P::now(), time: wait + deadline });
        let mut answer = if wait.is_zero() {
            self.attempt_once(
                request,
                Action::new(Operation::Attempt(&attempt, AttemptKind::Immediate), patience),
                deadline,
            )
            .await?
        } else {
            Box::pin(Waiter::new(self, request, &attempt, wait).run(patience, deadline)).await?
        };
        if let Some(retry) = retry {
            answer = Box::pin(self.withdraw_if_denied(request, retry, answer)).await?;
        }
        if let Ok(AttemptVerdict { verdict, .. }) = &mut answer {
            verdict.note(&self.usage, request);
            if !verdict.admitted && (reserves || !wait.is_zero()) {
                Box::pin(self.expect_settlements(verdict, attempt.attempt.partial)).await;
            }
        }
        Ok(answer)
    }

    /// An attempt that has yet to be matched. `None` if a member is too old for attempts.
    pub(super) async fn new_attempt(
        &self,
        request: &Request,
        options: AttemptOptions,
    ) -> Result<Option<UnmatchedAttempt>, UnavailableReason> {
        let rules = self.consensus.state().rules();
        self.check_joined(&rules)?;
        if !self.reaches(RESERVATIONS).await {
            return Ok(None);
        }
        let AttemptOptions { is_partial, key, nonce, reservation, .. } = options;
        let reserve = reservation.as_ref().map(|Reservation { ttl, slots, .. }| Reserve {
            reservation: ReservationId(rules.id_in(&request.domain, P::random())),
            ttl_ns: nanos(*ttl),
            slots: *slots,
            wait_ns: 0,
        });
        let owner = reservation.and_then(|reservation| reservation.owner);
        let unmatched = self.unmatched_attempt(is_partial, key, nonce);
        Ok(Some(UnmatchedAttempt { attempt: Attempt { reserve, owner, ..unmatched.attempt }, ..unmatched }))
    }

    /// An attempt that reserves nothing. A cluster without nonces ignores a request for one. Any other nonce shows that the
    /// cluster has them, even if this node has yet to learn that.
    pub(super) fn unmatched_attempt(
        &self,
        partial: bool,
        key: Option<RequestKey>,
        nonce: Option<SentNonce>,
    ) -> UnmatchedAttempt {
        let nonce = nonce.filter(|sent| key.is_some() && (sent.nonce != Nonce::MISSING || self.nonce().is_some()));
        let attempt = Attempt { revision: 0, charges: SmallVec::new(), partial, key, reserve: None, owner: None };
        UnmatchedAttempt { attempt, nonce }
    }

    /// The latest nonce that this node knows, if the cluster has nonces.
    pub fn nonce(&self) -> Option<Nonce> {
        let state = self.consensus.state();
        state.feature_level().has_nonces().then(|| Nonce::at(state.applied_time()))
    }

    pub(super) async fn attempt_once(
        &self,
        request: &Request,
        action: Action<'_>,
        deadline: Duration,
    ) -> AttemptResult {
        let to_verdict = |evaluated: Evaluated<'_>| self.to_attempt_verdict(request, evaluated);
        Box::pin(self.evaluate_single(request, action, deadline, to_verdict)).await
    }

    /// Settles, renews, releases or finds a reservation.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect. The same command again has the same result.
    pub async fn change_reservation(
        &self,
        command: ReservationCommand,
        deadline: Duration,
    ) -> Result<ReservationOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(RESERVATIONS).await {
            return Ok(ReservationOutcome::NotYet);
        }
        if matches!(command, ReservationCommand::SettleCosts { .. }) && !self.reaches(ACCOUNTS).await {
            return Err(UnavailableReason::OlderMembers.into());
        }
        let outbox = if matches!(command, ReservationCommand::Find(_)) { &self.reads } else { &self.commits };
        match self.one(outbox, "about a reservation", Command::Reservation(command), P::now() + deadline).await? {
            // At this feature level, only the renewal of a restored holder has to wait.
            ReservationOutcome::NotYet => Err(UnavailableReason::NoDate.into()),
            outcome => Ok(outcome),
        }
    }
}
