//! Matches a request, has it decided, and matches it again if the policies have changed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::{
    Charge, Command, Decision, EncodedCommands, Enforcement, LimitState, Matched, OnUnavailable, Outcome, Request,
    ReservationId, Rules, SmallVec, TooLarge,
};

use super::freshness::FORGOTTEN;
use super::outbox::Outcomes;
use super::{Consistency, Limiter, REQUEST_BYTES_MAX, Unavailable, UnavailableReason, Verdict};
use crate::platform::{Instant, Platform};

/// A node denies a request by itself only if the request would still be denied after this time: 50 ms.
const DENIED_NS_MIN: u64 = 50_000_000;
/// The first and the longest pause before a request is decided again for which leases were recalled.
pub(super) const RECALL_PAUSE: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// What became of a request.
enum Evaluated {
    Decided(Decision),
    /// It must be matched again, because the policies have changed.
    Outdated,
    /// It waits until nodes have returned leases.
    Recalled,
}

#[derive(Clone, Copy)]
enum Action {
    Decide,
    Check(Consistency),
    Reset,
}

impl<P: Platform> Limiter<P> {
    /// Decides a request. It is charged if it is admitted, and changes nothing if it is denied. With 0 hits it only
    /// reads, like [`check`](Self::check).
    ///
    /// # Errors
    /// When there is no decision within `deadline`. The request may still have been charged.
    pub async fn decide(&self, request: &Request, deadline: Duration) -> Result<Verdict, Unavailable> {
        self.evaluate_one(request, Action::Decide, deadline).await
    }

    /// Decides requests one by one, in order. Each sees the charges of those before it. Only those that must wait until
    /// leases are returned come after the others.
    pub async fn decide_all(&self, requests: &[Request], deadline: Duration) -> Vec<Result<Verdict, Unavailable>> {
        self.evaluate(requests, Action::Decide, P::now(), deadline).await
    }

    /// Evaluates a request without charging it.
    ///
    /// # Errors
    /// When there is no result within `deadline`.
    pub async fn check(
        &self,
        request: &Request,
        consistency: Consistency,
        deadline: Duration,
    ) -> Result<Verdict, Unavailable> {
        self.evaluate_one(request, Action::Check(consistency), deadline).await
    }

    /// Resets the counters that a request matches, as if they had never been used.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect.
    pub async fn reset(&self, request: &Request, deadline: Duration) -> Result<(), Unavailable> {
        self.evaluate_one(request, Action::Reset, deadline).await?;
        self.others_forget(FORGOTTEN).await;
        Ok(())
    }

    /// Like [`evaluate`](Self::evaluate), without its lists. They would take a third of the allocations of a request.
    async fn evaluate_one(
        &self,
        request: &Request,
        action: Action,
        deadline: Duration,
    ) -> Result<Verdict, Unavailable> {
        let rules = self.consensus.state().rules();
        self.check_joined(&rules)?;
        let matched = rules.match_request(request);
        if let Some(decision) = self.decide_here(action, &rules, request, &matched) {
            return Ok(Verdict::new(rules, matched, decision));
        }
        let (began, mut commands) = (P::now(), EncodedCommands::default());
        encode(&mut commands, action, &matched).map_err(UnavailableReason::TooLarge)?;
        let outcomes = self.send(action, std::slice::from_ref(&matched), commands, began + deadline).await;
        let outcome = outcomes.and_then(|mut outcomes| outcomes.pop().ok_or(UnavailableReason::Internal));
        match outcome.and_then(|outcome| self.answer(action, &matched, outcome, began + deadline / 2)) {
            Ok(Evaluated::Decided(decision)) => Ok(self.to_verdict(action, &rules, request, matched, decision)),
            Ok(Evaluated::Outdated | Evaluated::Recalled) => {
                // Nothing was charged. Boxed, because it is rare and large.
                let again = Box::pin(self.evaluate(std::slice::from_ref(request), action, began, deadline));
                again.await.pop().unwrap_or_else(|| Err(UnavailableReason::Deadline.into()))
            }
            Err(reason) => Err(unavailable(reason, &rules, &matched.charges)),
        }
    }

    /// Returns one verdict for each request, in their order. Requests whose policies have changed meanwhile are matched
    /// and evaluated again, and so are those that were denied while other nodes hold leases.
    async fn evaluate(
        &self,
        requests: &[Request],
        action: Action,
        began: Instant<P>,
        deadline: Duration,
    ) -> Vec<Result<Verdict, Unavailable>> {
        let until = began + deadline;
        let mut rules = self.consensus.state().rules();
        if let Err(reason) = self.check_joined(&rules) {
            return requests.iter().map(|_| Err(reason.into())).collect();
        }
        let mut verdicts: Vec<_> = requests.iter().map(|_| Err(UnavailableReason::Deadline.into())).collect();
        let mut open: Vec<usize> = (0..requests.len()).collect();
        let mut recall_pause = RECALL_PAUSE;
        while !open.is_empty() {
            let (matched, commands) = match self.prepare(action, &rules, requests, &mut open, &mut verdicts) {
                Ok(prepared) => prepared,
                Err(too_large) => {
                    for at in open {
                        verdicts[at] = Err(UnavailableReason::TooLarge(too_large).into());
                    }
                    break;
                }
            };
            if open.is_empty() {
                break;
            }
            let mut outcomes = self.send(action, &matched, commands, until).await.map(IntoIterator::into_iter);
            let (mut again, mut is_outdated) = (Vec::new(), false);
            for (at, matched) in open.into_iter().zip(matched) {
                let outcomes = outcomes.as_mut().map_err(|reason| *reason);
                let outcome = outcomes.and_then(|outcomes| outcomes.next().ok_or(UnavailableReason::Internal));
                let answer = outcome.and_then(|outcome| self.answer(action, &matched, outcome, began + deadline / 2));
                verdicts[at] = match answer {
                    Ok(Evaluated::Outdated) => {
                        is_outdated = true;
                        again.push(at);
                        continue;
                    }
                    Ok(Evaluated::Recalled) => {
                        again.push(at);
                        continue;
                    }
                    Ok(Evaluated::Decided(decision)) => {
                        Ok(self.to_verdict(action, &rules, &requests[at], matched, decision))
                    }
                    Err(reason) => Err(unavailable(reason, &rules, &matched.charges)),
                };
            }
            open = again;
            if is_outdated {
                // The log is ahead of this node, or was when the commands were evaluated. Wait for the newer rules.
                let Some(newer) = self.rules_other_than(&rules, until).await else {
                    for at in open {
                        let charges = rules.match_request(&requests[at]).charges;
                        verdicts[at] = Err(unavailable(UnavailableReason::Deadline, &rules, &charges));
                    }
                    break;
                };
                rules = newer;
            } else if !open.is_empty() {
                P::sleep(recall_pause).await;
                recall_pause = (2 * recall_pause).min(PAUSE_MAX);
            }
        }
        verdicts
    }

    /// Matches the open requests and encodes their commands. Decides those that this node can decide by itself, which are
    /// no longer open then.
    ///
    /// # Errors
    /// When the commands take more than [`REQUEST_BYTES_MAX`]. The reported size is that of all commands up to there. The
    /// rest is not even matched, because a few bytes of a request may match thousands of policies.
    fn prepare(
        &self,
        action: Action,
        rules: &Arc<Rules>,
        requests: &[Request],
        open: &mut Vec<usize>,
        verdicts: &mut [Result<Verdict, Unavailable>],
    ) -> Result<(Vec<Matched>, EncodedCommands), TooLarge> {
        let (mut all, mut commands) = (VecDeque::with_capacity(open.len()), EncodedCommands::default());
        for at in open.iter() {
            let matched = rules.match_request(&requests[*at]);
            // Nothing of a batch that is too large is decided, not even here.
            if open.len() > 1 {
                encode(&mut commands, action, &matched)?;
            }
            all.push_back(matched);
        }
        // Earlier requests of a batch come first, so this ends at the first that needs the cluster.
        for at in open.iter() {
            let decision = all.front().and_then(|first| self.decide_here(action, rules, &requests[*at], first));
            let Some(decision) = decision else { break };
            let Some(matched) = all.pop_front() else { break };
            verdicts[*at] = Ok(Verdict::new(Arc::clone(rules), matched, decision));
        }
        open.drain(..open.len() - all.len());
        if commands.count() != all.len() {
            commands = EncodedCommands::default();
            all.iter().try_for_each(|matched| encode(&mut commands, action, matched))?;
        }
        Ok((all.into(), commands))
    }

    /// Decides a request without the cluster, if a lease covers it, or if it was denied before and still is.
    fn decide_here(&self, action: Action, rules: &Rules, request: &Request, matched: &Matched) -> Option<Decision> {
        let Action::Decide = action else { return None };
        let decision = self.admit_from_lease(rules, request, matched).or_else(|| self.repeat_denial(matched))?;
        self.usage.note(rules, request, matched, &decision);
        Some(decision)
    }

    fn admit_from_lease(&self, rules: &Rules, request: &Request, matched: &Matched) -> Option<Decision> {
        let admitted = matched.is_leased.then(|| self.leases.admit(matched, || lease_id::<P>(rules, request)))??;
        #[cfg(feature = "testing")]
        self.consensus.state().read(|state| {
            let step =
                crate::probe::Step::Leased { reservation: admitted.0, hits: matched.charges[0].hits.unsigned_abs() };
            crate::probe::show(&step, state);
        });
        Some(admitted.1)
    }

    fn repeat_denial(&self, matched: &Matched) -> Option<Decision> {
        if !self.recent_denials.may_contain(matched) || !self.freshness.is_recent() {
            return None;
        }
        // This node's clock may be a little behind the leader's, so it does not decide the last moments.
        let lasts = |limit: &LimitState| !limit.exceeded || limit.retry_ns > DENIED_NS_MIN;
        self.own_denial(matched).filter(|decision| decision.limits.iter().all(lasts))
    }

    /// The denial of a request by this node's own state, if that would deny it.
    fn own_denial(&self, matched: &Matched) -> Option<Decision> {
        let now = self.consensus.clock().now();
        // While a batch is applied, it is faster to have the request decided than to wait.
        match self.consensus.state().try_read(|state| state.evaluate(now, &command(Action::Decide, matched)))? {
            Outcome::Decided(decision) if !decision.admitted => Some(decision),
            _ => None,
        }
    }

    fn to_verdict(
        &self,
        action: Action,
        rules: &Arc<Rules>,
        request: &Request,
        matched: Matched,
        decision: Decision,
    ) -> Verdict {
        if matches!(action, Action::Decide) {
            self.usage.note(rules, request, &matched, &decision);
            if matched.is_leased && decision.admitted {
                self.leases.note_admitted(rules, &matched, || lease_id::<P>(rules, request));
            }
        }
        if !decision.admitted {
            self.recent_denials.note(&matched);
        }
        if gives_back(action, &matched) {
            self.freshness.forget();
        }
        Verdict::new(Arc::clone(rules), matched, decision)
    }

    /// Waits for other rules than these; `None` if there are none in time.
    pub(super) async fn rules_other_than(&self, known: &Arc<Rules>, until: Instant<P>) -> Option<Arc<Rules>> {
        let remaining = until.saturating_duration_since(P::now());
        P::timeout(remaining, self.consensus.state().rules_other_than(known)).await
    }

    async fn send(
        &self,
        action: Action,
        matched: &[Matched],
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<Outcomes, UnavailableReason> {
        // Nothing would be charged, so no log entry is needed.
        let charges_nothing = matched.iter().flat_map(|matched| &matched.charges).all(|charge| charge.hits == 0);
        match action {
            Action::Check(Consistency::Local) => {
                let now = self.consensus.clock().now();
                let to_command = |matched| command(action, matched);
                Ok(self
                    .consensus
                    .state()
                    .read(|state| matched.iter().map(|matched| state.evaluate(now, &to_command(matched))).collect()))
            }
            Action::Check(Consistency::Linearizable) => self.reads.submit(commands, until).await,
            Action::Decide if charges_nothing => self.reads.submit(commands, until).await,
            Action::Decide if self.would_deny(matched) => match self.reads.submit(commands.clone(), until).await {
                Ok(outcomes) if outcomes.iter().all(is_denied) => Ok(outcomes),
                // The leader knows better, or does not answer.
                _ => self.commits.submit(commands, until).await,
            },
            Action::Decide | Action::Reset => self.commits.submit(commands, until).await,
        }
    }

    /// Whether this node would deny all of these requests. If the leader confirms that, nothing has to be written. So
    /// clients that go on after they have used up their quota cost little.
    fn would_deny(&self, matched: &[Matched]) -> bool {
        matched.iter().all(|matched| self.recent_denials.may_contain(matched))
            && matched.iter().all(|matched| self.own_denial(matched).is_some())
    }

    /// Leases are returned within milliseconds, unless their node has failed. After `recalled_until` the denial stands.
    fn answer(
        &self,
        action: Action,
        matched: &Matched,
        outcome: Outcome,
        recalled_until: Instant<P>,
    ) -> Result<Evaluated, UnavailableReason> {
        match (action, outcome) {
            (_, Outcome::Rematch) => Ok(Evaluated::Outdated),
            (Action::Reset, Outcome::Reset) => {
                Ok(Evaluated::Decided(Decision { admitted: true, limits: SmallVec::new() }))
            }
            (Action::Decide | Action::Reset, Outcome::Recalled(_))
                if gives_back(action, matched) || P::now() < recalled_until =>
            {
                Ok(Evaluated::Recalled)
            }
            (Action::Decide | Action::Check(_), Outcome::Decided(decision) | Outcome::Recalled(decision)) => {
                Ok(Evaluated::Decided(decision))
            }
            (Action::Decide | Action::Check(_), Outcome::CountersFull(_)) => Err(UnavailableReason::CountersFull),
            (_, outcome) => Err(self.courier.unexpected.note("for a decision", &outcome)),
        }
    }
}

fn lease_id<P: Platform>(rules: &Rules, request: &Request) -> ReservationId {
    ReservationId(rules.id_in(&request.domain, P::random()))
}

fn gives_back(action: Action, matched: &Matched) -> bool {
    matches!(action, Action::Reset) || matched.charges.iter().any(|charge| charge.hits < 0)
}

fn is_denied(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Decided(decision) if !decision.admitted)
}

/// Adds the command of a request, unless all of them together take more than [`REQUEST_BYTES_MAX`].
fn encode(commands: &mut EncodedCommands, action: Action, matched: &Matched) -> Result<(), TooLarge> {
    commands.push(&command(action, matched));
    let bytes = commands.bytes();
    if bytes > REQUEST_BYTES_MAX { Err(TooLarge { bytes, max: REQUEST_BYTES_MAX }) } else { Ok(()) }
}

fn command(action: Action, matched: &Matched) -> Command {
    let (revision, charges) = (matched.revision, matched.charges.clone());
    match action {
        Action::Reset => Command::Reset { revision, charges },
        Action::Decide | Action::Check(_) => Command::Decide { revision, charges },
    }
}

/// Allows the request only if at least one enforced policy matches, and all of them set `Allow`.
pub(super) fn unavailable(reason: UnavailableReason, rules: &Rules, charges: &[Charge]) -> Unavailable {
    let mut policies = charges
        .iter()
        .filter_map(|charge| rules.policy(charge.policy))
        .filter(|policy| policy.enforcement == Enforcement::Enforce)
        .peekable();
    let allow = policies.peek().is_some() && policies.all(|policy| policy.on_unavailable == OnUnavailable::Allow);
    Unavailable { reason, on_unavailable: if allow { OnUnavailable::Allow } else { OnUnavailable::Deny } }
}
