//! When a request that an expiring override denies can be repeated.

use super::{ChargedLimit, DecisionContext, Writes};
use crate::log::command::Charge;
use crate::log::outcome::LimitState;
use crate::log::resolved::Resolved;
use crate::policy::quota_override::Overridden;
use crate::policy::{Algorithm, Enforcement};

impl DecisionContext<'_> {
    /// Corrects the retry times of a denial that last beyond the expiry of an override. From then on, all limits of the override
    /// beneath it or of the policy must admit the request. Slots are left out: a finite time would let the request queue.
    pub fn retry_after_expiry(&self, charges: &[Charge], limits: &mut [LimitState]) {
        if !self.has_expiring_override(charges) {
            return;
        }
        let mut states = limits.iter_mut();
        let mut writes = Writes::default();
        let all_later: Vec<_> = charges.iter().map(|charge| self.after_expiry(charge)).collect();
        for (charge, later) in charges.iter().zip(&all_later) {
            let Some(row) = self.table.row(charge.policy) else { continue };
            let expires_in_ns = self.expires_in_ns(charge);
            let overridden = later.resolved.overridden;
            let is_exempt = self.overrides.stated_limits(row, overridden).is_some_and(|limits| limits.is_empty());
            let on_hits = self
                .limits_of(row, later)
                .enumerate()
                .filter(|(_, (it, _))| !is_exempt && it.algorithm != Algorithm::Concurrency);
            // Also for other charges, whose hits count if they share the counter.
            let later_ns = on_hits
                .map(|(at, (it, id))| {
                    let limit = ChargedLimit { charges: &all_later, row, charge: later, limit: &it, id };
                    self.charge_limit(limit, at, true, &mut writes).retry_ns
                })
                .max();
            for ((limit, _), state) in self.limits_of(row, charge).zip(states.by_ref()) {
                if let Some(expires_in_ns) = expires_in_ns.filter(|it| *it <= state.retry_ns)
                    && limit.algorithm != Algorithm::Concurrency
                {
                    state.retry_ns = expires_in_ns.max(later_ns.unwrap_or(0));
                }
            }
        }
    }

    /// A charge with the override that applies once its own has expired.
    fn after_expiry(&self, charge: &Charge) -> Charge {
        let now = &charge.resolved;
        let overridden = if self.expires_in_ns(charge).is_some() { now.after_expiry } else { now.overridden };
        Charge { resolved: Resolved { overridden, ..now.clone() }, ..charge.clone() }
    }

    pub(super) fn has_expiring_override(&self, charges: &[Charge]) -> bool {
        self.level.retries_after_expiry() && charges.iter().any(|charge| self.expires_in_ns(charge).is_some())
    }

    /// At least 1, because the override applies until an entry ends it.
    fn expires_in_ns(&self, charge: &Charge) -> Option<u64> {
        let Overridden::Object(id) = charge.resolved.overridden else { return None };
        let row = self.table.row(charge.policy).filter(|row| row.policy.enforcement == Enforcement::Enforce)?;
        let expires_at = self.overrides.in_force_for(row, id)?.expires_at?;
        Some(expires_at.0.saturating_sub(self.date.at(self.now)?.0).max(1))
    }
}
