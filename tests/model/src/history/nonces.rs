//! The nonces of a history's requests.

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{AttemptKind, Charge, ClusterTime, Nonce, ReservationCommand, SentNonce};

use super::History;

impl History {
    /// Gives a nonce to a third of the requests with a key. All copies of a request have the same one, however late they are.
    /// Some become withdrawals, after which the client may go on with a later nonce.
    pub(super) fn with_nonce(&mut self, command: ReservationCommand) -> ReservationCommand {
        let Some((attempt, kind)) = command.attempt() else { return command };
        let Some(key) = attempt.key.filter(|key| key.id % 3 == 0 && self.machine.feature_level() >= EVERYDAY) else {
            return command;
        };
        let kind = match kind {
            // Only a node that is behind sends a report in this way, and it takes no nonce.
            AttemptKind::Immediate if attempt.charges.iter().any(Charge::is_report) => return command,
            AttemptKind::Immediate if attempt.reserve.is_some_and(|it| it.wait_ns > 0) => AttemptKind::Waiting,
            kind => kind,
        };
        let now = Nonce::at(ClusterTime(self.now)).0;
        let generator = &mut self.generator;
        let nonce = *self.memory.nonces.entry(key.id).or_insert_with(|| {
            let age = generator.one_of(&[0, 0, 0, 1, 10_000, 59_999, 60_000, -1, i64::MAX]);
            Nonce(now.saturating_add_signed(-age))
        });
        if kind != AttemptKind::Report && generator.happens(25) {
            if generator.happens(25) {
                self.memory.nonces.insert(key.id, Nonce(nonce.0 + 1));
            }
            return ReservationCommand::Withdraw(key, nonce);
        }
        ReservationCommand::AttemptWithNonce(
            Box::new(attempt.clone()),
            kind,
            SentNonce { nonce, is_retry: key.id % 2 == 0 },
        )
    }
}
