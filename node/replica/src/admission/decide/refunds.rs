//! A gateway's deadline is so short that a request may be denied for lack of a decision, and charged a moment later. It was
//! not served, so the node waits for that outcome and gives back what accounts got.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::{
    AccountCommand, AccountOutcome, Attempted, Charge, Command, EncodedCommands, Matched, Outcome, ReservationCommand,
    ReservationOutcome, Rules,
};
use quorate_node_platform::{Instant, Platform};

use crate::admission::pipeline::Outcomes;
use crate::admission::{Limiter, UnavailableReason};

/// How long a refund may take. It outlasts an election.
const REFUND_DEADLINE: Duration = Duration::from_secs(10);

impl<P: Platform> Limiter<P> {
    /// The number of denied requests that this node has refunded since its start.
    pub fn refunded_denials(&self) -> u64 {
        self.refunded_denials.load(Ordering::Relaxed)
    }

    /// Commits the command of a request that is denied if there is no decision by `until`.
    pub(super) async fn commit_for_gateway(
        &self,
        rules: &Arc<Rules>,
        matched: &Matched,
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<Outcomes, UnavailableReason> {
        let mut answer = self.commits.submit_and_follow(commands, until)?;
        if let Some(outcomes) = P::timeout(until.saturating_duration_since(P::now()), &mut answer).await {
            return outcomes.unwrap_or(Err(UnavailableReason::Deadline));
        }
        let (rules, charges) = (Arc::clone(rules), matched.charges.clone());
        let (commits, refunded) = (Arc::clone(&self.commits), Arc::clone(&self.refunded_denials));
        // The outbox counts the request until it has its answer, and so bounds the number of these tasks.
        P::spawn(async move {
            let Ok(Ok(outcomes)) = answer.await else { return };
            let Some(refund) = outcomes.first().and_then(|outcome| refund(&rules, &charges, outcome)) else { return };
            let outcomes = commits.submit(EncodedCommands::from_iter([refund]), P::now() + REFUND_DEADLINE).await;
            if let Ok(
                [
                    Outcome::Account(AccountOutcome::GivenBack)
                    | Outcome::Reservation(ReservationOutcome::Released(true)),
                ],
            ) = outcomes.as_deref()
            {
                refunded.fetch_add(1, Ordering::Relaxed);
            }
        });
        Err(UnavailableReason::Deadline)
    }
}

/// False for a report, because what that charges was served.
#[inline]
pub(super) fn may_charge_accounts(charges: &[Charge]) -> bool {
    charges.iter().any(|charge| charge.terms().is_some() && !charge.is_report())
        && !charges.iter().any(|charge| charge.is_report() && (charge.hits > 0 || charge.has_cost()))
}

/// The command that takes back what an outcome has charged to accounts.
fn refund(rules: &Rules, charges: &[Charge], outcome: &Outcome) -> Option<Command> {
    match outcome {
        Outcome::Decided(decision) if decision.admitted => {
            let amounts = rules.charged_to_accounts(charges, decision);
            (!amounts.is_empty()).then(|| Command::Account(AccountCommand::GiveBack(amounts)))
        }
        Outcome::Reservation(ReservationOutcome::Attempted(Attempted { reservation: Some((id, _)), .. })) => {
            Some(ReservationCommand::GiveUp { reservation: *id, place: id.0 }.into())
        }
        _ => None,
    }
}
