//! Decides the checks of unrelated callers, which a client has combined into one request.
//!
//! Their answers travel together, so one check that waits would delay all. They therefore get a single round trip to the leader,
//! and a check that needs more is handed back without a charge.

use std::time::Duration;

use quorate_limits::{AttemptKind, EncodedCommands, Matched, Nonce, Request, RequestKey, Rules, SentNonce};
use quorate_node_platform::Platform;

use super::action::{Action, Operation, Patience, UnmatchedAttempt};
use super::rematch::match_yielding;
use super::round::{Deadline, Evaluated, Round};
use super::sending::outcome_at;
use super::undecided::fails_open;
use super::{AttemptResult, AttemptVerdict};
use crate::admission::usage::LastPolicy;
use crate::admission::{Limiter, TimeSlice, UnavailableReason};

/// A check with a larger command, about 400 counters, is handed back.
const CHECK_BYTES_MAX: usize = 8 << 10;
/// Checks are handed back once those before them have commands of this size. It bounds the work and the answer.
const ALL_BYTES_MAX: usize = 256 << 10;
/// The most that one check counts for in that, so that it cannot have all others handed back.
const HUGE_CHECK_BYTES: usize = ALL_BYTES_MAX / 8;

/// A check with the [options](super::AttemptOptions) that need no reservation.
#[derive(Clone, Debug)]
pub struct CombinedCheck {
    pub request: Request,
    pub is_partial: bool,
    pub key: Option<RequestKey>,
    pub nonce: Option<Nonce>,
    pub is_patient: bool,
}

impl CombinedCheck {
    /// A check without options.
    pub fn plain(request: Request) -> Self {
        Self { request, is_partial: false, key: None, nonce: None, is_patient: false }
    }

    fn attempt<P: Platform>(&self, limiter: &Limiter<P>) -> Option<UnmatchedAttempt> {
        self.is_attempt()
            .then(|| limiter.unmatched_attempt(self.is_partial, self.key, self.nonce.map(SentNonce::first)))
    }

    fn is_attempt(&self) -> bool {
        self.is_partial || self.key.is_some()
    }
}

/// The checks that need the leader.
#[derive(Default)]
struct Prepared {
    /// Their positions among all checks.
    positions: Vec<usize>,
    matched: Vec<Matched>,
    commands: EncodedCommands,
}

impl Prepared {
    /// If any check fails open, those that wait their whole deadline are left out: in an outage they would keep it waiting.
    fn without_longer_waits<P: Platform>(self, limiter: &Limiter<P>, rules: &Rules, checks: &[CombinedCheck]) -> Self {
        let is_open = |matched: &Matched| fails_open(rules, &matched.charges);
        if !self.matched.iter().any(is_open) {
            return self;
        }
        let ends_early = |(at, matched): &(usize, Matched)| is_open(matched) && !checks[*at].is_patient;
        let mut open = Self::default();
        for (at, matched) in self.positions.into_iter().zip(self.matched).filter(ends_early) {
            action(checks[at].attempt(limiter).as_ref()).push(&mut open.commands, &matched);
            open.positions.push(at);
            open.matched.push(matched);
        }
        open
    }
}

impl<P: Platform> Limiter<P> {
    /// Decides each check as [`decide`](Self::decide) or [`attempt`](Self::attempt) would, in any order. `None` means that
    /// nothing was charged, and that the check must be sent by itself.
    pub async fn decide_combined(&self, checks: &[CombinedCheck], deadline: Duration) -> Vec<Option<AttemptResult>> {
        let until = P::now() + deadline;
        let deadline = Deadline { until, recalled_until: until };
        let mut round = Round::first(self);
        let mut results: Vec<_> = checks.iter().map(|_| None).collect();
        let mut prepared = self.prepare_combined(&round, checks, &mut results).await;
        if self.courier.silence.since().is_some() {
            prepared = prepared.without_longer_waits(self, &round.rules, checks);
        }
        let Prepared { positions, mut matched, commands } = prepared;
        if positions.is_empty() {
            return results;
        }
        // Only the log remembers ids, so with a single attempt all take the way of attempts.
        let any_attempt = positions.iter().find_map(|at| checks[*at].attempt(self));
        let mut outcomes = match self.send(action(any_attempt.as_ref()), &round.rules, &matched, commands, until).await
        {
            // Reads and repeated denials need no disk, so they have answers by themselves.
            Err(UnavailableReason::DiskFull) => return results,
            outcomes => outcomes,
        };
        let mut slice = TimeSlice::<P>::begin();
        for (sent, (at, matched)) in positions.into_iter().zip(&mut matched).enumerate() {
            if slice.is_due_after(matched.charges.len()) {
                slice.yield_if_over().await;
            }
            let outcome = outcome_at(&mut outcomes, sent, UnavailableReason::Internal);
            let evaluation = round.conclude(Action::DECIDE, matched, outcome, &deadline);
            results[at] = evaluation.map(|evaluation| self.to_combined_result(&checks[at], evaluation?));
        }
        results
    }

    /// Matches the checks, and sets the results of those that this node can decide by itself.
    async fn prepare_combined(
        &self,
        round: &Round<'_, P>,
        checks: &[CombinedCheck],
        results: &mut [Option<AttemptResult>],
    ) -> Prepared {
        let rules = &round.rules;
        let mut prepared = Prepared::default();
        let mut bytes = 0;
        let mut slice = TimeSlice::<P>::begin();
        for (at, check) in checks.iter().enumerate() {
            if bytes > ALL_BYTES_MAX {
                break;
            }
            let request = &check.request;
            let attempt = check.attempt(self);
            let action = action(attempt.as_ref());
            if !round.is_ready_for(action, request) {
                continue;
            }
            let mut encoded = EncodedCommands::default();
            let mut matched = Matched::default();
            match_yielding(rules, request, &mut matched, &mut slice).await;
            round.resolve(action, &mut matched);
            action.push(&mut encoded, &matched);
            if slice.is_due_after(matched.charges.len()) {
                slice.yield_if_over().await;
            }
            bytes += encoded.bytes().min(HUGE_CHECK_BYTES);
            if encoded.bytes() > CHECK_BYTES_MAX {
                continue;
            }
            if let Some(outcome) = &mut round.outcome_here(action, request, &matched) {
                let evaluated = Evaluated { rules, matched: &mut matched, outcome, is_local: true };
                results[at] = Some(self.to_combined_result(check, evaluated));
            } else {
                prepared.positions.push(at);
                prepared.matched.push(matched);
                prepared.commands.append(&encoded);
            }
        }
        prepared
    }

    fn to_combined_result(&self, check: &CombinedCheck, evaluated: Evaluated<'_>) -> AttemptResult {
        let request = &check.request;
        if !check.is_attempt() {
            let verdict = self.to_verdict(Action::DECIDE, request, evaluated, &mut LastPolicy::default())?;
            let hits = if verdict.admitted { request.hits } else { 0 };
            return Ok(Ok(AttemptVerdict { verdict, hits, reservation: None, is_queued: false }));
        }
        let result = self.to_attempt_verdict(request, evaluated)?;
        Ok(result.inspect(|attempted| attempted.verdict.note(&self.usage, request)))
    }
}

fn action(attempt: Option<&UnmatchedAttempt>) -> Action<'_> {
    let operation = attempt.map_or(Operation::Decide, |attempt| Operation::Attempt(attempt, AttemptKind::Immediate));
    Action::new(operation, Patience::UntilOutage)
}
