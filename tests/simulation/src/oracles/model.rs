//! Shows the commands of some domains to the reference model: that of the [`option_clients`](crate::option_clients), which use
//! every option, and those of the oracles for the [`calendar`] and for [`overrides`].

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{
    Charge, Command, LockCommand, Outcome, OverrideId, Owner, Policy, PolicyId, QuotaOverride, ReservationCommand,
    ReservationId,
};
use quorate_model::Model;

use super::{calendar, overrides};

pub const DOMAIN: &str = "options";
const DOMAINS: [&str; 3] = [DOMAIN, calendar::DOMAIN, overrides::DOMAIN];

#[derive(Default)]
pub struct ModelCheck {
    model: Model,
    /// The policies that the domains have or had, and their reservations and leases.
    policies: BTreeSet<PolicyId>,
    reservations: BTreeSet<ReservationId>,
}

impl ModelCheck {
    pub fn advance(&mut self, now: u64) {
        self.model.advance(now);
    }

    pub fn set_policies(&mut self, all: &BTreeMap<PolicyId, (Owner, Policy)>) -> Result<(), String> {
        let own = all.iter().filter(|(_, (_, policy))| DOMAINS.contains(&policy.domain.as_str()));
        self.policies.extend(own.clone().map(|(id, _)| *id));
        let policies = own.map(|(id, (_, policy))| (*id, policy.clone())).collect();
        self.model.set_policies(policies).map_err(|violation| violation.to_string())
    }

    pub fn check_overrides(&self, in_force: &BTreeMap<OverrideId, QuotaOverride>) -> Result<(), String> {
        self.model.check_overrides(in_force).map_err(|violation| violation.to_string())
    }

    pub fn set_date(&mut self, offset: Option<i64>) {
        self.model.set_date(offset);
    }

    pub fn set_feature_level(&mut self, level: u32) {
        self.model.feature_level = level;
    }

    pub fn begin_term(&mut self) {
        self.model.begin_term();
    }

    /// Until when the use of a policy is kept if it is deleted now; `None` for one of another domain.
    pub fn end_of_use(&self, id: PolicyId) -> Option<u64> {
        self.model.end_of_use(id)
    }

    pub fn blocks_started(&self) -> u64 {
        self.model.blocks_started()
    }

    pub fn has_lease(&self, id: ReservationId) -> bool {
        self.reservations.contains(&id)
    }

    /// Checks a command, unless it belongs to another domain. Only in [`DOMAIN`] do requests match no policy.
    pub fn apply(&mut self, command: &Command, outcome: &Outcome) -> Option<Result<(), String>> {
        let is_own = |charges: &[Charge]| charges.first().is_none_or(|charge| self.policies.contains(&charge.policy));
        let (is_own, made) = match command {
            Command::Decide { charges, .. } | Command::Reset { charges, .. } => (is_own(charges), None),
            Command::Reservation(
                ReservationCommand::Attempt(attempt)
                | ReservationCommand::WaitingAttempt(attempt)
                | ReservationCommand::Report(attempt)
                | ReservationCommand::AttemptWithNonce(attempt, ..),
            ) => (is_own(&attempt.charges), attempt.reserve.map(|reserve| reserve.reservation)),
            Command::Reservation(ReservationCommand::Lease(lease)) => (is_own(&lease.charges), Some(lease.reservation)),
            Command::Reservation(
                ReservationCommand::Settle { reservation, .. }
                | ReservationCommand::SettleCosts { reservation, .. }
                | ReservationCommand::Renew { reservation, .. }
                | ReservationCommand::GiveUp { reservation, .. }
                | ReservationCommand::ReturnLease { reservation, .. }
                | ReservationCommand::Release(reservation)
                | ReservationCommand::Find(reservation),
            ) => (self.reservations.contains(reservation), None),
            Command::Lock(LockCommand::RenewOwner { domain, .. }) => (**domain == *DOMAIN, None),
            Command::Reservation(ReservationCommand::Withdraw(..)) | Command::ChangeOverrides(_) | Command::Key(_) => {
                (true, None)
            }
            Command::Lock(_)
            | Command::Account(_)
            | Command::ChangePolicies(_)
            | Command::ChangeBindings(_)
            | Command::Staging(_)
            | Command::ClientName(_)
            | Command::SetCountersMax(_) => (false, None),
        };
        (is_own && *outcome != Outcome::Rematch).then(|| {
            self.reservations.extend(made);
            self.model.apply(command, outcome).map_err(|violation| violation.to_string())
        })
    }
}
