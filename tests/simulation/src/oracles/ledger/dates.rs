//! The ledger's checks of the date, and of the overrides that expire by it.

use quorate_limits::{
    Command, Outcome, Overridden, OverrideOutcome, Owner, ReservationCommand, ReservationOutcome, StateMachine,
};

use super::{CheckResult, Ledger};

impl Ledger {
    pub(super) fn set_date(&mut self, offset: Option<i64>) {
        self.counts.dates += u64::from(offset.is_some());
        self.counts.disagreements += u64::from(offset.is_none());
        self.dates.logged(offset.is_some(), self.stamped_at());
        if offset.is_none() && self.members.len() == 2 {
            self.dates.excuse();
        }
        self.model.set_date(offset);
    }

    pub(super) fn follow_dates_and_overrides(&mut self, command: &Command, outcome: &Outcome) {
        match (command, outcome) {
            (Command::ChangeOverrides(change), Outcome::Overrides(OverrideOutcome::Applied { revision })) => {
                self.counts.override_changes += 1;
                self.counts.imports += u64::from(change.owner == Owner::Files);
                self.override_versions.changed(change, *revision);
            }
            (
                Command::Reservation(ReservationCommand::Lease(lease)),
                Outcome::Reservation(ReservationOutcome::Leased(leased)),
            ) if leased.hits > 0 => {
                let resolved = &lease.charges[0].resolved;
                self.counts.calendar_leases += u64::from(!resolved.periods.is_empty());
                self.counts.override_leases += u64::from(matches!(resolved.overridden, Overridden::Object(_)));
            }
            (_, Outcome::OverridesChanged { .. }) => self.counts.override_rematches += 1,
            (_, Outcome::OtherDate(_)) => self.counts.other_dates += 1,
            _ => {}
        }
    }

    /// Checks the state after a new entry.
    pub(super) fn check_date_and_overrides(&mut self, state: &StateMachine) -> CheckResult {
        if let Some(date) = state.date() {
            let first = self.dates.date_at(self.time.first_made_at(self.stamp));
            self.dates.entered(date.0, first).or_else(|_| self.dates.entered(date.0, self.stamped_at()))?;
        }
        let rules = state.rules();
        let overrides = rules.overrides();
        // Decoding all of them after every entry would take most of a run's time.
        if std::mem::replace(&mut self.overrides_revision, overrides.revision()) == overrides.revision() {
            return Ok(());
        }
        let expired = overrides.digests(Owner::Direct).map(|(_, digest)| digest.expired).sum();
        self.counts.expired_overrides = self.counts.expired_overrides.max(expired);
        self.model.check_overrides(&overrides.in_force().collect())
    }

    /// The true date at which the current entry was stamped.
    fn stamped_at(&self) -> u64 {
        self.dates.date_at(self.time.made_at(self.stamp))
    }
}
