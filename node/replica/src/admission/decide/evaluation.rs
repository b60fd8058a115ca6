//! Takes a single request or a batch through as many [rounds](super::round) as it needs.

use std::time::Duration;

use quorate_limits::{EncodedCommands, Matched, Request, Rules, TooLarge};
use quorate_node_platform::Platform;

use super::action::Action;
use super::rematch::{DESCRIPTORS_AT_ONCE, match_yielding};
use super::round::{Deadline, Evaluated, Evaluation, NoRound, Round};
use super::sending::{TURN_BYTES_MIN, outcome_at};
use super::undecided::unavailable;
use crate::admission::pipeline::Outcomes;
use crate::admission::wait::WaitingClient;
use crate::admission::{Limiter, TimeSlice, Unavailable, UnavailableReason};

/// Enough for a decision about one counter.
const COMMAND_BYTES_USUAL: usize = 32;

impl<P: Platform> Limiter<P> {
    /// Returns what `read` makes of a request's evaluation. The first round does without the lists of
    /// [`evaluate`](Self::evaluate), which would take a third of the allocations of a request.
    pub(super) async fn evaluate_single<T: Send>(
        &self,
        request: &Request,
        action: Action<'_>,
        deadline: Duration,
        read: impl Fn(Evaluated<'_>) -> Result<T, Unavailable> + Send + Sync,
    ) -> Result<T, Unavailable> {
        let mut round = Round::first(self);
        if request.descriptors.len() > DESCRIPTORS_AT_ONCE || !round.is_ready_for(action, request) {
            return self.evaluate_alone(&mut round, request, action, &Deadline::after(deadline), &mut None, read).await;
        }
        let mut matched = round.rules.match_request(request);
        round.resolve(action, &mut matched);
        if let Some(outcome) = &mut round.outcome_here(action, request, &matched) {
            return read(Evaluated { rules: &round.rules, matched: &mut matched, outcome, is_local: true });
        }
        let deadline = Deadline::after(deadline);
        let mut commands = EncodedCommands::default();
        action.encode(&mut commands, &matched).map_err(UnavailableReason::TooLarge)?;
        let mut outcomes =
            self.send(action, &round.rules, std::slice::from_ref(&matched), commands, deadline.until).await;
        let outcome = outcome_at(&mut outcomes, 0, UnavailableReason::Internal);
        if let Some(evaluation) = round.conclude(action, &mut matched, outcome, &deadline) {
            return read(evaluation?);
        }
        self.evaluate_alone(&mut round, request, action, &deadline, &mut None, read).await
    }

    /// [`evaluate`](Self::evaluate) for one request. Returns what `read` makes of its evaluation.
    pub(super) async fn evaluate_alone<T: Send>(
        &self,
        round: &mut Round<'_, P>,
        request: &Request,
        action: Action<'_>,
        deadline: &Deadline<P>,
        client: &mut Option<WaitingClient<P>>,
        read: impl Fn(Evaluated<'_>) -> Result<T, Unavailable> + Send + Sync,
    ) -> Result<T, Unavailable> {
        // Boxed, because it is large, and the futures of all single requests contain this one.
        Box::pin(async {
            let mut result = Err(UnavailableReason::Internal.into());
            let done = |_, evaluation: Evaluation<'_>| result = evaluation.and_then(&read);
            self.evaluate(round, std::slice::from_ref(request), action, deadline, client, done).await;
            result
        })
        .await
    }

    /// Calls `done` once for each request, with its position, as soon as its evaluation stands. A `client` that may wait sends
    /// its commands itself.
    pub(super) async fn evaluate(
        &self,
        round: &mut Round<'_, P>,
        requests: &[Request],
        action: Action<'_>,
        deadline: &Deadline<P>,
        client: &mut Option<WaitingClient<P>>,
        mut done: impl FnMut(usize, Evaluation<'_>) + Send,
    ) {
        let mut open: Vec<_> = (0..requests.len()).collect();
        let until = deadline.until;
        let ending = loop {
            if let Err(ending) = round.begin(action, requests, until).await {
                break ending;
            }
            let (mut matched, commands) = match Self::prepare(round, action, requests, &mut open, &mut done).await {
                Ok(prepared) if !open.is_empty() => prepared,
                Ok(_) => return,
                Err(too_large) => break NoRound::Refused(UnavailableReason::TooLarge(too_large)),
            };
            let mut missing = UnavailableReason::Internal;
            let mut outcomes = match client.take() {
                None if matched.len() > 1 && commands.bytes() > TURN_BYTES_MIN => {
                    let mut outcomes = Outcomes::new();
                    let sent =
                        Box::pin(self.send_in_turns(action, &round.rules, &matched, commands, until, &mut outcomes))
                            .await;
                    missing = sent.err().unwrap_or(missing);
                    Ok(outcomes)
                }
                None => self.send(action, &round.rules, &matched, commands, until).await,
                Some(waiting) => waiting.send(commands, until).await.map(|(outcomes, waiting)| {
                    *client = Some(waiting);
                    outcomes
                }),
            };
            let mut slice = TimeSlice::<P>::begin();
            for (sent, (at, matched)) in std::mem::take(&mut open).into_iter().zip(&mut matched).enumerate() {
                if slice.is_due_after(matched.charges.iter().map(|charge| charge.counters.len()).sum()) {
                    slice.yield_if_over().await;
                }
                let outcome = outcome_at(&mut outcomes, sent, missing);
                match round.conclude(action, matched, outcome, deadline) {
                    Some(evaluation) => done(at, evaluation),
                    None => open.push(at),
                }
            }
            if open.is_empty() {
                return;
            }
        };
        match ending {
            NoRound::Refused(reason) => open.into_iter().for_each(|at| done(at, Err(reason.into()))),
            NoRound::Undecided(reason) => {
                Self::leave_to_policies(&round.rules, requests, &open, reason, &mut done).await;
            }
        }
    }

    /// Ends the open requests without a decision, each as its policies say.
    async fn leave_to_policies(
        rules: &Rules,
        requests: &[Request],
        open: &[usize],
        reason: UnavailableReason,
        done: &mut (impl FnMut(usize, Evaluation<'_>) + Send),
    ) {
        let mut slice = TimeSlice::<P>::begin();
        for at in open {
            let mut matched = Matched::default();
            match_yielding(rules, &requests[*at], &mut matched, &mut slice).await;
            done(*at, Err(unavailable(reason, rules, &matched.charges)));
        }
    }

    /// Matches the open requests and encodes their commands. Decides those that this node can decide by itself, which are
    /// no longer open then.
    ///
    /// # Errors
    /// When the commands take more than `REQUEST_BYTES_MAX`. The reported size is that of all commands up to there. The
    /// rest is not even matched, because a few bytes of a request may match thousands of policies.
    async fn prepare(
        round: &Round<'_, P>,
        action: Action<'_>,
        requests: &[Request],
        open: &mut Vec<usize>,
        done: &mut (impl FnMut(usize, Evaluation<'_>) + Send),
    ) -> Result<(Vec<Matched>, EncodedCommands), TooLarge> {
        let rules = &round.rules;
        let mut all = Vec::with_capacity(open.len());
        let mut commands = EncodedCommands::with_capacity(open.len() * COMMAND_BYTES_USUAL);
        let mut slice = TimeSlice::<P>::begin();
        for at in open.iter() {
            let matched = all.push_mut(Matched::default());
            match_yielding(rules, &requests[*at], matched, &mut slice).await;
            round.resolve(action, matched);
            // Nothing of a batch that is too large is decided, not even here.
            if open.len() > 1 {
                action.encode(&mut commands, matched)?;
            }
            if slice.is_due_after(matched.charges.len()) {
                slice.yield_if_over().await;
            }
        }
        // Earlier requests of a batch come first, so this ends at the first that needs the cluster.
        let mut decided = 0;
        for (at, matched) in open.iter().zip(&mut all) {
            let steps = matched.charges.len();
            match &mut round.outcome_here(action, &requests[*at], matched) {
                Some(outcome) => done(*at, Ok(Evaluated { rules, matched, outcome, is_local: true })),
                None => break,
            }
            decided += 1;
            if slice.is_due_after(steps) {
                slice.yield_if_over().await;
            }
        }
        open.drain(..decided);
        all.drain(..decided);
        if commands.count() != all.len() {
            commands = EncodedCommands::default();
            all.iter().try_for_each(|matched| action.encode(&mut commands, matched))?;
        }
        Ok((all, commands))
    }
}
