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

use crate::admission::pipeline::{Outcomes, PendingOutcomes};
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
        let answer = Some(self.refundable.enqueue(commands, until)?);
        let mut request = GatewayRequest { limiter: self, rules, charges: &matched.charges, until, answer };
        request.outcomes_in_time().await.unwrap_or(Err(UnavailableReason::Deadline))
    }
}

/// A request in the outbox. If it is dropped without its outcome, because the deadline has passed or the gateway has hung up,
/// a task awaits that. The outbox resends the request in both cases.
struct GatewayRequest<'a, P: Platform> {
    limiter: &'a Limiter<P>,
    rules: &'a Arc<Rules>,
    charges: &'a [Charge],
    until: Instant<P>,
    /// `None` once the caller has the outcome.
    answer: Option<PendingOutcomes>,
}

impl<P: Platform> GatewayRequest<'_, P> {
    async fn outcomes_in_time(&mut self) -> Option<Result<Outcomes, UnavailableReason>> {
        let left = self.until.saturating_duration_since(P::now());
        let outcomes = P::timeout(left, self.answer.as_mut()?).await?;
        self.answer = None;
        outcomes.ok()
    }
}

impl<P: Platform> Drop for GatewayRequest<'_, P> {
    fn drop(&mut self) {
        let Some(answer) = self.answer.take() else { return };
        let rules = Arc::clone(self.rules);
        let charges = self.charges.to_vec();
        let until = self.until;
        let outbox = Arc::clone(&self.limiter.refundable);
        let refunded = Arc::clone(&self.limiter.refunded_denials);
        // The outbox counts the request until it has its answer, and so bounds the number of these tasks.
        P::spawn(async move {
            let Ok(Ok(outcomes)) = answer.await else { return };
            // A gateway that has hung up may have let its request pass, so a decision in time stands.
            let late = outcomes.first().filter(|_| P::now() >= until);
            let Some(refund) = late.and_then(|outcome| refund(&rules, &charges, outcome)) else { return };
            let outcomes = outbox.submit(EncodedCommands::from_iter([refund]), P::now() + REFUND_DEADLINE).await;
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
    }
}

/// False for a report, because what that charges was served.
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
