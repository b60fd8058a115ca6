//! The commands of a history that start a block, avoid one or end one.

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{Command, Matched, ReservationCommand, ReservationId};

use super::History;

impl History {
    /// From now on most policies have a lockout, and clients often run into it.
    pub fn favour_lockouts(&mut self) {
        self.generator.favour_lockouts();
        self.favours_lockouts = self.machine.feature_level() >= EVERYDAY;
    }

    pub(super) fn lockout_command(&mut self) -> (&'static str, Command) {
        match self.generator.below(10) {
            0 | 1 => ("a reset", self.reset()),
            2..5 => ("an attempt", self.any_attempt(self.new_id()).into()),
            _ => ("a check", self.check()),
        }
    }

    /// Of all matching policies, or of one.
    pub(super) fn reset(&mut self) -> Command {
        let request = self.generator.request(0);
        let Matched { revision, mut charges, .. } = self.matched(&request);
        if !charges.is_empty() && self.generator.happens_with_lockouts(50) {
            let policy = self.generator.one_of(&charges).policy;
            charges.retain(|charge| charge.policy == policy);
        }
        Command::Reset { revision, charges }
    }

    /// Some are those of a request with `wait`, which a report cannot have.
    pub(super) fn any_attempt(&mut self, id: ReservationId) -> ReservationCommand {
        let attempt = Box::new(self.attempt(id));
        let is_report = self.memory.attempts.last().is_some_and(|(request, _)| request.descriptors[0].is_report);
        let command = if !is_report && self.generator.happens_with_lockouts(25) {
            ReservationCommand::WaitingAttempt(attempt)
        } else {
            ReservationCommand::Attempt(attempt)
        };
        self.with_nonce(command)
    }
}
