//! Passes each command to the oracle that checks it.

use quorate_limits::binding::BindingOutcome;
use quorate_limits::feature_level::{ACCOUNTS, BINDINGS, EVERYDAY, INVOICES};
use quorate_limits::{
    AccountChange, AccountCommand, Charge, Command, LockOutcome, Outcome, PolicyChange, PolicyOutcome,
    ReservationCommand, StagingCommand,
};

use super::{CheckResult, Ledger, SHARES_DOMAIN, ensure};
use crate::oracles::accounts;
use crate::oracles::overrides::IMPORT_DOMAIN;

impl Ledger {
    pub(super) fn command(&mut self, command: &Command, outcome: &Outcome) -> CheckResult {
        // A simulated old build has the current code, so it would not stop at such a command as a real one does.
        ensure(self.level >= level_of(command), || {
            format!("members at feature level {} cannot read {command:?}", self.level)
        })?;
        self.follow_dates_and_overrides(command, outcome);
        if let Some(checked) = self.model.apply(command, outcome) {
            self.counts.modelled += 1;
            self.counts.blocks = self.model.blocks_started();
            self.counts.waiting_checks += u64::from(
                matches!(command, Command::Reservation(ReservationCommand::WaitingAttempt(it)) if it.reserve.is_none()),
            );
            self.counts.key_operations += u64::from(matches!(command, Command::Key(_)));
            return checked;
        }
        match (command, outcome) {
            // The witness checks what clients of accounts are answered. All other costs are settled in the model's domains.
            (Command::Account(_) | Command::Reservation(ReservationCommand::SettleCosts { .. }), _) => Ok(()),
            (Command::Decide { charges, .. }, _) if self.is_in(accounts::DOMAIN, charges) => Ok(()),
            (Command::Reservation(command), _)
                if command.attempt().is_some_and(|(attempt, _)| self.is_in(accounts::DOMAIN, &attempt.charges)) =>
            {
                Ok(())
            }
            // The witness checks by which limit these are decided.
            (Command::Decide { charges, .. }, Outcome::Decided(_) | Outcome::OverridesChanged { .. })
                if self.is_in(IMPORT_DOMAIN, charges) =>
            {
                Ok(())
            }
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) if self.is_leased(charges) => {
                self.decided_beside_leases(charges, decision)
            }
            (Command::Decide { charges, .. }, Outcome::Recalled(decision)) if self.is_leased(charges) => {
                self.counts.recalled_leases += 1;
                ensure(!decision.admitted, || "an admitted request recalls leases".to_owned())
            }
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) => self.decided(charges, decision),
            (Command::Reset { charges, .. }, Outcome::Reset) if self.is_leased(charges) => {
                let at = self.time.made_at(self.stamp);
                charges.iter().flat_map(|charge| &charge.counters).for_each(|id| self.leases.reset(*id, at));
                Ok(())
            }
            (Command::Reset { charges, .. }, Outcome::Recalled(_)) if self.is_leased(charges) => Ok(()),
            (Command::Reset { charges, .. }, Outcome::Reset) => {
                for (limit, id, _) in self.matched_limits(charges)? {
                    let kept = self.kept(&limit, id);
                    self.charges.entry(id).or_default().reset(&limit, self.level, self.now, kept);
                }
                Ok(())
            }
            (Command::ChangePolicies(change), Outcome::Policies(PolicyOutcome::Applied { .. })) => {
                self.counts.policy_changes += 1;
                match change {
                    PolicyChange::Put(owner, policies) => self.put(*owner, policies),
                    PolicyChange::ReplaceAll(owner, policies) => self.replace(*owner, policies),
                    PolicyChange::Delete(_, names) => self.delete(|_, policy| names.contains(&policy.name)),
                }
                self.model.set_policies(&self.policies)
            }
            (Command::ChangeBindings(_), Outcome::Bindings(outcome)) => {
                self.counts.binding_changes += u64::from(matches!(outcome, BindingOutcome::Applied { .. }));
                Ok(())
            }
            (Command::Staging(command), outcome) => self.staging(command, outcome),
            (Command::ClientName(command), Outcome::ClientName(outcome)) => {
                self.counts.names += u64::from(self.names.apply(command, outcome)?);
                Ok(())
            }
            (Command::Reservation(command), Outcome::Reservation(outcome)) => self.reservation(command, outcome),
            (Command::Lock(command), Outcome::Lock(outcome)) => {
                self.lock_queues.apply(command, self.now);
                self.counts.locks += u64::from(matches!(outcome, LockOutcome::Acquired(_)));
                self.counts.lock_waits += u64::from(*outcome == LockOutcome::Queued);
                Ok(())
            }
            // The script checks who is refused, and its clients report to no witness.
            (Command::Decide { charges, .. }, Outcome::CountersFull(_)) if self.is_in(SHARES_DOMAIN, charges) => Ok(()),
            (_, Outcome::Rematch) => {
                self.counts.rematches += 1;
                Ok(())
            }
            _ => Err(format!("unexpected outcome of a command: {outcome:?}")),
        }
    }
}

/// The feature level that a command needs, if that is 4 or more.
fn level_of(command: &Command) -> u32 {
    match command {
        Command::ChangeBindings(_) | Command::Staging(StagingCommand::StageBindings { .. }) => BINDINGS,
        Command::Reservation(
            ReservationCommand::WaitingAttempt(_)
            | ReservationCommand::AttemptWithNonce(..)
            | ReservationCommand::Withdraw(..),
        ) => EVERYDAY,
        Command::ChangePolicies(change) if change.feature_level() >= EVERYDAY => EVERYDAY,
        _ if needs_invoices(command) => INVOICES,
        _ if needs_accounts(command) => ACCOUNTS,
        _ => 0,
    }
}

/// Whether a command has keys for an account to remember, or is one that came with them.
fn needs_invoices(command: &Command) -> bool {
    let has_terms = |charges: &[Charge]| charges.iter().any(|charge| charge.terms().is_some());
    match command {
        Command::Account(AccountCommand::Adjust(adjust)) => {
            adjust.charge.terms().is_some() || matches!(adjust.change, AccountChange::Refund(_))
        }
        Command::ChangePolicies(change) => change.feature_level() >= INVOICES,
        Command::Account(
            AccountCommand::AdjustWithNote(..) | AccountCommand::ForgetRetired { .. } | AccountCommand::GiveBack(_),
        )
        | Command::Reservation(ReservationCommand::Report(_)) => true,
        Command::Decide { charges, .. } | Command::Reset { charges, .. } => has_terms(charges),
        Command::Reservation(ReservationCommand::Attempt(attempt)) => has_terms(&attempt.charges),
        _ => false,
    }
}

/// Whether a command has accounts, costs, a report or a priority.
fn needs_accounts(command: &Command) -> bool {
    let spends = |charges: &[Charge]| charges.iter().any(|charge| charge.resolved.spending.is_some());
    match command {
        Command::Account(_) | Command::Reservation(ReservationCommand::SettleCosts { .. }) => true,
        Command::Decide { charges, .. } | Command::Reset { charges, .. } => spends(charges),
        Command::Reservation(ReservationCommand::Attempt(attempt)) => spends(&attempt.charges),
        Command::ChangePolicies(change) => change.feature_level() >= ACCOUNTS,
        Command::ChangeOverrides(change) => change.feature_level() >= ACCOUNTS,
        _ => false,
    }
}
