//! Applies one part of a batch. The commands of a session are applied at most once.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::StateMachine;
use crate::base::level::Level;
use crate::log::accounts::AccountCommand;
use crate::log::command::{Charge, Command, Part, PolicyChange, ReservationCommand, Sequence, SessionId};
use crate::log::outcome::Decision;
use crate::log::part_outcome::PartOutcome;
use crate::log::sessions::NewResult;
use crate::policy::Owner;
use crate::state::ReplicatedState;
use crate::tables::matcher::Rules;

/// Number of commands that are decoded together, and whose counters are loaded into the processor's cache together.
pub(super) const STRETCH: usize = 64;

/// A [`Part::Commands`] of which some commands are applied.
pub(super) struct OpenPart {
    session: SessionId,
    sequence: Sequence,
    node: u64,
    result: NewResult,
}

impl StateMachine {
    pub(super) fn apply_part(&mut self, part: &Part, touched: &mut BTreeSet<String>) -> PartOutcome {
        self.has_only_decided &= matches!(part, Part::Commands { .. });
        match part {
            // The removed node may have sent the part before it was removed.
            Part::OpenSession { node, .. } | Part::OpenNumberedSession { node, .. }
                if self.state.members.is_removed(*node) =>
            {
                PartOutcome::UnknownSession
            }
            Part::OpenSession { node, run, session } if !self.state.level.numbers_sessions() => {
                self.state.sessions.open(*node, *run, *session)
            }
            Part::OpenSession { node, session, .. } => self.state.sessions.refuse_unnumbered(*node, *session),
            Part::OpenNumberedSession { node, run, number } if self.state.level.numbers_sessions() => {
                let before = self.state.sessions.runs().get(node).copied();
                let outcome = self.state.sessions.open_numbered(*node, *run, *number);
                if outcome == PartOutcome::Done && before.is_some_and(|before| before != *run) {
                    self.state.locks.end_waits(*node, self.state.now, &mut self.lock_events);
                    self.state.slot_queues.end_waits(*node, self.state.now);
                }
                outcome
            }
            // No node sends it below this feature level.
            Part::OpenNumberedSession { .. } => PartOutcome::UnknownSession,
            Part::Commands { session, sequence, commands } => {
                let mut open = match self.open_part(*session, *sequence, commands.len()) {
                    Ok(open) => open,
                    Err(answer) => return answer,
                };
                for stretch in commands.chunks(STRETCH) {
                    self.apply_stretch(&mut open, stretch, touched);
                }
                self.close_part(open)
            }
            Part::Bootstrap { settings, policies } => {
                if !self.state.settings.is_bootstrapped() {
                    self.state.settings = settings.clone();
                    self.change_policies(&PolicyChange::Put(Owner::Builtin, policies.clone()), touched);
                    let ReplicatedState { settings, table, overrides, bindings, date, level, .. } = &self.state;
                    self.rules =
                        Arc::new(Rules::new(settings, Arc::clone(table), (overrides, bindings), (*date, *level)));
                }
                PartOutcome::Done
            }
            Part::RaiseFeatureLevel(level) => {
                super::statements::raise(&mut self.state, Level(*level));
                PartOutcome::Done
            }
            Part::SetDate(offset_ns) => {
                self.set_date(*offset_ns);
                PartOutcome::Done
            }
            Part::ReplaceMember { node } if self.state.level.has_vacancies() => {
                PartOutcome::Decommission(self.state.members.replace(*node, self.state.now))
            }
            Part::Decommission { node } | Part::ReplaceMember { node } => {
                PartOutcome::Decommission(self.state.members.decommission(*node, self.state.now))
            }
        }
    }

    /// Begins a part with this many commands. The error is the answer to a part that must not be applied.
    pub(super) fn open_part(
        &mut self,
        session: SessionId,
        sequence: Sequence,
        commands: usize,
    ) -> Result<OpenPart, PartOutcome> {
        if let Some(answer) = self.state.sessions.answer(session, sequence) {
            return Err(answer);
        }
        let node = self.state.sessions.node(session).unwrap_or_default();
        // Only those who wait need to know it.
        if self.state.locks.len() > 0 || !self.state.slot_queues.is_empty() {
            self.state.locks.heard(node, self.state.now);
        }
        Ok(OpenPart { session, sequence, node, result: NewResult::with_capacity(commands) })
    }

    /// Applies the next commands of a part, at most a [`STRETCH`].
    pub(super) fn apply_stretch(&mut self, part: &mut OpenPart, stretch: &[Command], touched: &mut BTreeSet<String>) {
        self.warm(stretch);
        if self.state.statements.survey.is_running() {
            self.remove_billed(stretch);
        }
        let mut decision = Decision::default();
        for command in stretch {
            let Command::Decide { revision, charges } = command else {
                self.has_only_decided = false;
                part.result.push(&self.apply_command(part.node, command, touched));
                continue;
            };
            match self.ledger().decide(*revision, charges, &mut decision) {
                Ok(()) => part.result.push_decision(&decision),
                Err(outcome) => part.result.push(&outcome),
            }
        }
    }

    #[cold]
    fn remove_billed(&mut self, stretch: &[Command]) {
        for command in stretch {
            let charges = match command {
                Command::Account(AccountCommand::Adjust(adjust) | AccountCommand::AdjustWithNote(adjust, _)) => {
                    std::slice::from_ref(&adjust.charge)
                }
                _ => charges_of(command),
            };
            for charge in charges {
                super::survey::remove_billed(&mut self.state, charge);
            }
        }
    }

    pub(super) fn close_part(&mut self, OpenPart { session, sequence, result, .. }: OpenPart) -> PartOutcome {
        PartOutcome::Applied(self.state.sessions.keep(session, sequence, result))
    }

    /// Loads the counters and overrides of these commands into the processor's cache.
    fn warm(&self, stretch: &[Command]) {
        let charges = || stretch.iter().flat_map(charges_of);
        self.state.counters.warm(charges().flat_map(|charge| charge.counters.iter().copied()));
        if let Some(Command::Key(_)) = stretch.first() {
            let key = |command: &Command| if let Command::Key(it) = command { it.operation.key() } else { None };
            self.state.counters.warm(stretch.iter().filter_map(key));
        }
        if self.state.register.opened > 0 {
            let of_accounts = charges().filter(|charge| charge.resolved.spending.is_some());
            self.state.counters.warm_extensions(of_accounts.flat_map(|charge| charge.counters.iter().copied()));
        }
        if !self.state.overrides.is_empty() {
            self.state.overrides.warm(charges().map(|charge| charge.resolved.overridden));
        }
    }
}

fn charges_of(command: &Command) -> &[Charge] {
    match command {
        Command::Decide { charges, .. } => charges.as_slice(),
        Command::Reservation(command) if let Some((attempt, _)) = command.attempt() => attempt.charges.as_slice(),
        Command::Reservation(ReservationCommand::Lease(lease)) => lease.charges.as_slice(),
        Command::Reset { .. }
        | Command::ChangePolicies(_)
        | Command::ChangeOverrides(_)
        | Command::ChangeBindings(_)
        | Command::ClientName(_)
        | Command::Staging(_)
        | Command::Lock(_)
        | Command::Reservation(_)
        | Command::Key(_)
        | Command::Account(_)
        | Command::SetCountersMax(_) => &[],
    }
}
