//! The holders of locks and slots that a restore has kept. The old cluster may have passed on what they hold, in two ways.
//!
//! * Their time may have ended. So none is renewed until the new cluster has a date, and those go whose end lies before it.
//! * They may have released it. So only its own token or reservation id renews a grant, and makes it an ordinary one again. An
//!   owner or a request id says nothing about a single grant.

use serde::{Deserialize, Serialize};

use super::StateMachine;
use crate::accounts::use_forgotten;
use crate::base::date::Date;
use crate::locks::LockCommand;
use crate::log::command::{Command, ReservationCommand, ReservationId};
use crate::state::ReplicatedState;

/// How far a right clock may be from the date of a cluster: 2 s.
pub const DATE_ERROR_NS: u64 = 2_000_000_000;

/// The longest time that can have passed `since` a date, if the clock that shows `now` is right. `None` if it cannot be.
pub fn age_ns(since: Date, now: Date) -> Option<u64> {
    now.0.saturating_add(DATE_ERROR_NS).checked_sub(since.0)
}

/// What a snapshot stores of them.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct RestoredHolders {
    awaits_age: bool,
    tokens: Vec<u64>,
    reservations: Vec<ReservationId>,
}

impl RestoredHolders {
    pub fn of(state: &ReplicatedState) -> Self {
        let tokens = state.locks.restored();
        let reservations = state.reservations.restored();
        Self { awaits_age: state.awaits_age, tokens, reservations }
    }

    pub fn add_to(self, mut state: ReplicatedState) -> ReplicatedState {
        state.awaits_age = self.awaits_age;
        state.locks.set_restored(self.tokens);
        state.reservations.set_restored(self.reservations);
        state
    }
}

impl StateMachine {
    /// Whether a restore has kept holders that cannot be renewed yet, because it is unknown how old its backup is.
    pub fn awaits_age(&self) -> bool {
        self.state.awaits_age
    }

    /// Drops the restored holders whose time has ended by `today`, or all without it. Only the first call after a restore has
    /// an effect: the old cluster is gone by then, and passes nothing on any more.
    ///
    /// The first [`Part::SetDate`](crate::Part::SetDate) calls it. Others may only before the first snapshot is written.
    pub fn check_restored_holders(&mut self, today: Option<Date>) {
        if !std::mem::take(&mut self.state.awaits_age) {
            return;
        }
        let age_ns =
            self.state.date.estimate(self.state.now).zip(today).and_then(|(since, today)| age_ns(since, today));
        let ReplicatedState { now, locks, reservations, slot_queues, .. } = &mut self.state;
        let ended = now.after(age_ns.unwrap_or(u64::MAX));
        locks.drop_restored(ended, *now, &mut self.lock_events);
        let mut forgotten = Vec::new();
        for counter in reservations.drop_restored(ended, |it| forgotten.extend(it.charges_to_accounts())) {
            slot_queues.freed(counter, *now);
        }
        use_forgotten(&mut self.state, &forgotten);
    }

    /// Whether a command asks for the time of a restored holder before that is known.
    pub(super) fn must_await_age(&self, command: &Command) -> bool {
        let ReplicatedState { awaits_age, locks, reservations, .. } = &self.state;
        *awaits_age
            && match command {
                Command::Lock(LockCommand::Renew { token, .. }) => locks.is_restored(*token),
                Command::Lock(LockCommand::RenewOwner { domain, owner, .. }) => {
                    locks.has_restored(&(domain.clone(), owner.clone()))
                        || reservations.has_restored(&self.rules.owner_key(domain, owner))
                }
                Command::Reservation(ReservationCommand::Renew { reservation, .. }) => {
                    reservations.is_restored(*reservation)
                }
                _ => false,
            }
    }
}
