//! Checks and reports, and what they share with reservations: what applies without a decision, and who learns of it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use http::Method;

use crate::activity::Work;
use crate::calls::Caller;
use crate::decision_body::{read_decision, read_report};
use crate::nonce::NonceUse;
use crate::request::{Call, Purpose};
use crate::throttle::Warning;
use crate::wait::Wait;
use crate::{Check, CodedError, Decision, Observation, OnUnavailable, Operation, Outcome, mistakes};

pub(crate) async fn check(caller: &Caller, check: &Check) -> Result<Decision, CodedError> {
    let pending = PendingDecision::begin(caller, Operation::Check, check);
    let result = async {
        if !check.longest_wait().is_zero() {
            // Boxed, so that the future of a plain check stays small.
            return Box::pin(wait_for_turn(caller, check)).await;
        }
        let mut answer = caller.ask(&Call::check(check)?, check.domain_name()).await?;
        read_decision(&mut answer, check, &caller.throttle)
    };
    pending.finish(result.await)
}

async fn wait_for_turn(caller: &Caller, check: &Check) -> Result<Decision, CodedError> {
    let mut wait = Wait::begin(check.longest_wait());
    loop {
        let mut answer = caller.ask(&wait.call(Call::check(check)?), check.domain_name()).await?;
        wait.note(&answer);
        let decision = read_decision(&mut answer, check, &caller.throttle)?;
        if !wait.continues_after(&decision, &caller.activity).await {
            return Ok(decision);
        }
    }
}

pub(crate) async fn report(caller: &Caller, report: &Check) -> Result<Decision, CodedError> {
    let pending = PendingDecision::begin(caller, Operation::Report, report);
    let result = async {
        let call = Call::new(Method::POST, "/v1/report").purpose(Purpose::Report).json(report)?;
        let call = call.repeatable(true).nonce(NonceUse::Latest);
        let mut answer = caller.ask(&call, report.domain_name()).await?;
        read_report(&mut answer, report, &caller.throttle)
    };
    pending.finish(result.await)
}

/// A call that waits for its decision. The hook learns of it once: when it is finished, or else when it is dropped.
pub(crate) struct PendingDecision<'a> {
    caller: &'a Caller,
    operation: Operation,
    domain: &'a str,
    /// `None` without a hook, and after the hook was called.
    started: Option<Instant>,
    _work: Work,
}

impl<'a> PendingDecision<'a> {
    pub fn begin(caller: &'a Caller, operation: Operation, check: &'a Check) -> Self {
        let started = caller.hook.is_some().then(Instant::now);
        Self { caller, operation, domain: check.domain_name(), started, _work: caller.activity.begin() }
    }

    /// Applies [`OnUnavailable`] to what the nodes have answered.
    pub fn finish(mut self, result: Result<Decision, CodedError>) -> Result<Decision, CodedError> {
        match result {
            Ok(decision) if decision.is_unavailable => Ok(self.finish_by_policy(decision)),
            Ok(decision) => {
                // A report has a warning of its own.
                if decision.is_unmatched && self.operation != Operation::Report {
                    mistakes::warn_of_unmatched_domain(&self.caller.throttle, self.domain);
                }
                self.observe(Outcome::Decided(&decision));
                Ok(decision)
            }
            Err(error) => self.finish_by_client(error),
        }
    }

    fn finish_by_policy(&mut self, decision: Decision) -> Decision {
        if self.caller.throttle.is_due(Warning::OpenByPolicy) {
            tracing::warn!(
                domain = self.domain,
                "requests are admitted without a decision, because their policies fail open; check the cluster's quorum"
            );
        }
        self.observe(Outcome::OpenByPolicy(&decision));
        decision
    }

    fn finish_by_client(&mut self, error: CodedError) -> Result<Decision, CodedError> {
        let domain = self.domain;
        let throttle = &self.caller.throttle;
        let is_covered = error.error.is_unavailable() && self.operation != Operation::Report;
        match self.caller.on_unavailable {
            OnUnavailable::Allow if is_covered && !error.never_fails_open => {
                if throttle.is_due(Warning::OpenByClient) {
                    tracing::warn!(domain, %error, "requests are admitted without a decision; check the nodes");
                }
                self.observe(Outcome::OpenByClient(&error));
                Ok(Decision::unavailable(true))
            }
            OnUnavailable::Deny if is_covered => {
                if throttle.is_due(Warning::DeniedByClient) {
                    tracing::warn!(domain, %error, "requests are denied, because no node decides; check the nodes");
                }
                self.observe(Outcome::Failed(&error));
                Ok(Decision::unavailable(false))
            }
            _ => {
                self.observe(Outcome::Failed(&error));
                Err(error)
            }
        }
    }

    fn observe(&mut self, outcome: Outcome<'_>) {
        let (Some(hook), Some(started)) = (&self.caller.hook, self.started.take()) else { return };
        let observation =
            Observation { operation: self.operation, domain: self.domain, duration: started.elapsed(), outcome };
        // The hook only reads, so its panic leaves nothing of the client half changed.
        let has_panicked = catch_unwind(AssertUnwindSafe(|| hook(&observation))).is_err();
        if has_panicked && self.caller.throttle.is_due(Warning::HookPanicked) {
            tracing::warn!("the function given to `observe` has panicked; the decision is unchanged");
        }
    }
}

impl Drop for PendingDecision<'_> {
    fn drop(&mut self) {
        self.observe(Outcome::Cancelled);
    }
}
