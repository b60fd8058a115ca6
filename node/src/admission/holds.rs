//! Requests that are charged once however often they are sent, partly if necessary, or only for a while.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use openraft_rt::Instant as _;
use quorate_limits::feature_level::RESERVATIONS;
use quorate_limits::{
    Attempt, Attempted, Command, Decision, EncodedCommands, LiveHold, Matched, Outcome, Request, RequestKey,
    ReservationCommand, ReservationId, ReservationOutcome, Reserve, Rules, SmallVec, TooLarge,
};

use super::decisions::{RECALL_PAUSE, unavailable};
use super::waiting::{Ask, WaitingClient};
use super::{Limiter, REQUEST_BYTES_MAX, Unavailable, UnavailableReason, Verdict, nanos};
use crate::platform::{Instant, Platform};

/// What an attempt asks for, in addition to the request itself.
#[derive(Clone, Debug, Default)]
pub struct AttemptOptions {
    /// Charge fewer hits if not all of them are left.
    pub is_partial: bool,
    pub key: Option<RequestKey>,
    pub reservation: Option<Reservation>,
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

/// The verdict of an attempt.
#[derive(Clone, Debug)]
pub struct AttemptVerdict {
    /// Without limits, if it repeats the answer to a request that older policies admitted.
    pub verdict: Verdict,
    /// The hits that were charged.
    pub hits: i64,
    /// The reservation, and its time from the moment at which the client sent the request.
    pub hold: Option<(ReservationId, Duration)>,
    is_queued: bool,
}

/// One attempt, and its client if that may wait.
struct Sending<P: Platform> {
    attempt: Attempt,
    client: Option<WaitingClient<P>>,
}

impl<P: Platform> Limiter<P> {
    /// Up to `max` reservations that are in force as far as this node knows, from the next one that ends.
    pub fn live_reservations(&self, max: usize) -> Vec<LiveHold> {
        let now = self.consensus.clock().now();
        self.consensus.state().read(|state| state.live_reservations(now, max))
    }

    /// Decides a request with options. The inner error is an outcome that is no verdict.
    ///
    /// # Errors
    /// When there is no decision within `deadline`, after waiting. With a key, the same request again is charged only
    /// once.
    pub async fn attempt(
        &self,
        request: &Request,
        options: AttemptOptions,
        deadline: Duration,
    ) -> Result<Result<AttemptVerdict, ReservationOutcome>, Unavailable> {
        let answer = self.attempt_until_decided(request, options, deadline).await;
        if let Ok(Ok(AttemptVerdict { verdict, .. })) = &answer {
            verdict.note(&self.usage, request);
        }
        answer
    }

    async fn attempt_until_decided(
        &self,
        request: &Request,
        options: AttemptOptions,
        deadline: Duration,
    ) -> Result<Result<AttemptVerdict, ReservationOutcome>, Unavailable> {
        let rules = self.consensus.state().rules();
        self.check_joined(&rules)?;
        if !self.reaches(RESERVATIONS).await {
            return Ok(Err(ReservationOutcome::NotYet));
        }
        let AttemptOptions { is_partial: partial, key, reservation } = options;
        let wait = reservation.as_ref().map_or(Duration::ZERO, |reservation| reservation.wait);
        let owner = reservation.as_ref().and_then(|reservation| reservation.owner.clone());
        let until = P::now() + wait;
        let reserve = reservation.map(|Reservation { ttl, slots, .. }| {
            let hold = ReservationId(rules.id_in(&request.domain, P::random()));
            Reserve { hold, ttl_ns: nanos(ttl), slots, wait_ns: nanos(wait) }
        });
        let attempt = Attempt { revision: 0, charges: SmallVec::new(), partial, key, reserve, owner };
        let mut sending = Sending { attempt, client: None };
        let Some(mut reserve) = sending.attempt.reserve.filter(|_| !wait.is_zero()) else {
            return self.attempt_once(request, &mut sending, deadline).await;
        };
        let began = P::now();
        let called = self.waiters.call(reserve.hold);
        let place = key.map_or(reserve.hold.0, |key| key.id);
        sending.client = Some(self.waiting_client(Ask::Slots { hold: reserve.hold, place }));
        loop {
            let (rules, waited) = (self.consensus.state().rules(), P::now().saturating_duration_since(began));
            let mut answer = self.attempt_once(request, &mut sending, deadline).await?;
            if let Ok(AttemptVerdict { hold: Some((_, left)), .. }) = &mut answer {
                // The client counts from the moment at which it sent the request.
                *left += waited;
            }
            let left = until.saturating_duration_since(P::now());
            let again = match &answer {
                Ok(answer) if answer.verdict.admitted => None,
                Ok(answer) if answer.is_queued => Some(left),
                // Nobody knows whether the hits are given back earlier, so it asks again when they have refilled.
                Ok(answer) => retry(&answer.verdict).filter(|retry| *retry < left),
                Err(_) => None,
            };
            let Some(again) = again.filter(|again| !again.is_zero() && !self.waiters.is_closed()) else {
                if let (Some(client), Ok(answer)) = (&mut sending.client, &answer) {
                    client.gives_up = !answer.verdict.admitted;
                }
                return Ok(answer);
            };
            let changed = async {
                future::select(pin!(called.notified()), pin!(self.matches_anew(request, rules))).await;
            };
            P::timeout(again, changed).await;
            reserve.wait_ns = nanos(until.saturating_duration_since(P::now()));
            sending.attempt.reserve = Some(reserve);
        }
    }

    /// Waits until other policies apply to a request than these.
    async fn matches_anew(&self, request: &Request, mut rules: Arc<Rules>) {
        let revision = rules.match_request(request).revision;
        while rules.match_request(request).revision == revision {
            rules = self.consensus.state().rules_other_than(&rules).await;
        }
    }

    /// Sends an attempt until it was decided by the current policies.
    async fn attempt_once(
        &self,
        request: &Request,
        sending: &mut Sending<P>,
        deadline: Duration,
    ) -> Result<Result<AttemptVerdict, ReservationOutcome>, Unavailable> {
        let until = P::now() + deadline;
        let mut rules = self.consensus.state().rules();
        loop {
            let matched = rules.match_request(request);
            (sending.attempt.revision, sending.attempt.charges) = (matched.revision, matched.charges.clone());
            match self.send_attempt(sending, until).await {
                Ok(Some(Ok(Attempted { revision, decision, hits, hold, is_queued }))) => {
                    // No limit has reduced them.
                    let hits = if decision.admitted && matched.charges.is_empty() { request.hits } else { hits };
                    let is_same = revision == matched.revision;
                    let (mut matched, decision) = if is_same { (matched, decision) } else { without_limits(&decision) };
                    if decision.admitted && sending.attempt.partial {
                        // The usage of clients counts what was granted.
                        matched.charges.iter_mut().for_each(|charge| charge.hits = charge.hits.min(hits));
                    }
                    let hold = hold.map(|(id, left_ns)| (id, Duration::from_nanos(left_ns)));
                    let verdict = Verdict::new(rules, matched, decision);
                    return Ok(Ok(AttemptVerdict { verdict, hits, hold, is_queued }));
                }
                Ok(Some(Err(outcome))) => return Ok(Err(outcome)),
                Ok(None) => {
                    let Some(newer) = self.rules_other_than(&rules, until).await else {
                        return Err(unavailable(UnavailableReason::Deadline, &rules, &matched.charges));
                    };
                    rules = newer;
                }
                Err(reason) => return Err(unavailable(reason, &rules, &matched.charges)),
            }
        }
    }

    /// Sends an attempt. `None` if the request must be matched again.
    async fn send_attempt(
        &self,
        sending: &mut Sending<P>,
        until: Instant<P>,
    ) -> Result<Option<Result<Attempted, ReservationOutcome>>, UnavailableReason> {
        let commands = EncodedCommands::from_iter([Command::Reservation(ReservationCommand::Attempt(Box::new(
            sending.attempt.clone(),
        )))]);
        if commands.bytes() > REQUEST_BYTES_MAX {
            return Err(UnavailableReason::TooLarge(TooLarge { bytes: commands.bytes(), max: REQUEST_BYTES_MAX }));
        }
        let recalled_until = P::now() + until.saturating_duration_since(P::now()) / 2;
        loop {
            let outcome = match sending.client.take() {
                None => self.commits.submit(commands.clone(), until).await?.pop(),
                Some(client) => {
                    let (outcome, client) = self.send_for(client, commands.clone(), until).await?;
                    sending.client = Some(client);
                    Some(outcome)
                }
            };
            let Attempt { revision, charges, .. } = &sending.attempt;
            let gives_back = charges.iter().any(|charge| charge.hits < 0);
            if gives_back {
                self.freshness.forget();
            }
            return match outcome {
                Some(Outcome::Reservation(ReservationOutcome::Attempted(attempted))) => Ok(Some(Ok(attempted))),
                Some(Outcome::Reservation(outcome)) => Ok(Some(Err(outcome))),
                Some(Outcome::Rematch) => Ok(None),
                Some(Outcome::Recalled(_)) if gives_back || P::now() < recalled_until => {
                    P::sleep(RECALL_PAUSE).await;
                    continue;
                }
                Some(Outcome::Recalled(decision)) => {
                    Ok(Some(Ok(Attempted { revision: *revision, decision, hits: 0, hold: None, is_queued: false })))
                }
                Some(Outcome::CountersFull(_)) => Err(UnavailableReason::CountersFull),
                other => Err(self.courier.unexpected.note("for a decision", &other)),
            };
        }
    }

    /// Settles, renews, releases or finds a reservation.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect. The same command again has the same result.
    pub async fn change_hold(
        &self,
        command: ReservationCommand,
        deadline: Duration,
    ) -> Result<ReservationOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(RESERVATIONS).await {
            return Ok(ReservationOutcome::NotYet);
        }
        let outbox = if matches!(command, ReservationCommand::Find(_)) { &self.reads } else { &self.commits };
        Ok(self.one(outbox, "about a reservation", Command::Reservation(command), P::now() + deadline).await?)
    }
}

/// The decision alone, because the limits of older policies are not known here.
fn without_limits(decision: &Decision) -> (Matched, Decision) {
    (Matched::default(), Decision { admitted: decision.admitted, limits: SmallVec::new() })
}

/// When limits that refill would no longer deny the request. `None` if that never happens, or if only slots are missing,
/// for which it has no place in the queue.
fn retry(verdict: &Verdict) -> Option<Duration> {
    let denying = verdict.limits().filter(|limit| limit.exceeded && !limit.shadow && !limit.window.is_zero());
    let longest = denying.map(|limit| limit.retry).try_fold(Duration::ZERO, |longest, retry| Some(longest.max(retry?)));
    longest.filter(|longest| !longest.is_zero())
}
