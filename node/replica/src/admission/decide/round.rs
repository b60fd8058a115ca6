//! A round matches requests by one set of rules, has them evaluated, and reads their outcomes.
//!
//! This module says what must hold before a round, which outcomes stand, and when the next round may begin. Single, batched and
//! combined checks differ only in how they collect commands, and in that combined checks get no second round.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::feature_level::{ACCOUNTS, EVERYDAY, RESERVATIONS};
use quorate_limits::{Matched, Outcome, Policy, Request, Rules};
use quorate_node_platform::{Instant, Platform};

use super::action::{Action, Operation, Patience, UnmatchedAttempt};
use super::rematch::{Corrections, DESCRIPTORS_AT_ONCE};
use super::undecided::{fails_open, unavailable};
use crate::admission::outage::open_deadline;
use crate::admission::{Consistency, Limiter, Unavailable, UnavailableReason};

/// The first and the longest pause before a request is decided again for which leases were recalled.
const RECALL_PAUSE: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// How often a request looks whether the policies of a node that has just started are in force.
const POLICIES_PAUSE: Duration = Duration::from_millis(10);

/// The outcome that stands for a request, and how the request was matched for it. Both are large, so they stay where they are
/// until their reader takes them.
pub struct Evaluated<'a> {
    pub rules: &'a Arc<Rules>,
    pub matched: &'a mut Matched,
    pub outcome: &'a mut Outcome,
    /// Whether this node has decided by itself.
    pub is_local: bool,
}

pub type Evaluation<'a> = Result<Evaluated<'a>, Unavailable>;

/// The time for all rounds of a request.
pub struct Deadline<P: Platform> {
    pub until: Instant<P>,
    /// Leases are returned within milliseconds, unless their node has failed. After this time a denial stands without them.
    pub recalled_until: Instant<P>,
}

impl<P: Platform> Deadline<P> {
    pub fn after(span: Duration) -> Self {
        let now = P::now();
        Self { until: now + span, recalled_until: now + span / 2 }
    }
}

pub struct Round<'a, P: Platform> {
    limiter: &'a Limiter<P>,
    pub rules: Arc<Rules>,
    corrections: Corrections,
    recall_pause: Duration,
    /// That of the most patient request that needs another round; `None` if none does.
    repeats: Option<Patience>,
}

impl<'a, P: Platform> Round<'a, P> {
    pub fn first(limiter: &'a Limiter<P>) -> Self {
        let rules = limiter.consensus.state().rules();
        Self { limiter, rules, corrections: Corrections::default(), recall_pause: RECALL_PAUSE, repeats: None }
    }

    /// Whether a request can take part in the first round without [`begin`](Self::begin), which may wait or refuse.
    pub fn is_ready_for(&self, action: Action<'_>, request: &Request) -> bool {
        self.limiter.check_joined(&self.rules).is_ok()
            && self.missing_level(action, request).is_none()
            && !self.awaits_policies(action)
    }

    fn missing_level(&self, action: Action<'_>, request: &Request) -> Option<u32> {
        let has_nonce = matches!(action.operation, Operation::Attempt(UnmatchedAttempt { nonce: Some(_), .. }, _));
        if has_nonce && !self.limiter.consensus.state().has_reached(EVERYDAY) {
            return Some(EVERYDAY);
        }
        if !self.rules.level().has_accounts() && request.spends() {
            return Some(ACCOUNTS);
        }
        let is_attempt = matches!(action.operation, Operation::Attempt(..));
        (is_attempt && !self.limiter.consensus.state().has_reached(RESERVATIONS)).then_some(RESERVATIONS)
    }

    fn awaits_policies(&self, action: Action<'_>) -> bool {
        self.limiter.awaits_policies() && !matches!(action.operation, Operation::Read(Consistency::Local))
    }

    /// Waits until the first or the next round can begin, and takes its rules.
    pub async fn begin(&mut self, action: Action<'_>, requests: &[Request], until: Instant<P>) -> Result<(), NoRound> {
        if let Some(patience) = self.repeats.take() {
            return self.begin_again(patience, until).await;
        }
        let limiter = self.limiter;
        limiter.check_joined(&self.rules).map_err(NoRound::Refused)?;
        let level = requests.iter().filter_map(|request| self.missing_level(action, request)).max();
        if let Some(level) = level
            && !limiter.reaches(level).await
        {
            return Err(NoRound::Refused(UnavailableReason::OlderMembers));
        }
        let are_in_force = !self.awaits_policies(action)
            || limiter.policies_in_force(self.deadline_for_policies(action, requests, until)).await;
        self.rules = limiter.consensus.state().rules();
        if are_in_force { Ok(()) } else { Err(NoRound::Undecided(UnavailableReason::AwaitsPolicies)) }
    }

    /// A node that has started during an outage judges by the policies that it has stored.
    fn deadline_for_policies(&self, action: Action<'_>, requests: &[Request], until: Instant<P>) -> Instant<P> {
        match requests {
            [request] if request.descriptors.len() <= DESCRIPTORS_AT_ONCE => {
                self.limiter.deadline_of(action, &self.rules, &[self.rules.match_request(request)], until)
            }
            _ => until,
        }
    }

    async fn begin_again(&mut self, patience: Patience, until: Instant<P>) -> Result<(), NoRound> {
        if !self.corrections.is_outdated {
            P::sleep(self.recall_pause).await;
            self.recall_pause = (2 * self.recall_pause).min(PAUSE_MAX);
            return Ok(());
        }
        let reason = self.corrections.awaits.unwrap_or(UnavailableReason::Deadline);
        let ends_early = reason == UnavailableReason::NoDate && patience == Patience::UntilOutage;
        let shortened = open_deadline(&self.limiter.dateless, until).filter(|_| ends_early);
        let left = shortened.unwrap_or(until).saturating_duration_since(P::now());
        let newer = P::timeout(left, self.limiter.corrected_rules(&self.rules, &self.corrections)).await;
        self.rules = newer.filter(|_| !left.is_zero()).ok_or(NoRound::Undecided(reason))?;
        self.corrections.awaits = None;
        self.corrections.is_outdated = false;
        Ok(())
    }

    /// Turns a match by this round's rules into the charges to send.
    pub fn resolve(&self, action: Action<'_>, matched: &mut Matched) {
        if let Operation::Reset(scope) = action.operation {
            narrow(&self.rules, matched, |policy| scope.contains(policy));
        }
        if let Some(only) = action.only {
            narrow(&self.rules, matched, |policy| only.contains(&policy.name));
        }
        self.limiter.resolve(&self.rules, matched, &self.corrections);
    }

    /// The outcome of a request that this node can decide by itself.
    pub fn outcome_here(&self, action: Action<'_>, request: &Request, matched: &Matched) -> Option<Outcome> {
        action.decides().then(|| self.limiter.decide_here(&self.rules, request, matched))?.map(Outcome::Decided)
    }

    /// `None` if nothing was charged, and the request needs another round.
    pub fn conclude<'b>(
        &'b mut self,
        action: Action<'_>,
        matched: &'b mut Matched,
        outcome: Result<&'b mut Outcome, UnavailableReason>,
        deadline: &Deadline<P>,
    ) -> Option<Evaluation<'b>> {
        let undecided = |reason| Some(Err(unavailable(reason, &self.rules, &matched.charges)));
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(reason) => return undecided(reason),
        };
        let gives_back =
            matches!(action.operation, Operation::Reset(_)) || matched.charges.iter().any(|charge| charge.hits < 0);
        let stands = match outcome {
            Outcome::CountersFull(_) => return undecided(UnavailableReason::CountersFull),
            Outcome::PlanForgotten(it) => return Some(Err(UnavailableReason::PlanForgotten(it.horizon).into())),
            Outcome::Rematch
            | Outcome::OverridesChanged { .. }
            | Outcome::OtherDate(_)
            | Outcome::OtherCalendars(_) => false,
            Outcome::Recalled(_) => {
                matches!(action.operation, Operation::Read(_)) || (!gives_back && P::now() >= deadline.recalled_until)
            }
            _ => true,
        };
        if !stands {
            self.note_repeat(action, matched, outcome);
            return None;
        }
        if gives_back {
            self.limiter.freshness.forget();
        }
        Some(Ok(Evaluated { rules: &self.rules, matched, outcome, is_local: false }))
    }

    #[cold]
    fn note_repeat(&mut self, action: Action<'_>, matched: &Matched, outcome: &Outcome) {
        self.corrections.note(outcome);
        let may_end_early = self.repeats != Some(Patience::WholeDeadline) && fails_open(&self.rules, &matched.charges);
        self.repeats = Some(if may_end_early { action.patience } else { Patience::WholeDeadline });
    }
}

/// Removes the charges of all policies that are not wanted.
#[cold]
fn narrow(rules: &Rules, matched: &mut Matched, is_wanted: impl Fn(&Policy) -> bool) {
    let all = mem::take(&mut matched.charges).into_iter().zip(mem::take(&mut matched.descriptors));
    let wanted = all.filter(|(charge, _)| rules.policy(charge.policy).is_some_and(&is_wanted));
    (matched.charges, matched.descriptors) = wanted.unzip();
    if matched.charges.is_empty() {
        matched.revision = rules.revision();
    }
}

/// Why requests end without a decision.
#[derive(Clone, Copy)]
pub enum NoRound {
    /// They are not admitted, whatever their policies say.
    Refused(UnavailableReason),
    /// Each fails open or closed, as its policies say.
    Undecided(UnavailableReason),
}

impl<P: Platform> Limiter<P> {
    /// Waits until the policies that this node was started with are in force, and returns whether they are.
    pub(in crate::admission) async fn policies_in_force(&self, until: Instant<P>) -> bool {
        while self.awaits_policies() && P::now() < until {
            P::sleep(POLICIES_PAUSE.min(until.saturating_duration_since(P::now()))).await;
        }
        !self.awaits_policies()
    }
}
