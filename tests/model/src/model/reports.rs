//! Checks that a report with an id is billed once: for a day and its grace, and for ever if it has a time.

use quorate_limits::feature_level::INVOICES;
use quorate_limits::{Attempt, Charge, Decision, RequestKey, ReservationOutcome, SpentAt, Total};

use super::{Checked, Model, ensure, unexpected};
use crate::SECOND;

/// For how long a repetition is recognized, and for how long another report with its id is refused. Both may last a second
/// longer.
const REMEMBERED: u64 = 86_400 * SECOND;
const EXCLUSIVE: u64 = 60 * SECOND;

/// A report whose time is further ahead of the date waits for it. In seconds.
const AHEAD: u64 = 30;

/// A report that was charged to an account.
pub struct Report {
    key: RequestKey,
    /// From when it is kept; `None` while it waits for its time.
    at: Option<u64>,
    /// For how long it must be known from then on.
    span: u64,
    /// In seconds.
    time: Option<u64>,
    has_waited: bool,
    /// False if it may have reached no account.
    is_billed: bool,
    /// Whether it need be known for only a minute, for example because memory has been short.
    may_be_gone: bool,
}

impl Report {
    fn is_younger(&self, span: u64, now: u64) -> bool {
        self.at.is_none_or(|at| now < at + span)
    }

    /// Until a minute after its arrival, or after its time. A report that has reached no account does not wait.
    fn is_exclusive(&self, now: u64) -> bool {
        self.is_younger(EXCLUSIVE, now) && (self.is_billed || !self.has_waited)
    }

    fn must_be_known(&self, now: u64) -> bool {
        !self.may_be_gone && self.is_younger(self.span, now)
    }
}

impl Model {
    pub(super) fn age_reports(&mut self) {
        // The longest grace in a domain applies to all its ids.
        let (longest, today) = (REMEMBERED + (self.longest_policy_grace + 1) * SECOND + 1, self.today());
        self.reports.retain(|report| report.time.is_some() || report.is_younger(longest, self.now));
        for report in &mut self.reports {
            report.at = report.at.or((report.time <= Some(today)).then_some(self.now));
            report.may_be_gone |= self.is_memory_short && !report.is_younger(EXCLUSIVE, self.now);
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
    pub(super) fn is_known(&self, key: RequestKey) -> bool {
        self.reports.iter().any(|report| report.key == key && report.must_be_known(self.now))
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
        let time = charges.iter().find_map(Charge::time).map(SpentAt::seconds);
        let detail = || format!("{outcome:?} for {key:?}");
        match outcome {
            ReservationOutcome::AlreadyReported(decision) => {
                ensure(same().next().is_some(), "a new report is taken for a repetition", detail)?;
                self.check_present_figures(charges, decision)
            }
            ReservationOutcome::OtherRequest => {
                let may_be_taken = earlier().any(|it| it.has_waited || it.is_younger(EXCLUSIVE + SECOND + 1, self.now));
                ensure(!is_known && may_be_taken, "a report is refused for its id", detail)
            }
            ReservationOutcome::TooOld { horizon } => {
                let horizon = Some(horizon.seconds());
                let is_of_dropped = self.reports.iter().any(|it| it.time == horizon && !it.must_be_known(self.now));
                let is_right = time.is_some() && time <= horizon && is_of_dropped && !is_known;
                ensure(is_right, "a report is refused for its time", detail)
            }
            ReservationOutcome::Attempted(answer) => {
                ensure(!is_known, "a report is billed twice", detail)?;
                ensure(
                    time.is_none() || same().all(|it| !it.is_billed),
                    "a report with a time is billed twice",
                    detail,
                )?;
                let is_taken = earlier().any(|it| it.is_exclusive(self.now));
                ensure(!is_taken, "two reports within a minute have one id", detail)?;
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
                    let graces = charges.iter().filter_map(|it| self.policies[&it.policy].options.accounts.as_ref());
                    let span = REMEMBERED + graces.map(|it| u64::from(it.grace_seconds)).max().unwrap_or(0) * SECOND;
                    let has_waited = time > Some(self.today() + AHEAD);
                    let at = (!has_waited).then_some(self.now);
                    self.reports.push(Report { key, at, span, time, has_waited, is_billed, may_be_gone: !is_billed });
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
