//! Which steps of a batch may take longer than a heartbeat, although their bytes are few.

use super::StateMachine;
use crate::locks::LockCommand;
use crate::log::command::{Command, ReservationCommand};

/// Reservations with this many counters are ended within milliseconds.
const SHORT_COUNTERS_MAX: usize = 4096;
/// So are this many overrides changed.
const SHORT_OVERRIDES_MAX: usize = 128;

/// Runs a step that may take long, so that the caller's other work goes on meanwhile. It must call the step once.
pub type LongWork = fn(&mut dyn FnMut());

/// Runs a step directly, or with `long_work`.
pub(super) fn run(long_work: LongWork, is_long: bool, mut step: impl FnMut()) {
    if is_long { long_work(&mut step) } else { step() }
}

impl StateMachine {
    /// Whether these commands may take long. `ended` adds up the counters of the reservations that their batch ends.
    pub(super) fn takes_long(&self, commands: &[Command], ended: &mut usize) -> bool {
        let reservations = &self.state.reservations;
        let mut rebuilds_indexes = false;
        for command in commands {
            match command {
                Command::Reservation(
                    ReservationCommand::Settle { reservation, .. }
                    | ReservationCommand::SettleCosts { reservation, .. }
                    | ReservationCommand::GiveUp { reservation, .. }
                    | ReservationCommand::Release(reservation),
                ) => *ended += reservations.get(*reservation).map_or(0, |reservation| reservation.charges.len()),
                Command::Lock(LockCommand::ReleaseOwner { domain, owner }) => {
                    *ended += reservations.owners.charges(&self.rules.owner_key(domain, owner));
                }
                Command::ChangeOverrides(change) => {
                    rebuilds_indexes |= change.put.len() + change.delete.len() > SHORT_OVERRIDES_MAX;
                }
                Command::ChangePolicies(_) | Command::Staging(_) => rebuilds_indexes = true,
                _ => {}
            }
        }
        rebuilds_indexes || *ended > SHORT_COUNTERS_MAX
    }
}
