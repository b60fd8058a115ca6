//! Checks that a report with an id is billed once.

use quorate_limits::feature_level::INVOICES;
use quorate_limits::{Attempt, Charge, Decision, RequestKey, ReservationOutcome, Total};

use super::{Checked, Model, ensure, unexpected};
use crate::SECOND;

/// For how long a repetition is recognized, and for how long another report with its id is refused. Both may last a second
/// longer.
const REMEMBERED: u64 = 86_400 * SECOND;
const EXCLUSIVE: u64 = 60 * SECOND;

/// A report that was charged to an account.
pub struct Report {
    key: RequestKey,
    at: u64,
    /// Whether it need be known for only a minute, for example because memory has been short.
    may_be_gone: bool,
}

impl Model {
    pub(super) fn age_reports(&mut self) {
        self.reports.retain(|report| self.now <= report.at + REMEMBERED + SECOND);
        for report in &mut self.reports {
            report.may_be_gone |= self.is_memory_short && self.now >= report.at + EXCLUSIVE;
        }
    }

    /// Whether an attempt is a report with an id, from a node that is behind. If no limit applies to it, only its id shows that.
    pub(super) fn is_report(&self, attempt: &Attempt, outcome: &ReservationOutcome) -> bool {
        let Attempt { charges, partial: false, key: Some(key), reserve: None, .. } = attempt else { return false };
        let is_retry = self.is_known(*key)
            || self.may_have_id_of_report(*key)
            || matches!(outcome, ReservationOutcome::AlreadyReported(_));
        self.feature_level >= INVOICES
            && (charges.iter().any(Charge::is_report) || (is_retry && charges.iter().all(|it| it.counters.is_empty())))
    }

    /// Whether it is open if another request with this id counts as a report to an account, or has a stored answer.
    fn may_have_id_of_report(&self, key: RequestKey) -> bool {
        self.answers.contains_key(&key.id)
            && self.reports.iter().any(|report| report.key.id == key.id && report.key != key && report.may_be_gone)
    }

    /// Whether a report must be recognized.
    fn is_known(&self, key: RequestKey) -> bool {
        self.reports.iter().any(|report| report.key == key && !report.may_be_gone && self.now < report.at + REMEMBERED)
    }

    pub(super) fn report(&mut self, attempt: &Attempt, outcome: &ReservationOutcome) -> Checked {
        let (key, charges) = (attempt.key.unwrap(), &attempt.charges);
        let is_found = matches!(outcome, ReservationOutcome::AlreadyReported(_));
        // Nothing shows that a request without limits is a report, so the id of another report need not refuse it.
        let is_empty = matches!(outcome, ReservationOutcome::Attempted(it) if it.decision.admitted && it.decision.limits.is_empty());
        if is_empty && charges.iter().all(|it| it.counters.is_empty()) && self.may_have_id_of_report(key) {
            return Ok(());
        }
        if let Some(first) = self.answers.get(&key.id).filter(|_| !is_found) {
            return self.check_repetition(first, key.fingerprint, outcome);
        }
        let earlier = || self.reports.iter().filter(|report| report.key.id == key.id);
        let same = || earlier().filter(|report| report.key.fingerprint == key.fingerprint);
        let is_known = self.is_known(key);
        let is_taken = |span: u64| earlier().any(|report| self.now < report.at + span);
        let detail = || format!("{outcome:?} for {key:?}");
        match outcome {
            ReservationOutcome::AlreadyReported(decision) => {
                ensure(same().next().is_some(), "a new report is taken for a repetition", detail)?;
                self.check_present_figures(charges, decision)
            }
            ReservationOutcome::OtherRequest => {
                ensure(!is_known && is_taken(EXCLUSIVE + SECOND + 1), "a report is refused for its id", detail)
            }
            ReservationOutcome::Attempted(answer) => {
                ensure(!is_known, "a report is billed twice", detail)?;
                ensure(!is_taken(EXCLUSIVE), "two reports within a minute have one id", detail)?;
                ensure(answer.decision.admitted, "a report is denied", detail)?;
                let lines = self.lines(charges);
                let spends = lines.iter().any(|line| line.amount > 0 && line.counts_hits());
                let states = lines.iter().zip(&answer.decision.limits);
                let accounts: Vec<_> =
                    states.filter(|(_, state)| matches!(state.total, Total::OfAccount { .. })).collect();
                // A policy that gets nothing opens no account, and it is not known here whether the client has one.
                let is_billed =
                    accounts.iter().any(|(own, _)| lines.iter().any(|it| it.client_is(own) && it.amount > 0));
                if spends && !accounts.is_empty() {
                    self.reports.push(Report { key, at: self.now, may_be_gone: !is_billed });
                }
                self.attempt(&Attempt { key: (spends && !is_billed).then_some(key), ..attempt.clone() }, outcome)
            }
            _ => unexpected(attempt, outcome),
        }
    }

    /// A repetition changes nothing, and shows what is left.
    fn check_present_figures(&self, charges: &[Charge], decision: &Decision) -> Checked {
        self.check_current(charges)?;
        let lines = self.lines(charges);
        let is_whole = decision.admitted && lines.len() == decision.limits.len();
        ensure(is_whole, "a repeated report has a wrong answer", || format!("{decision:?}"))?;
        lines.iter().zip(&decision.limits).try_for_each(|(line, state)| self.check_remaining(line, state))
    }
}
