//! The entry point for the APIs: matches a request, has it decided, and matches it again if the policies have changed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::{
    Charge, Command, Decision, DecommissionOutcome, EncodedCommands, Enforcement, HoldId, LimitState, Matched,
    OnUnavailable, Outcome, PolicyName, Request, Rules, SmallVec, StateMachine, TooLarge,
};

use super::freshness::{FORGOTTEN, Freshness};
use super::leases::Leases;
use super::outbox::{Outbox, Purpose};
use super::recent_denials::RecentDenials;
use super::usage::Usage;
use super::waiters::Waiters;
use super::{Consistency, Courier, REQUEST_BYTES_MAX, Unavailable, UnavailableReason, Verdict};
use crate::consensus::{Changes, Consensus, StateObserver};
use crate::peers::usage::UsageAnswer;
use crate::platform::{Instant, Platform};

/// How long a request waits for a feature level.
const LEVEL_WAIT: Duration = Duration::from_secs(1);
/// How long a node that is stopping waits until its leases are returned.
const RETURN_TIMEOUT: Duration = Duration::from_secs(1);
/// A node denies a request by itself only if the request would still be denied after this time: 50 ms.
const DENIED_NS_MIN: u64 = 50_000_000;
/// The first and the longest pause before a request is decided again for which leases were recalled.
pub(super) const RECALL_PAUSE: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(50);

pub struct Limiter<P: Platform> {
    pub(super) consensus: Consensus<P>,
    pub courier: Arc<Courier<P>>,
    pub(super) commits: Arc<Outbox<P>>,
    pub(super) reads: Arc<Outbox<P>>,
    pub(super) waiters: Arc<Waiters>,
    pub(super) leases: Arc<Leases<P>>,
    recent_denials: RecentDenials,
    pub(super) freshness: Arc<Freshness<P>>,
    pub(super) usage: Usage<P>,
}

/// What became of a request.
enum Evaluated {
    Decided(Decision),
    /// It must be matched again, because the policies have changed.
    Outdated,
    /// It waits until nodes have returned leases. Contains the denial if they return nothing.
    Recalled(Decision),
}

#[derive(Clone, Copy)]
enum Action {
    Decide,
    Check(Consistency),
    Reset,
}

impl<P: Platform> Limiter<P> {
    pub fn new(consensus: Consensus<P>, courier: Arc<Courier<P>>) -> Self {
        let commits = Arc::new(Outbox::new(Purpose::Commit, Arc::clone(&courier)));
        let reads = Arc::new(Outbox::new(Purpose::Read, Arc::clone(&courier)));
        let waiters = Arc::new(Waiters::default());
        let leases = Arc::new(Leases::new(Arc::clone(&commits)));
        let observer = Observer { waiters: Arc::clone(&waiters), leases: Arc::clone(&leases) };
        consensus.state().set_observer(Arc::new(observer));
        let freshness = Arc::new(Freshness::new(consensus.clone(), Arc::clone(&courier)));
        let recent_denials = RecentDenials::default();
        Self { consensus, courier, commits, reads, waiters, leases, recent_denials, freshness, usage: Usage::default() }
    }

    /// Checks that this node belongs to a cluster, without which there are no decisions.
    pub(super) fn check_joined(&self, rules: &Rules) -> Result<(), UnavailableReason> {
        if self.consensus.link().was_removed() {
            Err(UnavailableReason::Removed)
        } else if rules.is_bootstrapped() {
            Ok(())
        } else {
            Err(UnavailableReason::NotJoined)
        }
    }

    /// Whether all members can read what came with this feature level. Older ones would stop at it. A new cluster knows it a
    /// moment after it is ready.
    pub(super) async fn reaches(&self, level: u32) -> bool {
        P::timeout(LEVEL_WAIT, self.consensus.state().reached(level)).await.is_some()
    }

    /// Returns leases in time, for the lifetime of the node.
    pub fn keep_leases(&self) -> impl Future<Output = ()> + Send + use<P> {
        Arc::clone(&self.leases).run()
    }

    /// Returns all leases, because the node is stopping. Takes at most a second.
    pub async fn return_leases(&self) {
        P::timeout(RETURN_TIMEOUT, self.leases.close()).await;
    }

    /// Number of leases that this node holds, and of requests that it has admitted from leases.
    pub fn leased(&self) -> (usize, u64) {
        (self.leases.held(), self.leases.admitted())
    }

    /// What clients have used on this node recently: of one policy, or of those that are used most.
    pub fn usage(&self, policy: Option<&PolicyName>) -> UsageAnswer {
        self.usage.answer(&self.consensus.state().rules(), policy)
    }

    pub fn waiting(&self) -> usize {
        self.commits.waiting() + self.reads.waiting()
    }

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
        self.evaluate(requests, Action::Decide, deadline).await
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

    /// Waits until other nodes no longer decide by themselves as they did before a change. Afterwards no client sees the
    /// state before it, whichever node it asks.
    pub(super) async fn others_forget(&self, span: Duration) {
        if self.consensus.view().membership.members.len() > 1 {
            P::sleep(span).await;
        }
    }

    /// Records in the log that a member is leaving; the leader's autopilot removes it. Idempotent.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether this was recorded.
    pub async fn decommission(&self, member: u64, deadline: Duration) -> Result<DecommissionOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        Ok(self.courier.decommission(member, P::now() + deadline).await?)
    }

    /// Waits until this node has applied `revision`, so that a client that knows this revision finds it here.
    pub(super) async fn follow(&self, revision: u64, until: Instant<P>) {
        let state = self.consensus.state();
        let caught_up = async {
            let mut rules = state.rules();
            while rules.revision() < revision {
                rules = state.rules_other_than(&rules).await;
            }
        };
        P::timeout(until.saturating_duration_since(P::now()), caught_up).await;
    }

    /// Sends one command and returns its outcome. `asked` describes the command in log messages.
    pub(super) async fn one<Answer: TryFrom<Outcome, Error = Outcome>>(
        &self,
        outbox: &Arc<Outbox<P>>,
        asked: &str,
        command: Command,
        until: Instant<P>,
    ) -> Result<Answer, UnavailableReason> {
        let mut outcomes = outbox.submit(EncodedCommands::from_iter([command]), until).await?;
        let unexpected = &self.courier.unexpected;
        let outcome = outcomes.pop().ok_or_else(|| unexpected.note(asked, &outcomes))?;
        if !Arc::ptr_eq(outbox, &self.reads) {
            // It may have given hits or slots back.
            self.freshness.forget();
        }
        Answer::try_from(outcome).map_err(|outcome| unexpected.note(asked, &outcome))
    }

    async fn evaluate_one(
        &self,
        request: &Request,
        action: Action,
        deadline: Duration,
    ) -> Result<Verdict, Unavailable> {
        let verdict = self.evaluate(std::slice::from_ref(request), action, deadline).await.pop();
        verdict.unwrap_or_else(|| Err(UnavailableReason::Deadline.into()))
    }

    /// Returns one verdict for each request, in their order. Requests whose policies have changed meanwhile are matched
    /// and evaluated again, and so are those that were denied while other nodes hold leases.
    async fn evaluate(
        &self,
        requests: &[Request],
        action: Action,
        deadline: Duration,
    ) -> Vec<Result<Verdict, Unavailable>> {
        let began = P::now();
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
            let answers = self.send(action, &matched, commands, until).await;
            let (mut again, mut is_outdated) = (Vec::new(), false);
            for ((at, matched), answer) in open.into_iter().zip(matched).zip(answers) {
                verdicts[at] = match answer {
                    Ok(Evaluated::Outdated) => {
                        is_outdated = true;
                        again.push(at);
                        continue;
                    }
                    // Leases are returned within milliseconds, unless their node has failed.
                    Ok(Evaluated::Recalled(_)) if gives_back(action, &matched) || P::now() < began + deadline / 2 => {
                        again.push(at);
                        continue;
                    }
                    Ok(Evaluated::Decided(decision) | Evaluated::Recalled(decision)) => {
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
        let encode = |commands: &mut EncodedCommands, matched: &Matched| {
            commands.push(&command(action, matched));
            let bytes = commands.bytes();
            if bytes > REQUEST_BYTES_MAX { Err(TooLarge { bytes, max: REQUEST_BYTES_MAX }) } else { Ok(()) }
        };
        let (mut all, mut commands) = (VecDeque::with_capacity(open.len()), EncodedCommands::default());
        for at in open.iter() {
            let matched = rules.match_request(&requests[*at]);
            // Nothing of a batch that is too large is decided, not even here.
            if open.len() > 1 {
                encode(&mut commands, &matched)?;
            }
            all.push_back(matched);
        }
        // Earlier requests of a batch come first, so this ends at the first that needs the cluster.
        for at in open.iter().take_while(|_| matches!(action, Action::Decide)) {
            let request = &requests[*at];
            let Some(decision) = all.front().and_then(|first| self.decide_here(rules, request, first)) else { break };
            let Some(matched) = all.pop_front() else { break };
            self.usage.note(rules, request, &matched, &decision);
            verdicts[*at] = Ok(Verdict::new(Arc::clone(rules), matched, decision));
        }
        open.drain(..open.len() - all.len());
        if commands.count() != all.len() {
            commands = EncodedCommands::default();
            all.iter().try_for_each(|matched| encode(&mut commands, matched))?;
        }
        Ok((all.into(), commands))
    }

    /// Decides a request without the cluster, if a lease covers it, or if it was denied before and still is.
    fn decide_here(&self, rules: &Rules, request: &Request, matched: &Matched) -> Option<Decision> {
        let new_id = || lease_id::<P>(rules, request);
        if let Some(admitted) = matched.is_leased.then(|| self.leases.admit(matched, new_id)).flatten() {
            #[cfg(feature = "testing")]
            self.consensus.state().read(|state| {
                let step =
                    crate::probe::Step::Leased { hold: admitted.0, hits: matched.charges[0].hits.unsigned_abs() };
                crate::probe::show(&step, state);
            });
            return Some(admitted.1);
        }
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
    ) -> Vec<Result<Evaluated, UnavailableReason>> {
        // Nothing would be charged, so no log entry is needed.
        let charges_nothing = matched.iter().flat_map(|matched| &matched.charges).all(|charge| charge.hits == 0);
        let outcomes = match action {
            Action::Check(Consistency::Local) => {
                let now = self.consensus.clock().now();
                let to_command = |matched| command(action, matched);
                Ok(self.consensus.state().read(|state| {
                    matched.iter().map(|matched| state.evaluate(now, &to_command(matched))).collect::<Vec<_>>()
                }))
            }
            Action::Check(Consistency::Linearizable) => self.reads.submit(commands, until).await,
            Action::Decide if charges_nothing => self.reads.submit(commands, until).await,
            Action::Decide if self.would_deny(matched) => match self.reads.submit(commands.clone(), until).await {
                Ok(outcomes) if outcomes.iter().all(is_denied) => Ok(outcomes),
                // The leader knows better, or does not answer.
                _ => self.commits.submit(commands, until).await,
            },
            Action::Decide | Action::Reset => self.commits.submit(commands, until).await,
        };
        match outcomes {
            Ok(outcomes) => outcomes.into_iter().map(|outcome| self.answer(action, outcome)).collect(),
            Err(reason) => matched.iter().map(|_| Err(reason)).collect(),
        }
    }

    /// Whether this node would deny all of these requests. If the leader confirms that, nothing has to be written. So
    /// clients that go on after they have used up their quota cost little.
    fn would_deny(&self, matched: &[Matched]) -> bool {
        matched.iter().all(|matched| self.recent_denials.may_contain(matched))
            && matched.iter().all(|matched| self.own_denial(matched).is_some())
    }

    fn answer(&self, action: Action, outcome: Outcome) -> Result<Evaluated, UnavailableReason> {
        match (action, outcome) {
            (_, Outcome::Rematch) => Ok(Evaluated::Outdated),
            (Action::Reset, Outcome::Reset) => {
                Ok(Evaluated::Decided(Decision { admitted: true, limits: SmallVec::new() }))
            }
            (Action::Decide | Action::Reset, Outcome::Recalled(decision)) => Ok(Evaluated::Recalled(decision)),
            (Action::Decide | Action::Check(_), Outcome::Decided(decision) | Outcome::Recalled(decision)) => {
                Ok(Evaluated::Decided(decision))
            }
            (Action::Decide | Action::Check(_), Outcome::CountersFull(_)) => Err(UnavailableReason::CountersFull),
            (_, outcome) => Err(self.courier.unexpected.note("for a decision", &outcome)),
        }
    }
}

fn lease_id<P: Platform>(rules: &Rules, request: &Request) -> HoldId {
    HoldId(rules.id_in(&request.domain, P::random()))
}

fn gives_back(action: Action, matched: &Matched) -> bool {
    matches!(action, Action::Reset) || matched.charges.iter().any(|charge| charge.hits < 0)
}

/// Passes on what the applied state changes for this node.
struct Observer<P: Platform> {
    waiters: Arc<Waiters>,
    leases: Arc<Leases<P>>,
}

impl<P: Platform> StateObserver for Observer<P> {
    fn changed(&self, changes: Changes) {
        self.leases.recall(&changes.recalled_leases);
        self.waiters.changed(changes.locks, &changes.called_holds);
    }

    fn replaced(&self, machine: &StateMachine) {
        self.waiters.replaced(machine);
    }
}

fn is_denied(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Decided(decision) if !decision.admitted)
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
