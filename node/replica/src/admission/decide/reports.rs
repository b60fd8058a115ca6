//! Reports: charges for what was spent already. One with an id counts once.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use quorate_limits::feature_level::{ACCOUNTS, INVOICES};
use quorate_limits::{AttemptKind, Nonce, Outcome, Request, RequestKey, ReservationOutcome, SentNonce};
use quorate_node_platform::Platform;

use super::action::{Action, Operation, Patience};
use super::round::Evaluated;
use crate::admission::{Limiter, Unavailable, UnavailableReason, Verdict};

#[derive(Clone, Debug)]
pub struct ReportVerdict {
    pub verdict: Verdict,
    /// Whether its key had counted already, so that nothing was charged.
    pub is_repeated: bool,
}

/// The inner error is an outcome that is no verdict.
type ReportResult = Result<Result<ReportVerdict, ReservationOutcome>, Unavailable>;

impl<P: Platform> Limiter<P> {
    /// Charges a request whose descriptors are reports.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it was charged. With a key, the same request again is charged only
    /// once.
    pub async fn report(
        &self,
        request: &Request,
        key: Option<RequestKey>,
        nonce: Option<Nonce>,
        deadline: Duration,
    ) -> ReportResult {
        if request.descriptors.iter().any(|descriptor| descriptor.time.is_some()) {
            self.check_joined(&self.consensus.state().rules())?;
            if !self.reaches(INVOICES).await {
                return Err(UnavailableReason::OlderMembers.into());
            }
        }
        if key.is_none() {
            return Ok(Ok(ReportVerdict { verdict: self.decide(request, deadline).await?, is_repeated: false }));
        }
        self.check_joined(&self.consensus.state().rules())?;
        // Before the level chooses the command, because a new cluster learns its level a moment after it is ready.
        if !self.reaches(ACCOUNTS).await {
            return Err(UnavailableReason::OlderMembers.into());
        }
        let attempt = self.unmatched_attempt(false, key, nonce.map(SentNonce::first));
        let is_remembered = attempt.nonce.is_some() || self.consensus.state().feature_level().remembers_reports();
        let operation =
            Operation::Attempt(&attempt, if is_remembered { AttemptKind::Report } else { AttemptKind::Immediate });
        let to_verdict = |evaluated: Evaluated<'_>| self.to_report_verdict(request, evaluated);
        self.evaluate_single(request, Action::new(operation, Patience::WholeDeadline), deadline, to_verdict).await
    }

    fn to_report_verdict(&self, request: &Request, evaluated: Evaluated<'_>) -> ReportResult {
        if let Outcome::Reservation(ReservationOutcome::AlreadyReported(decision)) = &mut *evaluated.outcome {
            let verdict = Verdict::new(Arc::clone(evaluated.rules), mem::take(evaluated.matched), mem::take(decision));
            return Ok(Ok(ReportVerdict { verdict, is_repeated: true }));
        }
        let is_repeated = matches!(evaluated.outcome, Outcome::Reservation(ReservationOutcome::Repeated(_)));
        Ok(self.to_attempt_verdict(request, evaluated)?.map(|attempted| {
            attempted.verdict.note(&self.usage, request);
            ReportVerdict { verdict: attempted.verdict, is_repeated }
        }))
    }
}
