//! Chooses the way of a round's commands: this node's state, a read at the leader, or the log.

use std::collections::VecDeque;
use std::sync::Arc;

use openraft_rt::Instant as _;
use quorate_limits::{AttemptKind, Attempted, Charge, EncodedCommands, Matched, Outcome, ReservationOutcome, Rules};
use quorate_node_platform::{Instant, Platform};

use super::action::{Action, Delivery, Operation, Patience};
use super::refunds::may_charge_accounts;
use super::reset_scope::ResetScope;
use super::undecided::fails_open;
use crate::admission::outage::open_deadline;
use crate::admission::pipeline::Outcomes;
use crate::admission::{Consistency, Limiter, UnavailableReason};

/// A batch with more bytes of commands, about 1,700 counters, is sent in turns.
pub(super) const TURN_BYTES_MIN: usize = 32 << 10;
/// Each turn takes a round trip and a flush, and all must fit into the deadline.
const TURNS_MAX: usize = 8;

impl<P: Platform> Limiter<P> {
    /// `until`, or an earlier time if the leader is silent and all these requests fail open.
    pub(super) fn deadline_of(
        &self,
        action: Action<'_>,
        rules: &Rules,
        matched: &[Matched],
        until: Instant<P>,
    ) -> Instant<P> {
        let all_fail_open =
            || action.patience == Patience::UntilOutage && matched.iter().all(|it| fails_open(rules, &it.charges));
        open_deadline(&self.courier.silence, until).filter(|_| all_fail_open()).unwrap_or(until)
    }

    /// Sends a large batch in several log entries, one after the other, so that other requests wait for only one of them.
    ///
    /// # Errors
    /// Why the requests after those with `outcomes` have none.
    pub(super) async fn send_in_turns(
        &self,
        action: Action<'_>,
        rules: &Arc<Rules>,
        mut matched: &[Matched],
        all: EncodedCommands,
        until: Instant<P>,
        outcomes: &mut Outcomes,
    ) -> Result<(), UnavailableReason> {
        let turn_bytes = TURN_BYTES_MIN.max(all.bytes() / TURNS_MAX);
        let mut turns = VecDeque::<EncodedCommands>::new();
        drop(all);
        for command in matched.iter().map(|matched| action.command(matched)) {
            match turns.back_mut().filter(|turn| turn.bytes() <= turn_bytes) {
                Some(turn) => turn.push(&command),
                None => turns.push_back([command].into_iter().collect()),
            }
        }
        for commands in self.commits.keep(turns)? {
            let turn = matched.split_off(..commands.count()).ok_or(UnavailableReason::Internal)?;
            let answered = self.send(action, rules, turn, commands, until).await?;
            if answered.len() != turn.len() {
                return Err(UnavailableReason::Internal);
            }
            outcomes.extend(answered);
        }
        Ok(())
    }

    pub(super) async fn send(
        &self,
        action: Action<'_>,
        rules: &Arc<Rules>,
        matched: &[Matched],
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<Outcomes, UnavailableReason> {
        if action.delivery == Delivery::Served {
            return self.served.submit(commands, until).await;
        }
        let write_until = self.deadline_of(action, rules, matched, until);
        // Clients that are over their limit are denied for as long as that takes no write.
        let read_until = if write_until < until && !self.courier.silence.spares_reads() { write_until } else { until };
        let is_cut_short = move |shortened: Instant<P>| shortened < until && shortened <= P::now();
        if is_cut_short(read_until) {
            return Err(UnavailableReason::Deadline);
        }
        // Then no log entry is needed. A cost of 0 still gives an account its keys, and its denial may write an event.
        let changes_nothing = matched.iter().flat_map(|matched| &matched.charges).all(|charge| {
            (charge.hits == 0 && !charge.has_cost() && charge.terms().is_none()) || charge.counters.is_empty()
        });
        match action.operation {
            Operation::Read(Consistency::Local) => {
                let now = self.consensus.clock().now();
                let state = self.consensus.state();
                let read = state.read_when_complete(|state| {
                    matched.iter().map(|matched| state.evaluate(now, &action.command(matched))).collect()
                });
                let left = read_until.saturating_duration_since(P::now());
                return P::timeout(left, read).await.ok_or(UnavailableReason::Deadline);
            }
            Operation::Read(Consistency::Linearizable) => return self.reads.submit(commands, read_until).await,
            Operation::Decide if changes_nothing => return self.reads.submit(commands, read_until).await,
            // The leader only confirms that a refusal is based on the current policies.
            Operation::Reset(ResetScope::One(_)) if matched.iter().all(|it| it.charges.is_empty()) => {
                return self.reads.submit(commands, read_until).await;
            }
            Operation::Decide | Operation::Attempt(_, AttemptKind::Immediate | AttemptKind::Waiting)
                if self.would_deny(action, rules, matched) =>
            {
                // Otherwise the leader knows better, or does not answer.
                if let Ok(outcomes) = self.reads.submit(commands.clone(), read_until).await
                    && outcomes.iter().zip(matched).all(|(outcome, matched)| is_final_denial(rules, matched, outcome))
                {
                    return Ok(outcomes);
                }
            }
            _ => {}
        }
        if is_cut_short(write_until) {
            return Err(UnavailableReason::Deadline);
        }
        match (action.delivery, matched) {
            (Delivery::Refundable, [matched]) if is_given_back(rules, &matched.charges) => {
                Box::pin(self.commit_for_gateway(rules, matched, commands, write_until)).await
            }
            _ => self.commits.submit(commands, write_until).await,
        }
    }
}

/// Whether an outcome that was only read is a denial that needs no log entry. This node may still know a block that has ended.
fn is_final_denial(rules: &Rules, matched: &Matched, outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Decided(decision)
        | Outcome::Reservation(ReservationOutcome::Attempted(Attempted { decision, .. })) => {
            !decision.admitted && !rules.starts_block(&matched.charges, decision)
        }
        _ => false,
    }
}

/// The outcome of the command at this position among those that were sent, or else why it is `missing`.
pub(super) fn outcome_at(
    outcomes: &mut Result<Outcomes, UnavailableReason>,
    at: usize,
    missing: UnavailableReason,
) -> Result<&mut Outcome, UnavailableReason> {
    outcomes.as_mut().map_err(|reason| *reason)?.get_mut(at).ok_or(missing)
}

/// Whether a request that may charge an account is denied if there is no decision in time.
fn is_given_back(rules: &Rules, charges: &[Charge]) -> bool {
    may_charge_accounts(charges) && !fails_open(rules, charges)
}
