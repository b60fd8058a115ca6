//! Decides requests: checks, resets, attempts and reports. All of them take the same way through [`evaluation`].

mod action;
mod adjustments;
mod attempt_verdict;
mod attempts;
mod combined;
mod evaluation;
mod gateways;
mod local;
mod refunds;
mod rematch;
mod reports;
mod reserved;
mod reset_scope;
mod resets;
mod responses;
mod round;
mod sending;
mod undecided;
mod waiting;
mod withdrawal;

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{Outcome, Request};
use quorate_node_platform::Platform;

use self::action::{Action, Operation, Patience};
pub use self::adjustments::AdjustRequest;
pub use self::attempt_verdict::{AttemptResult, AttemptVerdict};
pub use self::attempts::{AttemptOptions, Reservation};
pub use self::combined::CombinedCheck;
use self::local::lease_id;
pub use self::reports::ReportVerdict;
pub use self::reset_scope::PolicySelector;
pub use self::resets::{LimitName, ResetLimits, ResetRefusal};
use self::round::{Deadline, Evaluated, Evaluation, Round};
use super::usage::LastPolicy;
use super::{Consistency, Limiter, Unavailable, Verdict};

impl<P: Platform> Limiter<P> {
    /// Decides a request. It is charged if it is admitted, and charges nothing if it is denied. With 0 hits it only
    /// reads, like [`check`](Self::check).
    ///
    /// # Errors
    /// When there is no decision within `deadline`. The request may still have been charged.
    pub async fn decide(&self, request: &Request, deadline: Duration) -> Result<Verdict, Unavailable> {
        self.verdict(request, Action::DECIDE, deadline).await
    }

    /// Decides requests one by one, in order. Each sees the charges of those before it. Only those that must wait until
    /// leases are returned, or must be matched again, come after the others.
    ///
    /// Calls `done` once for each request, with its position. No list of verdicts is made, because thousands of them would not
    /// stay in the processor's cache.
    pub async fn decide_all(
        &self,
        requests: &[Request],
        deadline: Duration,
        mut done: impl FnMut(usize, &Result<Verdict, Unavailable>) + Send,
    ) {
        let mut last = LastPolicy::default();
        let evaluated = |at: usize, evaluation: Evaluation<'_>| {
            done(at, &evaluation.and_then(|it| self.to_verdict(Action::DECIDE, &requests[at], it, &mut last)));
        };
        self.evaluate(
            &mut Round::first(self),
            requests,
            Action::DECIDE,
            &Deadline::after(deadline),
            &mut None,
            evaluated,
        )
        .await;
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
        let patience = match consistency {
            Consistency::Linearizable => Patience::UntilOutage,
            Consistency::Local => Patience::WholeDeadline,
        };
        self.verdict(request, Action::new(Operation::Read(consistency), patience), deadline).await
    }

    fn verdict<'a>(
        &'a self,
        request: &'a Request,
        action: Action<'a>,
        deadline: Duration,
    ) -> impl Future<Output = Result<Verdict, Unavailable>> + Send {
        let read =
            move |evaluated: Evaluated<'_>| self.to_verdict(action, request, evaluated, &mut LastPolicy::default());
        self.evaluate_single(request, action, deadline, read)
    }

    /// Also notes the decision for usage, leases and known denials.
    fn to_verdict(
        &self,
        action: Action<'_>,
        request: &Request,
        evaluated: Evaluated<'_>,
        last: &mut LastPolicy<P>,
    ) -> Result<Verdict, Unavailable> {
        let Evaluated { rules, matched, outcome, is_local } = evaluated;
        let (Outcome::Decided(decision) | Outcome::Recalled(decision)) = outcome else {
            return Err(self.courier.unexpected.note("for a decision", outcome).into());
        };
        if action.decides() {
            self.usage.note_next(last, rules, request, (matched, decision));
            if matched.charges.is_empty() {
                self.usage.note_unmatched(request);
            }
            if matched.is_leased && decision.admitted && !is_local {
                self.leases.note_admitted(rules, matched, || lease_id::<P>(rules, request));
            }
        }
        if !decision.admitted && !is_local {
            self.recent_denials.note(matched);
        }
        Ok(Verdict::new(Arc::clone(rules), mem::take(matched), mem::take(decision)))
    }
}
