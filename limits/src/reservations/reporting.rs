//! Reports with an id. One that an account has taken is remembered in the [`ReportIds`](crate::tables::report_ids::ReportIds)
//! instead of an idempotency record, which takes twenty times the memory.

use super::Ledger;
use crate::decide::outcome_of;
use crate::log::command::{Attempt, Charge, RequestKey};
use crate::log::nonce::Nonce;
use crate::log::outcome::{Attempted, Decision, Outcome, ReservationOutcome};
use crate::tables::algorithm::CounterLayout;
use crate::tables::report_ids::{Remembered, Timing};

impl Ledger<'_> {
    /// Whether an attempt must be applied as a report. A node that has yet to learn of the feature level sends reports so.
    pub fn is_report(&self, Attempt { charges, partial, key, reserve, .. }: &Attempt) -> bool {
        let Some(key) = key.filter(|_| self.state.level.remembers_reports() && reserve.is_none() && !partial) else {
            return false;
        };
        // Once no policy counts it, only its id shows what it is.
        charges.iter().any(Charge::is_report)
            || (charges.iter().all(|charge| charge.counters.is_empty())
                && self.state.report_ids.find(key, false, self.state.now) == Some(Remembered::SameReport))
    }

    pub fn report(&mut self, node: u64, report: &Attempt, nonce: Option<Nonce>) -> Outcome {
        let Attempt { revision, charges, key: Some(key), .. } = report else {
            return self.attempt(node, report, false, nonce);
        };
        if let Some(outcome) = self.repeat_report(*key, *revision, charges) {
            return outcome;
        }
        let timing = self.timing(charges);
        if let Some(refusal) = self.stale_report(*key, nonce).or_else(|| self.state.report_ids.refusal(*key, timing)) {
            return Outcome::Reservation(refusal);
        }
        // What an account may take needs no idempotency record.
        let has_books = |charge: &Charge| self.state.table.row(charge.policy).is_some_and(|row| !row.books.is_empty());
        if !charges.iter().any(has_books)
            && let Some(full) = self.refusal(report)
        {
            return Outcome::Reservation(full);
        }
        let context = self.state.decision_context(self.state.now);
        let outcome = outcome_of(|it| context.decide_or_recall((*revision, charges), (self.writes, self.recalled), it));
        let uses_quota = self.writes.uses_quota();
        let mut written = charges.iter().flat_map(|charge| &charge.counters).filter_map(|id| self.writes.charged(*id));
        let has_account = written.any(|counter| matches!(counter.layout, CounterLayout::Account(_)));
        // A nonce promises that no copy is charged again, which needs a record.
        if nonce.is_some()
            && uses_quota
            && !has_account
            && let Some(full) = self.full(key.id, true)
        {
            self.writes.clear();
            return Outcome::Reservation(full);
        }
        self.charge(charges, if let Outcome::Decided(decision) = &outcome { Ok(decision) } else { Err(&outcome) });
        let Outcome::Decided(decision) = outcome else { return outcome };
        self.announce_thresholds();
        let hits = charges.first().filter(|_| decision.admitted).map_or(0, |charge| charge.hits);
        let attempted = Attempted { revision: *revision, decision, hits, reservation: None, is_queued: false };
        if uses_quota && has_account {
            let free_counters = self.state.free_counters();
            self.state.report_ids.insert(*key, timing, self.state.now, free_counters);
        } else if (uses_quota || hits < 0) && self.full(key.id, true).is_none() {
            self.keep_answer(*key, charges, &attempted, uses_quota);
        }
        Outcome::Reservation(ReservationOutcome::Attempted(attempted))
    }

    fn timing(&self, charges: &[Charge]) -> Timing {
        let policies = charges.iter().filter_map(|charge| self.state.table.row(charge.policy));
        Timing {
            time: charges.iter().find_map(Charge::time),
            grace_seconds: policies.map(|row| row.policy.grace_seconds()).max().unwrap_or(0),
            today: self.state.account_clock().today.seconds(),
        }
    }

    /// The outcome of a report whose id is known.
    fn repeat_report(&self, key: RequestKey, revision: u64, charges: &[Charge]) -> Option<Outcome> {
        let now = self.state.now;
        if let Some(outcome) = self.state.reservations.repeat(key, now) {
            return Some(Outcome::Reservation(outcome));
        }
        let has_time = charges.iter().any(|charge| charge.time().is_some());
        if self.state.report_ids.find(key, has_time, now)? == Remembered::OtherReport {
            return Some(Outcome::Reservation(ReservationOutcome::OtherRequest));
        }
        let context = self.state.decision_context(now);
        Some(context.outdated(revision, charges).unwrap_or_else(|| {
            let present = Decision { admitted: true, limits: context.states(charges) };
            Outcome::Reservation(ReservationOutcome::AlreadyReported(present))
        }))
    }
}
