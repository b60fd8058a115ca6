//! Checks and reservations with `wait`.
//!
//! An attempt is sent again whenever it may be admitted: when the cluster calls it for its slots, or when it is the first in a
//! queue of this node and its limit has room. When its wait ends, it is sent a last time, unless others are still in front of it.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use openraft_rt::Instant as _;
use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{Attempt, AttemptKind, Costs, Matched, Request, Reserve, Rules, SentNonce};
use quorate_node_platform::{Instant, Platform};
use tokio::sync::Notify;

use super::action::{Action, Operation, Patience, UnmatchedAttempt};
use super::attempt_verdict::{AttemptResult, AttemptVerdict};
use super::round::{Deadline, Evaluated, Round};
use super::undecided::fails_open;
use crate::admission::verdict::queue_keys;
use crate::admission::wait::{Awaited, Queue, QueuePosition, WaitingClient};
use crate::admission::{Consistency, LimitReport, Limiter, Unavailable, UnavailableReason, Verdict, nanos};

/// How often the first request that waits for a limit looks whether hits were given back: once in this time for so many counters.
const FREED_PAUSE: Duration = Duration::from_millis(100);
const FREED_COUNTERS: usize = 64;

/// What can end a denial before the wait does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitProspect {
    /// Of the limits that deny, this one refills last, and after this time.
    Refill(Queue, Duration),
    Settlement(Queue),
    Slots,
    Nothing,
}

pub struct Waiter<'a, P: Platform> {
    limiter: &'a Limiter<P>,
    request: &'a Request,
    attempt: &'a Attempt,
    nonce: Option<SentNonce>,
    began: Instant<P>,
    wait: Duration,
    place: Option<QueuePosition>,
    /// Notified when a reservation can have its slots.
    called: Arc<Notify>,
    /// `None` for a check, which has nothing in the cluster to give up.
    client: Option<WaitingClient<P>>,
}

impl<'a, P: Platform> Waiter<'a, P> {
    pub fn new(limiter: &'a Limiter<P>, request: &'a Request, unmatched: &'a UnmatchedAttempt, wait: Duration) -> Self {
        let UnmatchedAttempt { ref attempt, nonce } = *unmatched;
        let id = attempt.reserve.map(|reserve| reserve.reservation);
        let called = id.map_or_default(|id| limiter.waiters.call(id));
        let awaited = id.map(|id| Awaited::Slots { reservation: id, place: attempt.key.map_or(id.0, |key| key.id) });
        let client = awaited.map(|awaited| limiter.waiting_client(awaited));
        Self { limiter, request, attempt, nonce, began: P::now(), wait, place: None, called, client }
    }

    /// `deadline` applies to each attempt.
    pub async fn run(mut self, patience: Patience, deadline: Duration) -> AttemptResult {
        let limiter = self.limiter;
        let _counted = self.attempt.reserve.is_none().then(|| limiter.waiters.count_check());
        self.place = self.queue_of_others().map(|queue| limiter.turns.join(queue));
        // Behind others, their denial counts as its own.
        let mut was_denied = self.place.is_some();
        loop {
            let denial = self.wait_for_turn(deadline).await?;
            // If the last attempt of a check that fails open got no answer, a denial could hide its charge. So it is not sent in vain.
            let is_last = was_denied && self.left().is_zero();
            let own = is_last.then(|| self.own_denial()).flatten();
            if let Some(verdict) = denial.or(own.filter(|own| fails_open(own.rules(), &own.matched().charges))) {
                return Ok(Ok(AttemptVerdict { verdict, hits: 0, reservation: None, is_queued: false }));
            }
            let sent = P::now();
            let answer = match self.send(patience, deadline).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(outcome)) => return Ok(Err(outcome)),
                Err(unavailable) => return Err(self.undecided(unavailable, was_denied)),
            };
            let prospect = if answer.is_queued { WaitProspect::Slots } else { self.prospect(&answer.verdict) };
            let (queue, again) = match prospect {
                // Counted from the response, the next attempt would arrive a round trip late, and a small bucket would overflow.
                WaitProspect::Refill(queue, retry) if !retry.is_zero() => (Some(queue), sent + retry),
                WaitProspect::Settlement(queue) => (Some(queue), self.began + self.wait),
                WaitProspect::Slots if answer.is_queued && !self.left().is_zero() => (None, self.began + self.wait),
                _ => {
                    if let Some(client) = &mut self.client {
                        client.gives_up = !answer.verdict.admitted;
                    }
                    return Ok(Ok(answer));
                }
            };
            let kept = self.place.take().filter(|place| Some(place.queue) == queue);
            self.place = kept.or_else(|| queue.map(|queue| limiter.turns.join(queue)));
            if self.place.as_ref().is_none_or(QueuePosition::is_first) {
                let matches_anew = Box::pin(self.matches_anew(Arc::clone(answer.verdict.rules())));
                let changes = future::select(matches_anew, Box::pin(self.until_freed(prospect)));
                pause(limiter, again, future::select(pin!(self.called.notified()), changes)).await?;
            }
            was_denied = true;
        }
    }

    fn left(&self) -> Duration {
        (self.began + self.wait).saturating_duration_since(P::now())
    }

    async fn send(&mut self, patience: Patience, deadline: Duration) -> AttemptResult {
        let Self { limiter, request, .. } = *self;
        let waited = P::now().saturating_duration_since(self.began);
        let reserve = self.attempt.reserve.map(|reserve| Reserve { wait_ns: nanos(self.left()), ..reserve });
        let attempt = UnmatchedAttempt { attempt: Attempt { reserve, ..self.attempt.clone() }, nonce: self.nonce };
        let has_blocks = self.nonce.is_some() || limiter.consensus.state().has_reached(EVERYDAY);
        let kind = if has_blocks { AttemptKind::Waiting } else { AttemptKind::Immediate };
        let action = Action::new(Operation::Attempt(&attempt, kind), patience);
        let read = |evaluated: Evaluated<'_>| limiter.to_attempt_verdict(request, evaluated);
        let mut round = Round::first(limiter);
        let deadline = Deadline::after(deadline);
        let mut answer = limiter.evaluate_alone(&mut round, request, action, &deadline, &mut self.client, read).await?;
        if let Ok(AttemptVerdict { reservation: Some((_, ttl)), .. }) = &mut answer {
            // The client counts from the moment at which it sent the request.
            *ttl += waited;
        }
        Ok(answer)
    }

    /// A check does not fail open at a node that is stopping, nor while the cluster's denial of it lasts.
    fn undecided(&self, unavailable: Unavailable, was_denied: bool) -> Unavailable {
        let reason = unavailable.reason;
        let is_stopping = self.limiter.waiters.is_closed();
        // `Stopping` promises that nothing was charged.
        if is_stopping && !reason.may_have_taken_effect() {
            UnavailableReason::Stopping.into()
        } else if was_denied && self.own_denial().is_some() {
            UnavailableReason::DenialUnconfirmed.into()
        } else if is_stopping {
            reason.into()
        } else {
            unavailable
        }
    }

    /// This node's own denial of a check.
    fn own_denial(&self) -> Option<Verdict> {
        if self.attempt.reserve.is_some() || self.is_answered() {
            return None;
        }
        let rules = self.limiter.consensus.state().rules();
        let least = self.least(&rules);
        let denial = self.limiter.own_denial(&least)?;
        Some(Verdict::new(rules, least, denial))
    }

    /// Returns a denial if the wait ends behind others.
    async fn wait_for_turn(&mut self, deadline: Duration) -> Result<Option<Verdict>, UnavailableReason> {
        let Some(place) = self.place.as_mut().filter(|place| !place.is_first()) else { return Ok(None) };
        pause(self.limiter, self.began + self.wait, place.become_first()).await?;
        let key = place.queue.key();
        if place.is_first() || self.is_answered() {
            return Ok(None);
        }
        let mut read = Request { hits: 0, ..self.request.clone() };
        read.descriptors.iter_mut().for_each(|descriptor| descriptor.costs = Costs::default());
        let state = self.limiter.check(&read, Consistency::Local, deadline).await.map_err(|it| it.reason)?;
        Ok(state.behind_others(key))
    }

    fn prospect(&self, verdict: &Verdict) -> WaitProspect {
        let left = self.left();
        if verdict.admitted || left.is_zero() {
            return WaitProspect::Nothing;
        }
        let refill = |limit: &LimitReport<'_>| limit.retry.filter(|retry| *retry < left && !limit.window.is_zero());
        let reserved = self.limiter.only_reserved(verdict, self.attempt.partial, |limit| refill(limit).is_none());
        let limits = verdict.limits().zip(queue_keys(verdict.matched())).zip(reserved);
        let mut prospect = WaitProspect::Slots;
        for (at, ((limit, key), is_reserved)) in limits.enumerate() {
            let Some(limit) = verdict.quota(at, limit).filter(|it| it.exceeded && !it.shadow) else { continue };
            prospect = match (refill(&limit), prospect) {
                (None, _) if !is_reserved || (limit.is_slots() && self.attempt.reserve.is_none()) => {
                    return WaitProspect::Nothing;
                }
                (None, _) if limit.is_slots() => continue,
                (_, WaitProspect::Settlement(_)) => continue,
                (Some(retry), WaitProspect::Refill(_, longest)) if retry < longest => continue,
                (Some(retry), _) => WaitProspect::Refill(Queue::Refill(key), retry),
                (None, _) => {
                    let queue = self.settlement_queues(verdict.rules(), verdict.matched()).nth(at);
                    queue.map_or(WaitProspect::Nothing, WaitProspect::Settlement)
                }
            };
        }
        prospect
    }

    /// One for each limit of the request.
    fn settlement_queues(&self, rules: &Rules, matched: &Matched) -> impl Iterator<Item = Queue> {
        let amounts = matched.charges.iter().flat_map(move |charge| {
            let limits = rules.limits(charge);
            (0..charge.counters.len()).map(move |at| match limits.get(at) {
                Some(limit) if limit.unit.is_some() || !self.attempt.partial => charge.amount(limit, at),
                _ => 1,
            })
        });
        queue_keys(matched).zip(amounts).map(|(key, amount)| Queue::Settlement(key, amount))
    }

    /// The smallest charges with which the request is admitted.
    fn least(&self, rules: &Rules) -> Matched {
        let hits = if self.attempt.partial { 1 } else { self.request.hits };
        self.limiter.matched(rules, &Request { hits, ..self.request.clone() })
    }

    /// By this node's own state; `None` if that does not deny the request.
    fn own_prospect(&self, rules: &Arc<Rules>, least: &Matched) -> Option<WaitProspect> {
        let denial = self.limiter.own_denial(least)?;
        Some(self.prospect(&Verdict::new(Arc::clone(rules), least.clone(), denial)))
    }

    /// The queue of requests that a new one must not pass. `None` if it takes nothing from them, if it has its answer already,
    /// or if it will be denied or refused whatever they get.
    fn queue_of_others(&self) -> Option<Queue> {
        let is_stale =
            self.nonce.is_some_and(|sent| sent.nonce.has_expired(self.limiter.consensus.state().applied_time()));
        if is_stale || (self.request.hits <= 0 && !self.request.spends()) {
            return None;
        }
        let rules = self.limiter.consensus.state().rules();
        let least = self.least(&rules);
        let queues = queue_keys(&least).map(Queue::Refill).chain(self.settlement_queues(&rules, &least));
        let queue = self.limiter.turns.find(queues)?;
        (!self.is_answered() && self.own_prospect(&rules, &least) != Some(WaitProspect::Nothing)).then_some(queue)
    }

    fn is_answered(&self) -> bool {
        self.attempt.key.is_some_and(|key| self.limiter.consensus.state().read(|state| state.is_answered(key)))
    }

    /// Waits until this node's own state has room, because others have given hits back, or until the awaited settlements have
    /// left too little.
    async fn until_freed(&self, awaited: WaitProspect) {
        if awaited == WaitProspect::Slots {
            return future::pending().await;
        }
        let rules = self.limiter.consensus.state().rules();
        let least = self.least(&rules);
        let pauses = u32::try_from(queue_keys(&least).count().div_ceil(FREED_COUNTERS)).unwrap_or(u32::MAX);
        loop {
            P::sleep(FREED_PAUSE * pauses.max(1)).await;
            let Some(own) = self.own_prospect(&rules, &least) else { return };
            if matches!(awaited, WaitProspect::Settlement(_)) && own != awaited {
                return;
            }
        }
    }

    /// Waits until other policies or overrides apply to a request than these.
    async fn matches_anew(&self, mut rules: Arc<Rules>) {
        let terms = |rules: &Rules| {
            let matched = rules.match_request(self.request);
            let limits =
                matched.charges.iter().map(|charge| (charge.resolved.overridden, rules.limits(charge).into_owned()));
            (matched.revision, limits.collect::<Vec<_>>())
        };
        let before = terms(&rules);
        while terms(&rules) == before {
            rules = self.limiter.consensus.state().rules_other_than(&rules).await;
        }
    }
}

/// Waits for `event`, but not beyond `until`, and not at a node that is stopping.
async fn pause<P: Platform>(
    limiter: &Limiter<P>,
    until: Instant<P>,
    event: impl Future<Output: Send> + Send,
) -> Result<(), UnavailableReason> {
    let span = until.saturating_duration_since(P::now());
    P::timeout(span, future::select(pin!(event), pin!(limiter.waiters.closed()))).await;
    if limiter.waiters.is_closed() { Err(UnavailableReason::Stopping) } else { Ok(()) }
}
