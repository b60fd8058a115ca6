//! Reservations: hits and costs that are charged first, and settled when their real number is known.

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::{Method, StatusCode};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use crate::answer::Answer;
use crate::calls::Caller;
use crate::clock::Deadline;
use crate::deciding::PendingDecision;
use crate::decision_body::read_decision;
use crate::encoding::{duration, seconds};
use crate::error::{FailsWith, joined};
use crate::nonce::NonceUse;
use crate::request::{Call, Purpose, WAIT_MIN};
use crate::settlement::Usage;
use crate::throttle::Warning;
use crate::wait::Wait;
use crate::{Check, CodedError, Decision, Error, ErrorType, Operation, Settlement, SettlementByUnit, mistakes};

const TTL: Duration = Duration::from_mins(1);
/// How long after its end a reservation can be settled.
const SETTLED_AFTER_END: Duration = Duration::from_mins(1);
/// The pause between two attempts in the background, each of which takes up to the client's deadline.
const PAUSE: Duration = Duration::from_secs(1);
/// How often a reservation is renewed at most.
const KEPT_EVERY_MIN: Duration = Duration::from_millis(200);
/// The shortest time that nodes grant a reservation.
const TTL_MIN: Duration = Duration::from_secs(1);

/// A request for a [`Reservation`]: await it.
#[derive(Debug)]
#[must_use = "it is sent when it is awaited"]
pub struct ReservationRequest<E = Error> {
    caller: Arc<Caller>,
    check: Check,
    ttl: Duration,
    slots: u64,
    is_renewed: bool,
    fails_with: FailsWith<E>,
}

impl<E: ErrorType> ReservationRequest<E> {
    pub(crate) fn new(caller: Arc<Caller>, check: Check) -> Self {
        let check = check.with_id(true);
        Self { caller, check, ttl: TTL, slots: 1, is_renewed: false, fails_with: PhantomData }
    }

    /// When the reservation ends, so that all its hits stay charged if this process fails: 1 s to 24 h. The default is
    /// a minute.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// How many slots it takes of each `Concurrency` limit. The default is 1.
    pub fn slots(mut self, slots: u64) -> Self {
        self.slots = slots;
        self
    }

    /// How long to wait if the reservation would be denied, as [`Check::wait`]. The default is not to wait.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.check = self.check.wait(wait);
        self
    }

    /// Renews the reservation until it is settled or dropped.
    pub fn renewed(mut self) -> Self {
        self.is_renewed = true;
        self
    }

    /// `interest` is closed when the caller has given up.
    async fn send(self, interest: oneshot::Sender<()>) -> Result<Reservation<E>, CodedError> {
        let pending = PendingDecision::begin(&self.caller, Operation::Reserve, &self.check);
        let (result, hold) = match self.ask_in_rounds(interest).await {
            Ok((decision, hold)) => (Ok(decision), hold),
            Err(error) => (Err(error), None),
        };
        let decision = pending.finish(result)?;
        if !decision.admitted {
            return Err(Error::Denied(Box::new(decision)).into());
        }
        let hold = hold.map(|hold| {
            let keeper = self.is_renewed.then(|| tokio::spawn(hold.clone().keep(self.ttl)).abort_handle());
            (hold, keeper)
        });
        Ok(Reservation::new(hold, &self.check, decision))
    }

    async fn ask_in_rounds(&self, mut interest: oneshot::Sender<()>) -> Result<(Decision, Option<Hold>), CodedError> {
        let mut wait = Wait::begin(self.check.longest_wait());
        loop {
            let (decision, hold) = self.ask(&mut wait).await?;
            let continues = tokio::select! {
                biased;
                () = interest.closed() => false,
                continues = wait.continues_after(&decision, &self.caller.activity) => continues,
            };
            if !continues {
                return Ok((decision, hold));
            }
        }
    }

    /// The decision of the nodes, and what they have reserved.
    async fn ask(&self, rounds: &mut Wait) -> Result<(Decision, Option<Hold>), CodedError> {
        #[derive(Serialize)]
        struct Body<'a> {
            #[serde(flatten)]
            check: &'a Check,
            ttl: String,
            slots: u64,
        }
        let Self { caller, check, .. } = self;
        let body = Body { check, ttl: duration(self.ttl), slots: self.slots };
        let call = Call::new(Method::POST, "/v1/holds").purpose(Purpose::Reservation);
        let call = call.json(&body)?.repeatable(true).nonce(NonceUse::Latest);
        let wait = rounds.round();
        let (result, nonce) = caller.ask_and_keep_nonce(&rounds.call(call.clone()), check.domain_name()).await;
        if matches!(result, Err(CodedError { error: Error::Unavailable { may_have_happened: true, .. }, .. })) {
            let call = if wait.is_zero() { call } else { call.waits(WAIT_MIN) };
            let cancel = cancel(Arc::clone(caller), call.nonce(nonce).settles(), self.ttl, Usage::cancelled(check));
            tokio::spawn(caller.activity.track(cancel));
        }
        let mut answer = result?;
        rounds.note(&answer);
        let decision = read_decision(&mut answer, check, &caller.throttle)?;
        let is_reserved = decision.admitted && !decision.is_unavailable;
        Ok((decision, is_reserved.then(|| Hold::read(Arc::clone(caller), &answer)).transpose()?))
    }
}

impl<E: ErrorType> IntoFuture for ReservationRequest<E> {
    type Output = Result<Reservation<E>, E>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        // In a task of its own it ends even if the caller gives up. The reservation is dropped then, and so refunded.
        Box::pin(async {
            let (interest, _waiting) = oneshot::channel();
            let task = tokio::spawn(Arc::clone(&self.caller.activity).track(self.send(interest)));
            let mut reservation = joined::<_, E>(task).await?;
            reservation.used.get_mut().begin();
            Ok(reservation)
        })
    }
}

/// Gives back what a request without an answer may have reserved: the same request returns that reservation.
async fn cancel(caller: Arc<Caller>, call: Call, ttl: Duration, nothing: Usage) {
    let give_up = Deadline::now().after(ttl).after(SETTLED_AFTER_END);
    let place = caller.backlog.try_acquire();
    while place.is_ok() && !give_up.has_passed() {
        if let Ok(answer) = caller.call(&call).await {
            // The settlement takes a place of its own.
            drop(place);
            // A denial has no reservation, and after the refusal of its nonce no copy can make one.
            if let Ok(hold) = Hold::read(Arc::clone(&caller), &answer) {
                hold.settle_in_background(nothing, None).await;
            }
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
    if caller.throttle.is_due(Warning::NoRefund) {
        tracing::warn!("a reservation got no answer and was not refunded, so it may stay charged; check the nodes");
    }
}

#[derive(Deserialize)]
struct HoldBody {
    hold: HoldState,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HoldState {
    id: String,
    expires_in_seconds: f64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Renewed {
    expires_in_seconds: f64,
}

/// Hits and costs that are charged until their real number is known.
///
/// Count what is used with [`add`](Self::add). [`settle`](Self::settle) charges that number instead of the reserved
/// one. Dropping the reservation does the same in the background, so nothing that was counted is lost if the work
/// fails. If the process ends before that, the reserved hits stay charged.
///
/// Count [costs](Check::cost) in the same way with [`add_cost`](Self::add_cost). With costs, the hits stand for the
/// request itself, so they stay as reserved unless you call `add`. If you count nothing, all costs are refunded. If you
/// count anything, a reserved unit that you did not count stays charged, so count 0 to refund it.
#[derive(Debug)]
#[must_use = "it is settled when it is dropped"]
pub struct Reservation<E = Error> {
    hold: Option<(Hold, Option<AbortHandle>)>,
    used: Mutex<Usage>,
    decision: Decision,
    /// It waits or takes a single hit, so its holder may expect it to stay charged.
    resembles_check: bool,
    runtime: Handle,
    fails_with: FailsWith<E>,
}

/// A reservation on the nodes.
#[derive(Clone, Debug)]
struct Hold {
    caller: Arc<Caller>,
    path: String,
    /// Without renewals.
    end: Deadline,
}

/// A settlement in the background. It is dropped unfinished if its runtime ends first.
struct Unsettled {
    hold: Hold,
    used: Usage,
    is_finished: bool,
}

impl Drop for Unsettled {
    fn drop(&mut self) {
        if !self.is_finished && self.hold.caller.throttle.is_due(Warning::SettlementInterrupted) {
            tracing::warn!(
                hits = self.used.hits(),
                costs = ?self.used.costs(),
                "the runtime ended before a reservation was settled, so all of it may stay charged; await \
                 `Client::drain` before the runtime ends"
            );
        }
    }
}

impl<E: ErrorType> Reservation<E> {
    fn new(hold: Option<(Hold, Option<AbortHandle>)>, check: &Check, decision: Decision) -> Self {
        Self {
            hold,
            used: Mutex::new(Usage::cancelled(check)),
            decision,
            resembles_check: check.requested_hits() == 1 || !check.longest_wait().is_zero(),
            runtime: Handle::current(),
            fails_with: PhantomData,
        }
    }

    /// Counts hits that were used, in addition to those counted before. They may exceed the reserved ones.
    pub fn add(&self, hits: u64) {
        self.used.lock().add(hits);
    }

    /// Like [`add`](Self::add), for a cost in this unit, which need not have been reserved. Nodes refuse to settle more
    /// than 8 units, or more than 10^15 of one.
    pub fn add_cost(&self, unit: &str, cost: u64) {
        self.used.lock().add_cost(unit, cost);
    }

    /// The hits counted so far.
    pub fn used(&self) -> u64 {
        self.used.lock().hits()
    }

    /// The cost counted so far in this unit.
    pub fn used_in(&self, unit: &str) -> u64 {
        self.used.lock().cost(unit)
    }

    /// The hits that are reserved: fewer than requested only if the check was [partial](Check::partial). It is 0 if no
    /// node decided, and [`OnUnavailable::Allow`](crate::OnUnavailable::Allow) admitted the request.
    pub fn granted(&self) -> u64 {
        self.decision.granted
    }

    /// The state of the limits after the reservation.
    pub fn decision(&self) -> &Decision {
        &self.decision
    }

    /// Charges the hits and costs counted so far instead of the reserved ones, and returns what became of the hits.
    ///
    /// # Errors
    /// After [`Error::Unavailable`] the client continues in the background. [`Error::Ended`] if the reservation ended
    /// more than a minute ago: then the reserved hits stay charged.
    pub async fn settle(self) -> Result<Settlement, E> {
        Ok(self.settle_by_unit().await?.hits)
    }

    /// Like [`settle`](Self::settle), but also returns what became of each cost.
    ///
    /// # Errors
    /// As for `settle`.
    pub async fn settle_by_unit(mut self) -> Result<SettlementByUnit, E> {
        let Some((hold, keeper)) = self.hold.take() else { return Ok(SettlementByUnit::default()) };
        let used = self.take_usage(&hold);
        let activity = Arc::clone(&hold.caller.activity);
        let (interest, _waiting) = oneshot::channel::<()>();
        // In a task of its own it ends even if the caller gives up.
        let settle = async move {
            let result = hold.settle(&used).await;
            if result.as_ref().is_err_and(|coded| coded.error.is_unavailable()) {
                tokio::spawn(hold.settle_in_background(used, keeper));
                return result;
            }
            if let Some(keeper) = keeper {
                keeper.abort();
            }
            if let Err(coded) = &result
                && interest.is_closed()
            {
                hold.warn_of_failed_settlement(&coded.error, &used);
            }
            result
        };
        joined(tokio::spawn(activity.track(settle))).await
    }
}

impl<E> Reservation<E> {
    /// What is to be settled.
    fn take_usage(&mut self, hold: &Hold) -> Usage {
        let used = std::mem::take(self.used.get_mut());
        mistakes::warn_of_uncounted_units(&hold.caller.throttle, &used.uncounted_units());
        if self.resembles_check && used.refunds_by_default() {
            mistakes::warn_of_refunded_turn(&hold.caller.throttle, &self.decision);
        }
        if used.hits() > 0 {
            mistakes::warn_of_unused_hits(&hold.caller.throttle, &self.decision);
        }
        used
    }
}

impl<E> Drop for Reservation<E> {
    fn drop(&mut self) {
        if let Some((hold, keeper)) = self.hold.take() {
            let used = self.take_usage(&hold);
            self.runtime.spawn(hold.settle_in_background(used, keeper));
        }
    }
}

impl Hold {
    fn read(caller: Arc<Caller>, answer: &Answer) -> Result<Self, Error> {
        let HoldBody { hold } = answer.parse()?;
        let end = answer.sent.after(seconds(hold.expires_in_seconds));
        Ok(Self { caller, path: format!("/v1/holds/{}", hold.id), end })
    }

    async fn settle(&self, used: &Usage) -> Result<SettlementByUnit, CodedError> {
        let call = Call::new(Method::POST, format!("{}/settle", self.path)).json(&used.body())?;
        let answer = self.caller.call(&call.repeatable(true).settles()).await?;
        match answer.status {
            StatusCode::OK => {
                let settled: SettlementByUnit = answer.parse()?;
                mistakes::warn_of_unused_costs(&self.caller.throttle, &settled.unused_costs);
                Ok(settled)
            }
            StatusCode::NOT_FOUND => Err(answer.coded(Error::Ended("the reservation".to_owned()))),
            _ => Err(answer.refused()),
        }
    }

    /// The task that settles a reservation for which no caller waits.
    fn settle_in_background(self, used: Usage, keeper: Option<AbortHandle>) -> impl Future<Output = ()> {
        if let Some(keeper) = keeper {
            keeper.abort();
        }
        let activity = Arc::clone(&self.caller.activity);
        let unsettled = Unsettled { hold: self, used, is_finished: false };
        activity.track(async move {
            // Otherwise the block would capture only the fields that it names.
            let mut unsettled = unsettled;
            unsettled.hold.settle_persistently(&unsettled.used).await;
            unsettled.is_finished = true;
        })
    }

    /// Tries until a node answers, or until nobody can settle the reservation any more.
    async fn settle_persistently(&self, used: &Usage) {
        let give_up = self.end.max(Deadline::now()).after(SETTLED_AFTER_END);
        let mut place = None;
        while let Err(CodedError { error, .. }) = self.settle(used).await {
            place = place.or_else(|| self.caller.backlog.try_acquire().ok());
            if !error.is_unavailable() || give_up.has_passed() || place.is_none() {
                return self.warn_of_failed_settlement(&error, used);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn warn_of_failed_settlement(&self, error: &Error, used: &Usage) {
        let warning = match error {
            Error::Ended(_) => Warning::SettlementTooLate,
            Error::Unavailable { .. } => Warning::SettlementUnanswered,
            _ => Warning::SettlementRefused,
        };
        if self.caller.throttle.is_due(warning) {
            let hits = used.hits();
            let costs = used.costs();
            tracing::warn!(%error, hits, ?costs, "a reservation was not settled, so all of it stays charged");
        }
    }

    /// Renews the reservation for as long as this runs.
    async fn keep(mut self, ttl: Duration) {
        loop {
            // A limit on slots may allow less than `ttl`.
            let left = ttl.min(self.end.remaining());
            tokio::time::sleep((left / 3).max(KEPT_EVERY_MIN)).await;
            // A node that hangs must leave time for another one before the reservation expires.
            let deadline = self.caller.deadline_for(left.max(TTL_MIN) / 3).min(self.caller.deadline);
            let call = Call::new(Method::POST, format!("{}/renew", self.path)).json(&json!({ "ttl": duration(ttl) }));
            let Ok(call) = call else { return };
            match self.caller.call(&call.purpose(Purpose::FollowUp).repeatable(true).urgent().deadline(deadline)).await
            {
                Ok(answer) if answer.status == StatusCode::OK => {
                    if let Ok(Renewed { expires_in_seconds }) = answer.parse() {
                        self.end = answer.sent.after(seconds(expires_in_seconds));
                    }
                }
                Ok(answer) => {
                    let error = answer.refused();
                    if self.caller.throttle.is_due(Warning::RenewalRefused) {
                        tracing::warn!(%error, "a reservation was not renewed, and has ended");
                    }
                    return;
                }
                Err(error) => tracing::debug!(%error, "a reservation was not renewed yet"),
            }
        }
    }
}
