//! Applies one command, by passing it to the table that it concerns.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::StateMachine;
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::decide::outcome_of;
use crate::keys;
use crate::locks::{LockCommand, LockOutcome};
use crate::log::command::{AttemptKind, Command, PolicyChange, ReservationCommand, ReservationId};
use crate::log::keys::KeyReply;
use crate::log::outcome::{CountersMax, Outcome, PolicyConflict, PolicyOutcome, ReservationOutcome};
use crate::policy::costs::Costs;
use crate::policy::staging::{StagedChanges, StagedOutcome, StagingCommand};
use crate::reservations::Ledger;
use crate::state::ReplicatedState;

impl StateMachine {
    pub(super) fn apply_command(&mut self, node: u64, command: &Command, touched: &mut BTreeSet<String>) -> Outcome {
        match command {
            Command::Decide { revision, charges } => outcome_of(|it| self.ledger().decide(*revision, charges, it)),
            Command::Reset { revision, charges } => self.ledger().reset(*revision, charges),
            Command::ChangePolicies(change) => Outcome::Policies(self.change_policies(change, touched)),
            Command::ClientName(command) => Outcome::ClientName(self.state.client_names.apply(command)),
            Command::Staging(command) => self.stage(command, touched),
            Command::Lock(_) if !self.state.level.has_reservations() => Outcome::Lock(LockOutcome::NotYet),
            Command::Reservation(_) if !self.state.level.has_reservations() => {
                Outcome::Reservation(ReservationOutcome::NotYet)
            }
            Command::Lock(_) if self.must_await_age(command) => Outcome::Lock(LockOutcome::NotYet),
            Command::Reservation(_) if self.must_await_age(command) => Outcome::Reservation(ReservationOutcome::NotYet),
            Command::Reservation(command) => {
                let outcome = self.apply_to_reservations(node, command);
                self.note_slot_grant(command, &outcome);
                outcome
            }
            Command::Lock(command) => {
                let outcome = self.apply_to_locks(node, command);
                self.note_lock_grant(command, &outcome);
                Outcome::Lock(outcome)
            }
            Command::ChangeOverrides(change) => Outcome::Overrides(self.change_overrides(change)),
            Command::ChangeBindings(change) => Outcome::Bindings(self.change_bindings(change)),
            Command::Key(_) if !self.state.level.has_keyspaces() => Outcome::Key(KeyReply::NotYet),
            Command::Key(command) => Outcome::Key(keys::apply(&mut self.state, command)),
            Command::Account(command) => crate::accounts::apply(&mut self.state, command),
            Command::SetCountersMax(max) => {
                if self.state.level.can_set_counters_max() && Settings::COUNTERS_MAX_RANGE.contains(max) {
                    self.state.settings.counters_max = *max;
                }
                Outcome::CountersMax(CountersMax(self.state.settings.counters_max))
            }
        }
    }

    pub(super) fn ledger(&mut self) -> Ledger<'_> {
        Ledger { state: &mut self.state, writes: &mut self.writes, recalled: &mut self.recalled_leases }
    }

    fn apply_to_reservations(&mut self, node: u64, command: &ReservationCommand) -> Outcome {
        let mut ledger = self.ledger();
        Outcome::Reservation(match *command {
            ReservationCommand::Attempt(ref report) if ledger.is_report(report) => {
                return ledger.report(node, report, None);
            }
            ReservationCommand::Attempt(ref attempt) => {
                let waits = attempt.reserve.is_some_and(|reserve| reserve.wait_ns > 0);
                return ledger.attempt(node, attempt, waits, None);
            }
            ReservationCommand::WaitingAttempt(_) if !ledger.state.level.has_lockouts() => ReservationOutcome::NotYet,
            ReservationCommand::WaitingAttempt(ref attempt) => return ledger.attempt(node, attempt, true, None),
            ReservationCommand::Report(_) if !ledger.state.level.remembers_reports() => ReservationOutcome::NotYet,
            ReservationCommand::Report(ref report) => return ledger.report(node, report, None),
            ReservationCommand::AttemptWithNonce(..) | ReservationCommand::Withdraw(..)
                if !ledger.state.level.has_nonces() =>
            {
                ReservationOutcome::NotYet
            }
            ReservationCommand::Withdraw(key, nonce) => ledger.withdraw(key, nonce),
            ReservationCommand::AttemptWithNonce(ref report, AttemptKind::Report, sent) => {
                return ledger.report(node, report, Some(sent.nonce));
            }
            ReservationCommand::AttemptWithNonce(ref attempt, kind, sent) => {
                return ledger.attempt_with_nonce(node, attempt, kind == AttemptKind::Waiting, sent);
            }
            ReservationCommand::Lease(ref lease) => return ledger.lease(lease),
            ReservationCommand::Settle { reservation, hits } => {
                ledger.settle(reservation, Some(hits), &Costs::default())
            }
            ReservationCommand::SettleCosts { .. } if !ledger.state.level.has_accounts() => ReservationOutcome::NotYet,
            ReservationCommand::SettleCosts { reservation, hits, ref costs } => ledger.settle(reservation, hits, costs),
            ReservationCommand::Renew { reservation, ttl_ns } => ledger.renew(reservation, ttl_ns),
            ReservationCommand::Release(reservation) => ledger.release(reservation),
            ReservationCommand::GiveUp { reservation, place } => ledger.give_up(reservation, place),
            ReservationCommand::ReturnLease { reservation, used } => ledger.return_lease(reservation, used),
            ReservationCommand::Find(reservation) => self.find(reservation, self.state.now),
        })
    }

    pub(super) fn find(&self, id: ReservationId, now: ClusterTime) -> ReservationOutcome {
        let left_ns = self.state.reservations.left_ns(id, now);
        left_ns.map_or(ReservationOutcome::Unknown, |left_ns| ReservationOutcome::Live { left_ns })
    }

    /// A command for an owner applies to its reservations too.
    fn apply_to_locks(&mut self, node: u64, command: &LockCommand) -> LockOutcome {
        let now = self.state.now;
        let mut outcome = self.state.locks.apply(node, command, now, &mut self.lock_events);
        if let LockCommand::RenewOwner { domain, owner, .. } | LockCommand::ReleaseOwner { domain, owner } = command
            && let LockOutcome::Owner(status) = &mut outcome
        {
            let owner = self.rules.owner_key(domain, owner);
            if let LockCommand::RenewOwner { ttl_ns, .. } = command {
                self.ledger().renew_owned(&owner, *ttl_ns);
            }
            status.add(&self.state.reservations.owners.status(&owner, now));
            if let LockCommand::ReleaseOwner { .. } = command {
                self.ledger().release_owned(&owner);
            }
        }
        outcome
    }

    /// The waiting requests that can have their slots now.
    pub(super) fn call_waiters(&mut self) -> Vec<ReservationId> {
        let ReplicatedState { now, reservations, locks, slot_queues, .. } = &mut self.state;
        let now = *now;
        let index = &reservations.charges;
        let paused_until = locks.pause().until;
        let usage = |counter| {
            if now < paused_until {
                // More than any limit.
                return (u64::MAX / 2, Some(paused_until));
            }
            (index.slots_in_use(counter, now), index.slot_ends(counter, now).next())
        };
        slot_queues.call(now, usage, |node| locks.is_heard(node, now))
    }

    fn stage(&mut self, command: &StagingCommand, touched: &mut BTreeSet<String>) -> Outcome {
        let now = self.state.now;
        let is_reached = self.state.level.stages_policies();
        let staging = Arc::make_mut(&mut self.state.staging);
        match command {
            StagingCommand::StageOverrides { .. }
            | StagingCommand::StageBindings { .. }
            | StagingCommand::Commit { .. }
                if !self.state.level.commits_sets_whole() =>
            {
                Outcome::Staged(StagedOutcome::NotYet)
            }
            StagingCommand::StageOverrides { set, piece, put, delete } => {
                let changes = StagedChanges::Overrides(put.into(), delete.into());
                Outcome::Staged(staging.stage_changes(*set, *piece, &changes, now))
            }
            StagingCommand::StageBindings { set, piece, put, delete } => {
                let changes = StagedChanges::Bindings(put.into(), delete.into());
                Outcome::Staged(staging.stage_changes(*set, *piece, &changes, now))
            }
            StagingCommand::Commit { owner, set, pieces, prune } => {
                let staged = staging.take_whole(*set, *pieces, now);
                self.commit_set(*owner, staged, *prune, touched)
            }
            StagingCommand::Stage { .. } if !is_reached => Outcome::Staged(StagedOutcome::NotYet),
            StagingCommand::Stage { set, piece, policies } => {
                Outcome::Staged(staging.stage(*set, *piece, policies, now))
            }
            StagingCommand::ReplaceAll { owner, set, pieces } => {
                Outcome::Policies(match staging.take(*set, *pieces, now) {
                    Some(policies) => self.change_policies(&PolicyChange::ReplaceAll(*owner, policies), touched),
                    None => PolicyOutcome::Conflict(PolicyConflict::Incomplete),
                })
            }
        }
    }
}
